// Another dashboard of the cluster, as this one sees it. Records are only ever pulled, so they come
// from a server whose certificate was verified.

import { createHmac } from 'node:crypto'
import * as z from 'zod'
import { type CallResult, callJson } from '../../server/client/connection/call-node.ts'
import type { Connections } from '../../server/client/connection/connections.ts'
import { COPY, type Cursor, FIRST_CURSOR } from './copies.ts'

export const COPY_PATH = '/standby/v1/copy'

const STANDING = z.object({
  isRecording: z.boolean(),
  /** Since when it has recorded and reached the shardmasters without a break; else null. */
  since: z.number().nullable(),
  /** Its clock, ms since 1970. */
  now: z.number(),
})
const REPLY = z.object({ standing: STANDING, copy: COPY })

export type Standing = z.infer<typeof STANDING>
export type Reply = z.infer<typeof REPLY>

export type PartnerOptions = {
  readonly connections: Pick<Connections, 'exchange'>
  /** The accepted peer tokens; the first is sent. */
  readonly peerTokens: () => readonly string[]
  readonly nowMs: () => number
}

const TIMEOUT_MS = 3_000
/** The timeout while files of samples, of about 2 MiB each, are being copied. */
const FILLING_TIMEOUT_MS = 10_000
/** A single failure may be a connection that had been closed. */
const FAILURES_MAX = 2
/** After a longer break, `SampleStore.latestAfter` may not cover it, so the copy starts over. */
const CURSOR_MS = 45_000

export class Partner {
  readonly url: string
  /** What it said last, at `heardAt`; null before its first response. */
  standing: Standing | null = null
  heardAt = 0
  /** When the first of the current failures began. */
  failingSince = 0
  private readonly options: PartnerOptions
  private failures = 0
  private isStored = true
  private copied: { cursor: Cursor; at: number; hasMore: boolean } | null = null

  constructor(url: string, options: PartnerOptions) {
    this.url = url
    this.options = options
  }

  get isSilent(): boolean {
    return this.failures >= FAILURES_MAX
  }

  /** Whether all its records have been copied, as of a moment ago. */
  get isCopied(): boolean {
    return !this.isSilent && this.isStored && this.progress?.hasMore === false
  }

  /** Fetches its standing and its next records; null if that fails. */
  async pull(): Promise<Reply | null> {
    const startedAt = this.options.nowMs()
    const { cursor = FIRST_CURSOR, hasMore = false } = this.progress ?? {}
    const query = `?cursor=${encodeURIComponent(JSON.stringify(cursor))}`
    const isFilling = hasMore && this.failures === 0
    const timeoutMs = isFilling ? FILLING_TIMEOUT_MS : TIMEOUT_MS
    const { value: reply } = await this.call('GET', query, timeoutMs)
    if (reply === null) {
      if (this.failures === 0) this.failingSince = startedAt
      this.failures += 1
      return null
    }
    this.failures = 0
    this.standing = reply.standing
    this.heardAt = this.options.nowMs()
    return reply
  }

  /** Moves past the reply's records. Once a disk takes writes again, the copy starts over. */
  advance({ copy: { cursor, hasMore } }: Reply, isStored: boolean): void {
    this.copied = isStored && !this.isStored ? null : { cursor, hasMore, at: this.options.nowMs() }
    this.isStored = isStored
  }

  /** Asks it to pull at once, and waits for that unless it is silent. */
  async notify(): Promise<void> {
    if (!this.isSilent) await this.call('POST', '', TIMEOUT_MS)
  }

  private get progress(): Partner['copied'] {
    return this.options.nowMs() - (this.copied?.at ?? 0) < CURSOR_MS ? this.copied : null
  }

  private call(
    method: 'GET' | 'POST',
    query: string,
    timeoutMs: number,
  ): Promise<CallResult<Reply>> {
    const { connections, peerTokens } = this.options
    const token = partnerToken(peerTokens()[0] ?? '')
    return callJson(
      this.url,
      { method, path: COPY_PATH + query, token, timeoutMs, connections },
      REPLY,
    )
  }
}

/** The token with which dashboards call each other. It opens nothing else. */
export function partnerToken(peerToken: string): string {
  return createHmac('sha256', peerToken).update('shardglass: dashboard copy').digest('base64url')
}

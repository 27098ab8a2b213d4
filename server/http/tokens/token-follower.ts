// Keeps this process's copy of the cluster's tokens current, with one long-polling loop for each
// shardmaster. token-sync.ts defines the protocol.

import { setTimeout as sleep } from 'node:timers/promises'
import { laterLimits } from '../../base/tenant-limits.ts'
import { hasJobRole, newsFor, TOKEN_BATCH_MAX } from '../../base/tokens.ts'
import { type CallError, type CallResult, callJson } from '../../client/connection/call-node.ts'
import { Connections } from '../../client/connection/connections.ts'
import {
  NAMES_MAX,
  REPORTED_TOKENS_MAX,
  SYNC_HOLD_MS,
  SYNC_HOLDS_MAX,
  SYNC_PATH,
  SYNC_RESPONSE,
  type SyncRequest,
} from '../../credentials/token-sync.ts'
import { every } from '../../process/aligned-timer.ts'
import type { Log } from '../../process/log.ts'
import type { AcceptedTokens } from './accepted-tokens.ts'

export type FollowerOptions = Pick<SyncRequest, 'cluster' | 'usesArchive'> & {
  /** The name of this process, or those of its replicas. */
  readonly names: () => readonly string[]
  readonly tokens: AcceptedTokens
  /** Base URLs; '' for a removed replica. */
  readonly shardmasters: () => readonly string[]
  /** Returns the bearer token to send: the peer token or an admin's; null while there is none. */
  readonly credential: () => string | null
  readonly log: Log
}

type Synced = ReturnType<typeof SYNC_RESPONSE.parse>
/** A waiting request, and the `summary` when it was sent. */
type Poll = { readonly summary: string; readonly cancels: (() => void)[] }
type Progress = Pick<SyncRequest, 'position' | 'missing' | 'laterLimits'>

const RETRY_MS = 500
/** The pause after a 4xx response. */
const REJECTED_RETRY_MS = 5_000
const RESPONSE_MS = 3_000
const FIRST_SYNC_MS = 1_000
/** The next request waits this long for a save, to confirm it. Revocations must pass a stalled disk. */
const SAVE_MS = 1_000

export class TokenFollower {
  private readonly options: FollowerOptions
  private readonly connections = new Connections({ perNode: NAMES_MAX })
  /** By base URL. Null until the loop's first request. */
  private readonly loops = new Map<string, Poll | null>()
  private stopChecks: (() => void) | null = null
  private lastRejection = ''

  constructor(options: FollowerOptions) {
    this.options = options
    options.tokens.onFileChange = () => {
      for (const poll of this.loops.values()) cancel(poll)
    }
  }

  /** Resolves once each shardmaster has been tried, or after a second. */
  async start(): Promise<void> {
    this.stopChecks = every(2 * RETRY_MS, () => this.followNew())
    await Promise.race([this.followNew(), sleep(FIRST_SYNC_MS, null, { ref: false })])
  }

  stop(): void {
    this.stopChecks?.()
    void this.connections.close()
  }

  /** What a request says about this process, apart from its tokens. A change ends the request. */
  private get summary(): string {
    const { names, tokens, credential } = this.options
    return `${names()} ${tokens.isSaved} ${credential()}`
  }

  private followNew(): Promise<unknown> {
    const urls = [...new Set(this.options.shardmasters())]
    const { summary } = this
    for (const [url, poll] of this.loops)
      if (poll?.summary !== summary || !urls.includes(url)) cancel(poll)
    const added = urls.filter(url => url !== '' && !this.loops.has(url))
    return Promise.all(added.map(url => new Promise<void>(tried => void this.follow(url, tried))))
  }

  private async follow(url: string, onTried: () => void): Promise<void> {
    let progress: Progress = { position: null, missing: [] }
    this.loops.set(url, null)
    while (!this.connections.isClosed && this.options.shardmasters().includes(url)) {
      const result = await this.poll(url, progress)
      const next = result?.value ? await this.accept(result.value) : null
      onTried()
      progress = next ?? progress
      if (next === null) await sleep(this.pauseAfter(result?.error), null, { ref: false })
    }
    this.loops.delete(url)
  }

  private async poll(url: string, progress: Progress): Promise<CallResult<Synced> | null> {
    const { tokens, names, cluster, usesArchive } = this.options
    const [process, ...neighbours] = names()
    const credential = this.options.credential()
    if (credential === null || process === undefined) return null
    const reported = tokens.fromFile.slice(0, REPORTED_TOKENS_MAX)
    const request: SyncRequest = {
      ...{ process, neighbours, usesArchive, ...progress },
      cluster: tokens.cluster ?? cluster,
      isSaved: tokens.isSaved,
      // Each response retries a failed save.
      takesSpaces: tokens.isSaved,
      takesKeyspaces: true,
      takesPermissions: true,
      fileTokens: reported.filter(record => !hasJobRole(record)),
      jobTokens: reported.filter(hasJobRole),
    }
    const cancels: (() => void)[] = []
    this.loops.set(url, { summary: this.summary, cancels })
    const call = {
      ...({ method: 'POST', path: SYNC_PATH, token: credential } as const),
      timeoutMs: SYNC_HOLDS_MAX * (SYNC_HOLD_MS + RESPONSE_MS),
      silenceMs: SYNC_HOLD_MS + RESPONSE_MS,
      onStart: (end: () => void) => cancels.push(end),
      connections: this.connections,
    }
    return callJson(url, { ...call, json: request }, SYNC_RESPONSE)
  }

  private async accept(response: Synced): Promise<Progress> {
    const { tokens } = this.options
    const saved = tokens.merge(response.cluster, response.tokens)
    if (!tokens.isSaved) await Promise.race([saved, sleep(SAVE_MS, null, { ref: false })])
    const missing = response.tokens ? newsFor(response.tokens, tokens.fromCluster.entries) : []
    const later = response.tokens && laterLimits(response.tokens.limits, tokens.fromCluster.limits)
    return {
      position: response.position,
      missing: missing.slice(0, TOKEN_BATCH_MAX),
      ...(later && later !== response.tokens?.limits && { laterLimits: later }),
    }
  }

  private pauseAfter(error?: CallError | null): number {
    if (error?.fault === 'aborted') return 0
    if (!error?.status || error.status < 400 || error.status >= 500) return RETRY_MS
    const { detail } = error
    if (detail !== this.lastRejection) {
      this.lastRejection = detail
      const fields = { event: 'tokenSyncRefused', reason: detail }
      this.options.log('warn', "cannot fetch the cluster's tokens", fields)
    }
    return REJECTED_RETRY_MS
  }
}

function cancel(poll: Poll | null): void {
  for (const end of poll?.cancels ?? []) end()
}

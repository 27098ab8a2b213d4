// Follows the feed of each other archive. The same loop fills a new archive, catches up after an
// outage, and keeps a running archive current.

import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import * as z from 'zod'
import { jsonOf } from '../../../server/base/json.ts'
import { callJson } from '../../../server/client/connection/call-node.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { every } from '../../../server/process/aligned-timer.ts'
import { describe } from '../../../server/process/lifecycle.ts'
import type { Log } from '../../../server/process/log.ts'
import { replaceFile } from '../../../server/storage/atomic-file.ts'
import type { Archive } from '../archive.ts'
import { savedViolations } from '../audit/violations.ts'
import { type FeedCursor, feedCursor, feedPage } from './page.ts'

export const FEED_PATH = '/v1/archive/feed'

export type CopierOptions = {
  readonly archive: Pick<Archive, 'storeCopy' | 'audit' | 'losses'>
  readonly folder: string
  /** The current base URLs of the other archives. */
  readonly peers: () => readonly string[]
  readonly peerToken: () => string
  readonly log: Log
}

type Source = {
  cursor: FeedCursor
  /** The archive's `losses` when the cursor began. */
  losses: number
  /** The feed's version, and when it was reached; null while there is more to copy. */
  reached: { readonly version: number; readonly at: number } | null
}

/** The cursors, after a clean stop only: a crash may lose what they cover. */
const FILE = 'copies.json'
const SAVED = z.record(z.string(), feedCursor)
const RESPONSE = z.object({
  version: z.int(),
  violations: savedViolations.shape.list,
  page: feedPage,
})
const CALL_MS = 30_000
const RETRY_MS = 1_000
/** A copy counts as current for three of the feed's polls. */
const CURRENT_MS = 15_000
/** Failures in a row before the log mentions them: enough for the other archive to restart. */
const QUIET_FAILURES = 30

export class Copier {
  private readonly options: CopierOptions
  private readonly connections = new Connections({ perNode: 1 })
  private readonly sources = new Map<string, Source>()
  private readonly stopTicks: () => void

  constructor(options: CopierOptions) {
    this.options = options
    const path = join(options.folder, FILE)
    const saved = existsSync(path) ? SAVED.safeParse(jsonOf(readFileSync(path))).data : undefined
    rmSync(path, { force: true })
    this.followPeers(saved)
    this.stopTicks = every(RETRY_MS, () => this.followPeers())
  }

  /** The base URLs of the archives that this one has caught up with. */
  get copiedFrom(): readonly string[] {
    const since = performance.now() - CURRENT_MS
    return [...this.sources].flatMap(([url, { reached }]) =>
      reached !== null && reached.at > since ? url : [],
    )
  }

  async stop(): Promise<void> {
    const { archive, folder, log } = this.options
    const valid = [...this.sources].filter(([, { losses }]) => losses === archive.losses)
    const cursors = Object.fromEntries(valid.map(([url, { cursor }]) => [url, cursor]))
    this.stopTicks()
    this.sources.clear()
    await this.connections.close()
    try {
      if (valid.length > 0) replaceFile(join(folder, FILE), JSON.stringify(cursors))
    } catch (error) {
      log('warn', `failed to save ${FILE}`, { reason: describe(error) })
    }
  }

  private followPeers(saved: z.infer<typeof SAVED> = {}): void {
    const peers = this.options.peers()
    for (const url of this.sources.keys()) if (!peers.includes(url)) this.sources.delete(url)
    for (const url of peers.filter(one => !this.sources.has(one))) {
      const source = { cursor: saved[url] ?? {}, losses: 0, reached: null }
      this.sources.set(url, source)
      void this.follow(url, source)
    }
  }

  private async follow(url: string, source: Source): Promise<void> {
    for (let failures = 0; this.sources.get(url) === source;) {
      const reason = await this.copyPage(url, source)
      failures = reason === null ? 0 : failures + 1
      if (reason === null) continue
      source.reached = null
      if (failures === QUIET_FAILURES)
        this.options.log('warn', 'cannot copy the other archive', { url, reason })
      await sleep(RETRY_MS, undefined, { ref: false })
    }
  }

  /** Resolves to why it failed, or to null. */
  private async copyPage(url: string, source: Source): Promise<string | null> {
    const { archive, peerToken } = this.options
    const { losses } = archive
    if (source.losses !== losses) Object.assign(source, { cursor: {}, losses, reached: null })
    const seen = source.reached === null ? '' : `&seen=${source.reached.version}`
    const path = `${FEED_PATH}?after=${encodeURIComponent(JSON.stringify(source.cursor))}${seen}`
    const call = { path, token: peerToken(), timeoutMs: CALL_MS, connections: this.connections }
    const { value, error } = await callJson(url, call, RESPONSE)
    if (error?.status === null) return error.fault
    if (error !== null) return `its response (HTTP ${error.status}) is not a page`
    const { version, violations, page } = value
    archive.audit.adopt(violations)
    if (!(await archive.storeCopy(page))) return 'the disk is full'
    source.cursor = page.cursor
    source.reached = page.hasMore ? null : { version, at: performance.now() }
    return null
  }
}

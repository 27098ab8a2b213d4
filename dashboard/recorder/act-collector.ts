// Copies to the audit log the lines that the shardmasters hold (server/http/acts/store.ts). Each may
// lack some, so all are asked. A restart on either side starts over, which adds no line twice.

import { setTimeout as sleep } from 'node:timers/promises'
import { callJson } from '../../server/client/connection/call-node.ts'
import type { Connections } from '../../server/client/connection/connections.ts'
import { ACTS_PAGE, ACTS_PATH, PAGE_LINES_MAX } from '../../server/process/act-line.ts'
import type { Audit } from '../auth/audit.ts'

export type CollectorOptions = {
  readonly audit: Audit
  /** Base URLs; '' for a removed replica. */
  readonly shardmasters: () => readonly string[]
  /** Returns the peer token or an admin's; null while there is none. */
  readonly credential: () => string | null
  readonly connections: Pick<Connections, 'exchange'>
  readonly nowMs: () => number
  readonly onFault: (error: unknown) => void
}

const POLL_MS = 15_000
const CALL_MS = 5_000
/** How long a page or an export waits for the newest lines. */
const WAIT_MS = 1_000

export class ActCollector {
  private readonly options: CollectorOptions
  /** By the shardmaster's base URL. */
  private readonly cursors = new Map<string, string>()
  /** One copy runs for each shardmaster, so that none pile up behind a stalled disk. */
  private readonly copies = new Map<string, Promise<unknown>>()
  private polledAt = Number.NEGATIVE_INFINITY

  constructor(options: CollectorOptions) {
    this.options = options
  }

  /** Collects in the background, if that is due. */
  poll(): void {
    if (Math.abs(this.options.nowMs() - this.polledAt) >= POLL_MS) void this.collect()
  }

  /** Resolves once the log has the newest lines, or after WAIT_MS. Never rejects. */
  async collect(): Promise<void> {
    const { shardmasters, credential, nowMs, onFault } = this.options
    const token = credential()
    if (token === null) return
    this.polledAt = nowMs()
    const urls = shardmasters().filter(Boolean)
    const copies = urls.map(url =>
      this.copies.getOrInsertComputed(url, () =>
        this.copyFrom(url, token)
          .catch(onFault)
          .finally(() => this.copies.delete(url)),
      ),
    )
    await Promise.race([Promise.all(copies), sleep(WAIT_MS, null, { ref: false })])
  }

  private async copyFrom(url: string, token: string): Promise<void> {
    const { audit, connections } = this.options
    for (;;) {
      const path = `${ACTS_PATH}?after=${encodeURIComponent(this.cursors.get(url) ?? '')}`
      const call = { path, token, timeoutMs: CALL_MS, connections }
      const { value: page } = await callJson(url, call, ACTS_PAGE)
      if (page === null || !(await audit.merge(page.lines))) return
      this.cursors.set(url, page.cursor)
      if (page.lines.length < PAGE_LINES_MAX) return
    }
  }
}

// A process's connection for spans to the archive, with one request at a time. The batches that its
// replicas have ready leave together: concatenated protobuf messages form one message.

import type { IncomingHttpHeaders } from 'node:http'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ConnectionPool } from '../../client/connection/connections.ts'
import type { PeerTokens } from '../../network/transport.ts'
import { postSpans } from '../otlp/otlp-post.ts'
import { AUDIT_STAMP_HEADER } from '../otlp/span-model.ts'
import { ArchiveFailover, type ArchiveUrl } from './archive-failover.ts'
import type { Sent } from './span-export.ts'

export type { ArchiveUrl }

/** Receives the archive's logical clock from each response (see ownership-reports.ts). */
export type OnStamp = (stamp: string) => void

export type EncodedBatch = {
  readonly body: Uint8Array
  readonly spans: number
  readonly onStamp: OnStamp | undefined
}

type Waiting = EncodedBatch & { readonly done: (sent: Sent) => void }

/** Shorter than the time after which the archive closes an idle connection. */
const KEEP_ALIVE_MS = 55_000
/** The lowest limit on bodies that an archive can be given. */
const JOINED_BYTES_MAX = 1024 * 1024
const NO_ARCHIVE: Sent = {
  type: 'away',
  reason: 'no machine runs the archive',
  isSilent: false,
  retryMs: null,
}

export class ArchiveConnection {
  private readonly archives: ArchiveFailover
  private readonly peerTokens: PeerTokens
  /** Each replica waits for one batch at a time, which bounds this. */
  private readonly waiting: Waiting[] = []
  private last: { readonly base: string; readonly pool: ConnectionPool } | null = null
  private isSending = false

  constructor(url: ArchiveUrl, peerTokens: PeerTokens) {
    this.archives = new ArchiveFailover(url)
    this.peerTokens = peerTokens
  }

  send(batch: EncodedBatch): Promise<Sent> {
    if (!this.isSending) void this.sendWaiting()
    return new Promise(done => this.waiting.push({ ...batch, done }))
  }

  private async sendWaiting(): Promise<void> {
    this.isSending = true
    await nextTurn()
    while (this.waiting.length > 0) {
      const batches = this.take()
      const sent = await this.archives.send(
        (base, timeoutMs) => this.post(base, batches, timeoutMs),
        ({ type }) => type !== 'away',
      )
      settle(batches, sent ?? NO_ARCHIVE)
    }
    this.isSending = false
  }

  private take(): readonly Waiting[] {
    let [count, bytes] = [0, 0]
    for (const { body } of this.waiting) {
      bytes += body.length
      if (count > 0 && bytes > JOINED_BYTES_MAX) break
      count += 1
    }
    return this.waiting.splice(0, count)
  }

  private post(base: string, batches: readonly EncodedBatch[], timeoutMs: number): Promise<Sent> {
    if (this.last?.base !== base) {
      this.last?.pool.close()
      this.last = { base, pool: new ConnectionPool(base, 1, { keepAliveMs: KEEP_ALIVE_MS }) }
    }
    const onHeaders = (headers: IncomingHttpHeaders): void => {
      const stamp = headers[AUDIT_STAMP_HEADER.toLowerCase()]
      if (typeof stamp === 'string') for (const { onStamp } of batches) onStamp?.(stamp)
    }
    return postSpans({
      url: `${base}/v1/traces`,
      agent: this.last.pool.agent,
      headers: {
        Authorization: `Bearer ${this.peerTokens()[0]}`,
        'Content-Type': 'application/x-protobuf',
      },
      body: Buffer.concat(batches.map(({ body }) => body)),
      onHeaders,
      timeoutMs,
    })
  }
}

/** The archive does not say whose spans it rejected, so the first batches take the count. */
function settle(batches: readonly Waiting[], sent: Sent): void {
  let left = sent.type === 'sent' ? sent.rejected : 0
  for (const { spans, done } of batches) {
    const rejected = Math.min(left, spans)
    left -= rejected
    done(sent.type === 'sent' ? { ...sent, rejected } : sent)
  }
}

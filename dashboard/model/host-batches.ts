// Sends the reads of one event-loop turn for the replicas of a host process as one request
// (server/http/host-reads.ts). A replica joins the batches once it has named its host in a direct
// response, and leaves them when it is missing from one. Lone nodes name none.

import { jsonOf } from '../../server/base/json.ts'
import { lenient } from '../../server/base/lenient-schema.ts'
import type {
  Answer,
  Connections,
  Exchange,
  ExchangeLimits,
} from '../../server/client/connection/connections.ts'
import {
  HOST_HEADER,
  HOST_READS_PATH,
  hostReadResults,
  isHostRead,
} from '../../server/client/monitoring.ts'

/** Base URL → the ids of the replica's host and run. */
export type HostDirectory = Map<string, { readonly host: string; readonly run: string }>

/** `heldMs`: how long the response waited for others of its batch. */
export type BatchedAnswer = Answer & { readonly heldMs?: number }

type Pool = Pick<Connections, 'exchange' | 'closeIdle'>
type Read = {
  readonly url: string
  readonly run: string
  readonly request: Exchange
  readonly limits: ExchangeLimits
  readonly resolve: (answer: BatchedAnswer | Promise<Answer>) => void
}

/** Batches go to each replica's port in turn for this long, so that a blocked port is noticed. */
const TURN_MS = 60_000

export class HostBatches {
  private readonly pool: Pool
  private readonly directory: HostDirectory
  private readonly nowMs: () => number
  private readonly startedAt: number
  /** This turn's reads, by what a batch has in common. */
  private readonly waiting = new Map<string, Read[]>()

  constructor(pool: Pool, directory: HostDirectory, nowMs: () => number) {
    this.pool = pool
    this.directory = directory
    this.nowMs = nowMs
    this.startedAt = nowMs()
  }

  /** Like `Connections.exchange`, but a response from a batch has no headers and no key's value. */
  exchange(url: string, request: Exchange, limits: ExchangeLimits): Promise<BatchedAnswer> {
    const { method, path, headers } = request
    const known = method === 'GET' && isHostRead(path) ? this.directory.get(url) : undefined
    if (known === undefined) return this.direct({ url, request, limits })
    const key = JSON.stringify([known.host, path.split('?')[0], headers, limits.timeoutMs])
    const reads = this.waiting.get(key) ?? []
    if (reads.some(({ run }) => run === known.run)) return this.direct({ url, request, limits })
    if (this.waiting.size === 0) setImmediate(() => this.flush())
    this.waiting.set(key, reads)
    return new Promise(resolve => reads.push({ url, run: known.run, request, limits, resolve }))
  }

  private flush(): void {
    const turn = Math.floor(Math.abs(this.nowMs() - this.startedAt) / TURN_MS)
    for (const reads of this.waiting.values()) {
      reads.sort((one, other) => (one.url < other.url ? -1 : 1))
      const entry = reads[turn % reads.length]
      if (entry === undefined) continue
      if (reads.length === 1) entry.resolve(this.direct(entry))
      else void this.send(entry, reads)
    }
    this.waiting.clear()
  }

  /** Sends the batch to the port of `entry`, and resolves all of its reads. */
  private async send(entry: Read, reads: readonly Read[]): Promise<void> {
    const answer = await this.pool.exchange(entry.url, batchOf(entry, reads), entry.limits)
    if (answer.type === 'failed' && answer.reason === 'timeout') {
      // The time of all reads is used up. The next batch takes another port, in case that was the cause.
      this.directory.delete(entry.url)
      for (const read of reads) read.resolve(answer)
      return
    }
    const json = answer.type === 'answer' ? jsonOf(answer.body) : undefined
    const results = lenient(hostReadResults)(json)?.results ?? {}
    for (const read of reads) {
      const result = results[read.run]
      if (result === undefined) {
        this.directory.delete(read.url)
        read.resolve(this.direct(read))
        continue
      }
      if (read !== entry) this.pool.closeIdle(read.url)
      read.resolve({ ...result, type: 'answer', headers: {}, body: Buffer.from(result.body) })
    }
  }

  private async direct({ url, request, limits }: Omit<Read, 'run' | 'resolve'>): Promise<Answer> {
    const answer = await this.pool.exchange(url, request, limits)
    const header = answer.type === 'answer' ? answer.headers[HOST_HEADER] : undefined
    const [host, run] = typeof header === 'string' ? header.split('/') : []
    if (host && run) this.directory.set(url, { host, run })
    return answer
  }
}

function batchOf({ request }: Read, all: readonly Read[]): Exchange {
  const reads = Object.fromEntries(all.map(read => [read.run, read.request.path]))
  const headers = { ...request.headers, 'content-type': 'application/json' }
  return { method: 'POST', path: HOST_READS_PATH, headers, body: JSON.stringify({ reads }) }
}

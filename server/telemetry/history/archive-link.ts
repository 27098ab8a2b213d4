// A node's calls to the archive for the history of keys: it sends batches of writes, and looks keys
// up. Writes have a queue of their own, so that a flood of spans cannot displace them.

import { setTimeout as pause } from 'node:timers/promises'
import type { ByteString } from '../../base/bytes.ts'
import { callJson, callNode, type NodeCall } from '../../client/connection/call-node.ts'
import { Connections } from '../../client/connection/connections.ts'
import type { PeerTokens } from '../../network/transport.ts'
import type { Log } from '../../process/log.ts'
import { ArchiveFailover, type ArchiveUrl } from '../traces/archive-failover.ts'
import { type ArchivedHistory, archivedHistory, type HistoryRange } from './history-model.ts'
import { KeyHasher } from './key-hasher.ts'
import { decodeBatches, RECORD_BYTES, WRITES_BODY_BYTES_MAX, WRITES_PATH } from './write-batch.ts'

export type ArchiveLinkOptions = {
  readonly url: ArchiveUrl
  readonly peerTokens: PeerTokens
  /** Former peer tokens, under which older writes were hashed. */
  readonly retiredTokens?: (() => readonly string[]) | undefined
  /** Shared with other replicas, and closed by their host. By default the link has its own. */
  readonly connections?: Connections | undefined
  readonly log: Log
}

/** About 460,000 writes. Beyond it the oldest are dropped, which lookups then report as a gap. */
const QUEUE_BYTES_MAX = 16 * 1024 * 1024
const LOOKUP_MS = 3_000
const RETRY_MS = 1_000
/** How long a history with gaps waits for a more complete one from another archive. */
const OTHERS_MS = 1_200

export function historyConnections(): Connections {
  return new Connections({ perNode: 4 })
}

export class ArchiveLink {
  /** Writes that a full queue has dropped. */
  droppedWrites = 0
  private readonly options: ArchiveLinkOptions
  private readonly connections: Connections
  private readonly archives: ArchiveFailover
  private readonly queue: Buffer[] = []
  private queuedBytes = 0
  private sending: Promise<void> | null = null
  private isDropping = false
  private isStopped = false

  constructor(options: ArchiveLinkOptions) {
    this.options = options
    this.archives = new ArchiveFailover(options.url)
    this.connections = options.connections ?? historyConnections()
  }

  send(batch: Buffer): void {
    if (this.isStopped) return
    // Join small batches: each is a slice of Node's buffer pool, and would keep a whole slab alive.
    const isLastSmall = (this.queue.at(-1)?.length ?? Buffer.poolSize) < Buffer.poolSize
    this.queue.push(isLastSmall ? Buffer.concat([...this.queue.splice(-1), batch]) : batch)
    this.queuedBytes += batch.length
    if (this.queuedBytes > QUEUE_BYTES_MAX) {
      for (const { records } of this.take().flatMap(decodeBatches))
        this.droppedWrites += records.length / RECORD_BYTES
      if (!this.isDropping) this.options.log('warn', 'key history queue is full: dropping records')
      this.isDropping = true
    }
    this.sending ??= this.sendQueued()
  }

  /** Returns the key's history, or why the archive did not supply it. */
  async lookUp(
    key: ByteString,
    identity: string,
    range: HistoryRange,
  ): Promise<ArchivedHistory | string> {
    // Earlier writes may predate the cluster's identity, or a rotation of the peer token.
    const { peerTokens, retiredTokens } = this.options
    const hashes = [...peerTokens(), ...(retiredTokens?.() ?? [])]
      .flatMap(token => [KeyHasher.of(token, identity), KeyHasher.of(token, '')])
      .map(hasher => `${hasher.secretId}-${hasher.hex(key)}`)
    const numbers = Object.entries(range).filter(([, value]) => value !== null)
    const query = [['hashes', hashes.join()], ...numbers].map(pair => pair.join('=')).join('&')
    return mostComplete(this.archives.urls.map(url => this.lookUpAt(url, query)))
  }

  private async lookUpAt(url: string, query: string): Promise<ArchivedHistory | string> {
    const call = this.callOf(`${WRITES_PATH}?${query}`, LOOKUP_MS)
    const { value, error } = await callJson(url, call, archivedHistory)
    if (error === null) return value
    if (error.status === null) return 'the trace archive does not respond'
    if (error.status === 200) return "the trace archive's response is malformed"
    return `the trace archive refused: ${error.reason}`
  }

  /** Sends the queued batches, for at most `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    if (this.sending !== null) await Promise.race([this.sending, pause(graceMs)])
    this.isStopped = true
    if (this.options.connections === undefined) void this.connections.close()
  }

  private async sendQueued(): Promise<void> {
    while (this.queue.length > 0 && !this.isStopped) await this.deliver(Buffer.concat(this.take()))
    this.sending = null
    this.isDropping = false
  }

  /** Retries until the body is stored or found malformed. Lookups ignore duplicates. */
  private async deliver(body: Buffer): Promise<void> {
    const headers = { 'content-type': 'application/octet-stream' }
    const post = async (url: string, timeoutMs: number): Promise<boolean> => {
      const response = await callNode(url, {
        ...this.callOf(WRITES_PATH, timeoutMs),
        method: 'POST',
        headers,
        body,
      })
      return response.type === 'answer' && [200, 400].includes(response.status)
    }
    while (!this.isStopped) {
      if (await this.archives.send(post, Boolean)) return
      await pause(RETRY_MS, undefined, { ref: false })
    }
  }

  /** Removes the oldest batches. With the one that crosses the mark, they still fit one request. */
  private take(): readonly Buffer[] {
    let bytes = 0
    let count = 0
    for (const batch of this.queue) {
      if (bytes >= WRITES_BODY_BYTES_MAX / 4) break
      bytes += batch.length
      count += 1
    }
    this.queuedBytes -= bytes
    return this.queue.splice(0, count)
  }

  private callOf(path: string, timeoutMs: number): NodeCall {
    const [token] = this.options.peerTokens()
    return { path, token, timeoutMs, connections: this.connections }
  }
}

/** The archives merge their histories by copying. Until then, the one that lacks least is used. */
async function mostComplete(
  lookups: readonly Promise<ArchivedHistory | string>[],
): Promise<ArchivedHistory | string> {
  const found: ArchivedHistory[] = []
  let failure = 'no machine runs the trace archive'
  await new Promise<unknown>(resolve => {
    const noted = lookups.map(async lookup => {
      const result = await lookup
      if (typeof result === 'string') failure = result
      else {
        found.push(result)
        setTimeout(resolve, lackOf(result) === 0 ? 0 : OTHERS_MS).unref()
      }
    })
    void Promise.allSettled(noted).then(resolve)
  })
  const writesOf = ({ entries }: ArchivedHistory): number =>
    entries.filter(({ type }) => type === 'write').length
  return found.sort((a, b) => writesOf(b) - writesOf(a) || lackOf(a) - lackOf(b))[0] ?? failure
}

function lackOf({ entries }: ArchivedHistory): number {
  return entries.reduce((sum, entry) => sum + (entry.type === 'gap' ? (entry.writes ?? 1) : 0), 0)
}

// The lock routes of a node in front of the real state machines of two groups. The test decides how
// long each of the node's reads and writes is on its way. Needs virtual time: steady-clock.ts.

import { DirectedShards } from '../core/directed-shards.ts'
import { KvNode } from './kv-node.ts'

/** In shard 0 of DirectedShards. */
export const LOCK = 'd'
const TICK_MS = 10
/** A request without a final reply is repeated after this long, as a gateway does. */
const REPEAT_MS = 100
const FINAL = ['ok', 'noSuchKey', 'conditionFailed']

export class LeaseWorld {
  /** Records for the checker in test/lab/history/leases.ts. */
  readonly history = []
  delayMs = (_request): number => 0
  private readonly node = new KvNode()
  private readonly pending = new Set()
  private readonly groups: DirectedShards
  private readonly ticker: NodeJS.Timeout
  private owner = 1
  private tickedAt = performance.now()

  constructor() {
    this.groups = new DirectedShards(2)
    this.groups.configure(1, 1, 2, 2)
    this.groups.settle()
    const { backend } = this.node
    const submit = backend.submit.bind(backend)
    // The queue stays in the node's own map, which is empty: nobody waits.
    backend.submit = (request, done) => {
      if (request.type !== 'get' && request.type !== 'write') return submit(request, done)
      this.pending.add({ request, done, id: null, at: performance.now() + this.delayMs(request) })
    }
    this.ticker = setInterval(() => this.tick(), TICK_MS)
  }

  get isIdle(): boolean {
    return this.pending.size === 0
  }

  stop(): void {
    clearInterval(this.ticker)
  }

  move(): void {
    this.owner = 3 - this.owner
    this.groups.configure(this.owner, 1, 2, 2)
  }

  restart(): void {
    this.groups.startAgain(this.owner)
  }

  /** These three resolve to the status, and the fencing token if the lock was granted. */
  acquire(ttlMs: number, key: string) {
    return this.send('POST', ttlMs, { 'idempotency-key': key })
  }

  renew(version: number, ttlMs: number) {
    return this.send('PUT', ttlMs, { 'if-match': `"${version}"` }, version)
  }

  release(version: number) {
    const calledAt = performance.now()
    this.history.push({ type: 'released', version, calledAt, returnedAt: calledAt })
    return this.send('DELETE', null, { 'if-match': `"${version}"` })
  }

  /** The lock's remaining TTL in ms; null if it is free. */
  async remainingMs(): Promise<number | null> {
    const { holder } = await (await this.node.request('GET', `/v1/locks/${LOCK}`)).json()
    return holder && holder.ttl * 1000
  }

  private async send(method, ttlMs, headers, renewed = 0) {
    const calledAt = performance.now()
    const path = `/v1/locks/${LOCK}${ttlMs === null ? '' : `?ttl=${ttlMs}ms`}`
    const response = await this.node.request(method, path, { headers })
    const { status } = response
    const version = status === 200 ? (await response.json()).version : null
    const times = { calledAt, returnedAt: performance.now() }
    if (status === 200) this.history.push({ type: 'granted', version, ttlMs, ...times })
    if (status === 412) this.history.push({ type: 'lost', version: renewed, ...times })
    return { status, version }
  }

  private tick(): void {
    const { groups, pending } = this
    const now = performance.now()
    const passedMs = Math.floor(now - this.tickedAt)
    this.tickedAt += passedMs
    groups.skip(passedMs)
    for (const call of pending) {
      if (call.at > now) continue
      Object.assign(call, { id: groups.request(this.owner, call.request), at: now + REPEAT_MS })
    }
    for (const gid of groups.gids) {
      groups.sync(gid)
      groups.tell(gid)
    }
    groups.deliver()
    for (const call of pending) {
      const reply = groups.replies.get(call.id)
      if (!FINAL.includes(reply?.type)) continue
      pending.delete(call)
      call.done(reply)
    }
  }
}

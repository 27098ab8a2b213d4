// An etcd in memory and in virtual time, with the calls that an import makes.

import { EventEmitter } from 'node:events'
import { LEASES, RANGE } from '../../../ops/procedures/keyspaces/etcd-calls.ts'
import type { KeyValue } from '../../../server/etcd/wire/messages.ts'
import type { Place } from './front.ts'

type Event = { readonly type: number; readonly kv: KeyValue; readonly prev_kv?: KeyValue }

export class SourceEtcd {
  readonly timeoutMs = 5_000
  private readonly place: Place
  /** The keys by revision, and the one event of each revision. */
  private readonly states = [new Map<string, KeyValue>(), new Map<string, KeyValue>()]
  private readonly events: Event[] = []
  private readonly streams = new Set<(event: Event) => void>()
  private readonly leases = new Map<bigint, { seconds: number; dueAt: number }>()

  constructor(place: Place) {
    this.place = place
  }

  get revision(): number {
    return this.states.length - 1
  }

  /** Creates a key, and returns its revision. */
  create(key: string, lease = 0n): number {
    const revision = this.revision + 1
    const numbers = { create_revision: revision, mod_revision: revision, version: 1 }
    this.apply({ type: 0, kv: { key, value: Buffer.from('v'), lease, ...numbers } })
    return revision
  }

  /** Grants or renews the lease. */
  renew(id: bigint, seconds: number): void {
    const { world } = this.place.cluster
    const lease = { seconds, dueAt: world.now + seconds * 1e6 }
    this.leases.set(id, lease)
    world.after(seconds * 1e6, () => this.leases.get(id) === lease && this.end(id))
  }

  async call(method, request) {
    await this.place.tasks.sleep(1)
    const header = { revision: this.revision }
    if (method === RANGE) return { header, ...this.range(request) }
    if (method === LEASES) return { header, leases: [...this.leases.keys()].map(ID => ({ ID })) }
    const lease = this.leases.get(request.ID)
    if (lease === undefined) return { header, TTL: -1, grantedTTL: 0, keys: [] }
    const TTL = Math.floor((lease.dueAt - this.place.cluster.world.now) / 1e6)
    const keys = request.keys ? this.keysOf(request.ID).map(({ key }) => key) : []
    return { header, TTL, grantedTTL: lease.seconds, keys }
  }

  watch() {
    const stream = new EventEmitter()
    const send = (event: Event) => stream.emit('data', { events: [event], fragment: false })
    return Object.assign(stream, {
      write: ({ create_request: { start_revision: start } }) => {
        for (const event of this.events) if (event.kv.mod_revision >= start) send(event)
        this.streams.add(send)
      },
      cancel: () => this.streams.delete(send),
      pause() {},
      resume() {},
    })
  }

  private range({ key: from, range_end: to, revision, limit }) {
    const all = [...this.states[revision || this.revision].values()]
      .filter(({ key }) => key >= from && (to === '\0' || key < to))
      .sort((one, other) => (one.key < other.key ? -1 : 1))
    return { kvs: all.slice(0, limit), more: all.length > limit, count: all.length }
  }

  private keysOf(id: bigint): readonly KeyValue[] {
    return [...this.states[this.revision].values()].filter(({ lease }) => lease === id)
  }

  private end(id: bigint): void {
    this.leases.delete(id)
    for (const kv of this.keysOf(id))
      this.apply({ type: 1, kv: { ...kv, mod_revision: this.revision + 1 }, prev_kv: kv })
  }

  private apply(event: Event): void {
    const state = new Map(this.states[this.revision])
    if (event.type === 0) state.set(event.kv.key, event.kv)
    else state.delete(event.kv.key)
    this.states.push(state)
    this.events.push(event)
    for (const send of this.streams) send(event)
  }
}

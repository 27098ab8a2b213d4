// A keyspace in directed groups (directed-shards.ts), with calls that are sent and read by hand.

import { RULES } from '../../../server/base/rules.ts'
import {
  addsData,
  callsForm,
  isLogged,
  kindOf,
  scanOf,
  spanOfKey,
  txnOf,
} from '../../../server/shardkv/keyspaces/calls.ts'
import { decode, encode } from '../../../server/shardkv/keyspaces/form.ts'
import { resultsForm } from '../../../server/shardkv/keyspaces/results.ts'
import { EVERYTHING, Rows } from '../../../server/shardkv/keyspaces/rows.ts'
import { DirectedShards } from './directed-shards.ts'

export const put = (key: string, value: string | Buffer = 'v', lease = 0n) =>
  ({ type: 'put', key, value: Buffer.from(value), lease, wantsPrevious: false }) as const
export const remove = (span = EVERYTHING) => ({ type: 'delete', ...span, wantsPrevious: false })
export const keyOf = (index: number) => `k${String(index).padStart(6, '0')}`

/** The keyspace `default`, which lies in shard 1. Group 1 has all shards at first. */
export class DirectedKeyspace {
  readonly shards: DirectedShards
  /** The group that gets the calls. */
  gid = 1
  /** The keyspace that gets them. */
  id = 1
  private number = 0

  constructor(version = RULES.length - 1) {
    this.shards = new DirectedShards(2, {}, () => version)
    this.shards.configure(1, 1, 1, 1)
    this.shards.pass(100)
  }

  /** Sends a batch, and returns the id of its request. */
  send(calls, session = { client: `c${++this.number}`, number: 1, acked: 0 }): string {
    const kind = kindOf(calls[0])
    return this.shards.request(this.gid, {
      type: 'keyspace',
      id: this.id,
      kind,
      calls: encode(callsForm, calls),
      count: calls.length,
      addsData: calls.some(addsData),
      ...(isLogged(kind) && { session }),
    })
  }

  /** The results of a request; the type of a refusal, or null before any reply. */
  resultsOf(id: string) {
    const reply = this.shards.replies.get(id)
    return reply?.type === 'ok' ? decode(resultsForm, reply.value) : (reply?.type ?? null)
  }

  batch(calls, session?) {
    const id = this.send(calls, session)
    for (let turn = 0; turn < 3 && this.resultsOf(id) === null; turn++) this.shards.sync(this.gid)
    return this.resultsOf(id)
  }

  call(call) {
    const results = this.batch([call])
    return Array.isArray(results) ? results[0] : results
  }

  write(...ops) {
    return this.call(txnOf(...ops))
  }

  /** Puts `count` keys, a hundred in each revision. */
  fill(count: number, lease = 0n): void {
    for (let first = 0; first < count; first += 100) {
      const length = Math.min(100, count - first)
      this.write(...Array.from({ length }, (_, at) => put(keyOf(first + at), 'v', lease)))
    }
  }

  page(span, more = {}) {
    const result = this.write({ ...scanOf(span), ...more })
    return result.outcome?.outcomes[0].page ?? result
  }

  /** The key's value as text; null if it is absent, or the failure. */
  get(key: string, revision = 0) {
    const page = this.page(spanOfKey(key), { revision })
    return page.failure ?? page.entries[0]?.value.toString() ?? null
  }

  get status() {
    return this.call({ type: 'status' })
  }

  changes(revision: number, more = {}) {
    const query = { start: { revision, sub: 0 }, wantsPrevious: true, waitMs: 0 }
    return { type: 'changes', ...EVERYTHING, ...query, ...more }
  }

  /** The first letters of the keyspace's rows, in order. */
  get rowKinds(): string {
    const rows = new Rows(1, 1, this.shards.life(this.gid).store)
    return [...rows.range('', EVERYTHING)].map(([row]) => row[0]).join('')
  }

  /** The number of slots that the group has applied. */
  get slots(): number {
    return this.shards.life(this.gid).core.applied
  }

  move(gid: number): void {
    this.shards.configure(1, gid, 1, 1)
    this.shards.pass(1_000)
    this.gid = gid
  }
}

// The gets of `POST /v1/atomic`. Beside writes they are items of the two-phase commit. Without
// writes, the transaction is a snapshot read, and this node evaluates its checks.

import { textOf } from '../../base/bytes.ts'
import { ATOMIC_READ_BYTES_MAX } from '../../base/limits.ts'
import { hasGet, type Item } from '../../shardkv/kv/operation.ts'
import { isMet } from '../../shardkv/kv/value.ts'
import type { KeyReply } from '../../shardkv/wire/reply.ts'
import type { HttpResponse } from '../exchange.ts'
import type { RoutingOptions } from '../gate/headers.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { Reservation } from '../responses/reservation.ts'
import { resultsResponse } from './atomic-body.ts'
import { type KvRoutesOptions, replyProblem } from './kv-replies.ts'
import type { SnapshotReads } from './snapshot-reads.ts'

const ABSENT = { version: 0, value: new Uint8Array(0) }

export function isSnapshotRead(items: readonly Item[]): boolean {
  return items.some(hasGet) && items.every(({ write }) => write === null)
}

type Read = { readonly items: readonly Item[]; readonly routing: RoutingOptions }

export function readAtOnce(
  options: KvRoutesOptions,
  snapshots: SnapshotReads,
  read: Read,
): Promise<HttpResponse | Problem> {
  const reservation = new Reservation(options.traffic.responses)
  return reservation.during(() => respond(options, snapshots, read, reservation))
}

async function respond(
  { describe, traffic }: KvRoutesOptions,
  snapshots: SnapshotReads,
  { items, routing }: Read,
  reservation: Reservation,
): Promise<HttpResponse | Problem> {
  const keys = items.map(item => [item.key, hasGet(item)] as const)
  const snapshot = await snapshots.readWithin(reservation, { type: 'keys', keys }, routing)
  if (isProblem(snapshot)) return snapshot
  const { slot } = snapshot
  const context = { isRead: true, isDirect: false, location: describe('') }
  const [shard] = snapshot.lost
  if (shard !== undefined) return replyProblem({ type: 'shardLost', shard }, true, context)
  for (const { key } of items) traffic.ran(describe(key).shard, true, false)
  const found = new Map(snapshot.entries.map(entry => [entry.key, entry]))
  const failed = items.find(({ key, condition }) => !isMet(condition, found.get(key) ?? null))
  if (failed !== undefined) {
    const { version } = found.get(failed.key) ?? ABSENT
    return replyProblem({ type: 'checkFailed', key: failed.key, version, slot }, true, context)
  }
  const results = items.flatMap(({ key, get }) => {
    const entry = found.get(key) ?? ABSENT
    return get === undefined ? [] : { ...entry, index: get.index, sum: entry.value }
  })
  return resultsResponse(items, results, slot)
}

/** A get of too large a value aborts like a failed check, but on a key whose condition holds. */
export function oversizedGetProblem(
  items: readonly Item[],
  reply: KeyReply | null,
): Problem | null {
  if (reply?.type !== 'checkFailed' || reply.version === 0) return null
  const item = items.find(({ key }) => key === reply.key)
  if (item?.get === undefined || !isMet(item.condition, reply)) return null
  const detail =
    `a value exceeds ${item.get.bytesMax} bytes, its share of the ${ATOMIC_READ_BYTES_MAX} that ` +
    'gets beside writes may return: read it first, and check its version'
  const members = { key: textOf(item.key) }
  return problem('too-large', detail, { outcome: 'not_applied', members })
}

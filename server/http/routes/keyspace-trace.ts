// The span summary of a batch of calls on a keyspace, and one for each of its sampled callers.

import type { ByteString } from '../../base/bytes.ts'
import { rowPrefix } from '../../base/keyspace-rows.ts'
import { type Call, keyOf } from '../../shardkv/keyspaces/calls.ts'
import type { Verdict } from '../../shardkv/keyspaces/results.ts'
import { INDEX } from '../../shardkv/keyspaces/rows.ts'
import type { RequestSummary } from '../request-trace.ts'
import type { BatchCaller } from '../spans/sampled-calls.ts'

export type TracedBatch = {
  readonly id: number
  readonly calls: readonly Call[]
  /** Null if the batch has not run. */
  readonly verdicts: readonly Verdict[] | null
  readonly isFailed: boolean
  /** What all its calls share. */
  readonly common: Omit<RequestSummary, 'op' | 'key'> & { readonly shard: number }
}

const METHODS: Readonly<Record<Exclude<Call['type'], 'txn'>, string>> = {
  changes: 'Watch',
  status: 'Status',
  compact: 'Compact',
  grant: 'LeaseGrant',
  renew: 'LeaseKeepAlive',
  revoke: 'LeaseRevoke',
  lease: 'LeaseTimeToLive',
  leases: 'LeaseLeases',
  snapshot: 'Snapshot',
  configure: 'configure',
  drop: 'drop',
  past: 'past',
  folder: 'folder',
  beginLoad: 'beginLoad',
  load: 'load',
  endLoad: 'endLoad',
  allKeys: 'allKeys',
  allLeases: 'allLeases',
}
const LONE_OPS = { scan: 'Range', put: 'Put', delete: 'DeleteRange', txn: 'Txn' } as const

export function summaryOf(batch: TracedBatch, callers: readonly BatchCaller[]): RequestSummary {
  const calls = callers.map(caller => ({ ...partOf(batch, caller), caller }))
  return { ...partOf(batch, { first: 0, count: batch.calls.length }), calls }
}

function partOf(
  { id, common, ...batch }: TracedBatch,
  { first, count }: Pick<BatchCaller, 'first' | 'count'>,
): RequestSummary & { readonly isFailed: boolean } {
  const calls = batch.calls.slice(first, first + count)
  const verdicts = batch.verdicts?.slice(first, first + count)
  const [method, other] = new Set(calls.map(methodOf))
  const isFull = verdicts?.includes('noSpace') === true
  const ran = isFull ? 'noSpace' : count === 1 ? verdicts?.[0] : undefined
  // The history of keys knows a key by its index row too, so both have the same hash.
  const keys = calls.flatMap((call): ByteString[] => {
    const key = keyOf(call)
    return key === null ? [] : [rowPrefix(id) + INDEX + key]
  })
  const { shard } = common
  return {
    ...common,
    op: `etcd ${other === undefined ? method : 'batch'}`,
    outcome: ran ?? common.outcome,
    isFailed: verdicts === undefined ? batch.isFailed : isFull,
    key: count === 1 ? (keys[0] ?? null) : null,
    ...(count > 1 && { operations: count, keys: () => keys.map(key => ({ key, shard })) }),
  }
}

/** The front sends a Range, Put or DeleteRange as a transaction of that one operation. */
function methodOf(call: Call): string {
  if (call.type !== 'txn') return METHODS[call.type]
  const [only, second] = call.success
  const isLone = second === undefined && call.compares.length + call.failure.length === 0
  return only !== undefined && isLone ? LONE_OPS[only.type] : 'Txn'
}

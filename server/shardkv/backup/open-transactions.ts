// Collects the transactions that are in progress at a backup's cut. A commit is acknowledged before
// the participants apply it, so a backup must match the locked writes of every group with the
// decisions of every coordinator.

import type { StoreReader } from '../../base/store.ts'
import { decodeDecision, decodeLock, type StoredLock, type Txn } from '../atomic/task.ts'
import { contentOf } from '../atomic/task-applier.ts'
import { ttlOf } from '../kv/operation.ts'
import { valueAfter } from '../kv/value.ts'
import { dataKey, decisionRange, decodeVersioned, lockRange } from '../layout.ts'
import { isWhole } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { LockedWrite } from './protocol.ts'

/** The limit on one group's locked writes, which must fit into one response. */
export const LOCKED_BYTES_MAX = 64 * 1024 * 1024
const LOCK_OVERHEAD_BYTES = 128

/** The group's locked writes and unfinished commits; null if the locks exceed LOCKED_BYTES_MAX. */
export function openTransactions(
  state: GroupState,
  store: StoreReader,
  micros: number,
): { readonly locked: LockedWrite[]; readonly committed: string[] } | null {
  const locked: LockedWrite[] = []
  const committed: string[] = []
  let bytes = 0
  for (const shard of state.inTransactions) {
    if (!isWhole(state.shard(shard))) continue
    for (const [, stored] of store.range(decisionRange(shard))) {
      committed.push(nameOf(decodeDecision(stored).txn))
    }
    const clock = { shard, time: state.timeAt(shard, micros) }
    for (const [, stored] of store.range(lockRange(shard))) {
      bytes += stored.length + LOCK_OVERHEAD_BYTES
      if (bytes > LOCKED_BYTES_MAX) return null
      const write = outcomeOf(decodeLock(stored), clock, store)
      if (write !== null) locked.push(write)
    }
  }
  return { locked, committed }
}

function nameOf({ client, number, fingerprint }: Txn): string {
  return `${client}/${number}/${fingerprint}`
}

/** What the locked key becomes if its transaction commits; null if the lock writes nothing. */
function outcomeOf(
  { txn, item: { key, write } }: StoredLock,
  { shard, time }: { readonly shard: number; readonly time: number },
  store: StoreReader,
): LockedWrite | null {
  if (write === null) return null
  const stored = store.get(dataKey(shard, key))
  const current = stored === undefined ? null : decodeVersioned(stored)
  const ttlMs = ttlOf(write)
  const next = valueAfter(contentOf(write), 0, current, ttlMs === 0 ? 0 : time + ttlMs)
  if (next === 'notNumber') return null
  return {
    transaction: nameOf(txn),
    shard,
    key,
    value: next?.value ?? null,
    dueAt: next?.dueAt ?? 0,
  }
}

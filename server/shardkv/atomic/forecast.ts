// Predicts, on the leader, what a task will find if it is proposed now, behind the tasks that are
// already on their way through the log. The lock queue uses this to pass a lock on in the slot that
// releases it, and to let a transaction fail without waiting for its turn.
//
// A prediction only decides when a task is proposed. The task's result comes from applying it, so a
// wrong prediction, such as a deposed leader's, costs a retry and nothing else.

import type { ByteString } from '../../base/bytes.ts'
import type { MachineContext } from '../../base/machine.ts'
import { type Condition, type Item, isTouch } from '../kv/operation.ts'
import { isMet } from '../kv/value.ts'
import { dataKey, findVersioned, type Versioned } from '../layout.ts'
import type { GroupState } from '../state.ts'
import type { Lock, LockTable } from './lock-table.ts'
import type { LockWaits } from './lock-waits.ts'

type Context = Pick<MachineContext<never>, 'now' | 'store'>

/** What a proposed task is expected to do. */
export type Effects = { readonly releases: readonly Lock[]; readonly commits: readonly Item[] }

export class Forecast {
  private readonly state: GroupState
  private readonly held: LockTable
  private readonly waits: LockWaits
  private readonly released = new Set<Lock>()
  /** The last proposed write of each key. */
  private readonly written = new Map<ByteString, Item>()

  constructor(state: GroupState, held: LockTable, waits: LockWaits) {
    this.state = state
    this.held = held
    this.waits = waits
  }

  clear(): void {
    this.released.clear()
    this.written.clear()
  }

  onProposed({ releases, commits }: Effects): void {
    for (const lock of releases) this.released.add(lock)
    for (const item of commits) {
      if (item.write !== null && !isTouch(item)) this.written.set(item.key, item)
    }
  }

  onApplied({ releases, commits }: Effects): void {
    for (const lock of releases) this.released.delete(lock)
    for (const item of commits) {
      if (this.written.get(item.key) === item) this.written.delete(item.key)
    }
  }

  /**
   * The lock that the next transaction has to wait for. A lock whose release is proposed counts
   * only if a write or the key's expiry waits for it: these go first, and would starve otherwise.
   */
  lockOn(shard: number, key: ByteString, context: Context): Lock | null {
    const lock = this.held.of(shard, key, context.store)
    if (lock === null || !this.released.has(lock) || this.waits.hasDelayedWrite(lock)) return lock
    const dueAt = this.stored(shard, key, context)?.dueAt ?? 0
    return dueAt > 0 && dueAt <= this.state.timeAt(shard, context.now.micros) ? lock : null
  }

  /** Returns a test of whether a condition on the key will fail. It reads the store only once. */
  failsOn(shard: number, key: ByteString, context: Context): (condition: Condition) => boolean {
    const op = this.written.get(key)?.write?.op
    if (op === 'delete') return condition => !isMet(condition, null)
    if (op !== undefined) return ({ type }) => type === 'ifVersion' || type === 'ifAbsent'
    const current = this.stored(shard, key, context)
    return condition => !isMet(condition, current)
  }

  private stored(shard: number, key: ByteString, { store }: Context): Versioned | null {
    return findVersioned(store, dataKey(shard, key), false)
  }
}

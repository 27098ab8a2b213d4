// Measures how long transactions wait for each other's locks, on the leader of the group that
// serves the key. A waiting task is retried, so one wait is a series of checks that find a lock.
// Nothing in the protocol depends on this.

import { LOCK_WAITS_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { Lock } from './lock-table.ts'
import { nameOf, type Task, type Txn } from './task.ts'

type Context = Pick<MachineContext<never>, 'now' | 'event'>
type Wait = {
  readonly txn: Txn
  readonly lock: Lock
  readonly since: number
  /** When the task was last checked, µs. */
  checkedAt: number
  /** Whether the last check still found a lock. */
  isBlocked: boolean
}

/** A task that is not retried for this long was aborted by its coordinator. */
const ABANDONED_MICROS = 1_000_000

export class TransactionWaits {
  private readonly waits = new Map<string, Wait>()
  private sweepAt = 0

  clear(): void {
    this.waits.clear()
  }

  /**
   * Notes one check of a task. `lock` is the lock that blocks it, or null if the task is proposed
   * now; it may still lose the key to another task.
   */
  onChecked(task: Task, lock: Lock | null, { now: { micros } }: Context): void {
    if (lock === null && this.waits.size === 0) return
    const name = nameOf(task)
    const wait = this.waits.get(name)
    if (wait !== undefined) {
      wait.checkedAt = micros
      wait.isBlocked = lock !== null
    } else if (lock !== null && this.waits.size < LOCK_WAITS_MAX) {
      this.waits.set(name, {
        txn: task.txn,
        lock,
        since: micros,
        checkedAt: micros,
        isBlocked: true,
      })
    }
  }

  /** Ends the task's wait and emits `lockWaited`: the task was applied, or is no longer retried. */
  end(name: string, context: Context): void {
    const wait = this.waits.get(name)
    if (wait === undefined) return
    this.waits.delete(name)
    const { txn, lock, since, checkedAt: until, isBlocked: isTimedOut } = wait
    const fields = { shard: lock.shard, key: lock.item.key, holder: lock.txn }
    context.event({
      type: 'lockWaited',
      waiter: 'transaction',
      txn,
      since,
      until,
      isTimedOut,
      ...fields,
    })
  }

  tick(context: Context): void {
    const { micros } = context.now
    if (this.waits.size === 0 || micros < this.sweepAt) return
    this.sweepAt = micros + ABANDONED_MICROS
    for (const [name, { checkedAt }] of this.waits) {
      if (micros - checkedAt >= ABANDONED_MICROS) this.end(name, context)
    }
  }
}

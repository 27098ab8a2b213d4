// The prepare phase of one transaction, on its coordinator: locks the participants' keys in as few
// log rounds as the lock order allows. A transaction may wait for a shard only while it holds
// nothing in lower shards, or two transactions could deadlock.
//
// So a round first reserves the remaining shards in their leaders' memory (lock-queue.ts), which
// costs no log write and can be undone. It then locks, in parallel, all shards down to the first
// that it could not reserve, and withdraws the reservations below. Without contention that is one
// round.

import { assert, isStrict } from '../../base/assert.ts'
import { ATOMIC_MS } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import type { AnyTask, Part, TaskResult, Txn } from './task.ts'
import type { Deadlines, TaskDispatcher } from './task-dispatcher.ts'

type Context = MachineContext<ShardkvReply>
type Done = (result: TaskResult, context: Context) => void

type Round = {
  /** From the highest shard down. */
  readonly parts: readonly Part[]
  /** Until when the round may wait for a lock, µs. */
  readonly waitsUntil: number
  /** Called once, with `held` or with the first other result, unless the round is cancelled. */
  readonly done: Done
}

/**
 * A shard that has not responded to a reservation within this many timeouts counts as contended: it
 * may be moving, or have no leader.
 */
const RESERVE_TIMEOUTS = 4
/**
 * After a conflict, a round tries twice as many shards as the last one locked, and at least this
 * many. Trying all of them each time would take a quadratic number of messages.
 */
const WIDTH_MIN = 64
const NO_WAIT = 0

export class Prepare {
  /** How many shards are locked, from the highest down. */
  locked = 0
  private readonly txn: Txn
  private readonly tasks: TaskDispatcher
  /** The shards in which this transaction may hold locks. */
  private readonly requested = new Set<number>()
  /** The current round's tasks that have no result yet. */
  private readonly pending = new Set<AnyTask>()
  /** The most shards that the next round tries. */
  private width = Number.POSITIVE_INFINITY

  constructor(txn: Txn, tasks: TaskDispatcher) {
    this.txn = txn
    this.tasks = tasks
  }

  /** Runs one round, which locks at least the first of its parts. */
  run(round: Round, context: Context): void {
    if (isStrict) assert(this.pending.size === 0, 'a transaction runs one round of locks at a time')
    const parts = round.parts.slice(0, this.width)
    for (const { shard } of parts) this.tasks.drop({ type: 'withdraw', txn: this.txn, shard })
    if (parts.length === 1) this.lock({ ...round, parts }, context)
    else this.reserve({ ...round, parts }, context)
  }

  /** Leaves the lock queues at once, so that an aborting transaction is granted no more locks. */
  cancel(context: Context): void {
    for (const task of this.pending) {
      this.tasks.drop(task)
      this.withdraw(task.shard, context)
    }
    this.pending.clear()
  }

  /**
   * Releases the locks; call it only after the abort is logged. A participant that misses the
   * message queries the coordinator.
   */
  unlock(context: Context): void {
    const deadlines = { expiresAt: context.now.micros + ATOMIC_MS * 1000 }
    for (const shard of this.requested) {
      const task = { type: 'finish', txn: this.txn, shard, isDone: false } as const
      this.tasks.submit(task, () => undefined, context, deadlines)
    }
  }

  private reserve(round: Round, context: Context): void {
    const tasks = round.parts.map(({ shard, items }): AnyTask => {
      return { type: 'reserve', txn: this.txn, shard, keys: items.map(({ key }) => key) }
    })
    const outcomes = tasks.map((): TaskResult['type'] => 'busy')
    for (const task of tasks) this.pending.add(task)
    for (const [index, task] of tasks.entries()) {
      const done: Done = ({ type }, later) => {
        outcomes[index] = type
        this.pending.delete(task)
        if (this.pending.size === 0) this.onReserved(round, outcomes, later)
      }
      this.tasks.submit(task, done, context, this.shortDeadlines(context))
    }
  }

  private onReserved(round: Round, outcomes: TaskResult['type'][], context: Context): void {
    const conflict = outcomes.indexOf('busy')
    const count = conflict === -1 ? outcomes.length : conflict + 1
    for (const [index, { shard }] of round.parts.entries()) {
      if (outcomes[index] === 'held') this.requested.add(shard)
      if (outcomes[index] === 'reserved' && index >= count) this.withdraw(shard, context)
    }
    // If an earlier leader's attempt has locked lower shards, waiting would break the lock order.
    const waitsUntil = outcomes.includes('held', count) ? NO_WAIT : round.waitsUntil
    this.width = Math.max(WIDTH_MIN, 2 * count)
    this.lock({ ...round, parts: round.parts.slice(0, count), waitsUntil }, context)
  }

  private lock(round: Round, context: Context): void {
    assert(round.parts.length > 0, 'a round locks at least one shard')
    if (isStrict) assertLockOrder(round.parts)
    const tasks = round.parts.map((part, index): AnyTask => {
      const hasLocks = this.locked + index > 0
      return { type: 'hold', txn: this.txn, ...part, ...(hasLocks && { hasLocks }) }
    })
    for (const task of tasks) this.pending.add(task)
    for (const task of tasks) {
      if (!this.pending.has(task)) return // a local shard has refused at once
      if (isStrict)
        assert(task.shard > this.txn.home, 'the coordinator is the lowest shard', task.shard)
      this.requested.add(task.shard)
      // Only the lowest shard may wait. Another is busy only if its reservation was lost, and
      // waiting there would break the lock order.
      const waitsUntil = task === tasks.at(-1) ? round.waitsUntil : NO_WAIT
      const done: Done = (result, later) => this.onLockResult(round, task, result, later)
      this.tasks.submit(task, done, context, { waitsUntil })
    }
  }

  private onLockResult(round: Round, task: AnyTask, result: TaskResult, context: Context): void {
    if (result.type === 'held' || result.type === 'failed') this.pending.delete(task)
    if (result.type === 'failed') this.requested.delete(task.shard)
    if (result.type !== 'held') this.cancel(context)
    else if (this.pending.size > 0) return
    else this.locked += round.parts.length
    round.done(result, context)
  }

  private withdraw(shard: number, context: Context): void {
    const task = { type: 'withdraw', txn: this.txn, shard } as const
    this.tasks.submit(task, () => undefined, context, this.shortDeadlines(context))
  }

  private shortDeadlines(context: Context): Deadlines {
    const expiresAt = context.now.micros + this.tasks.timeout.micros(context, RESERVE_TIMEOUTS)
    return { waitsUntil: NO_WAIT, expiresAt }
  }
}

function assertLockOrder(parts: readonly Part[]): void {
  let above = Number.POSITIVE_INFINITY
  for (const { shard } of parts) {
    assert(shard < above, 'shards are locked from the highest down', shard)
    above = shard
  }
}

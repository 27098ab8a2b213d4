// The order in which transactions get their locks. A claim is a transaction's place in the queues of
// its keys (key-queues.ts), from its reservation or first attempt until its command is applied.
// Each key is first come, first served, with these exceptions:
//
// - A transaction that already holds other keys goes first. Otherwise those keys would stay blocked
//   for the length of a whole queue, and commits would fall as clients are added.
// - A doomed transaction, one whose check will fail, is proposed out of turn, since it takes no lock.
// - A precheck (precheck.ts) comes last, since it claims its keys against the lock order.
//
// Claims exist only in the leader's memory, and commands never look at them. Losing one can delay
// or abort a transaction, but isolation rests on the locks in the log alone.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { Address } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { Condition, Item } from '../kv/operation.ts'
import { isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { Forecast } from './forecast.ts'
import { type Entry, KeyQueues, type Priority } from './key-queues.ts'
import type { LockTable } from './lock-table.ts'
import {
  type AnyTask,
  isSameTxn,
  nameOf,
  partsOf,
  type TaskOf,
  type TaskResult,
  type Txn,
} from './task.ts'

type Context = Pick<MachineContext<never>, 'now' | 'answerMicros' | 'store' | 'rules'>
type Keys = { readonly shard: number; readonly keys: readonly ByteString[] }

/**
 * A task that waits for its keys. `requester` is the coordinator's leader, which gets the result;
 * null if the coordinator is in this group.
 */
export type Waiter = {
  readonly task: TaskOf<'hold' | 'decide' | 'precheck'>
  readonly requester: Address | null
}

/** Why a wait ends. The task must then be proposed at once, except a granted `precheck`. */
export type Turn = 'granted' | 'doomed'

type Claim = {
  readonly name: string
  readonly txn: Txn
  /** The keys by shard, from the highest shard down. A `hold` has one shard. */
  parts: readonly (Keys & Entry<Claim>)[]
  /** The items whose conditions are watched while the claim waits. */
  checks: readonly Item[]
  /** The task that waits to be proposed; null for a reservation, and once it is proposed. */
  waiter: Waiter | null
  /** A `precheck` stays after its grant, so that a check that fails later is still noticed. */
  isGranted: boolean
  /** When the claim was made, µs. */
  readonly since: number
  /** When the claim lapses, µs; `PROPOSED` once its task is in the log's queue. */
  expiresAt: number
}

/**
 * How many timeouts a reservation lasts. The time must cover the coordinator's wait for its other
 * reservations, and the transfer of the values.
 */
const RESERVATION_TIMEOUTS = 10
/**
 * How many timeouts a waiting claim lasts unless it is renewed. A live coordinator renews it far
 * more often; the claim of a dead one must lapse instead of being granted.
 */
export const WAITER_TIMEOUTS = 5
/**
 * For how many timeouts a `precheck` may stand in the queues. It claims the lowest shards first,
 * against the lock order, so this limit rules out a deadlock if a participant does not respond.
 */
const PRECHECK_TIMEOUTS = 2
const PROPOSED = Number.POSITIVE_INFINITY
const SWEEP_MICROS = 50_000

export class LockQueue {
  private readonly state: GroupState
  /** The locks that are in the store. */
  private readonly held: LockTable
  private readonly forecast: Forecast
  private readonly claims = new Map<string, Claim>()
  private readonly queues = new KeyQueues<Claim>(key => this.onChanged(key))
  /** For each key: the waiting claims that have a condition on it. */
  private readonly conditions = new Map<ByteString, Map<Claim, Condition>>()
  /** The keys whose waiters `wake` has to look at. */
  private readonly changed = new Set<ByteString>()
  private sweepAt = 0

  constructor(state: GroupState, held: LockTable, forecast: Forecast) {
    this.state = state
    this.held = held
    this.forecast = forecast
  }

  /** No key of this group is claimed or locked. */
  get isIdle(): boolean {
    return this.claims.size === 0 && this.state.inTransactions.size === 0
  }

  get needsWake(): boolean {
    return this.changed.size > 0
  }

  clear(): void {
    this.claims.clear()
    this.queues.clear()
    this.conditions.clear()
    this.changed.clear()
  }

  /**
   * Reserves the keys if they are free. It never waits, so reservations may be made in any order.
   */
  reserve(task: TaskOf<'reserve'>, context: Context): TaskResult {
    const known = this.find(task)
    if (known?.expiresAt === PROPOSED || this.isLockedBy(task.txn, task, context)) {
      return { type: 'held' }
    }
    const claim = known ?? this.add(task, [task], context)
    if (this.advance(claim, context)) {
      claim.expiresAt = context.now.micros + this.timeouts(RESERVATION_TIMEOUTS, context)
      return { type: 'reserved' }
    }
    if (known === undefined) this.remove(claim)
    return { type: 'busy' }
  }

  /**
   * Queues the task for its keys, or renews its claim. Returns null if the task has to wait; `wake`
   * then reports its turn.
   */
  admit(waiter: Waiter, context: Context): Turn | null {
    const { task } = waiter
    if (this.isIdle && task.type === 'decide') return 'granted'
    const claim = this.claimOf(task, context)
    claim.waiter = waiter
    claim.expiresAt = context.now.micros + this.timeouts(WAITER_TIMEOUTS, context)
    const checks = task.items.filter(hasCondition)
    const failing = checks.filter(({ key, condition }) => this.failsOn(key, context)(condition))
    if (failing.some(({ key }) => this.isSettled(key, context))) {
      this.remove(claim)
      return 'doomed'
    }
    const age = context.now.micros - claim.since
    if (task.type === 'precheck' && age >= this.timeouts(PRECHECK_TIMEOUTS, context)) {
      // A transaction that is about to fail stays where it is, rather than lock other keys.
      if (claim.isGranted || failing.length === 0) this.leaveQueues(claim)
    }
    const isGranted = this.grant(claim, context)
    if (claim.waiter !== null && claim.checks.length === 0) this.watch(claim, checks)
    return isGranted ? 'granted' : null
  }

  /** The waiter whose task has this name; null if it does not wait here. */
  waiterOf(name: string): Waiter | null {
    const waiter = this.claims.get(claimName(name))?.waiter ?? null
    return waiter !== null && name.startsWith(waiter.task.type) ? waiter : null
  }

  /** Notes that the key's lock or value has changed, or is about to. */
  onChanged(key: ByteString): void {
    if (this.conditions.has(key) || this.queues.first(key) !== undefined) this.changed.add(key)
  }

  /** Calls `onTurn` for each waiter whose turn has come. Only the changed keys are looked at. */
  wake(
    mayRun: (waiter: Waiter) => boolean,
    onTurn: (waiter: Waiter, turn: Turn) => void,
    context: Context,
  ): void {
    const liveWaiter = ({ waiter, expiresAt }: Claim) =>
      waiter !== null && expiresAt > context.now.micros && mayRun(waiter) ? waiter : null
    // The loop also visits the keys that change while it runs.
    for (const key of this.changed) {
      this.changed.delete(key)
      for (const claim of this.doomedBy(key, context)) {
        const waiter = liveWaiter(claim)
        this.remove(claim)
        if (waiter !== null) onTurn(waiter, 'doomed')
      }
      const claim = this.queues.first(key)?.claim
      const waiter = claim === undefined || claim.isGranted ? null : liveWaiter(claim)
      if (claim === undefined || waiter === null || !this.advance(claim, context)) continue
      // A plain write may have changed another of its keys, so its conditions are tested again.
      const turn = this.admit(waiter, context)
      if (turn !== null) onTurn(waiter, turn)
    }
  }

  /** Gives up the task's reservation or wait. Has no effect once the task is proposed. */
  withdraw(task: AnyTask): void {
    const claim = this.find(task)
    if (claim !== undefined && claim.expiresAt !== PROPOSED) this.remove(claim)
  }

  /** Frees the keys that the transaction's `precheck` has reserved. Its checks are still watched. */
  unreserve(txn: Txn): void {
    const claim = this.find({ type: 'withdraw', txn, shard: txn.home })
    if (claim?.waiter?.task.type === 'precheck') this.leaveQueues(claim)
  }

  /** Removes the claim: from now on the task's locks, if it took any, block the keys. */
  onApplied(task: TaskOf<'hold'>): void {
    const claim = this.find(task)
    if (claim !== undefined) this.remove(claim)
  }

  /** Removes lapsed claims. Needs no timer, because every waiter is renewed or retried. */
  expire(micros: number): void {
    if (micros < this.sweepAt) return
    this.sweepAt = micros + SWEEP_MICROS
    for (const claim of this.claims.values()) if (claim.expiresAt <= micros) this.remove(claim)
  }

  private timeouts(count: number, context: Context): number {
    return this.state.taskTimeout.micros(context, count)
  }

  private grant(claim: Claim, context: Context): boolean {
    if (claim.isGranted || !this.advance(claim, context)) return false
    claim.isGranted = true
    if (claim.waiter?.task.type === 'precheck') return true
    // A decision leaves no lock, so the next one can follow it in the same slot.
    if (claim.waiter?.task.type === 'decide') this.remove(claim)
    this.unwatch(claim)
    claim.waiter = null
    claim.expiresAt = PROPOSED
    return true
  }

  /**
   * Returns whether the claim owns all its keys. It queues for a shard only once it owns the keys in
   * all higher ones, the same order that keeps locks from deadlocking.
   */
  private advance(claim: Claim, context: Context): boolean {
    return claim.parts.every((part, index) => {
      // Do not wait in a shard that has left: applying the command will report the move.
      if (!isServed(this.state.shard(part.shard))) return true
      // A retry must not queue behind transactions that wait for its own locks.
      if (this.isLockedBy(claim.txn, part, context)) return true
      if (part.state === 'outside') this.queues.join(part, priorityOf(claim, index))
      const isFree = (key: ByteString) =>
        this.queues.first(key) === part && this.forecast.lockOn(part.shard, key, context) === null
      if (!part.keys.every(isFree)) return false
      if (part.state === 'waiting') this.queues.own(part)
      return true
    })
  }

  private doomedBy(key: ByteString, context: Context): readonly Claim[] {
    const conditions = this.conditions.get(key)
    if (conditions === undefined || !this.isSettled(key, context)) return []
    const fails = this.failsOn(key, context)
    const doomed: Claim[] = []
    for (const [claim, condition] of conditions) if (fails(condition)) doomed.push(claim)
    return doomed
  }

  /**
   * Whether a task that is proposed now can read the key's version, which a failed check reports.
   * Like a get, it cannot while a transaction that may have committed has yet to write the key.
   */
  private isSettled(key: ByteString, context: Context): boolean {
    if (this.queues.first(key)?.claim.expiresAt === PROPOSED) return false
    const lock = this.forecast.lockOn(this.state.shardOfKey(key) ?? 0, key, context)
    return lock === null || lock.item.write === null
  }

  private failsOn(key: ByteString, context: Context): (condition: Condition) => boolean {
    return this.forecast.failsOn(this.state.shardOfKey(key) ?? 0, key, context)
  }

  /** Whether `txn` has locked the keys. One key tells, since a shard's keys are locked at once. */
  private isLockedBy(txn: Txn, { shard, keys: [key = ''] }: Keys, { store }: Context): boolean {
    const lock = this.held.of(shard, key, store)
    return lock !== null && isSameTxn(lock.txn, txn)
  }

  private keysOf(task: Waiter['task']): readonly Keys[] {
    const reserved = task.type === 'precheck' ? new Set(task.keys) : null
    const items = reserved === null ? task.items : task.items.filter(({ key }) => reserved.has(key))
    const parts = task.type === 'hold' ? [task] : partsOf(items, this.state)
    return parts.map(part => ({ shard: part.shard, keys: part.items.map(({ key }) => key) }))
  }

  private find(task: AnyTask): Claim | undefined {
    return this.claims.size === 0 ? undefined : this.claims.get(claimName(nameOf(task)))
  }

  /** The task's claim. A `decide` replaces the claim of its transaction's `precheck`. */
  private claimOf(task: Waiter['task'], context: Context): Claim {
    const known = this.find(task)
    if (known !== undefined && (known.waiter?.task.type ?? task.type) === task.type) return known
    if (known !== undefined) this.remove(known)
    return this.add(task, this.keysOf(task), context)
  }

  private add(task: AnyTask, parts: readonly Keys[], { now }: Context): Claim {
    const claim: Claim = {
      name: claimName(nameOf(task)),
      txn: task.txn,
      parts: [],
      checks: [],
      waiter: null,
      isGranted: false,
      since: now.micros,
      expiresAt: 0,
    }
    claim.parts = parts.map(({ shard, keys }) => {
      return { claim, shard, keys, state: 'outside', overtaken: 0 }
    })
    assert(!this.claims.has(claim.name), 'a transaction has one claim in a shard')
    this.claims.set(claim.name, claim)
    return claim
  }

  private watch(claim: Claim, checks: readonly Item[]): void {
    assert(claim.checks.length === 0, "a claim's conditions are watched once")
    claim.checks = checks
    for (const { key, condition } of checks) {
      this.conditions.set(key, (this.conditions.get(key) ?? new Map()).set(claim, condition))
    }
  }

  private unwatch(claim: Claim): void {
    for (const { key } of claim.checks) {
      const conditions = this.conditions.get(key)
      if (conditions?.delete(claim) && conditions.size === 0) this.conditions.delete(key)
    }
    claim.checks = []
  }

  private leaveQueues(claim: Claim): void {
    for (const part of claim.parts) this.queues.leave(part)
    claim.parts = []
  }

  private remove(claim: Claim): void {
    this.claims.delete(claim.name)
    this.unwatch(claim)
    this.leaveQueues(claim)
  }
}

function hasCondition({ condition }: Item): boolean {
  return condition.type !== 'none'
}

/** The priority with which the claim queues for its part number `index`. */
function priorityOf({ waiter }: Claim, index: number): Priority {
  if (waiter === null) return 'ordinary'
  const { task } = waiter
  if (task.type === 'precheck') return 'optimistic'
  const hasLocks = task.type === 'decide' ? task.others.length > 0 : task.hasLocks === true
  return hasLocks || index > 0 ? 'urgent' : 'ordinary'
}

/** A transaction's tasks in one shard share a claim, so its name omits the task's type. */
function claimName(taskName: string): string {
  return taskName.slice(taskName.indexOf(' ') + 1)
}

// The order in which transactions get their locks: first come, first served for each key. A claim
// is a transaction's place in the queues of its keys, from its reservation or first attempt until
// its command is applied.
//
// Claims exist only in the leader's memory, and commands never look at them. Losing one can delay
// or abort a transaction, but isolation rests on the locks in the log alone.

import type { ByteString } from '../../base/bytes.ts'
import type { Address } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import { isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { LockTable } from './lock-table.ts'
import { type AnyTask, isSameTxn, partsOf, type TaskOf, type TaskResult, type Txn } from './task.ts'

type Context = Pick<MachineContext<never>, 'now' | 'store'>
type Keys = { readonly shard: number; readonly keys: readonly ByteString[] }

/**
 * A task that waits for its keys. `requester` is the coordinator's leader, which gets the result;
 * null if the coordinator is in this group.
 */
export type Waiter = {
  readonly task: TaskOf<'hold' | 'decide'>
  readonly requester: Address | null
}

type Claim = {
  readonly name: string
  readonly txn: Txn
  /** The keys by shard, from the highest shard down. Only a `decide` has several shards. */
  readonly parts: readonly Keys[]
  /** How many of `parts` the claim has queued for. */
  joined: number
  /** The task that waits to be proposed; null for a reservation, and once it is proposed. */
  waiter: Waiter | null
  /** When the claim lapses, µs; `PROPOSED` once its task is in the log's queue. */
  expiresAt: number
}

/**
 * How long a reservation lasts. The time must cover the coordinator's wait for its other
 * reservations, and the transfer of the values.
 */
const RESERVATION_MICROS = 1_000_000
/**
 * How long a waiting claim lasts without a retry. A live coordinator retries far more often; the
 * claim of a dead one must lapse instead of being granted.
 */
const WAITER_MICROS = 500_000
const PROPOSED = Number.POSITIVE_INFINITY
const SWEEP_MICROS = 50_000

export class LockQueue {
  private readonly state: GroupState
  /** The locks that are in the store. */
  private readonly held: LockTable
  /** The claims by name. This map and each key's queue are in order of arrival. */
  private readonly claims = new Map<string, Claim>()
  private readonly queues = new Map<ByteString, Set<Claim>>()
  private sweepAt = 0

  constructor(state: GroupState, held: LockTable) {
    this.state = state
    this.held = held
  }

  clear(): void {
    this.claims.clear()
    this.queues.clear()
  }

  /**
   * Reserves the keys if they are free. It never waits, so reservations may be made in any order.
   */
  reserve(task: TaskOf<'reserve'>, context: Context): TaskResult {
    const known = this.claims.get(claimName(task))
    if (known?.expiresAt === PROPOSED || this.isLockedBy(task.txn, task, context)) {
      return { type: 'held' }
    }
    const claim = known ?? this.add(task, [task])
    if (this.advance(claim, context)) {
      claim.expiresAt = context.now.micros + RESERVATION_MICROS
      return { type: 'reserved' }
    }
    if (known === undefined) this.remove(claim)
    return { type: 'busy' }
  }

  /**
   * Queues the task for its keys. Returns true if the keys are free and the task must be proposed
   * now. Otherwise `takeReady` returns the task when its turn comes.
   */
  admit(waiter: Waiter, context: Context): boolean {
    const { task } = waiter
    const isIdle = this.claims.size === 0 && this.state.inTransactions.size === 0
    if (isIdle && task.type === 'decide') return true
    const claim = this.claims.get(claimName(task)) ?? this.add(task, this.keysOf(task))
    claim.waiter = waiter
    claim.expiresAt = context.now.micros + WAITER_MICROS
    return this.grant(claim, context)
  }

  /** The waiters whose turn has come. They must be proposed now, in this order. */
  takeReady(mayRun: (waiter: Waiter) => boolean, context: Context): readonly Waiter[] {
    const ready: Waiter[] = []
    for (const claim of this.claims.values()) {
      const { waiter, expiresAt } = claim
      if (expiresAt <= context.now.micros) this.remove(claim)
      else if (waiter !== null && mayRun(waiter) && this.grant(claim, context)) ready.push(waiter)
    }
    return ready
  }

  /** Gives up the task's reservation or wait. Has no effect once the task is proposed. */
  withdraw(task: AnyTask): void {
    const claim = this.find(task)
    if (claim !== undefined && claim.expiresAt !== PROPOSED) this.remove(claim)
  }

  /** Removes the claim: from now on the task's locks, if it took any, block the keys. */
  onApplied(task: TaskOf<'hold'>): void {
    const claim = this.find(task)
    if (claim !== undefined) this.remove(claim)
  }

  /** Removes lapsed claims. Needs no timer, because it is called whenever a transaction retries. */
  expire(micros: number): void {
    if (micros < this.sweepAt) return
    this.sweepAt = micros + SWEEP_MICROS
    for (const claim of this.claims.values()) if (claim.expiresAt <= micros) this.remove(claim)
  }

  private grant(claim: Claim, context: Context): boolean {
    if (!this.advance(claim, context)) return false
    // A decision leaves no lock, so the next one can follow it in the same slot.
    if (claim.waiter?.task.type === 'decide') this.remove(claim)
    claim.waiter = null
    claim.expiresAt = PROPOSED
    return true
  }

  /**
   * Returns whether the claim is first for all its keys. It queues for a shard only once it is
   * first in all higher ones, the same order that keeps locks from deadlocking.
   */
  private advance(claim: Claim, context: Context): boolean {
    return claim.parts.every((part, index) => {
      if (index === claim.joined) this.join(claim, part)
      return this.isFirst(claim, part, context)
    })
  }

  private isFirst(claim: Claim, part: Keys, context: Context): boolean {
    // Do not wait in a shard that has left: applying the command will report the move.
    if (!isServed(this.state.shard(part.shard))) return true
    // A retry must not queue behind transactions that wait for its own locks.
    if (this.isLockedBy(claim.txn, part, context)) return true
    return part.keys.every(key => {
      const [first] = this.queues.get(key) ?? []
      return first === claim && this.held.of(part.shard, key, context.store) === null
    })
  }

  /** Whether `txn` has locked the keys. One key tells, since a shard's keys are locked at once. */
  private isLockedBy(txn: Txn, { shard, keys: [key = ''] }: Keys, { store }: Context): boolean {
    const lock = this.held.of(shard, key, store)
    return lock !== null && isSameTxn(lock.txn, txn)
  }

  private keysOf(task: Waiter['task']): readonly Keys[] {
    const parts = task.type === 'hold' ? [task] : partsOf(task.items, this.state)
    return parts.map(({ shard, items }) => ({ shard, keys: items.map(({ key }) => key) }))
  }

  private find(task: AnyTask): Claim | undefined {
    return this.claims.size === 0 ? undefined : this.claims.get(claimName(task))
  }

  private add(task: AnyTask, parts: readonly Keys[]): Claim {
    const name = claimName(task)
    const claim = { name, txn: task.txn, parts, joined: 0, waiter: null, expiresAt: 0 }
    this.claims.set(name, claim)
    return claim
  }

  private join(claim: Claim, { keys }: Keys): void {
    claim.joined += 1
    for (const key of keys) this.queues.set(key, (this.queues.get(key) ?? new Set()).add(claim))
  }

  private remove(claim: Claim): void {
    this.claims.delete(claim.name)
    for (const { keys } of claim.parts) {
      for (const key of keys) {
        const queue = this.queues.get(key)
        if (queue?.delete(claim) && queue.size === 0) this.queues.delete(key)
      }
    }
  }
}

function claimName({ txn, shard }: AnyTask): string {
  return `${shard} ${txn.client}/${txn.number} ${txn.fingerprint}`
}

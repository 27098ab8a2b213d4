// Runs tasks, the steps of two-phase commit (task.ts), on the leader of the group that serves their
// shard, for local and remote coordinators. The runner holds back a task whose keys are not free,
// proposes every other task once, and responds when the task is applied. Its state is in memory
// only.

import { assert, isStrict } from '../../base/assert.ts'
import type { Address } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import { admitsTask } from '../kv/admission.ts'
import { isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import { encodeCommand } from '../wire/command.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { type Effects, Forecast } from './forecast.ts'
import { LockQueue, type Turn, type Waiter } from './lock-queue.ts'
import type { LockTable } from './lock-table.ts'
import type { LockWaits } from './lock-waits.ts'
import { type AnyTask, isSameTxn, nameOf, type Task, type TaskResult, type Txn } from './task.ts'
import type { TaskApplier } from './task-applier.ts'
import { TransactionWaits } from './transaction-waits.ts'

type Context = MachineContext<ShardkvReply>
type Outcome = { readonly name: string; readonly task: Task; readonly result: TaskResult }
type Proposal = Effects & {
  /** The remote leaders that wait for the result. */
  readonly requesters: Address[]
}

/** Which of a coordinator's waiting tasks still wait, and which it has to send again. */
export type Renewal = { readonly queued: readonly string[]; readonly lost: readonly string[] }

const QUEUED: TaskResult = { type: 'queued' }
const RESERVED: TaskResult = { type: 'reserved' }
const NO_EFFECTS: Effects = { releases: [], commits: [] }
const DISK_FULL: TaskResult = { type: 'refused', reply: { type: 'diskFull' } }
const NONE: readonly Outcome[] = []

export class TaskRunner {
  private readonly state: GroupState
  private readonly applier: TaskApplier
  private readonly held: LockTable
  private readonly forecast: Forecast
  private readonly queue: LockQueue
  private readonly waits = new TransactionWaits()
  /** The proposed tasks by name. */
  private readonly proposed = new Map<string, Proposal>()
  /** The prechecks that were granted since the last `wake`. */
  private reserved: string[] = []
  /** The results of the tasks that were applied since the last `onApplied`. */
  private outcomes: Outcome[] = []

  constructor(state: GroupState, applier: TaskApplier, held: LockTable, lockWaits: LockWaits) {
    this.state = state
    this.applier = applier
    this.held = held
    this.forecast = new Forecast(state, held, lockWaits)
    this.queue = new LockQueue(state, held, this.forecast)
    held.onReleased = key => this.queue.onChanged(key)
  }

  get needsWake(): boolean {
    return this.queue.needsWake || this.reserved.length > 0
  }

  clear(): void {
    this.queue.clear()
    this.forecast.clear()
    this.reserved = []
    this.waits.clear()
    this.proposed.clear()
    this.outcomes = []
  }

  /**
   * Returns the result, or null if the task was proposed. After `queued` the task
   * may still be proposed in its turn, unless it is withdrawn.
   */
  run(task: AnyTask, requester: Address | null, context: Context): TaskResult | null {
    this.queue.expire(context.now.micros)
    if (task.type === 'reserve') return this.queue.reserve(task, context)
    if (task.type === 'withdraw') {
      this.queue.withdraw(task)
      return { type: 'finished' }
    }
    if (!admitsTask(task, context)) return DISK_FULL
    const name = nameOf(task)
    const proposal = this.proposed.get(name)
    if (proposal !== undefined) {
      if (requester !== null) proposal.requesters.push(requester)
      return null
    }
    if (needsKeys(task)) return this.admit({ task, requester }, context)
    // An abort needs no keys. Its `finish` may have overtaken the `withdraw`.
    if (task.type === 'decide' || task.type === 'finish') this.queue.withdraw(task)
    this.propose(task, requester, this.effectsOf(task, context), context)
    return null
  }

  /**
   * Keeps the named tasks in their queues, and checks each again. This also finds the changes that
   * wake nobody: a plain write, an expiry, a move and a full disk.
   */
  renew(names: readonly string[], context: Context): Renewal {
    const queued: string[] = []
    const lost: string[] = []
    for (const name of names) {
      if (this.proposed.has(name)) continue
      const waiter = this.queue.waiterOf(name)
      if (waiter === null || !this.mayRun(waiter, context)) {
        if (waiter !== null) this.queue.withdraw(waiter.task)
        lost.push(name)
        continue
      }
      const result = this.admit(waiter, context)
      if (result === RESERVED) this.reserved.push(name)
      if (result !== null) queued.push(name)
    }
    this.queue.expire(context.now.micros)
    return { queued, lost }
  }

  /** Frees the keys that the transaction's `precheck` has reserved. */
  unreserve(txn: Txn): void {
    this.queue.unreserve(txn)
  }

  withdraw(task: AnyTask): void {
    this.queue.withdraw(task)
  }

  private admit(waiter: Waiter, context: Context): TaskResult | null {
    const { task } = waiter
    const turn = this.queue.admit(waiter, context)
    if (turn !== null) return this.onTurn(waiter, turn, context)
    const lock = this.applier.blockerOf(task.txn, task.items, context.store)
    if (lock !== null) this.waits.onChecked(task, lock, context)
    return QUEUED
  }

  private onTurn({ task, requester }: Waiter, turn: Turn, context: Context): TaskResult | null {
    this.waits.onChecked(task, null, context)
    if (task.type === 'precheck' && turn === 'granted') {
      this.waits.end(nameOf(task), context)
      return RESERVED
    }
    const effects = turn === 'doomed' ? NO_EFFECTS : this.effectsOf(task, context)
    this.propose(task, requester, effects, context)
    return null
  }

  private effectsOf(task: Task, { store }: Context): Effects {
    if (task.type === 'decide' && !this.queue.isIdle) return { releases: [], commits: task.items }
    if (task.type !== 'finish') return NO_EFFECTS
    const locks = [...this.held.in(task.shard, store).values()]
    const releases = locks.filter(({ txn }) => isSameTxn(txn, task.txn))
    return { releases, commits: task.isDone ? releases.map(({ item }) => item) : [] }
  }

  private propose(task: Task, requester: Address | null, effects: Effects, context: Context): void {
    const { releases, commits } = effects
    if (isStrict)
      assert(!this.proposed.has(nameOf(task)), "a task is in the log's queue once", task.shard)
    const requesters = requester === null ? [] : [requester]
    this.proposed.set(nameOf(task), { releases, commits, requesters })
    const time = this.state.time.at(context.now.micros)
    context.propose(encodeCommand({ type: 'task', task, time }), null)
    this.forecast.onProposed(effects)
    for (const { item } of releases) this.queue.onChanged(item.key)
    for (const { key } of commits) this.queue.onChanged(key)
  }

  /** Called on every replica when a task is applied; only the leader keeps the outcome. */
  note(task: Task, result: TaskResult, { isLeader }: Pick<Context, 'isLeader'>): void {
    if (isLeader) this.outcomes.push({ name: nameOf(task), task, result })
  }

  /** Responds to other groups. Returns the outcomes, for the local coordinators. */
  onApplied(context: Context): readonly Outcome[] {
    const { outcomes } = this
    if (outcomes.length === 0) return NONE
    this.outcomes = []
    for (const { name, task, result } of outcomes) {
      const proposal = this.proposed.get(name)
      const requesters = proposal?.requesters ?? []
      if (proposal !== undefined) this.forecast.onApplied(proposal)
      this.proposed.delete(name)
      if (task.type === 'hold') this.queue.onApplied(task)
      if (result.type !== 'busy') this.waits.end(name, context)
      if (requesters.length > 0) context.send(requesters, { type: 'taskDone', name, result })
    }
    return outcomes
  }

  /** Proposes the waiters whose turn has come. Returns the names of the granted prechecks. */
  wake(context: Context): readonly string[] {
    const { reserved } = this
    this.reserved = []
    const onTurn = (waiter: Waiter, turn: Turn) => {
      if (this.onTurn(waiter, turn, context) !== null) reserved.push(nameOf(waiter.task))
    }
    this.queue.wake(waiter => this.mayRun(waiter, context), onTurn, context)
    return reserved
  }

  private mayRun({ task }: Waiter, context: Context): boolean {
    return isServed(this.state.shard(task.shard)) && admitsTask(task, context)
  }

  tick(context: Context): void {
    this.queue.expire(context.now.micros)
    this.waits.tick(context)
  }
}

function needsKeys(task: Task): task is Waiter['task'] & { readonly failure?: null } {
  if (task.type === 'decide') return task.failure === null
  return task.type === 'hold' || task.type === 'precheck'
}

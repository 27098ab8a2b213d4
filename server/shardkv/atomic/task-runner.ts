// Runs tasks, the steps of two-phase commit (task.ts), on the leader of the group that serves their
// shard, for local and remote coordinators. The runner holds back a task whose keys are not free,
// proposes every other task once, and responds when the task is applied. Its state is in memory
// only.

import type { Address } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import { admitsTask, diskFullReply } from '../kv/admission.ts'
import { isNewInVersion3, isTouch } from '../kv/operation.ts'
import { isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import { encodeCommand } from '../wire/command.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { LockQueue, type Waiter } from './lock-queue.ts'
import type { LockTable } from './lock-table.ts'
import { type AnyTask, nameOf, type Task, type TaskResult } from './task.ts'
import type { TaskApplier } from './task-applier.ts'
import { TransactionWaits } from './transaction-waits.ts'

type Context = MachineContext<ShardkvReply>
type Outcome = { readonly name: string; readonly task: Task; readonly result: TaskResult }

const BUSY: TaskResult = { type: 'busy' }
const NONE: readonly Outcome[] = []

export class TaskRunner {
  private readonly state: GroupState
  private readonly applier: TaskApplier
  private readonly queue: LockQueue
  private readonly waits = new TransactionWaits()
  /** The proposed tasks by name, each with the remote leaders that wait for its result. */
  private readonly proposed = new Map<string, Address[]>()
  /** The results of the tasks that were applied since the last `onApplied`. */
  private outcomes: Outcome[] = []

  constructor(state: GroupState, applier: TaskApplier, held: LockTable) {
    this.state = state
    this.applier = applier
    this.queue = new LockQueue(state, held)
  }

  clear(): void {
    this.queue.clear()
    this.waits.clear()
    this.proposed.clear()
    this.outcomes = []
  }

  /**
   * Returns the result, or null if the task was proposed. After `busy` the task stays queued and
   * may still be proposed in its turn, unless it is withdrawn.
   */
  run(task: AnyTask, requester: Address | null, context: Context): TaskResult | null {
    this.queue.expire(context.now.micros)
    if (task.type === 'reserve') {
      return context.rules.current.queuesLocks ? this.queue.reserve(task, context) : BUSY
    }
    if (task.type === 'withdraw') {
      this.queue.withdraw(task)
      return { type: 'finished' }
    }
    if (!admitsTask(task, context)) return diskFullResult(context)
    const name = nameOf(task)
    if (!this.proposed.has(name) && this.mustWait(task, requester, context)) return BUSY
    this.propose(name, task, requester, context)
    return null
  }

  /** Queues the task for its keys if it needs any. Returns true if it cannot be proposed yet. */
  private mustWait(task: Task, requester: Address | null, context: Context): boolean {
    const { rules, store } = context
    // The coordinator's group may upgrade first. Until this group has, its replicas may not be able
    // to decode the task.
    if (!rules.current.extendsWrites && needsVersion3(task)) return true
    if (task.type !== 'hold' && task.type !== 'decide') return false
    if (!rules.current.touchesInTransactions && task.items.some(isTouch)) return true
    if (task.type === 'decide' && task.failure !== null) {
      this.queue.withdraw(task) // an abort needs no keys
      return false
    }
    const lock = this.applier.blockerOf(task.txn, task.items, store)
    const isBlocked = rules.current.queuesLocks
      ? !this.queue.admit({ task, requester }, context)
      : lock !== null
    if (lock !== null || !isBlocked) this.waits.onChecked(task, lock, context)
    return isBlocked
  }

  private propose(name: string, task: Task, requester: Address | null, context: Context): void {
    const requesters = this.proposed.get(name)
    if (requester !== null) requesters?.push(requester)
    if (requesters !== undefined) return
    this.proposed.set(name, requester === null ? [] : [requester])
    const time = this.state.time.at(context.now.micros)
    context.propose(encodeCommand({ type: 'task', task, time }), null)
  }

  /** Called on every replica when a task is applied; only the leader keeps the outcome. */
  note(task: Task, result: TaskResult, { isLeader }: Pick<Context, 'isLeader'>): void {
    if (isLeader) this.outcomes.push({ name: nameOf(task), task, result })
  }

  /**
   * Responds to other groups, and proposes the waiters whose keys are now free. Returns the
   * outcomes, for the local coordinators.
   */
  onApplied(context: Context): readonly Outcome[] {
    const { outcomes } = this
    if (outcomes.length === 0) return NONE
    this.outcomes = []
    for (const { name, task, result } of outcomes) {
      const requesters = this.proposed.get(name) ?? []
      this.proposed.delete(name)
      if (task.type === 'hold') this.queue.onApplied(task)
      if (result.type !== 'busy') this.waits.end(name, context)
      if (requesters.length > 0) context.send(requesters, { type: 'taskDone', name, result })
    }
    this.proposeWaiters(context)
    return outcomes
  }

  private proposeWaiters(context: Context): void {
    const mayRun = ({ task }: Waiter) =>
      isServed(this.state.shard(task.shard)) && admitsTask(task, context)
    for (const { task, requester } of this.queue.takeReady(mayRun, context)) {
      this.waits.onChecked(task, null, context)
      this.propose(nameOf(task), task, requester, context)
    }
  }

  tick(context: Context): void {
    this.queue.expire(context.now.micros)
    this.waits.tick(context)
  }
}

/**
 * The result of a task that a full disk keeps out of the log. Below cluster version 3 it is `busy`:
 * an older coordinator does not abort on `refused`, but gives up on a participant that stays busy.
 */
function diskFullResult(context: Context): TaskResult {
  const reply = diskFullReply(context)
  return reply.type === 'diskFull' ? { type: 'refused', reply } : BUSY
}

function needsVersion3(task: Task): boolean {
  return task.type === 'report' || ('items' in task && task.items.some(isNewInVersion3))
}

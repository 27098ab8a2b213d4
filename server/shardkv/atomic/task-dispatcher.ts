// Sends each transaction task (task.ts) to the group that serves its shard, which may be this one,
// and retries until the task has a result. Also receives the tasks of other groups, and passes them
// to task-runner.ts. The dispatcher runs on the leader, and its state is lost with the leadership.
//
// A task that is `queued` for a lock is not sent again: its result arrives when its turn has come.
// Meanwhile one message for each group renews all waits by name, which also finds the tasks whose
// result or place in the queue was lost.

import type { Address, Sender } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import { possibleReplicas } from '../config/possible-replicas.ts'
import { type ResponseTimeout, type Sent, sentAgain } from '../response-timeout.ts'
import type { GroupState } from '../state.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { WAITER_TIMEOUTS } from './lock-queue.ts'
import type { AtomicMessage } from './messages.ts'
import { type AnyTask, nameOf, type TaskResult, type Txn } from './task.ts'
import type { Renewal, TaskRunner } from './task-runner.ts'

type Context = MachineContext<ShardkvReply>
type Done = (result: TaskResult, context: Context) => void

/** When to give a task up with the result `busy`, µs. Without deadlines it is retried forever. */
export type Deadlines = {
  /** Give up at the first `busy` or `queued` response after this time. */
  readonly waitsUntil?: number
  /** Give up at this time, even without a response. */
  readonly expiresAt?: number
}

type PendingTask = Required<Deadlines> & {
  readonly task: AnyTask
  readonly done: Done
  /** The group named by a redirect; null to follow this group's configuration. */
  gid: number | null
  /** The replica whose response is outstanding; −1 for none. */
  replica: number
  /** The shard's previous owner, if the task was also sent there. */
  source: number | null
  /** The round-robin position among the group's replicas, used when no leader is known. */
  rotation: number
  /** The sends since a leader last responded, and their number. */
  sent: Sent | null
  sends: number
  /** How many `elsewhere` responses the task has had. */
  redirects: number
  /** The delay before the next retry after `busy`, µs. */
  pause: number
  /** The group that last responded; this group for a local task. */
  responder: number
  /** The task waits in the responder's lock queue. */
  isQueued: boolean
  /** When to send the task again, µs; Infinity while it is in this group's log. */
  nextAt: number
}

const BUSY: TaskResult = { type: 'busy' }
const QUEUED: TaskResult = { type: 'queued' }
const RESERVED: TaskResult = { type: 'reserved' }
const NEVER = Number.POSITIVE_INFINITY
const MS = 1000
/** The first retry delay after `busy`: about the time for which a lock is usually held. */
const BUSY_MICROS = 4 * MS
/** The delay doubles up to this limit, so that many waiters for one key retry less often. */
const BUSY_MICROS_MAX = 32 * MS
/** How often waits are renewed. Several renewals can be lost before a wait lapses. */
const RENEW_MICROS = 100 * MS
const ELSEWHERE_MICROS = 20 * MS
/** After this many unanswered sends, the group may have other replicas, or may have left. */
const SENDS_MAX = 3
/** After this many redirects, try another group: lagging groups may only name each other. */
const REDIRECTS_MAX = 8
/**
 * A participant's query (`settle`) may abort a transaction that has made no progress for this many
 * timeouts. On a calm cluster that is about the time of three slow disk syncs.
 */
const STALLED_TIMEOUTS = 7.5

export class TaskDispatcher {
  readonly timeout: ResponseTimeout
  private readonly state: GroupState
  private readonly runner: TaskRunner
  private readonly pendingTasks = new Map<string, PendingTask>()
  /** For each transaction coordinated here: when it last requested locks or got a response, µs. */
  private readonly progressAt = new Map<string, number>()
  /** gid → that group's presumed leader. */
  private readonly leaders = new Map<number, number>()
  /** Shards whose last task was run by their previous owner. */
  private readonly atSource = new Set<number>()
  private wake = Number.POSITIVE_INFINITY
  private renewAt = NEVER

  constructor(state: GroupState, runner: TaskRunner) {
    this.state = state
    this.runner = runner
    this.timeout = state.taskTimeout
  }

  clear(): void {
    this.pendingTasks.clear()
    this.progressAt.clear()
    this.runner.clear()
    this.renewAt = NEVER
    this.wake = Number.POSITIVE_INFINITY
  }

  wakeAt(): number {
    return this.runner.needsWake ? 0 : Math.min(this.wake, this.renewAt)
  }

  /**
   * Submits a task. `done` is called once, unless the leadership ends first or the same task is
   * already pending. A `decide` whose shards are no longer all served together ends with
   * `elsewhere`. A `precheck` reports `reserved` without ending, and is never retried.
   */
  submit(task: AnyTask, done: Done, context: Context, deadlines: Deadlines = {}): void {
    const name = nameOf(task)
    if (this.pendingTasks.has(name)) return
    this.noteProgress(task, context)
    const { waitsUntil = NEVER, expiresAt = NEVER } = deadlines
    this.pendingTasks.set(name, {
      task,
      done,
      waitsUntil,
      expiresAt,
      gid: null,
      source: null,
      replica: -1,
      rotation: 0,
      redirects: 0,
      sent: null,
      sends: 0,
      pause: BUSY_MICROS,
      responder: this.state.gid,
      isQueued: false,
      nextAt: 0,
    })
    this.send(name, context)
  }

  /** Abandons the task without calling its `done`. */
  drop(task: AnyTask): void {
    this.pendingTasks.delete(nameOf(task))
    if (task.type === 'precheck') this.runner.withdraw(task)
  }

  private send(name: string, context: Context): void {
    const pending = this.pendingTasks.get(name)
    if (pending === undefined) return
    if (context.now.micros >= pending.expiresAt) return this.end(name, pending, BUSY, context)
    const { task } = pending
    if (task.type === 'precheck' && pending.isQueued) return this.end(name, pending, BUSY, context)
    pending.isQueued = false
    const refusal = this.state.refusal(task.shard, context.rules.current)
    if (refusal === null || refusal.type === 'shardLost')
      return this.runHere(name, pending, context)
    if (task.type === 'precheck') return this.end(name, pending, BUSY, context)
    const known = refusal.type === 'wrongGroup' ? refusal.gid : null
    const gid = pending.gid ?? known
    const count = gid === null ? 0 : (this.state.servers.get(gid)?.length ?? 0)
    if (gid === null || count === 0) {
      pending.gid = null
      return this.retryAfter(pending, ELSEWHERE_MICROS, context)
    }
    this.sendToPreviousOwner(pending, gid, context)
    const leader = this.leaders.get(gid) ?? 0
    // The presumed leader did not respond, so another replica may lead by now.
    const replica = pending.replica === leader ? nextReplica(pending, count) : leader
    this.leaders.set(gid, replica)
    pending.replica = replica
    const isUnreachable = pending.sends >= SENDS_MAX
    if (isUnreachable) pending.gid = null
    context.send([{ gid, replica }, ...(isUnreachable ? possibleReplicas(gid).slice(count) : [])], {
      type: 'task',
      task,
      ...this.tokenFor(task),
    })
    this.retryAfter(pending, this.timeout.afterMisses(pending.sends, context), context)
    pending.sent = sentAgain(pending.sent, context.now.micros)
    pending.sends += 1
  }

  /**
   * Also sends the task to the shard's previous owner, since an unresponsive owner may never have
   * received the shard. Only the group that serves the shard runs the task.
   */
  private sendToPreviousOwner(pending: PendingTask, owner: number, context: Context): void {
    const { task } = pending
    const { previousOwners, servers, gid: own } = this.state
    const isDue = pending.replica !== -1 || this.atSource.has(task.shard)
    pending.source = isDue ? previousOwners.of(task.shard, [own, owner]) : null
    if (pending.source === null) return
    const replicas = possibleReplicas(pending.source).slice(0, servers.get(pending.source)?.length)
    context.send(replicas, { type: 'task', task, ...this.tokenFor(task) })
  }

  private tokenFor({ txn }: AnyTask): { readonly tokenName?: string } {
    const tokenName = this.state.writeFeed.tokenOf(txn)
    return tokenName === null ? {} : { tokenName }
  }

  private runHere(name: string, pending: PendingTask, context: Context): void {
    pending.gid = null
    pending.responder = this.state.gid
    pending.nextAt = Number.POSITIVE_INFINITY
    const result = this.run(pending.task, null, context)
    if (result !== null) this.onResult(name, result, context)
  }

  private run(task: AnyTask, requester: Address | null, context: Context): TaskResult | null {
    const isEarly = task.type === 'settle' && this.isAdvancing(task.txn, context)
    return isEarly ? BUSY : this.runner.run(task, requester, context)
  }

  /**
   * Whether this leader is still making progress on the transaction's locks. That can outlast a
   * participant's timeout, and `settle` must not abort it meanwhile.
   */
  private isAdvancing(txn: Txn, context: Context): boolean {
    const at = this.progressAt.get(txnName(txn))
    if (at === undefined) return false
    return context.now.micros - at < this.timeout.micros(context, STALLED_TIMEOUTS)
  }

  private noteProgress({ type, txn }: AnyTask, { now }: Context): void {
    const takesLocks = type === 'reserve' || type === 'hold' || type === 'decide'
    if (takesLocks) this.progressAt.set(txnName(txn), now.micros)
  }

  /** Called when this leader no longer coordinates the transaction. */
  onEnded(txn: Txn): void {
    this.progressAt.delete(txnName(txn))
  }

  private retryAfter(pending: PendingTask, micros: number, { now }: Context): void {
    pending.nextAt = Math.min(now.micros + micros, pending.expiresAt)
    this.wake = Math.min(this.wake, pending.nextAt)
  }

  onApplied(context: Context): void {
    for (const { name, result } of this.runner.onApplied(context))
      this.onResult(name, result, context)
  }

  onTask(from: Sender, task: AnyTask, context: Context): void {
    const name = nameOf(task)
    const to = { gid: from.gid, replica: from.replica }
    const respond = (result: TaskResult) => context.send([to], { type: 'taskDone', name, result })
    if (!context.isLeader) return respond({ type: 'notLeader', leader: context.leader })
    const refusal = this.state.refusal(task.shard, context.rules.current)
    if (refusal !== null && refusal.type !== 'shardLost') {
      return respond({
        type: 'elsewhere',
        gid: refusal.type === 'wrongGroup' ? refusal.gid : null,
      })
    }
    const result = this.run(task, to, context)
    if (result !== null) respond(result)
    this.wakeWaiters(context)
  }

  private wakeWaiters(context: Context): void {
    while (this.runner.needsWake) {
      for (const name of this.runner.wake(context)) this.onResult(name, RESERVED, context)
    }
  }

  private renewWaits(context: Context): void {
    const byGid = new Map<number, string[]>()
    for (const [name, { isQueued, responder }] of this.pendingTasks) {
      if (!isQueued) continue
      const names = byGid.get(responder) ?? []
      names.push(name)
      byGid.set(responder, names)
    }
    this.renewAt = byGid.size === 0 ? NEVER : context.now.micros + RENEW_MICROS
    for (const [gid, names] of byGid) {
      const leader = { gid, replica: this.leaders.get(gid) ?? 0 }
      if (gid === this.state.gid) this.onRenewed(this.runner.renew(names, context), context)
      else context.send([leader], { type: 'renewWaits', names })
    }
  }

  onRenew({ gid, replica }: Sender, names: readonly string[], context: Context): void {
    const renewal = context.isLeader
      ? this.runner.renew(names, context)
      : { queued: [], lost: names }
    context.send([{ gid, replica }], { type: 'waitsRenewed', ...renewal })
  }

  onRenewed({ queued, lost }: Renewal, context: Context): void {
    const isQueued = (name: string) => this.pendingTasks.get(name)?.isQueued === true
    for (const name of queued) if (isQueued(name)) this.onResult(name, QUEUED, context)
    for (const name of lost) if (isQueued(name)) this.send(name, context)
  }

  /** Waits for the task's result. The task is sent again only if no renewal is confirmed in time. */
  private awaitTurn(pending: PendingTask, context: Context): void {
    pending.isQueued = true
    this.renewAt = Math.min(this.renewAt, context.now.micros + RENEW_MICROS)
    this.retryAfter(pending, this.timeout.micros(context, WAITER_TIMEOUTS), context)
  }

  onDone(
    from: Sender,
    { name, result }: Extract<AtomicMessage, { type: 'taskDone' }>,
    context: Context,
  ): void {
    const pending = this.pendingTasks.get(name)
    if (pending === undefined || from.gid === this.state.gid) return
    // A rejection by the previous owner says nothing about the owner, whose response is still due.
    const isRejection = result.type === 'notLeader' || result.type === 'elsewhere'
    if (from.gid !== pending.source) this.atSource.delete(pending.task.shard)
    else if (isRejection) return
    else this.atSource.add(pending.task.shard)
    if (result.type === 'notLeader') {
      if (pending.replica !== from.replica) return // another replica was tried meanwhile
      const count = this.state.servers.get(from.gid)?.length ?? 1
      this.leaders.set(from.gid, result.leader ?? nextReplica(pending, count))
      pending.replica = -1
      // Pause even with a hint: two replicas may name each other for a while.
      return this.retryAfter(
        pending,
        result.leader === null ? ELSEWHERE_MICROS : BUSY_MICROS,
        context,
      )
    }
    this.leaders.set(from.gid, from.replica)
    pending.replica = -1
    pending.responder = from.gid
    if (pending.sent !== null) this.timeout.onResponse(pending.sent, context.now.micros)
    pending.sent = null
    pending.sends = 0
    this.onResult(name, result, context)
  }

  private onResult(name: string, result: TaskResult, context: Context): void {
    const pending = this.pendingTasks.get(name)
    if (pending === undefined) return
    if (pending.task.type === 'precheck') return this.onPrechecked(name, pending, result, context)
    pending.isQueued = false
    if (result.type !== 'elsewhere') this.noteProgress(pending.task, context)
    switch (result.type) {
      case 'queued':
      case 'busy':
        // The lock order forbids waiting for a shard while keys in a lower one are reserved.
        this.runner.unreserve(pending.task.txn)
        if (context.now.micros >= pending.waitsUntil) return this.end(name, pending, BUSY, context)
        if (result.type === 'queued') return this.awaitTurn(pending, context)
        this.retryAfter(pending, pending.pause, context)
        pending.pause = Math.min(BUSY_MICROS_MAX, pending.pause * 2)
        return
      case 'elsewhere':
        if (this.spansShards(pending.task)) return this.end(name, pending, result, context)
        pending.gid = this.nextGroup(pending, result.gid)
        return this.retryAfter(pending, ELSEWHERE_MICROS, context)
      default:
        this.end(name, pending, result, context)
    }
  }

  private onPrechecked(
    name: string,
    pending: PendingTask,
    result: TaskResult,
    context: Context,
  ): void {
    const isWatched = result.type === 'queued' || result.type === 'reserved'
    if (!isWatched) return this.end(name, pending, result, context)
    this.awaitTurn(pending, context)
    if (result.type === 'reserved') pending.done(result, context)
  }

  private nextGroup(pending: PendingTask, named: number | null): number | null {
    const { gid: own, config } = this.state
    pending.redirects += 1
    if (pending.redirects % REDIRECTS_MAX !== 0) return named === own ? null : named
    const others = Object.keys(config?.groups ?? {})
      .map(Number)
      .filter(gid => gid !== own)
    return others[(pending.redirects / REDIRECTS_MAX) % others.length] ?? null
  }

  private end(name: string, { done }: PendingTask, result: TaskResult, context: Context): void {
    this.pendingTasks.delete(name)
    done(result, context)
  }

  /**
   * Whether the task commits items of several shards. If one of them has moved, the coordinator
   * must work out again which shards need locks.
   */
  private spansShards(task: AnyTask): boolean {
    if (task.type !== 'decide' || task.failure !== null) return false
    return task.items.some(({ key }) => this.state.shardOfKey(key) !== task.shard)
  }

  tick(context: Context): void {
    this.runner.tick(context)
    const { micros } = context.now
    if (micros >= this.renewAt) this.renewWaits(context)
    this.wakeWaiters(context)
    if (micros < this.wake) return
    this.wake = Number.POSITIVE_INFINITY
    for (const [name, { nextAt }] of this.pendingTasks) {
      if (nextAt <= micros) this.send(name, context)
      else this.wake = Math.min(this.wake, nextAt)
    }
  }
}

function txnName({ client, number }: Txn): string {
  return `${client}/${number}`
}

/**
 * The next replica in round-robin order. Following leader hints alone is not enough, since stale
 * hints could alternate between two replicas forever.
 */
function nextReplica(pending: PendingTask, count: number): number {
  pending.rotation += (pending.rotation + 1) % count === pending.replica ? 2 : 1
  return pending.rotation % count
}

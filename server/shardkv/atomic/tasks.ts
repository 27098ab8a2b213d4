// Sends each task to the group that serves its shard, which may be this one, and retries until it
// has a result. Also receives the tasks of other groups, and passes them to task-runner.ts. Runs on
// the leader; its state is lost with the leadership.

import type { Address, Sender } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import { possibleReplicas } from '../config/possible-replicas.ts'
import type { GroupState } from '../state.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import type { AtomicMessage } from './messages.ts'
import { type AnyTask, nameOf, type TaskResult, type Txn } from './task.ts'
import type { TaskRunner } from './task-runner.ts'

type Context = MachineContext<ShardkvReply>
type Done = (result: TaskResult, context: Context) => void

/** When to give a task up with the result `busy`, µs. Without deadlines it is retried forever. */
export type Deadlines = {
  /** Give up at the first `busy` response after this time. */
  readonly waitsUntil?: number
  /** Give up at this time, even without a response. */
  readonly expiresAt?: number
}

type Asked = Required<Deadlines> & {
  readonly task: AnyTask
  readonly done: Done
  /** The group named by a redirect; null to follow this group's configuration. */
  gid: number | null
  /** The replica whose response is outstanding; −1 for none. */
  replica: number
  /** The shard's previous owner, if the task was also sent there. */
  source: number | null
  /** The round-robin position among the group's replicas, used when no leader is known. */
  turn: number
  patience: number
  /** How many `elsewhere` responses the task has had. */
  detours: number
  /** The delay before the next retry after `busy`, µs. */
  pause: number
  /** When to send the task again, µs; Infinity while it is in this group's log. */
  nextAt: number
}

const BUSY: TaskResult = { type: 'busy' }
const NEVER = Number.POSITIVE_INFINITY
const MS = 1000
/** The first retry delay after `busy`: about the time for which a lock is usually held. */
const BUSY_MICROS = 4 * MS
/** The delay doubles up to this limit, so that many waiters for one key retry less often. */
const BUSY_MICROS_MAX = 32 * MS
const ELSEWHERE_MICROS = 20 * MS
const PATIENCE_MICROS = 100 * MS
const PATIENCE_MICROS_MAX = 800 * MS
/** After this many redirects, try another group: lagging groups may only name each other. */
const DETOURS = 8
/**
 * A participant may abort a transaction that makes no progress for this long (three slow syncs).
 */
const STALLED_MICROS = 750 * MS

export class Tasks {
  private readonly state: GroupState
  private readonly runner: TaskRunner
  private readonly asked = new Map<string, Asked>()
  /** For each transaction coordinated here: when it last requested locks or got a response, µs. */
  private readonly steps = new Map<string, number>()
  /** gid → that group's presumed leader. */
  private readonly leaders = new Map<number, number>()
  /** Shards whose last task was run by their previous owner. */
  private readonly atSource = new Set<number>()
  private wake = Number.POSITIVE_INFINITY

  constructor(state: GroupState, runner: TaskRunner) {
    this.state = state
    this.runner = runner
  }

  clear(): void {
    this.asked.clear()
    this.steps.clear()
    this.runner.clear()
    this.wake = Number.POSITIVE_INFINITY
  }

  wakeAt(): number {
    return this.wake
  }

  /**
   * Submits a task. `done` is called once, unless the leadership ends first or the same task is
   * already pending. A `decide` whose shards are no longer all served together ends with
   * `elsewhere`.
   */
  ask(task: AnyTask, done: Done, context: Context, deadlines: Deadlines = {}): void {
    const name = nameOf(task)
    if (this.asked.has(name)) return
    this.noteStep(task, context)
    const { waitsUntil = NEVER, expiresAt = NEVER } = deadlines
    const pauses = { patience: PATIENCE_MICROS, pause: BUSY_MICROS }
    const whom = { gid: null, source: null, replica: -1, turn: 0, detours: 0 }
    this.asked.set(name, { task, done, waitsUntil, expiresAt, ...whom, ...pauses, nextAt: 0 })
    this.send(name, context)
  }

  /** Abandons the task without calling its `done`. */
  drop(task: AnyTask): void {
    this.asked.delete(nameOf(task))
  }

  private send(name: string, context: Context): void {
    const asked = this.asked.get(name)
    if (asked === undefined) return
    if (context.now.micros >= asked.expiresAt) return this.end(name, asked, BUSY, context)
    const { task } = asked
    const refusal = this.state.refusal(task.shard, context.rules.current)
    if (refusal === null || refusal.type === 'shardLost') return this.runHere(name, asked, context)
    const known = refusal.type === 'wrongGroup' ? refusal.gid : null
    const gid = asked.gid ?? known
    const count = gid === null ? 0 : (this.state.servers.get(gid)?.length ?? 0)
    if (gid === null || count === 0) {
      asked.gid = null
      return this.later(asked, ELSEWHERE_MICROS, context)
    }
    this.askSource(asked, gid, context)
    const leader = this.leaders.get(gid) ?? 0
    // The presumed leader did not respond, so another replica may lead by now.
    const replica = asked.replica === leader ? nextOf(asked, count) : leader
    this.leaders.set(gid, replica)
    asked.replica = replica
    // After a long silence, the group may have other replicas, or may have left the cluster.
    const isLost = asked.patience === PATIENCE_MICROS_MAX
    if (isLost) asked.gid = null
    context.send([{ gid, replica }, ...(isLost ? possibleReplicas(gid).slice(count) : [])], {
      type: 'task',
      task,
    })
    this.later(asked, asked.patience, context)
    asked.patience = Math.min(PATIENCE_MICROS_MAX, asked.patience * 2)
  }

  /**
   * Also sends the task to the shard's previous owner, since an unresponsive owner may never have
   * received the shard. Only the group that serves the shard runs the task.
   */
  private askSource(asked: Asked, owner: number, context: Context): void {
    const { task } = asked
    const { previousOwners, servers, gid: own } = this.state
    const isDue = asked.replica !== -1 || this.atSource.has(task.shard)
    asked.source = isDue ? previousOwners.of(task.shard, [own, owner]) : null
    if (asked.source === null) return
    const replicas = possibleReplicas(asked.source).slice(0, servers.get(asked.source)?.length)
    context.send(replicas, { type: 'task', task })
  }

  private runHere(name: string, asked: Asked, context: Context): void {
    asked.gid = null
    asked.nextAt = Number.POSITIVE_INFINITY
    // Without a queue, only a retry finds a released key.
    if (!context.rules.current.queuesLocks) asked.pause = BUSY_MICROS
    const result = this.run(asked.task, null, context)
    if (result !== null) this.take(name, result, context)
  }

  private run(task: AnyTask, asker: Address | null, context: Context): TaskResult | null {
    const isEarly = task.type === 'settle' && this.isAdvancing(task.txn, context.now.micros)
    return isEarly ? BUSY : this.runner.run(task, asker, context)
  }

  /**
   * Whether this leader is still making progress on the transaction's locks. That can outlast a
   * participant's timeout, and `settle` must not abort it meanwhile.
   */
  private isAdvancing(txn: Txn, micros: number): boolean {
    const step = this.steps.get(stepName(txn))
    return step !== undefined && micros - step < STALLED_MICROS
  }

  private noteStep({ type, txn }: AnyTask, { now }: Context): void {
    const takesLocks = type === 'reserve' || type === 'hold' || type === 'decide'
    if (takesLocks) this.steps.set(stepName(txn), now.micros)
  }

  /** Called when this leader no longer coordinates the transaction. */
  onEnded(txn: Txn): void {
    this.steps.delete(stepName(txn))
  }

  private later(asked: Asked, micros: number, { now }: Context): void {
    asked.nextAt = Math.min(now.micros + micros, asked.expiresAt)
    this.wake = Math.min(this.wake, asked.nextAt)
  }

  onApplied(context: Context): void {
    for (const { name, result } of this.runner.onApplied(context)) this.take(name, result, context)
  }

  onTask(from: Sender, task: AnyTask, context: Context): void {
    const name = nameOf(task)
    const to = { gid: from.gid, replica: from.replica }
    const answer = (result: TaskResult) => context.send([to], { type: 'taskDone', name, result })
    if (!context.isLeader) return answer({ type: 'notLeader', leader: context.leader })
    const refusal = this.state.refusal(task.shard, context.rules.current)
    if (refusal !== null && refusal.type !== 'shardLost') {
      return answer({
        type: 'elsewhere',
        gid: refusal.type === 'wrongGroup' ? refusal.gid : null,
      })
    }
    const result = this.run(task, to, context)
    if (result !== null) answer(result)
  }

  onDone(
    from: Sender,
    { name, result }: Extract<AtomicMessage, { type: 'taskDone' }>,
    context: Context,
  ): void {
    const asked = this.asked.get(name)
    if (asked === undefined || from.gid === this.state.gid) return
    // A rejection by the previous owner says nothing about the owner, whose response is still due.
    const isRefusal = result.type === 'notLeader' || result.type === 'elsewhere'
    if (from.gid !== asked.source) this.atSource.delete(asked.task.shard)
    else if (isRefusal) return
    else this.atSource.add(asked.task.shard)
    if (result.type === 'notLeader') {
      if (asked.replica !== from.replica) return // another replica was tried meanwhile
      const count = this.state.servers.get(from.gid)?.length ?? 1
      this.leaders.set(from.gid, result.leader ?? nextOf(asked, count))
      asked.replica = -1
      // Pause even with a hint: two replicas may name each other for a while.
      return this.later(asked, result.leader === null ? ELSEWHERE_MICROS : BUSY_MICROS, context)
    }
    this.leaders.set(from.gid, from.replica)
    asked.replica = -1
    asked.patience = PATIENCE_MICROS
    this.take(name, result, context)
  }

  private take(name: string, result: TaskResult, context: Context): void {
    const asked = this.asked.get(name)
    if (asked === undefined) return
    if (result.type !== 'elsewhere') this.noteStep(asked.task, context)
    switch (result.type) {
      case 'busy':
        if (context.now.micros >= asked.waitsUntil) return this.end(name, asked, result, context)
        this.later(asked, asked.pause, context)
        asked.pause = Math.min(BUSY_MICROS_MAX, asked.pause * 2)
        return
      case 'elsewhere':
        if (this.isOfSeveral(asked.task)) return this.end(name, asked, result, context)
        asked.gid = this.groupAfter(asked, result.gid)
        return this.later(asked, ELSEWHERE_MICROS, context)
      default:
        this.end(name, asked, result, context)
    }
  }

  private groupAfter(asked: Asked, named: number | null): number | null {
    const { gid: own, config } = this.state
    asked.detours += 1
    if (asked.detours % DETOURS !== 0) return named === own ? null : named
    const others = Object.keys(config?.groups ?? {})
      .map(Number)
      .filter(gid => gid !== own)
    return others[(asked.detours / DETOURS) % others.length] ?? null
  }

  private end(name: string, { done }: Asked, result: TaskResult, context: Context): void {
    this.asked.delete(name)
    done(result, context)
  }

  /**
   * Whether the task commits items of several shards. If one of them has moved, the coordinator
   * must work out again which shards need locks.
   */
  private isOfSeveral(task: AnyTask): boolean {
    if (task.type !== 'decide' || task.failure !== null) return false
    return task.items.some(({ key }) => this.state.shardOfKey(key) !== task.shard)
  }

  tick(context: Context): void {
    this.runner.tick(context)
    const { micros } = context.now
    if (micros < this.wake) return
    this.wake = Number.POSITIVE_INFINITY
    for (const [name, { nextAt }] of this.asked) {
      if (nextAt <= micros) this.send(name, context)
      else this.wake = Math.min(this.wake, nextAt)
    }
  }
}

function stepName({ client, number }: Txn): string {
  return `${client}/${number}`
}

/** The next replica in round-robin order, since stale hints could alternate between two forever. */
function nextOf(asked: Asked, count: number): number {
  asked.turn += (asked.turn + 1) % count === asked.replica ? 2 : 1
  return asked.turn % count
}

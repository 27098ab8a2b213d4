// The coordinator of two-phase commit. A transaction's lowest shard is its coordinator, driven by
// the leader of the group that serves that shard. The other shards are participants, and lock their
// keys first (prepare.ts). One `decide` command in the coordinator's log then commits or aborts,
// and the participants apply the outcome and release their locks.
//
//   preparing ---- all participants have locked ----> deciding ----> committed
//       |                                              |   |             | `finish` on every
//       | a check fails, or a deadline passes          |   |             v participant
//       v                                              |   |         forgotten
//   aborting <----------- a deadline passes -----------+   |
//       |                                                  | a check fails
//       v                                                  |
//   aborted <----------------------------------------------+
//
// A failed check on the coordinator's own keys aborts before or during the prepare (precheck.ts).
// Only the first `decide` in the log counts, so an abort can still find the transaction committed.
//
// Locks and decisions are in the store and move with their shard; the state in this file is lost
// with the leadership. So every leader periodically scans its shards: it finishes stored decisions,
// and asks the coordinator to `settle` the transactions behind old locks.

import { assert, isStrict } from '../../base/assert.ts'
import { ATOMIC_MS, ATOMIC_TOTAL_MS, ATOMICS_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { AtomicRequest } from '../kv/operation.ts'
import { decisionRange, relativeDecisionKey, shardPrefix } from '../layout.ts'
import { isServed } from '../shard.ts'
import type { WritePauses } from '../snapshot/write-pauses.ts'
import type { GroupState } from '../state.ts'
import { encodeCommand } from '../wire/command.ts'
import type { RunReply, ShardkvReply } from '../wire/reply.ts'
import type { LockTable } from './lock-table.ts'
import { Precheck } from './precheck.ts'
import { Prepare } from './prepare.ts'
import { ResultCollector } from './result-collector.ts'
import {
  type Decision,
  decodeDecision,
  type Finished,
  fingerprintOfItems,
  nameOf,
  type Part,
  partsOf,
  type Task,
  type TaskResult,
  type Txn,
} from './task.ts'
import type { TaskDispatcher } from './task-dispatcher.ts'

type Context = MachineContext<ShardkvReply>

type Transaction = {
  readonly txn: Txn
  /** The items by shard, from the highest shard down to the coordinator. */
  readonly parts: readonly Part[]
  /** The requests that wait for the outcome: the original and its retries. */
  readonly ids: number[]
  readonly precheck: Precheck
  readonly prepare: Prepare
  /** The reason for aborting; null while the transaction may still commit. */
  failure: RunReply | null
  /** The `decide` task in flight. */
  decision: Task | null
  /** A `decide` was submitted, so the transaction may commit even if it is taking locks again. */
  mayCommit?: true
  /** The commit has waited for snapshot reads, which it does only once. */
  wasPaused?: true
  /** The transaction is being aborted because a group's disks are full. */
  isDiskFull?: true
  /** Deadline of the current round of locks, µs. Progress extends it, up to `endsAt`. */
  until: number
  readonly endsAt: number
}

const GIVEN_UP: RunReply = { type: 'givenUp', slot: 0 }
const MS = 1000
/**
 * A transaction stops waiting for locks this long before its deadline. Otherwise a long queue would
 * grant only locks that come too late.
 */
const GRANT_MICROS = 1000 * MS
/**
 * After holding a lock for this many timeouts, a participant queries the coordinator, whose leader
 * may be gone.
 */
const SETTLE_TIMEOUTS = 5
const SCAN_MICROS = 250 * MS
const FORGET_MICROS = 100 * MS

export class Transactions {
  private readonly state: GroupState
  private readonly held: LockTable
  private readonly pauses: WritePauses
  private readonly tasks: TaskDispatcher
  private readonly collector: ResultCollector
  private readonly active = new Map<string, Transaction>()
  /** When this leader first saw each transaction's locks in a shard, µs. */
  private firstSeenAt = new Map<string, number>()
  /** Participants that have applied a commit. One `forget` command removes many from the store. */
  private readonly finished = new Map<string, Finished>()
  private forgetAt = Number.POSITIVE_INFINITY
  /** When to scan the stored locks and decisions next, µs; Infinity on a follower. */
  private scanAt = Number.POSITIVE_INFINITY

  constructor({
    state,
    held,
    pauses,
    tasks,
  }: { state: GroupState; held: LockTable; pauses: WritePauses; tasks: TaskDispatcher }) {
    this.state = state
    this.held = held
    this.pauses = pauses
    this.tasks = tasks
    this.collector = new ResultCollector(tasks)
  }

  wakeAt(): number {
    const scanAt = this.state.inTransactions.size > 0 ? this.scanAt : Number.POSITIVE_INFINITY
    return Math.min(scanAt, this.forgetAt, this.tasks.wakeAt())
  }

  /** Resets on a change of leadership. Waiting clients must retry at the next leader. */
  clear(context: Context): void {
    for (const { ids, mayCommit } of this.active.values()) {
      const type = mayCommit ? 'unknown' : 'notLeader'
      for (const id of ids) {
        context.reply(id, type === 'unknown' ? { type } : { type, leader: context.leader })
      }
    }
    this.active.clear()
    this.collector.clear(context)
    this.tasks.clear()
    this.firstSeenAt.clear()
    this.finished.clear()
    this.forgetAt = Number.POSITIVE_INFINITY
    this.scanAt = context.isLeader ? 0 : Number.POSITIVE_INFINITY
  }

  /** Starts a transaction, or joins a retry to it. This leader must serve the coordinator shard. */
  onRequest(id: number, request: AtomicRequest, context: Context): void {
    const name = `${request.session.client}/${request.session.number}`
    const fingerprint = fingerprintOfItems(request.items)
    const known = this.active.get(name)
    if (known !== undefined) {
      if (known.txn.fingerprint === fingerprint) known.ids.push(id)
      else context.reply(id, { type: 'requestMismatch' })
      return
    }
    const running = this.active.size + this.collector.size
    if (running >= ATOMICS_MAX) return context.reply(id, { type: 'overloaded' })
    const parts = partsOf(request.items, this.state)
    const home = parts.at(-1)?.shard ?? 0
    const txn = { ...request.session, fingerprint, home }
    this.state.writeFeed.onTransaction(txn, id)
    const until = context.now.micros + ATOMIC_MS * MS
    const endsAt = context.now.micros + ATOMIC_TOTAL_MS * MS
    const prepare = new Prepare(txn, this.tasks)
    const transaction = {
      txn,
      parts,
      ids: [id],
      precheck: new Precheck(txn, this.tasks),
      prepare,
      failure: null,
      decision: null,
      until,
      endsAt,
    }
    this.active.set(name, transaction)
    const local = parts.slice(-this.localPartCount(parts, context))
    if (local.length === parts.length) return this.advance(transaction, context)
    context.event({ type: 'atomicBegun', client: txn.client, number: txn.number })
    const onPassed = (later: Context) => this.advance(transaction, later)
    const onDecided = (result: TaskResult, later: Context) => {
      prepare.cancel(later)
      this.onResult(transaction, result, later)
    }
    transaction.precheck.run({ parts: local, onPassed, onDecided }, context)
  }

  /** Runs the next step: another round of locks, or the `decide`. */
  private advance(transaction: Transaction, context: Context): void {
    const { txn, parts, prepare, failure } = transaction
    if (isStrict)
      assert(
        this.active.get(`${txn.client}/${txn.number}`) === transaction,
        'a transaction that has ended takes no step',
      )
    const others = parts.slice(0, parts.length - this.localPartCount(parts, context))
    const done = (result: TaskResult, later: Context) => this.onResult(transaction, result, later)
    const waitsUntil = transaction.until - GRANT_MICROS
    if (failure === null && prepare.locked < others.length) {
      return prepare.run({ parts: others.slice(prepare.locked), waitsUntil, done }, context)
    }
    transaction.precheck.cancel()
    if (failure === null && this.waitsForSnapshots(transaction)) return
    transaction.decision = {
      type: 'decide',
      txn,
      shard: txn.home,
      items: failure === null ? parts.slice(others.length).flatMap(({ items }) => items) : [],
      others: others.map(({ shard }) => shard),
      failure,
    }
    transaction.mayCommit = true
    this.tasks.submit(transaction.decision, done, context, failure === null ? { waitsUntil } : {})
  }

  /** Holds the commit back while a snapshot read pauses one of its keys, in whichever group. */
  private waitsForSnapshots(transaction: Transaction): boolean {
    if (this.pauses.isIdle || transaction.wasPaused) return false
    transaction.wasPaused = true
    const { txn, parts } = transaction
    const items = parts.flatMap(part => part.items)
    return this.pauses.holds(items, later => {
      const isActive = this.active.get(`${txn.client}/${txn.number}`) === transaction
      if (isActive && transaction.failure === null) this.advance(transaction, later)
    })
  }

  /**
   * How many of the lowest shards in a row this group serves. The `decide` command checks and
   * writes those itself, so they need no locks.
   */
  private localPartCount(parts: Transaction['parts'], { rules }: Context): number {
    const foreign = parts.findLastIndex(({ shard }) => {
      return this.state.refusal(shard, rules.current) !== null
    })
    return Math.max(1, parts.length - 1 - foreign)
  }

  private onResult(transaction: Transaction, result: TaskResult, context: Context): void {
    transaction.decision = null
    if (result.type === 'refused' && result.reply.type === 'diskFull') {
      transaction.isDiskFull = true
      return this.abort(transaction, GIVEN_UP, context)
    }
    if (result.type === 'busy') return this.abort(transaction, GIVEN_UP, context)
    if (result.type === 'failed') return this.abort(transaction, result.reply, context)
    if (result.type === 'held') {
      transaction.until = Math.min(context.now.micros + ATOMIC_MS * MS, transaction.endsAt)
    }
    if (result.type === 'held' || result.type === 'elsewhere')
      return this.advance(transaction, context)
    if (result.type !== 'decided' && result.type !== 'refused') return
    const { txn, ids } = transaction
    this.active.delete(`${txn.client}/${txn.number}`)
    // A participant's rejection ends the transaction while its checks are still watched.
    transaction.precheck.cancel()
    this.tasks.onEnded(txn)
    if (result.reply.type === 'ok') {
      this.finish(txn, context)
      return this.collector.respond(transaction, result.reply, context)
    }
    const isDiskFull = transaction.isDiskFull && result.reply.type === 'givenUp'
    for (const id of ids) context.reply(id, isDiskFull ? { type: 'diskFull' } : result.reply)
    // A rejection decides nothing: the request may be a late retry of a committed transaction.
    // Participants with locks will query the coordinator.
    if (result.type === 'refused') return
    transaction.prepare.unlock(context)
  }

  /**
   * Aborts through the coordinator's log, which rules out a later commit and finds an earlier one.
   */
  private abort(transaction: Transaction, failure: RunReply, context: Context): void {
    if (transaction.decision !== null) this.tasks.drop(transaction.decision)
    transaction.prepare.cancel(context)
    transaction.failure ??= failure
    this.advance(transaction, context)
  }

  /**
   * Sends `finish` to the participants in the stored decision. If the coordinator shard has moved,
   * its new owner does so.
   */
  private finish({ client, number, home }: Txn, context: Context): void {
    const stored = context.store.get(shardPrefix(home) + relativeDecisionKey(client, number))
    if (stored !== undefined) this.finishParticipants(decodeDecision(stored), context)
  }

  private finishParticipants({ txn, others }: Decision, context: Context): void {
    for (const shard of others) {
      const name = `${txn.client}/${txn.number} ${shard}`
      if (this.finished.has(name)) continue
      const onFinished = (_: TaskResult, { now }: Context) => {
        if (this.finished.size === 0) this.forgetAt = now.micros + FORGET_MICROS
        this.finished.set(name, { ...txn, other: shard })
      }
      this.tasks.submit({ type: 'finish', txn, shard, isDone: true }, onFinished, context)
    }
  }

  /**
   * Proposes to drop finished participants from the decisions of shards that are still served here.
   */
  private forget({ propose }: Context): void {
    const finished = [...this.finished.values()].filter(({ home }) =>
      isServed(this.state.shard(home)),
    )
    this.finished.clear()
    this.forgetAt = Number.POSITIVE_INFINITY
    if (finished.length > 0) propose(encodeCommand({ type: 'forget', finished }), null)
  }

  /** Runs the work that is due. Called only on the leader. */
  tick(context: Context): void {
    this.tasks.tick(context)
    const { micros } = context.now
    if (this.active.size > 0) this.abortOverdue(context)
    if (this.collector.size > 0) this.collector.tick(context)
    if (micros >= this.forgetAt) this.forget(context)
    if (this.state.inTransactions.size > 0 && micros >= this.scanAt) this.scan(context)
  }

  private abortOverdue(context: Context): void {
    // A round awaits two responses, to its reservations and to its locks, which may both be late.
    const lateMicros = 2 * this.tasks.timeout.excessMicros(context)
    for (const transaction of this.active.values()) {
      const { until, endsAt, failure } = transaction
      const isLate = context.now.micros >= Math.min(until + lateMicros, endsAt)
      if (isLate && failure === null) this.abort(transaction, GIVEN_UP, context)
    }
  }

  /** Finishes the stored decisions, and settles the transactions whose locks are overdue. */
  private scan(context: Context): void {
    const { micros } = context.now
    this.scanAt = micros + SCAN_MICROS
    const firstSeenAt = new Map<string, number>()
    const overdue = new Map<string, { txn: Txn; shards: Set<number> }>()
    for (const shard of this.state.inTransactions) {
      if (!isServed(this.state.shard(shard))) continue
      for (const [, value] of context.store.range(decisionRange(shard))) {
        this.finishParticipants(decodeDecision(value), context)
      }
      for (const { txn } of this.held.in(shard, context.store).values()) {
        const name = `${txn.client}/${txn.number} ${shard}`
        const since = this.firstSeenAt.get(name) ?? micros
        firstSeenAt.set(name, since)
        if (micros - since < this.tasks.timeout.micros(context, SETTLE_TIMEOUTS)) continue
        const query = nameOf({ type: 'settle', txn, shard: txn.home })
        const shards = overdue.get(query)?.shards ?? new Set<number>()
        overdue.set(query, { txn, shards: shards.add(shard) })
      }
    }
    this.firstSeenAt = firstSeenAt
    for (const { txn, shards } of overdue.values()) this.settle(txn, shards, context)
  }

  /** Queries the coordinator once, and passes its decision to all of this group's `shards`. */
  private settle(txn: Txn, shards: ReadonlySet<number>, context: Context): void {
    const onSettled = (result: TaskResult, now: Context) => {
      if (result.type !== 'settled') return
      const { isDone } = result
      for (const shard of shards) {
        this.tasks.submit({ type: 'finish', txn, shard, isDone }, () => undefined, now)
      }
    }
    this.tasks.submit({ type: 'settle', txn, shard: txn.home }, onSettled, context)
  }
}

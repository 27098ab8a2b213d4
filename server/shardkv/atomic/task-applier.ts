// Applies the tasks of two-phase commit (task.ts) to a shard, on every replica. Each task is one
// command in the log of the group that serves the shard. A locked key can be changed only by the
// transaction that holds the lock. Other writes wait, and so do reads if that transaction will
// write the key.

import { assert, isStrict, unreachable } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { Applied, MachineContext } from '../../base/machine.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import type { AbortReason, ShardkvEvent } from '../event.ts'
import type { ChangeTracker } from '../handoff/changes.ts'
import type { DueKeys } from '../kv/expiry.ts'
import { bytesOf, type Item, isTouch, keepsTtl, ttlOf } from '../kv/operation.ts'
import { isMet, replace, roundsValue, setExpiry, usesValue, valueAfter } from '../kv/value.ts'
import {
  dataKey,
  findVersioned,
  relativeDecisionKey,
  relativeLockKey,
  relativeSessionKey,
  shardPrefix,
  type Versioned,
} from '../layout.ts'
import type { Loads } from '../load/loads.ts'
import { LocksInDoubt, reportResolved, resultInLostShard } from '../recovery/in-doubt.ts'
import type { OpenSessions } from '../sessions/open-sessions.ts'
import { isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { RecentChanges } from '../watch/recent.ts'
import { type RunReply, replayed, type ShardkvReply } from '../wire/reply.ts'
import type { Lock, LockTable } from './lock-table.ts'
import { encodeResults, type WriteResult } from './results.ts'
import {
  decodeDecision,
  encodeDecision,
  encodeLock,
  type Finished,
  isSameTxn,
  type Task,
  type TaskOf,
  type TaskResult,
  type Txn,
} from './task.ts'

type Context = MachineContext<ShardkvReply>

type EventContext = Pick<Context, 'event' | 'isLeader' | 'now'>
/** An event's own fields; `emit` adds the transaction, shard and slot. */
type EventFields =
  | Pick<Extract<ShardkvEvent, { type: 'atomicDecided' }>, 'type' | 'outcome' | 'others' | 'reason'>
  | Pick<Extract<ShardkvEvent, { type: 'atomicFinished' }>, 'type' | 'isDone'>
  | { readonly type: 'atomicHeld' }

type Dependencies = {
  readonly state: GroupState
  readonly sessions: OpenSessions
  readonly changes: ChangeTracker
  readonly loads: Loads
  readonly recent: RecentChanges
  readonly dueKeys: DueKeys
  readonly held: LockTable
}

const EMPTY = new Uint8Array(0)
const UNWRITTEN = { version: 0, sum: EMPTY } as const
const BUSY: TaskResult = { type: 'busy' }
const FINISHED: TaskResult = { type: 'finished' }
const ELSEWHERE: TaskResult = { type: 'elsewhere', gid: null }

/** The command that is being applied: its place in the log, and the store transaction. */
type Applying = { readonly applied: Applied; readonly transaction: StoreTransaction }

export class TaskApplier {
  readonly inDoubt: LocksInDoubt
  private readonly dependencies: Dependencies

  constructor(dependencies: Dependencies) {
    this.dependencies = dependencies
    this.inDoubt = new LocksInDoubt(dependencies)
  }

  /** Whether another transaction has locked one of the items. */
  isBusy(txn: Txn, items: readonly Item[], store: Pick<StoreReader, 'range'>): boolean {
    return this.blockerOf(txn, items, store) !== null
  }

  /** The first lock that another transaction has on one of the items. */
  blockerOf(txn: Txn, items: readonly Item[], store: Pick<StoreReader, 'range'>): Lock | null {
    for (const { key } of items) {
      const lock = this.dependencies.held.of(this.shardOf(key), key, store)
      if (lock !== null && !isSameTxn(lock.txn, txn)) return lock
    }
    return null
  }

  private shardOf(key: ByteString): number {
    return this.dependencies.state.shardOfKey(key) ?? 0
  }

  apply(
    task: Task,
    time: number,
    applying: Applying,
    context: Pick<Context, 'now' | 'isLeader' | 'event'>,
  ): TaskResult {
    const record = this.dependencies.state.shard(task.shard)
    if (record.isLost && isServed(record)) return resultInLostShard(task, context)
    if (!this.isServed(task.shard)) return ELSEWHERE
    if (this.dependencies.state.isRestoring) return ELSEWHERE
    if (time > 0) this.dependencies.state.time.advance(time, context)
    this.dependencies.state.writeFeed.beginTask(task.txn)
    switch (task.type) {
      case 'hold':
        return this.hold(task, applying, context)
      case 'precheck':
        return this.precheck(task, applying, context)
      case 'decide':
        return this.decide(task, applying, context)
      case 'finish':
        return this.finish(task, applying, context)
      case 'settle':
        return this.settle(task, applying, context)
      case 'report':
        return this.report(task, applying)
      default:
        return unreachable(task)
    }
  }

  private isServed(shard: number): boolean {
    const record = this.dependencies.state.shard(shard)
    return isServed(record) && !record.isLost
  }

  /** Prepares a participant: checks the items' conditions, and locks their keys. */
  private hold(
    { txn, shard, items }: TaskOf<'hold'>,
    applying: Applying,
    context: EventContext,
  ): TaskResult {
    const known = this.lookUp(shard, txn, applying)
    // The transaction has already finished in this shard.
    if (known.type === 'repeated') return { type: 'held' }
    if (known.type !== 'new') return refused(known.type)
    const { transaction } = applying
    if (this.isBusy(txn, items, transaction)) {
      const reply = this.earlyFailure(items, applying, context)
      return reply === null ? BUSY : { type: 'failed', reply }
    }
    const { held } = this.dependencies
    const isHeld = items.some(({ key }) => held.of(shard, key, transaction) !== null)
    if (isHeld) return { type: 'held' }
    const reply = this.check(items, applying, context)
    if (reply !== null) return { type: 'failed', reply }
    for (const item of items) {
      held.add(shard, { txn, item }, transaction)
      if (isStrict)
        assert(this.shardOf(item.key) === shard, 'a lock lies in the shard of its key', shard)
      this.putEntry(shard, relativeLockKey(item.key), encodeLock({ txn, item }), applying)
    }
    emit({ type: 'atomicHeld' }, { txn, shard }, applying, context)
    return { type: 'held' }
  }

  /** Aborts on the coordinator if a check fails. Otherwise changes nothing. */
  private precheck(
    { txn, shard, items }: TaskOf<'precheck'>,
    applying: Applying,
    context: EventContext,
  ): TaskResult {
    if (!items.every(({ key }) => this.isServed(this.shardOf(key)))) return ELSEWHERE
    // A retry's checks fail on the transaction's own writes. `decide` finds the first outcome.
    const isNew = this.lookUp(shard, txn, applying).type === 'new'
    const failure = isNew ? this.earlyFailure(items, applying, context) : null
    if (isNew && failure === null) return BUSY
    // Only a transaction with participants has a precheck, and the abort is reported as such.
    const abort = { type: 'decide', txn, shard, items: [], others: [shard], failure } as const
    return this.decide(abort, applying, context)
  }

  /**
   * The first failed condition that can be told without the items' locks. Keys that are locked for a
   * write are left out, because that write may have been acknowledged already.
   */
  private earlyFailure(
    items: readonly Item[],
    applying: Applying,
    context: EventContext,
  ): RunReply | null {
    if (!applying.applied.rules.wakesWaiters) return null
    const { transaction } = applying
    const failed = items.find(({ key, condition }) => {
      const shard = this.shardOf(key)
      const lock = this.dependencies.held.of(shard, key, transaction)
      if (lock !== null && lock.item.write !== null) return false
      return !isMet(condition, this.valueOf(shard, key, transaction))
    })
    return failed === undefined ? null : this.check([failed], applying, context)
  }

  /** Commits or aborts on the coordinator, and stores the decision for the participants. */
  private decide(
    { txn, items, others, failure }: TaskOf<'decide'>,
    applying: Applying,
    context: EventContext,
  ): TaskResult {
    const { applied, transaction } = applying
    const { slot } = applied
    const at = { txn, shard: txn.home }
    const known = this.lookUp(txn.home, txn, applying)
    if (known.type === 'repeated') {
      return { type: 'decided', reply: replayed(known.reply, applied.rules) }
    }
    if (known.type !== 'new') return refused(known.type)
    const own = [...new Set(items.map(({ key }) => this.shardOf(key)))]
    if (failure === null && !own.every(shard => this.isServed(shard))) return ELSEWHERE
    const isBusy = failure === null && this.isBusy(txn, items, transaction)
    const reason = isBusy
      ? this.earlyFailure(items, applying, context)
      : (failure ?? this.check(items, applying, context))
    if (isBusy && reason === null) return BUSY
    if (reason !== null) {
      const reply = { ...reason, slot }
      this.remember(txn.home, txn, reply, applying)
      const outcome = reason.type === 'givenUp' ? 'late' : 'failed'
      const abort = { outcome, reason: abortReason(reason), others: others.length } as const
      emit({ type: 'atomicDecided', ...abort }, at, applying, context)
      return { type: 'decided', reply }
    }
    const results: WriteResult[] = []
    for (const item of items) {
      const shard = this.shardOf(item.key)
      const lock = this.dependencies.held.of(shard, item.key, transaction)
      assert(lock === null || isSameTxn(lock.txn, txn), 'a commit overrides no other lock', shard)
      if (lock !== null) this.release(shard, item.key, applying)
      results.push(...this.run(shard, item, applying))
    }
    const reply = committed(results, slot)
    for (const shard of own) {
      this.remember(shard, txn, shard === txn.home ? reply : committed([], slot), applying)
    }
    if (others.length > 0) {
      const decision = encodeDecision({ txn, others })
      this.putEntry(txn.home, relativeDecisionKey(txn.client, txn.number), decision, applying)
    }
    if (isStrict)
      assert(this.lookUp(txn.home, txn, applying).type !== 'new', 'a commit is final', txn.home)
    emit({ type: 'atomicDecided', outcome: 'done', others: others.length }, at, applying, context)
    return { type: 'decided', reply }
  }

  /**
   * Commits or aborts a participant's part. The locks carry the writes, so this works even if the
   * client's session has moved on.
   */
  private finish(
    { txn, shard, isDone }: TaskOf<'finish'>,
    applying: Applying,
    context: EventContext,
  ): TaskResult {
    const { slot } = applying.applied
    const held = this.dependencies.held.in(shard, applying.transaction).values()
    // Sort by key, the order in which a restarted replica loads locks, so versions match
    // everywhere.
    const locks = [...held]
      .filter(lock => isSameTxn(lock.txn, txn))
      .sort((one, other) => (one.item.key < other.item.key ? -1 : 1))
    const known = this.lookUp(shard, txn, applying)
    const isForgotten = locks.length === 0 && isDone && known.type === 'new'
    if (isForgotten && this.dependencies.state.recovery.epoch > 0) {
      reportResolved('missing', { txn, shard }, context)
      return FINISHED
    }
    if (locks.some(lock => this.inDoubt.has(lock))) {
      reportResolved(isDone ? 'committed' : 'aborted', { txn, shard }, context)
    }
    // Locks precede a commit, so a shard with no trace of a committed transaction is the wrong
    // copy.
    if (locks.length === 0) return isForgotten ? ELSEWHERE : FINISHED
    const results: WriteResult[] = []
    for (const { item } of locks) {
      if (isStrict) this.assertUnchanged(shard, item, applying)
      this.release(shard, item.key, applying)
      if (isDone) results.push(...this.run(shard, item, applying))
    }
    if (isDone && known.type === 'new') {
      this.remember(shard, txn, committed(results, slot), applying)
    }
    emit({ type: 'atomicFinished', isDone }, { txn, shard }, applying, context)
    return FINISHED
  }

  private assertUnchanged(shard: number, { key, condition }: Item, applying: Applying): void {
    const current = this.valueOf(shard, key, applying.transaction)
    assert(isMet(condition, current), 'a locked key still passes its check', shard)
  }

  /** Returns the decision to a participant that queries it; aborts if there is no decision yet. */
  private settle(
    { txn, shard }: TaskOf<'settle'>,
    applying: Applying,
    context: EventContext,
  ): TaskResult {
    const decision = relativeDecisionKey(txn.client, txn.number)
    const stored = applying.transaction.get(shardPrefix(shard) + decision)
    const isDone = stored !== undefined && isSameTxn(decodeDecision(stored).txn, txn)
    // Record the abort, so that a late `decide` cannot commit.
    if (!isDone && this.lookUp(shard, txn, applying).type === 'new') {
      const { slot } = applying.applied
      this.remember(shard, txn, { type: 'givenUp', slot }, applying)
      const abort = { outcome: 'late', reason: 'abandoned', others: 1 } as const
      emit({ type: 'atomicDecided', ...abort }, { txn, shard }, applying, context)
    }
    if (isStrict)
      assert(
        isDone || this.lookUp(shard, txn, applying).type !== 'new',
        'an abort that a participant learns is final',
        shard,
      )
    return { type: 'settled', isDone: isDone || this.hasCommitted(txn, applying) }
  }

  /**
   * Whether the client's session shows a commit. After a forced recovery, a participant may ask
   * when the decision has already been deleted.
   */
  private hasCommitted(txn: Txn, applying: Applying): boolean {
    if (this.dependencies.state.recovery.epoch === 0) return false
    const known = this.lookUp(txn.home, txn, applying)
    return known.type === 'repeated' && known.reply.type === 'ok'
  }

  private report({ txn, shard }: TaskOf<'report'>, applying: Applying): TaskResult {
    const known = this.lookUp(shard, txn, applying)
    if (known.type === 'repeated') return { type: 'decided', reply: known.reply }
    // If the session does not know the request, the commit has not been applied here yet.
    return known.type === 'new' ? BUSY : refused(known.type)
  }

  /**
   * Removes finished participants from their decisions, and deletes a decision when none is left.
   * Shards that are not served here are skipped, since decisions move with their shard.
   */
  forget(finished: readonly Finished[], applying: Applying): void {
    for (const { client, number, home, other } of finished) {
      const key = relativeDecisionKey(client, number)
      const stored = applying.transaction.get(shardPrefix(home) + key)
      if (stored === undefined || !this.isServed(home)) continue
      const { txn, others } = decodeDecision(stored)
      const left = others.filter(one => one !== other)
      if (left.length === 0) {
        this.deleteEntry(home, key, applying)
        continue
      }
      applying.transaction.put(shardPrefix(home) + key, encodeDecision({ txn, others: left }))
      this.trackChange(home, [key])
    }
  }

  /** Returns the first failure among the items, or null. Counts each key as load on its shard. */
  private check(
    items: readonly Item[],
    applying: Applying,
    context: EventContext,
  ): RunReply | null {
    const { loads } = this.dependencies
    const reply = this.failureOf(items, applying)
    for (const item of items) {
      const shard = this.shardOf(item.key)
      loads.onApplied(shard, item.key, item.write !== null, context)
      const hasFailed = reply?.type === 'checkFailed' && reply.key === item.key
      if (hasFailed) loads.onUnmet(shard, item, reply.version, context)
    }
    return reply
  }

  /** The first failed condition or invalid add among the items; null if they can commit. */
  private failureOf(items: readonly Item[], { applied, transaction }: Applying): RunReply | null {
    const { slot } = applied
    for (const item of items) {
      const { key, condition, write } = item
      const current = this.valueOf(this.shardOf(key), key, transaction, usesValue(write?.op))
      // A touch needs its key, so that keys which are renewed together never outlive one another.
      if (!isMet(condition, current) || (isTouch(item) && current === null)) {
        return { type: 'checkFailed', version: current?.version ?? 0, key, slot }
      }
      if (item.get !== undefined && current !== null && current.size > item.get.bytesMax) {
        return { type: 'checkFailed', version: current.version, key, slot }
      }
      // Reject an add that would round the stored integer. `write` does not repeat this check,
      // because a lock taken before the upgrade to exact adds must still commit.
      const isRounded =
        write !== null && applied.rules.addsExactly && roundsValue(write.op, current)
      if (isRounded) return { type: 'notNumber', slot }
      const next = write === null ? null : valueAfter(contentOf(write), 0, current, 0)
      if (next === 'notNumber') return { type: next, slot }
    }
    return null
  }

  private valueOf(
    shard: number,
    key: ByteString,
    transaction: StoreTransaction,
    needsValue = false,
  ): Versioned | null {
    return findVersioned(transaction, dataKey(shard, key), needsValue)
  }

  /** Applies the item's write. Returns the results that the item requests. */
  private run(shard: number, item: Item, applying: Applying): readonly WriteResult[] {
    const read = this.get(shard, item, applying)
    const written = this.write(shard, item, applying)
    return item.resultIndex === undefined
      ? read
      : [...read, { index: item.resultIndex, ...written }]
  }

  private get(shard: number, { key, get }: Item, applying: Applying): readonly WriteResult[] {
    if (get === undefined) return []
    const found = this.valueOf(shard, key, applying.transaction, true)
    if (found === null) return [{ index: get.index, ...UNWRITTEN }]
    const result = { index: get.index, version: found.version, sum: found.value }
    const ttlMs = Math.max(0, found.dueAt - this.dependencies.state.timeOf(shard))
    return [found.dueAt === 0 ? result : { ...result, ttlMs }]
  }

  private write(
    shard: number,
    { key, write }: Item,
    { applied, transaction }: Applying,
  ): Omit<WriteResult, 'index'> {
    if (write === null) return UNWRITTEN
    const { state, recent, dueKeys } = this.dependencies
    assert(this.isServed(shard), 'a transaction writes only in served shards', shard)
    if (isStrict)
      assert(
        this.dependencies.held.of(shard, key, transaction) === null,
        'a key is unlocked when it is written',
        shard,
      )
    const current = this.valueOf(shard, key, transaction, usesValue(write.op))
    if (write.op === 'delete' && current === null) return UNWRITTEN
    const record = state.shard(shard)
    const version = record.version + 1
    const ttlMs = ttlOf(write)
    const dueAt = ttlMs === 0 ? 0 : state.timeOf(shard) + ttlMs
    if (ttlMs > 0) dueKeys.note(shard, state.time.latest + ttlMs)
    const next = valueAfter(contentOf(write), version, current, dueAt)
    if (isStrict) assert(next !== 'notNumber', 'an add that was checked succeeds', shard)
    // cannot happen: the add was checked, and its key has been locked since
    if (next === 'notNumber') return UNWRITTEN
    const changed: ByteString[] = []
    const target = { shard, applied, transaction, recent, changed }
    if (write.op === 'touch') {
      if (current !== null) setExpiry(target, key, current, dueAt)
      this.trackChange(shard, changed)
      if (current !== null) state.writeFeed.add('touch', shard, key)
      return { version: current?.version ?? 0, sum: EMPTY }
    }
    replace(target, record, key, { current, next, version })
    state.countChanged(shard)
    this.trackChange(shard, changed)
    state.writeFeed.add(write.op, shard, key)
    if (write.op !== 'add' || next === null) return { version, sum: EMPTY }
    if (next.dueAt === 0 || !applied.rules.resultsHaveTtl) return { version, sum: next.value }
    return { version, sum: next.value, ttlMs: Math.max(0, next.dueAt - state.timeOf(shard)) }
  }

  private lookUp(shard: number, txn: Txn, { transaction }: Applying) {
    return this.dependencies.sessions
      .at(shard, txn.client, transaction)
      .session.lookUp(txn, txn.fingerprint)
  }

  /** Stores the reply in the client's session, unless the request is already known there. */
  private remember(shard: number, txn: Txn, reply: RunReply, applying: Applying): void {
    const { sessions, state } = this.dependencies
    const { applied, transaction } = applying
    const open = sessions.at(shard, txn.client, transaction)
    const { session } = open
    if (session.lookUp(txn, txn.fingerprint).type !== 'new') return
    if (session.isNew) state.sessions.add(shard, 1)
    const before = session.size
    session.remember(txn, { reply, at: applied.wallMs }, applied.rules.session)
    sessions.markChanged(open, before, transaction)
    this.trackChange(shard, [relativeSessionKey(open.name)])
  }

  private release(shard: number, key: ByteString, applying: Applying): void {
    this.dependencies.held.remove(shard, key, applying.transaction)
    this.deleteEntry(shard, relativeLockKey(key), applying)
    this.dependencies.dueKeys.onReleased(shard)
  }

  private putEntry(
    shard: number,
    key: ByteString,
    value: Uint8Array,
    { transaction }: Applying,
  ): void {
    if (isStrict)
      assert(
        transaction.get(shardPrefix(shard) + key) === undefined,
        'a lock or decision is stored once',
        shard,
      )
    transaction.put(shardPrefix(shard) + key, value)
    this.dependencies.state.countTransactionEntries(shard, 1)
    this.trackChange(shard, [key])
  }

  private deleteEntry(shard: number, key: ByteString, { transaction }: Applying): void {
    if (isStrict)
      assert(
        transaction.get(shardPrefix(shard) + key) !== undefined,
        'a lock or decision is in the store until it is removed',
        shard,
      )
    transaction.delete(shardPrefix(shard) + key)
    this.dependencies.state.countTransactionEntries(shard, -1)
    this.trackChange(shard, [key])
  }

  /** Records the change for a running handoff. */
  private trackChange(shard: number, keys: readonly ByteString[]): void {
    const { state, changes } = this.dependencies
    if (state.shard(shard).phase === 'copying') changes.note(shard, keys)
  }
}

function emit(
  fields: EventFields,
  { txn, shard }: Pick<Task, 'txn' | 'shard'>,
  { applied }: Applying,
  { event, isLeader }: EventContext,
): void {
  const { client, number } = txn
  const { slot, wallMs: loggedMs } = applied
  event({ client, number, shard, slot, loggedMs, isLeader, ...fields })
}

function abortReason({ type }: RunReply): AbortReason {
  if (type === 'givenUp') return 'timeout'
  return type === 'notNumber' ? 'not-a-number' : 'check-failed'
}

function committed(results: readonly WriteResult[], slot: number): RunReply {
  return { type: 'ok', version: 0, value: encodeResults(results), slot }
}

function refused(type: 'mismatch' | 'expired'): TaskResult {
  const reply = { type: type === 'mismatch' ? 'requestMismatch' : 'sessionExpired' } as const
  return { type: 'refused', reply }
}

export function contentOf(write: Exclude<Item['write'], null>) {
  const source = bytesOf(write)
  return { op: write.op, source, start: 0, end: source.length, keepsTtl: keepsTtl(write) }
}

// Handles client requests. Reads wait until a quorum has confirmed the leader, and writes are
// proposed to the log. A request that belongs to another group or replica is redirected at once. A
// request for a shard in the last step of a handoff is held briefly.

import { assert } from '../base/assert.ts'
import type { ByteString } from '../base/bytes.ts'
import { rowPrefix } from '../base/keyspace-rows.ts'
import type { GroupReply, MachineContext, Taken } from '../base/machine.ts'
import { blocksWrite, type Lock, type LockTable } from './atomic/lock-table.ts'
import type { LockWaits } from './atomic/lock-waits.ts'
import type { Transactions } from './atomic/transactions.ts'
import type { Backups } from './backup/backups.ts'
import type { ConfigTracker } from './config/tracker.ts'
import { HeldRequests } from './handoff/held-requests.ts'
import type { HandoffSource } from './handoff/source.ts'
import { isKeyspaceRequest, type KeyspaceRequest } from './keyspaces/calls.ts'
import type { Keyspaces } from './keyspaces/keyspaces.ts'
import { addsData, admitsWrite, UnadmittedWrite, type WritingRequest } from './kv/admission.ts'
import { withCounterTtl } from './kv/counter-ttl.ts'
import type { Growth } from './kv/growth.ts'
import { onList } from './kv/list.ts'
import {
  type AtomicRequest,
  fingerprintOf,
  isRead,
  type KeyRequest,
  type MultiKeyRequest,
  type ShardkvRequest,
  splitByKey,
  ttlOf,
  type Write,
} from './kv/operation.ts'
import { isBlocked, Reads } from './kv/reads.ts'
import { storedReply } from './kv/write.ts'
import { timeClient } from './load/client-requests.ts'
import type { Loads } from './load/loads.ts'
import { isBulk, PacedRequests } from './paced-requests.ts'
import type { RestoreLoader } from './restore/loader.ts'
import { labelledOf, unlabelled } from './sessions/labelled-requests.ts'
import type { OpenSessions } from './sessions/open-sessions.ts'
import { isFrozenForHandoff, isServed } from './shard.ts'
import { isSnapshotRequest } from './snapshot/protocol.ts'
import type { SnapshotViews } from './snapshot/views.ts'
import type { WritePauses } from './snapshot/write-pauses.ts'
import type { GroupState } from './state.ts'
import type { Feeds } from './watch/feeds.ts'
import { type Command, encodeCommand } from './wire/command.ts'
import type { KeyReply, RefusedReply, ShardkvReply } from './wire/reply.ts'

type Context = MachineContext<ShardkvReply>

type Dependencies = {
  readonly state: GroupState
  readonly sessions: OpenSessions
  readonly loads: Loads
  readonly feeds: Feeds
  readonly loader: RestoreLoader
  readonly backups: Backups
  readonly configs: ConfigTracker
  readonly source: HandoffSource
  readonly held: LockTable
  readonly waits: LockWaits
  readonly transactions: Transactions
  readonly views: SnapshotViews
  readonly pauses: WritePauses
  readonly keyspaces: Keyspaces
  readonly growth: Growth
}

/** A request waits for a frozen shard for this many timeouts of the handoff. */
const HELD_TIMEOUTS = 5

export class Requests {
  private readonly dependencies: Dependencies
  private readonly held = new HeldRequests()
  private readonly reads: Reads
  readonly paced: PacedRequests

  constructor(dependencies: Dependencies) {
    this.dependencies = dependencies
    this.paced = new PacedRequests(dependencies.loader, this.run.bind(this))
    this.reads = new Reads({ ...dependencies, paced: this.paced })
  }

  wakeAt(): number {
    return this.held.wakeAt
  }

  handle(id: number, request: ShardkvRequest, context: Context, tokenName?: string): void {
    const isCounted = this.dependencies.growth.isCounting(context) && tokenName !== undefined
    if (isCounted && this.refusesGrowth(id, asLogged(request), tokenName, context)) return
    if (isBulk(request)) this.paced.add(id, request, context)
    else this.run(id, request, context)
  }

  /** Returns whether it has refused the request, as full disks would. */
  private refusesGrowth(
    id: number,
    request: ReturnType<typeof asLogged>,
    tokenName: string,
    context: Context,
  ): boolean {
    const { growth } = this.dependencies
    if (request.type === 'atomic') {
      if (growth.admitsWrites(tokenName, request.items, context)) return false
      context.reply(id, { type: 'diskFull' })
      return true
    }
    if (request.type !== 'write' && request.type !== 'writes') return false
    const served = writesOf(request).filter(({ key }) => this.isServed(key, context))
    if (growth.admitsWrites(tokenName, served, context)) return false
    rejectUnlessTaken(id, context.read(id, new UnadmittedWrite(request), 0), context)
    return true
  }

  private run(id: number, received: ShardkvRequest, context: Context): void {
    const request = asLogged(received)
    if (request.type === 'backup')
      return this.dependencies.backups.onRequest(id, request, this.paced, context)
    if (request.type === 'restore') return this.dependencies.loader.onRequest(id, request, context)
    const { state, feeds } = this.dependencies
    if (state.isRestoring) return context.reply(id, { type: 'restoring' })
    if (request.type === 'changes') return feeds.onRequest(id, request, context)
    if (request.type === 'keyspace') return this.onKeyspace(id, request, context)
    if (!isBulk(request)) timeClient(id, request, context)
    if (request.type === 'list') return onList(id, request, state, context)
    if (request.type === 'snapshot') return this.dependencies.views.onRequest(id, request, context)
    if (request.type === 'gets' || request.type === 'writes') {
      return this.onMany(id, request, context)
    }
    if (request.type === 'atomic') return this.onAtomic(id, request, context)
    const refusal = this.refusalOf(request, context)
    if (refusal !== null) {
      if (this.holdDuringHandoff(id, state.shardOfKey(request.key), context)) return
      return context.reply(id, this.refuse(refusal, request, context))
    }
    if (request.type === 'get' && request.consistency === 'stale') {
      return context.reply(id, this.reads.readStale(request.key, context))
    }
    const taken =
      request.type === 'get'
        ? context.read(id, request, 1, request.voucher)
        : this.submitWrite(id, request, context)
    if (taken === 'taken') return
    if (taken === 'overloaded') context.reply(id, { type: taken })
    else context.reply(id, this.storedReply(request, context) ?? notLeader(context))
  }

  /** The redirect for a get or write that belongs to another group or leader; null if there is none. */
  redirect(request: ShardkvRequest, context: Context): RefusedReply | null {
    if (request.type !== 'get' && request.type !== 'write') return null
    const refusal = this.refusalIn(this.dependencies.state.shardOfKey(request.key), context)
    if (refusal !== null) return refusal.type === 'wrongGroup' ? refusal : null
    const { leader, self } = context
    if (leader === null || leader === self.replica) return null
    const isStale = request.type === 'get' && request.consistency === 'stale'
    return isStale ? null : { type: 'notLeader', leader }
  }

  /** Starts a transaction, if this replica leads the group of its coordinator, the lowest shard. */
  private onAtomic(id: number, request: AtomicRequest, context: Context): void {
    const { state, transactions } = this.dependencies
    const shards = request.items.map(({ key }) => state.shardOfKey(key))
    const home = shards.includes(null) ? null : Math.min(...shards.map(Number))
    const refusal = this.refusalIn(home, context)
    if (refusal === null) {
      if (context.isLeader) transactions.onRequest(id, request, context)
      else context.reply(id, notLeader(context))
      return
    }
    if (home !== null && this.holdDuringHandoff(id, home, context)) return
    const onlyLeaderKnows = refusal.type === 'shardMoving' && !context.isLeader
    context.reply(id, onlyLeaderKnows ? notLeader(context) : refusal)
  }

  private onKeyspace(id: number, request: KeyspaceRequest, context: Context): void {
    const { state, keyspaces } = this.dependencies
    const shard = state.shardOfKey(rowPrefix(request.id))
    const refusal = this.refusalIn(shard, context)
    if (refusal !== null) {
      if (this.holdDuringHandoff(id, shard, context)) return
      const onlyLeaderKnows = refusal.type === 'shardMoving' && !context.isLeader
      return context.reply(id, onlyLeaderKnows ? notLeader(context) : refusal)
    }
    if (request.kind !== 'poll') timeClient(id, request, context)
    rejectUnlessTaken(id, keyspaces.submit(id, request, shard ?? 0, context), context)
  }

  /** A write waits for snapshot reads first, so that it does not lose its turn at a lock. */
  private submitWrite(id: number, request: WritingRequest, context: Context): Taken {
    const { pauses } = this.dependencies
    if (pauses.isIdle) return this.submitUnpaused(id, request, context)
    const writes = writesOf(request)
    const resume = (later: Context) =>
      rejectUnlessTaken(id, this.submitUnpaused(id, request, later), later)
    return pauses.holds(writes, resume) ? 'taken' : this.submitUnpaused(id, request, context)
  }

  private submitUnpaused(id: number, request: WritingRequest, context: Context): Taken {
    const mayBeLocked = this.dependencies.state.inTransactions.size > 0 && context.isLeader
    if (mayBeLocked && this.waitsForLocks(id, request, context)) return 'taken'
    return this.propose(id, request, context)
  }

  /**
   * Parks a write whose keys are locked; returns false if the write does not wait. A parked write
   * is proposed when the locks are released, ahead of the next transaction, and is checked again
   * when it is applied.
   */
  private waitsForLocks(
    id: number,
    request: WritingRequest,
    context: Context,
    isFirst = true,
  ): boolean {
    const resume = (later: Context) => {
      // The next transaction may have been proposed together with the release, before this write
      // arrived. No further one can be, so one more wait is enough.
      const isReleased = !locks.some(lock => this.dependencies.held.has(lock, later.store))
      const mayWait = isFirst && isReleased && later.isLeader
      if (mayWait && this.waitsForLocks(id, request, later, false)) return
      rejectUnlessTaken(id, this.propose(id, request, later), later)
    }
    const locks = this.locksOn(request, context)
    const isBatch = request.type === 'writes'
    return this.dependencies.waits.add({ waiter: 'write', locks, isBatch, resume }, context)
  }

  private locksOn(request: WritingRequest, { store, rules }: Context): readonly Lock[] {
    const { state, held } = this.dependencies
    return writesOf(request).flatMap(({ key, write }) => {
      const shard = state.shardOfKey(key)
      if (shard === null || !isServed(state.shard(shard))) return []
      const lock = held.of(shard, key, store)
      return lock !== null && blocksWrite(lock, write.op, rules.current) ? lock : []
    })
  }

  private propose(id: number, request: WritingRequest, context: Context): Taken {
    // Until a new leader has applied all earlier slots, its clock may lag behind the log's.
    if (!context.isLeader && hasTtl(request)) return 'notLeader'
    if (!admitsWrite(request, context)) {
      // An earlier attempt of this write may be about to be applied.
      if (context.space === 'draining') return 'overloaded'
      return context.read(id, new UnadmittedWrite(request), 0)
    }
    const time = this.dependencies.state.time.at(context.now.micros)
    return context.propose(encodeCommand(commandOf(request, time)), id)
  }

  /**
   * Handles a request on several keys. If any key is served here, the whole request goes ahead, and
   * each key is checked again when it runs.
   */
  private onMany(id: number, many: MultiKeyRequest, context: Context): void {
    const taken = this.isForHere(many, context) ? this.submitMany(id, many, context) : 'refused'
    if (taken === 'taken') return
    if (taken === 'overloaded') return context.reply(id, { type: taken })
    const requests = splitByKey(many)
    const [shard = null, other] = new Set(
      requests.map(({ key }) => this.dependencies.state.shardOfKey(key)),
    )
    if (other === undefined && this.holdDuringHandoff(id, shard, context)) return
    const replies = requests.map(request => {
      const refusal = this.refusalOf(request, context)
      if (refusal !== null) return this.refuse(refusal, request, context)
      return this.storedReply(request, context) ?? notLeader(context)
    })
    context.reply(id, { type: 'each', replies })
  }

  private isForHere(many: MultiKeyRequest, context: Context): boolean {
    if (many.type === 'gets') return many.keys.some(key => this.isServed(key, context))
    return many.writes.some(({ key }) => this.isServed(key, context))
  }

  private submitMany(id: number, many: MultiKeyRequest, context: Context): Taken {
    if (many.type === 'gets') return context.read(id, many, many.keys.length, many.voucher)
    return this.submitWrite(id, many, context)
  }

  private isServed(key: ByteString, context: Context): boolean {
    return this.refusalIn(this.dependencies.state.shardOfKey(key), context) === null
  }

  private refusalOf(request: KeyRequest, context: Context): RefusedReply | null {
    return this.refusalIn(this.dependencies.state.shardOfKey(request.key), context)
  }

  private refusalIn(shard: number | null, { rules }: Context): RefusedReply | null {
    const { state, configs, source } = this.dependencies
    // Another incarnation of the group is on record, so this replica's data may be abandoned.
    const mayBeAbandoned = configs.isDataMissing && state.config !== null
    if (mayBeAbandoned) return { type: 'notLeader', leader: null }
    return state.refusal(shard, rules.current, shard !== null && source.hasArrived(shard))
  }

  /** Holds a request for a shard in transit until the shard has arrived. False: it is not held. */
  private holdDuringHandoff(id: number, shard: number | null, context: Context): boolean {
    const { isLeader, now } = context
    if (shard === null || !isLeader || !this.isInTransit(shard)) return false
    const waitMicros = this.dependencies.state.handoffTimeout.micros(context, HELD_TIMEOUTS)
    return this.held.add(id, shard, now.micros + waitMicros)
  }

  /** The shard is frozen here, and the destination is not yet known to serve it. */
  private isInTransit(shard: number): boolean {
    const { state, source } = this.dependencies
    return isFrozenForHandoff(state.shard(shard)) && !source.hasArrived(shard)
  }

  respondToHeld(context: Context): void {
    if (this.held.wakeAt === Number.POSITIVE_INFINITY) return
    const isGone = (shard: number) => !context.isLeader || !this.isInTransit(shard)
    for (const { id, shard } of this.held.take(context.now.micros, isGone)) {
      const refusal = this.refusalIn(shard, context)
      context.reply(id, context.isLeader && refusal !== null ? refusal : notLeader(context))
    }
  }

  /** The stored reply to a write that has already run, or null. Even a follower can return it. */
  private storedReply(request: KeyRequest, context: Context): KeyReply | null {
    const { state, sessions } = this.dependencies
    const shard = state.shardOfKey(request.key)
    if (request.type !== 'write' || shard === null) return null
    const sources = { sessions, store: context.store }
    const reply = storedReply(request, shard, sources, context.rules.current)
    return reply && withCounterTtl(reply, { ...request.write, key: request.key }, state, context)
  }

  /**
   * The rejection to send. A follower replaces `shardMoving` by `notLeader`, since it may have
   * missed the shard's arrival.
   */
  private refuse(refusal: RefusedReply, request: KeyRequest, context: Context): RefusedReply {
    const isStale = request.type === 'get' && request.consistency === 'stale'
    const onlyLeaderKnows = refusal.type === 'shardMoving' && !isStale
    return onlyLeaderKnows && !context.isLeader ? notLeader(context) : refusal
  }

  /**
   * The reply for one key of a request that full disks kept out of the log. A write that adds no
   * data, such as a delete, gets `overloaded`, and the gateway resends it on its own.
   */
  private replyWhenFull(request: KeyRequest, context: Context): KeyReply {
    const refusal = this.refusalOf(request, context)
    if (refusal !== null) return refusal
    if (request.type !== 'write' || !addsData(request.write)) return { type: 'overloaded' }
    const { state, sessions } = this.dependencies
    const shard = state.shardOfKey(request.key) ?? 0
    const session = sessions.peek(shard, request.session.client, context.store)
    const known = session.lookUp(request.session, fingerprintOf(request))
    if (known.type === 'repeated') return this.storedReply(request, context) ?? known.reply
    if (known.type === 'new') return { type: 'diskFull' }
    return { type: known.type === 'mismatch' ? 'requestMismatch' : 'sessionExpired' }
  }

  read(request: unknown, context: Context): ShardkvReply {
    if (request instanceof UnadmittedWrite) {
      const writing = request.request
      if (writing.type === 'write') return this.replyWhenFull(writing, context)
      return {
        type: 'each',
        replies: splitByKey(writing).map(one => this.replyWhenFull(one, context)),
      }
    }
    if (isSnapshotRequest(request)) return this.dependencies.views.run(request, context)
    if (isKeyspaceRequest(request)) return this.dependencies.keyspaces.read(request, context)
    assert(isRead(request), 'only reads wait for a confirmation')
    return this.reads.read(request, context)
  }

  defersRead(id: number, request: unknown, reply: ShardkvReply, context: Context): boolean {
    if (!isBlocked(reply) || !isRead(request)) return false
    this.reads.readWhenReleased(id, request, context)
    return true
  }
}

/** In the log, a session's label is part of its client's name. */
function asLogged(request: ShardkvRequest): ShardkvRequest {
  const client = labelledOf(request)
  return client === null ? request : unlabelled(request, client)
}

function commandOf(request: WritingRequest, time: number): Command {
  if (request.type === 'writes') return { type: 'writes', request, time }
  return { type: 'write', request, time }
}

function writesOf(request: WritingRequest): readonly { key: ByteString; write: Write }[] {
  return request.type === 'write' ? [request] : request.writes
}

function hasTtl(request: WritingRequest): boolean {
  return writesOf(request).some(({ write }) => ttlOf(write) > 0)
}

function rejectUnlessTaken(id: number, taken: Taken, context: Context): void {
  if (taken === 'taken') return
  context.reply(id, taken === 'overloaded' ? { type: taken } : notLeader(context))
}

function notLeader({ leader }: Context): GroupReply {
  return { type: 'notLeader', leader }
}

// What clients ask of a group: reads wait until a quorum has confirmed the leader, writes go into the log. What
// belongs to another group, or to another replica, is refused at once; what is on its way there waits a moment.

import { assert } from '../base/assert.ts'
import type { ByteString } from '../base/bytes.ts'
import type { GroupReply, MachineContext, Taken } from '../base/machine.ts'
import type { HeldKeys, Lock } from './atomic/held-keys.ts'
import type { LockWaits } from './atomic/lock-waits.ts'
import type { Transactions } from './atomic/transactions.ts'
import type { Backups } from './backup/backups.ts'
import type { Follow } from './config/follow.ts'
import { VersionLag } from './config/version-lag.ts'
import { HeldRequests } from './handoff/held-requests.ts'
import type { Giver } from './handoff/source.ts'
import {
  addsData,
  admitsWrite,
  diskFullReply,
  UnadmittedWrite,
  type Writing,
} from './kv/admission.ts'
import { onList } from './kv/list.ts'
import {
  type AtomicRequest,
  fingerprintOf,
  isKnown,
  isRead,
  type KeyRequest,
  type ManyRequest,
  needsVersion3,
  type ShardkvRequest,
  singly,
  ttlOf,
} from './kv/operation.ts'
import { isBlocked, Reads } from './kv/reads.ts'
import { replyOfRun } from './kv/write.ts'
import type { Loads } from './load/loads.ts'
import type { RestoreLoader } from './restore/loader.ts'
import { labelledOf, unlabelled } from './sessions/labelled-requests.ts'
import type { OpenSessions } from './sessions/open-sessions.ts'
import { isGiven, isServed } from './shard.ts'
import type { GroupState } from './state.ts'
import type { Feeds } from './watch/feeds.ts'
import { type Command, encodeCommand } from './wire/command.ts'
import { type KeyReply, type RefusedReply, replayed, type ShardkvReply } from './wire/reply.ts'

type Context = MachineContext<ShardkvReply>

type Parts = {
  readonly state: GroupState
  readonly sessions: OpenSessions
  readonly loads: Loads
  readonly feeds: Feeds
  readonly loader: RestoreLoader
  readonly backups: Backups
  readonly follow: Follow
  readonly giver: Giver
  readonly held: HeldKeys
  readonly waits: LockWaits
  readonly transactions: Transactions
}

export class Requests {
  private readonly parts: Parts
  private readonly held = new HeldRequests()
  private readonly versionLag = new VersionLag()
  private readonly reads: Reads

  constructor(parts: Parts) {
    this.parts = parts
    this.reads = new Reads(parts)
  }

  wakeAt(): number {
    return this.held.wakeAt
  }

  take(id: number, given: ShardkvRequest, context: Context): void {
    if (this.parts.state.config !== null) this.versionLag.onConfigured(context.now.micros)
    const request = this.asLogged(given, context)
    if (request.type === 'backup') return this.parts.backups.onRequest(id, request, context)
    if (request.type === 'restore') {
      if (context.rules.current.restores) return this.parts.loader.onRequest(id, request, context)
      return context.reply(id, this.versionLag.refusal(context))
    }
    const { state, feeds, giver } = this.parts
    if (state.isRestoring) return context.reply(id, { type: 'restoring' })
    if (request.type === 'changes') return feeds.onRequest(id, request, context)
    giver.rest.onRequest(context.now.micros)
    if (request.type === 'list') return onList(id, request, state, context)
    if (request.type === 'gets' || request.type === 'writes') {
      return this.onMany(id, request, context)
    }
    if (request.type === 'atomic') return this.onAtomic(id, request, context)
    const refusal = this.refusalOf(request, context)
    if (refusal !== null) {
      // A request that waits for a move is forwarded afterwards, perhaps to an older release.
      const mayWait = refusal.type !== 'olderRules'
      if (mayWait && this.holds(id, state.shardOfKey(request.key), context)) return
      return context.reply(id, this.refuse(refusal, request, context))
    }
    if (request.type === 'get' && request.consistency === 'stale') {
      return context.reply(id, this.reads.readStale(request.key, context))
    }
    const taken =
      request.type === 'get' ? context.read(id, request) : this.takeWrite(id, request, context)
    if (taken === 'taken') return
    if (taken === 'overloaded') context.reply(id, { type: taken })
    else context.reply(id, this.replyOfRun(request, context) ?? notLeader(context))
  }

  /** Only from cluster version 3 on: before, `take` refuses writes that an older release could not read. */
  redirect(request: ShardkvRequest, context: Context): RefusedReply | null {
    if (request.type !== 'get' && request.type !== 'write') return null
    if (!context.rules.current.extendsWrites) return null
    const refusal = this.refusalIn(this.parts.state.shardOfKey(request.key), context)
    if (refusal !== null) return refusal.type === 'wrongGroup' ? refusal : null
    const { leader, self } = context
    if (leader === null || leader === self.replica) return null
    const isStale = request.type === 'get' && request.consistency === 'stale'
    return isStale ? null : { type: 'notLeader', leader }
  }

  /** Labels enter the log from cluster version 3 on. */
  private asLogged(request: ShardkvRequest, { rules }: Context): ShardkvRequest {
    const client = labelledOf(request)
    if (client === null) return request
    const isKept = rules.current.labelsSessions
    return isKept ? unlabelled(request, client) : unlabelled(request)
  }

  /** Its home is the lowest of its shards. */
  private onAtomic(id: number, request: AtomicRequest, context: Context): void {
    const { state, transactions } = this.parts
    if (!isTransactionKnown(request, context))
      return context.reply(id, this.versionLag.refusal(context))
    const shards = request.items.map(({ key }) => state.shardOfKey(key))
    const home = shards.includes(null) ? null : Math.min(...shards.map(Number))
    const refusal = this.refusalIn(home, context)
    if (refusal === null) {
      if (context.isLeader) transactions.take(id, request, context)
      else context.reply(id, notLeader(context))
      return
    }
    if (home !== null && this.holds(id, home, context)) return
    const isLeadersWord = refusal.type === 'shardMoving' && !context.isLeader
    context.reply(id, isLeadersWord ? notLeader(context) : refusal)
  }

  private takeWrite(id: number, request: Writing, context: Context): Taken {
    const mayBeLocked = this.parts.state.busy.size > 0 && context.isLeader
    if (mayBeLocked && this.waitsForLocks(id, request, context)) return 'taken'
    return this.propose(id, request, context)
  }

  /** The write is proposed on their release, ahead of the next transaction. It is checked again when it is applied. */
  private waitsForLocks(id: number, request: Writing, context: Context): boolean {
    const resume = (later: Context) => {
      const taken = this.propose(id, request, later)
      if (taken === 'taken') return
      later.reply(id, taken === 'overloaded' ? { type: taken } : notLeader(later))
    }
    const locks = this.locksOn(request, context)
    const isBatch = request.type === 'writes'
    return this.parts.waits.add({ waiter: 'write', locks, isBatch, resume }, context)
  }

  private locksOn(request: Writing, { store }: Context): readonly Lock[] {
    const { state, held } = this.parts
    return (request.type === 'writes' ? request.writes : [request]).flatMap(({ key }) => {
      const shard = state.shardOfKey(key)
      if (shard === null || !isServed(state.shard(shard))) return []
      return held.of(shard, key, store) ?? []
    })
  }

  private propose(id: number, request: Writing, context: Context): Taken {
    // Until all slots of earlier leaders are applied, what is measured here may count from a time that they have passed.
    if (!context.isLeader && isTimed(request)) return 'notLeader'
    if (!admitsWrite(request, context)) {
      // An earlier attempt of this write may be about to be applied.
      if (context.space === 'draining') return 'overloaded'
      return context.read(id, new UnadmittedWrite(request), 0)
    }
    const time = this.parts.state.time.at(context.now.micros)
    const command: Command =
      request.type === 'write'
        ? { type: 'write', request, time }
        : { type: 'writes', request, time }
    return context.propose(encodeCommand(command), id)
  }

  /** With one of them served here, all go on together: each is looked at again when it is run. */
  private onMany(id: number, many: ManyRequest, context: Context): void {
    const taken = this.isForHere(many, context) ? this.takeMany(id, many, context) : 'refused'
    if (taken === 'taken') return
    if (taken === 'overloaded') return context.reply(id, { type: taken })
    const requests = singly(many)
    const [shard = null, other] = new Set(
      requests.map(({ key }) => this.parts.state.shardOfKey(key)),
    )
    if (isEachKnown(many, context) && other === undefined && this.holds(id, shard, context)) return
    const replies = requests.map(request => {
      const refusal = this.refusalOf(request, context)
      if (refusal !== null) return this.refuse(refusal, request, context)
      return this.replyOfRun(request, context) ?? notLeader(context)
    })
    context.reply(id, { type: 'each', replies })
  }

  private isForHere(many: ManyRequest, context: Context): boolean {
    if (many.type === 'gets') return many.keys.some(key => this.isServed(key, context))
    return isEachKnown(many, context) && many.writes.some(({ key }) => this.isServed(key, context))
  }

  private takeMany(id: number, many: ManyRequest, context: Context): Taken {
    if (many.type === 'gets') return context.read(id, many, many.keys.length)
    return this.takeWrite(id, many, context)
  }

  private isServed(key: ByteString, context: Context): boolean {
    return this.refusalIn(this.parts.state.shardOfKey(key), context) === null
  }

  private refusalOf(request: KeyRequest, context: Context): RefusedReply | null {
    const isNew = request.type === 'write' && !isKnown(request.write, context.rules.current)
    if (isNew) return this.versionLag.refusal(context)
    return this.refusalIn(this.parts.state.shardOfKey(request.key), context)
  }

  private refusalIn(shard: number | null, { rules }: Context): RefusedReply | null {
    const { state, follow, giver } = this.parts
    // The shardmasters know the group by other data: this replica's may be what was given up.
    const isGivenUp = follow.isDataMissing && state.config !== null
    if (isGivenUp) return { type: 'notLeader', leader: null }
    return state.refusal(shard, rules.current, shard !== null && giver.hasArrived(shard))
  }

  /** Its shard was given away, and is there in a moment: the request goes on then. */
  private holds(id: number, shard: number | null, { isLeader, now, rules }: Context): boolean {
    if (shard === null || !isLeader || !rules.current.servesWhileCopied) return false
    if (!this.isBetween(shard)) return false
    return this.held.add(id, shard, now.micros)
  }

  /** It is served here no more, and where it goes not yet, as far as is known. */
  private isBetween(shard: number): boolean {
    const { state, giver } = this.parts
    return isGiven(state.shard(shard)) && !giver.hasArrived(shard)
  }

  answerHeld(context: Context): void {
    if (this.parts.state.config !== null) this.versionLag.onConfigured(context.now.micros)
    const isGone = (shard: number) => !context.isLeader || !this.isBetween(shard)
    for (const { id, shard } of this.held.take(context.now.micros, isGone)) {
      const refusal = this.refusalIn(shard, context)
      context.reply(id, context.isLeader && refusal !== null ? refusal : notLeader(context))
    }
  }

  /** A follower may know the outcome of a write whose answer was lost: it needs no leader for that. */
  private replyOfRun(request: KeyRequest, context: Context): KeyReply | null {
    const { state, sessions } = this.parts
    const shard = state.shardOfKey(request.key)
    if (request.type !== 'write' || shard === null) return null
    return replyOfRun(request, shard, { sessions, store: context.store }, context.rules.current)
  }

  /** Whether a shard is on its way is the leader's word: others may have missed that it came. */
  private refuse(refusal: RefusedReply, request: KeyRequest, context: Context): RefusedReply {
    const isStale = request.type === 'get' && request.consistency === 'stale'
    const isLeadersWord = refusal.type === 'shardMoving' && !isStale
    return isLeadersWord && !context.isLeader ? notLeader(context) : refusal
  }

  /** The gateway resends the deletes of a refused batch on their own. */
  private replyWhenFull(request: KeyRequest, context: Context): KeyReply {
    const refusal = this.refusalOf(request, context)
    if (refusal !== null) return refusal
    if (request.type !== 'write' || !addsData(request.write)) return { type: 'overloaded' }
    const { state, sessions } = this.parts
    const shard = state.shardOfKey(request.key) ?? 0
    const session = sessions.look(shard, request.session.client, context.store)
    const known = session.lookUp(request.session, fingerprintOf(request))
    if (known.type === 'repeated') return replayed(known.reply, context.rules.current)
    if (known.type === 'new') return diskFullReply(context)
    return { type: known.type === 'mismatch' ? 'requestMismatch' : 'sessionExpired' }
  }

  read(request: unknown, context: Context): ShardkvReply {
    if (request instanceof UnadmittedWrite) {
      const writing = request.request
      if (writing.type === 'write') return this.replyWhenFull(writing, context)
      return { type: 'each', replies: singly(writing).map(one => this.replyWhenFull(one, context)) }
    }
    assert(isRead(request), 'only reads wait for a confirmation')
    return this.reads.read(request, context)
  }

  defersRead(id: number, request: unknown, reply: ShardkvReply, context: Context): boolean {
    if (!isBlocked(reply) || !isRead(request)) return false
    this.reads.readWhenReleased(id, request, context)
    return true
  }
}

function isEachKnown(many: ManyRequest, { rules }: Context): boolean {
  return many.type === 'gets' || many.writes.every(({ write }) => isKnown(write, rules.current))
}

function isTransactionKnown(request: AtomicRequest, { rules: { current } }: Context): boolean {
  const isSupported = current.extendsWrites || (current.keysExpire && !needsVersion3(request))
  return (
    isSupported && request.items.every(({ write }) => write === null || isKnown(write, current))
  )
}

function isTimed(request: Writing): boolean {
  const writes = request.type === 'write' ? [request] : request.writes
  return writes.some(({ write }) => ttlOf(write) > 0)
}

function notLeader({ leader }: Context): GroupReply {
  return { type: 'notLeader', leader }
}

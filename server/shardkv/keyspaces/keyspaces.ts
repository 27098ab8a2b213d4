// The keyspaces of a group: named, ordered sets of keys, each in one shard, with one revision and a
// history. This file takes their requests and applies their commands. A watch is a read of the
// history, so a move or a failover needs no code for watches.

import { assert } from '../../base/assert.ts'
import { type ByteString, fnv1aBytes } from '../../base/bytes.ts'
import { ROW_MARK, rowPrefix } from '../../base/keyspace-rows.ts'
import type { Applied, MachineContext, Taken } from '../../base/machine.ts'
import type { StoreTransaction } from '../../base/store.ts'
import type { ChangeTracker } from '../handoff/changes.ts'
import type { Growth } from '../kv/growth.ts'
import { relativeSessionKey } from '../layout.ts'
import type { Loads } from '../load/loads.ts'
import type { OpenSessions } from '../sessions/open-sessions.ts'
import type { GroupState } from '../state.ts'
import type { RecentChanges } from '../watch/recent.ts'
import { encodeCommand } from '../wire/command.ts'
import type { KeyReply, ShardkvReply } from '../wire/reply.ts'
import { AGAIN, runBatch, runRead, runWrite } from './batch.ts'
import { Budget, BYTES_PER_COST, sliceBudget, WRITE_COST } from './budget.ts'
import {
  type Call,
  continuedRevisionOf,
  decodeCalls,
  isLogged,
  type KeyspaceRequest,
  keyOf,
  kindOf,
} from './calls.ts'
import type { KeyspaceCommand } from './command.ts'
import { deleteSlice } from './deletion.ts'
import { Editor, type View } from './editor.ts'
import { compactExpired, type Header, initialHeader, mark, nameOf, raiseFloor } from './header.ts'
import { expireLeases, logRenewals, mayDefer } from './leases.ts'
import { compactForRoom } from './long-history.ts'
import { Polls } from './polls.ts'
import { NO_SLOT } from './renewals.ts'
import { type Result, verdictOf } from './results.ts'
import { Rows, RowWriter } from './rows.ts'
import { sweep } from './sweep.ts'
import { Upkeep } from './upkeep.ts'
import { wipe } from './wipe.ts'

type Context = MachineContext<ShardkvReply>
type CommandOf<Type> = Extract<KeyspaceCommand, { type: Type }>
type Place = { readonly applied: Applied; readonly transaction: StoreTransaction }
type Sample = (call: Call, result: Result, isWrite: boolean) => Result

type Dependencies = {
  readonly state: GroupState
  readonly sessions: OpenSessions
  readonly changes: ChangeTracker
  readonly loads: Loads
  readonly recent: RecentChanges
  readonly growth: Growth
}

/** The keyspace has to finish a large delete first. Gateways and the front retry. */
const BUSY = { type: 'keyHeld' } as const
/** A node validates each batch, so only a faulty peer can cause this. */
const MALFORMED = { type: 'requestMismatch' } as const

export class Keyspaces {
  readonly upkeep: Upkeep
  readonly polls: Polls
  private readonly dependencies: Dependencies
  /** The work of the slot that is being applied, which all its commands share. */
  private slot = { number: 0, budget: new Budget(0) }
  /** The cost of the work since `takeCommands` was last called. */
  private cost = 0

  constructor(dependencies: Dependencies) {
    this.dependencies = dependencies
    this.upkeep = new Upkeep(dependencies.state)
    this.polls = new Polls(dependencies.state)
  }

  /** Takes a request for a shard that is served here. */
  submit(id: number, request: KeyspaceRequest, shard: number, context: Context): Taken {
    // Until a new leader has applied all earlier slots, its clock may lag behind the log's.
    if (!context.isLeader) return 'notLeader'
    if (request.kind === 'read') return this.takeRead(id, request, shard, context)
    if (request.kind === 'poll') return this.poll(id, request, shard, context)
    if (request.kind === 'renew' && this.defers(request, shard, context))
      return context.read(id, request, request.count)
    const refusal = this.writeRefusal(request, shard, context)
    if (refusal !== null || request.session === undefined) {
      context.reply(id, refusal ?? MALFORMED)
      return 'taken'
    }
    const command = {
      ...request.session,
      type: 'keyspaceCalls',
      id: request.id,
      time: this.dependencies.state.time.at(context.now.micros),
      fingerprint: fnv1aBytes(request.calls, request.id),
      calls: request.calls,
    } as const
    return context.propose(encodeCommand(command), id)
  }

  /** A further page of a range needs no confirmation of the leader, which its first page has had. */
  private takeRead(id: number, request: KeyspaceRequest, shard: number, context: Context): Taken {
    const hasRoom = !this.dependencies.state.stepReads.isSpent(context)
    if (!hasRoom || !isFurtherPage(request, shard, context))
      return context.read(id, request, request.count)
    context.reply(id, this.read(request, context))
    return 'taken'
  }

  /** Whether all the batch's renewals can do without the log. */
  private defers({ id, calls }: KeyspaceRequest, shard: number, context: Context): boolean {
    if (!this.upkeep.defersRenewals(id, shard, context)) return false
    const view = this.viewOf(id, shard, context)
    return (decodeCalls(calls) ?? []).every(
      one => one.type === 'renew' && mayDefer(view, one.lease),
    )
  }

  /** Keeps a batch out of the log if it would be logged in vain, or the disks are full. */
  private writeRefusal(request: KeyspaceRequest, shard: number, context: Context): KeyReply | null {
    if (request.addsData && context.space !== 'free')
      return { type: context.space === 'full' ? 'diskFull' : 'overloaded' }
    const header = new Rows(shard, request.id, context.store).header()
    if (header === null) return null
    const { growth } = this.dependencies
    const isCounted = request.addsData && growth.isCounting(context)
    if (isCounted && !growth.admitsKeyspace(nameOf(request.id, header), header.bytes, context))
      return { type: 'diskFull' }
    return this.isBusy(header, shard, request.kind === 'write') ? BUSY : null
  }

  /** Writers wait for a large delete. Everybody does if the revision must be raised after it. */
  private isBusy({ deletion, floor }: Header, shard: number, isWriter: boolean): boolean {
    return deletion !== null && (isWriter || floor < this.dependencies.state.epochOf(shard))
  }

  private poll(id: number, request: KeyspaceRequest, shard: number, context: Context): Taken {
    const [call] = decodeCalls(request.calls) ?? []
    const stored = new Rows(shard, request.id, context.store).header()
    const header = stored ?? initialHeader(request.id, context.rules.current)
    if (header.deletion === null) raiseFloor(header, this.dependencies.state.epochOf(shard))
    const isIdle = call?.type === 'changes' && call.start.revision > header.revision
    if (isIdle && header.exists && call.waitMs > 0)
      return this.polls.add(id, request, call.waitMs, context.now.micros) ? 'taken' : 'overloaded'
    context.reply(id, this.read(request, context))
    return 'taken'
  }

  respondToPolls(context: Context): void {
    const { isLeader, leader } = context
    for (const { id, request } of this.polls.takeEnded(context))
      context.reply(id, isLeader ? this.read(request, context) : { type: 'notLeader', leader })
  }

  /** Ownership is checked again, since the shard may have left while the request waited. */
  read(request: KeyspaceRequest, context: Context): KeyReply {
    const { state, loads } = this.dependencies
    const rules = context.rules.current
    const shard = state.shardOfKey(rowPrefix(request.id))
    const refusal = state.refusal(shard, rules)
    if (refusal !== null || shard === null) return refusal ?? { type: 'noGroup', config: 0 }
    const isRenewal = request.kind === 'renew'
    if (!isRenewal && state.stepReads.isSpent(context)) return { type: 'overloaded' }
    const calls = decodeCalls(request.calls)
    if (calls === null || kindOf(calls[0]) !== request.kind) return MALFORMED
    const view = this.viewOf(request.id, shard, context)
    const { header } = view
    if (this.isBusy(header, shard, false)) return BUSY
    const isHeld = isRenewal && !this.upkeep.defersRenewals(request.id, shard, context)
    const servedSince = this.upkeep.servedSince(request.id) + state.shard(shard).timeOffset
    const budget = sliceBudget(rules)
    const sample = this.samplerOf(request.id, shard, header, context)
    const value = runBatch(calls, budget, call =>
      isHeld ? AGAIN : sample(call, runRead(view, call, servedSince, budget), false),
    )
    state.stepReads.add(budget.spent * BYTES_PER_COST, context)
    const memory = this.upkeep.memoryOf(request.id)
    memory?.work.add(budget.spent, context.now.micros)
    for (const call of calls)
      if (call.type === 'snapshot')
        memory?.holds.hold(call.revision, state.time.at(context.now.micros))
    if (request.kind !== 'poll') loads.onKeyspaceCalls(shard, calls.length)
    return { type: 'ok', version: 0, value, slot: isRenewal ? NO_SLOT : state.slot }
  }

  private viewOf(id: number, shard: number, context: Context): View {
    const { state } = this.dependencies
    const rules = context.rules.current
    const rows = new Rows(shard, id, context.store)
    const header = rows.header() ?? initialHeader(id, rules)
    if (header.deletion === null) raiseFloor(header, state.epochOf(shard))
    const time = state.timeAt(shard, context.now.micros)
    const { segments, renewals } = this.upkeep.memoryOf(id) ?? {}
    return { rows, header, rules, time, segments, renewals }
  }

  apply(command: KeyspaceCommand, place: Place, context: Context): KeyReply | null {
    const { state, changes } = this.dependencies
    const { rules, slot } = place.applied
    assert(rules.hasKeyspaces, 'keyspaces are logged only from cluster version 6 on')
    if (command.type === 'keyspaceUpkeep') this.upkeep.onUpkeepApplied(context)
    const shard = state.shardOfKey(rowPrefix(command.id))
    const refusal = state.refusal(shard, rules)
    if (refusal !== null || shard === null) return refusal ?? { type: 'noGroup', config: 0 }
    state.time.advance(command.time, context)
    if (this.slot.number !== slot)
      this.slot = { number: slot, budget: new Budget(rules.keyspaceWork) }
    const { spent } = this.slot.budget
    const changed: ByteString[] | null = state.shard(shard).phase === 'copying' ? [] : null
    const editor = this.open(command.id, shard, place, changed)
    const { revision, leases } = editor.header
    const reply =
      command.type === 'keyspaceCalls'
        ? this.applyCalls(command, editor, { ...place, shard, changed }, context)
        : this.applyUpkeep(command, editor, shard)
    this.close(command.id, shard, editor, revision, context)
    if (changed !== null) changes.note(shard, changed)
    const cost = this.slot.budget.spent - spent
    this.cost += cost
    const memory = this.upkeep.memoryOf(command.id)
    memory?.work.add(cost, context.now.micros)
    if (command.type === 'keyspaceUpkeep' && editor.header.exists)
      memory?.lapses.add(Math.max(0, leases - editor.header.leases), context.now.micros)
    return reply
  }

  /** The work done since the last call, as a number of native writes. */
  takeCommands(): number {
    const { cost } = this
    this.cost = 0
    return Math.floor(cost / (1 + WRITE_COST))
  }

  private open(id: number, shard: number, place: Place, changed: ByteString[] | null): Editor {
    const { state, recent } = this.dependencies
    const { rules } = place.applied
    const rows = new RowWriter(
      id,
      { ...place, shard, recent, changed },
      state.shard(shard),
      state.writeFeed,
    )
    const header = rows.header() ?? initialHeader(id, rules)
    if (header.deletion === null) raiseFloor(header, state.epochOf(shard))
    return new Editor({ rows, header, rules, time: state.timeOf(shard) })
  }

  private close(id: number, shard: number, editor: Editor, before: number, context: Context): void {
    const { header, rows } = editor
    assert(editor.changes === 0, 'a command leaves no revision half written', shard)
    assert(header.revision >= before, 'a revision never goes back', shard)
    // A drop is stored also if there was no row, since `default` exists without one.
    if (!header.exists && header.wipeFrom === null && rows.header() === null) return
    editor.countBytes()
    mark(header, editor.time)
    rows.putHeader(header)
    rows.reportRest()
    this.dependencies.state.countChanged(shard)
    if (header.revision !== before) this.polls.onChanged(id)
    if (context.isLeader) this.upkeep.onChanged(id, shard, header, editor.dueAt)
  }

  private applyCalls(
    command: CommandOf<'keyspaceCalls'>,
    editor: Editor,
    place: Place & { readonly shard: number; readonly changed: ByteString[] | null },
    context: Context,
  ): KeyReply {
    const { state, sessions, loads } = this.dependencies
    const { applied, transaction, shard } = place
    const cached = sessions.at(shard, command.client, transaction)
    const { session } = cached
    const known = session.lookUp(command, command.fingerprint)
    if (known.type === 'repeated') {
      context.event({ type: 'requestRepeated', shard })
      return known.reply
    }
    if (known.type === 'expired') return { type: 'sessionExpired' }
    const calls = known.type === 'new' ? decodeCalls(command.calls, applied.rules) : null
    if (calls === null || !isLogged(kindOf(calls[0]))) return MALFORMED
    if (this.isBusy(editor.header, shard, kindOf(calls[0]) === 'write')) return BUSY
    const { budget } = this.slot
    const sample = this.samplerOf(command.id, shard, editor.header, context)
    const value = runBatch(calls, budget, call =>
      sample(call, runWrite(editor, call, budget), true),
    )
    const reply = { type: 'ok', version: 0, value, slot: applied.slot } as const
    if (session.isNew) state.sessions.add(shard, 1)
    const { size } = session
    session.remember(command, { reply, at: applied.wallMs }, applied.rules.session)
    sessions.markChanged(cached, size, transaction)
    place.changed?.push(relativeSessionKey(cached.name))
    state.outcomes.add(reply)
    loads.onKeyspaceCalls(shard, calls.length)
    return reply
  }

  /** Offers each transaction's key to the hot and contended keys, and passes its result on. */
  private samplerOf(id: number, shard: number, header: Header, context: Context): Sample {
    return (call, result, isWrite) => {
      if (call.type !== 'txn' || result.type !== 'done' || !context.isLeader) return result
      // As for native keys, a transaction that expected no key has no conflict.
      const isConflict =
        isWrite &&
        verdictOf(result) === 'unmet' &&
        call.compares.some(({ target, number }) => target === 'value' || number > 0n)
      const key = (): ByteString => `${ROW_MARK}${nameOf(id, header)}:${keyOf(call) ?? ''}`
      this.dependencies.loads.onKeyspaceKey(shard, { key, isWrite, isConflict }, context)
      return result
    }
  }

  private applyUpkeep(command: CommandOf<'keyspaceUpkeep'>, editor: Editor, shard: number): null {
    const { state } = this.dependencies
    const { header } = editor
    const budget = sliceBudget(editor.rules)
    const { id, renewals } = command
    if (renewals !== undefined) {
      logRenewals(editor, renewals, this.slot.budget)
      this.upkeep.memoryOf(id)?.renewals.onLogged(renewals)
    }
    if (header.wipeFrom !== null) wipe(editor, header.wipeFrom, budget)
    else if (header.deletion !== null) deleteSlice(editor, budget)
    else if (header.load === null) {
      if (header.leases > 0)
        expireLeases(editor, command.servedSince + state.shard(shard).timeOffset, budget)
      compactExpired(header, editor.time)
      compactForRoom(header, command.isDiskTight === true)
      sweep(editor, command.sweepTo, budget)
    }
    this.slot.budget.charge(budget.spent)
    return null
  }
}

/** Whether the batch only goes on with a read, at a revision that this replica has. */
function isFurtherPage(
  { id, count, calls }: KeyspaceRequest,
  shard: number,
  { store }: Context,
): boolean {
  const [call] = (count === 1 && decodeCalls(calls)) || []
  const revision = call === undefined ? null : continuedRevisionOf(call)
  if (revision === null) return false
  const header = new Rows(shard, id, store).header()
  return header !== null && revision <= header.revision
}

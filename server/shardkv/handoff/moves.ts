// Applies the log commands that change a shard's phase (shard.ts): adopting a configuration, the
// source's steps of a handoff, and sweeps. destination.ts applies the destination's steps.

import { assert, isStrict } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { Applied, MachineContext } from '../../base/machine.ts'
import type { StoreTransaction } from '../../base/store.ts'
import { withHolders } from '../../shardmaster/changes/cancel.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { digestOf } from '../../shardmaster/config/digest.ts'
import { canAdopt } from '../config/tracker.ts'
import { eventOf } from '../event.ts'
import { NONE_COUNTED } from '../kv/shard-counts.ts'
import { isSession, relativeKey, shardRangeAfter } from '../layout.ts'
import { reopenShards } from '../recovery/apply.ts'
import {
  ABSENT,
  change,
  changeOf,
  isAwaited,
  isOutgoing,
  isReadyFor,
  isSending,
  isServed,
  type ShardState,
} from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { Command } from '../wire/command.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import type { ChangeTracker } from './changes.ts'
import { isAwaitedFromAnybody, type RebaseStep } from './rebase.ts'
import { undoneBy } from './voided-moves.ts'

type Context = MachineContext<ShardkvReply>
type CommandOf<Type extends Command['type']> = Extract<Command, { type: Type }>

export class Moves {
  private readonly state: GroupState
  private readonly changes: ChangeTracker
  /**
   * The last key that a sweep deleted. Keyed by the shard's record, so a new record starts over.
   */
  private readonly sweptTo = new WeakMap<ShardState, ByteString>()

  constructor(state: GroupState, changes: ChangeTracker) {
    this.state = state
    this.changes = changes
  }

  /** Adopts the next configuration if the shards allow it. Every replica decides alike. */
  adopt(
    command: CommandOf<'config' | 'configExcept'>,
    applied: Applied,
    transaction: StoreTransaction,
    context: Context,
  ): void {
    const { config: next } = command
    const skipped = new Set(command.type === 'config' ? [] : command.skipped)
    if (!canAdopt(this.state, next, applied.rules, skipped)) return
    if (next.cause.op === 'rebuild') return this.adoptRebuilt(next, applied, transaction, context)
    for (const [shard, record] of undoneBy(next, this.state, skipped)) {
      if (isAwaited(this.state.shard(shard))) this.emitCancelled(shard, applied, context)
      this.state.setShard(shard, record)
      this.changes.end(shard)
    }
    const { config: adopted } = this.state
    // Before a group's first configuration, no shard has a source: any earlier data was lost.
    const before =
      adopted === null ? { ...next, shards: [], holders: [] } : withHolders(adopted, next)
    if (applied.rules.cancelsMoves) this.state.previousOwners.onConfig(before, next, transaction)
    let gained = 0
    let lost = 0
    for (let shard = 0; shard < next.shards.length; shard++) {
      const kind = changeOf(this.state.gid, shard, before, next)
      if (kind === 'none' || skipped.has(shard)) continue
      if (kind === 'leave' || kind === 'strand') lost += 1
      else gained += 1
      this.changeOwner(shard, kind, { before, next, applied }, context)
    }
    this.state.setConfig(next, transaction)
    reopenShards(this.state, next, context)
    const { slot, wallMs: loggedMs } = applied
    const { isLeader } = context
    const { num: config } = next
    const digest = digestOf(next)
    context.event({ type: 'configAdopted', config, digest, slot, loggedMs, gained, lost, isLeader })
  }

  /** Adopts a configuration that the shardmasters rebuilt after losing their state: rebase.ts. */
  private adoptRebuilt(
    next: Config,
    applied: Applied,
    transaction: StoreTransaction,
    context: Context,
  ): void {
    const { state } = this
    state.rebase.setBase(next, transaction)
    for (const shard of next.shards.keys()) this.rebase(shard, applied, context)
    state.setConfig(next, transaction)
    const fields = { slot: applied.slot, loggedMs: applied.wallMs, isLeader: context.isLeader }
    const digest = digestOf(next)
    context.event({
      type: 'configAdopted',
      config: next.num,
      digest,
      gained: 0,
      lost: 0,
      ...fields,
    })
  }

  applyRebase(
    step: RebaseStep,
    applied: Applied,
    transaction: StoreTransaction,
    context: Context,
  ): void {
    const { rebase } = this.state
    if (step.type === 'reserve') return rebase.reserve(step, transaction)
    const record = this.state.shard(step.shard)
    if (record.config !== step.config) return
    if (step.type === 'source' && isAwaitedFromAnybody(record)) {
      this.state.setShard(step.shard, { ...record, gid: step.gid })
    }
    if (step.type === 'reclaim' && rebase.canReclaim(record, step.reached)) {
      this.setRebased(step.shard, rebase.recordAsHolder(step.shard, record), applied, context)
    }
  }

  private rebase(shard: number, applied: Applied, context: Context): void {
    const { state } = this
    this.setRebased(shard, state.rebase.recordOf(shard, state.shard(shard)), applied, context)
  }

  private setRebased(shard: number, record: ShardState, applied: Applied, context: Context): void {
    const before = this.state.shard(shard)
    if (record === before) return
    this.changes.end(shard)
    this.state.setShard(shard, record)
    const { config, gid: to } = record
    const fields = { slot: applied.slot, loggedMs: applied.wallMs, isLeader: context.isLeader }
    const emit = (kind: ReturnType<typeof changeOf>, from: number): void => {
      const event = eventOf(kind, record, { config, shard, from, to, ...fields })
      if (event !== null) context.event(event)
    }
    if (isServed(record) && !isServed(before)) emit('resume', this.state.gid)
    if (isOutgoing(record)) emit('leave', this.state.gid)
    if (isAwaited(record)) emit('await', 0)
  }

  private changeOwner(
    shard: number,
    kind: ReturnType<typeof changeOf>,
    {
      before,
      next,
      applied,
    }: { readonly before: Config; readonly next: Config; readonly applied: Applied },
    context: Context,
  ): void {
    const from = before.shards[shard] || before.holders[shard] || 0
    const to = next.shards[shard] ?? 0
    const config = next.num
    const isServedOn = applied.rules.servesWhileCopied
    if (isStrict)
      assert(
        isReadyFor(this.state.shard(shard), kind),
        'a move begins after the last has ended',
        shard,
      )
    const state = change(this.state.shard(shard), kind, { config, from, to, isServedOn })
    this.state.setShard(shard, state)
    const { slot, wallMs: loggedMs } = applied
    const fields = { config, shard, from, to, slot, loggedMs, isLeader: context.isLeader }
    const event = eventOf(kind, state, fields)
    if (event !== null) context.event(event)
  }

  /**
   * Applies `cancel`. A frozen shard may already be installed at its destination, so it needs
   * `isForced`, and stays frozen until a configuration records the cancellation.
   */
  cancel(command: CommandOf<'cancel'>, applied: Applied, context: Context): void {
    const { config, shard, isRequested, isForced } = command
    const state = this.state.shard(shard)
    if (!isSending(state) || state.config !== config || !(isServed(state) || isForced)) return
    const phase = state.phase === 'copying' ? 'serving' : state.phase
    const cancelled = isRequested ? 'requested' : 'automatic'
    this.state.setShard(shard, { ...state, phase, copy: 0, cancelled })
    this.changes.end(shard)
    this.emitCancelled(shard, applied, context)
    this.rebase(shard, applied, context)
  }

  private emitCancelled(shard: number, applied: Applied, { event, isLeader }: Context): void {
    const record = this.state.shard(shard)
    const { config, gid: peer } = record
    const { gid } = this.state
    const ends = isAwaited(record) ? { from: peer, to: gid } : { from: gid, to: peer }
    const { slot, wallMs: loggedMs } = applied
    event({ type: 'handoffCancelled', config, shard, ...ends, slot, loggedMs, isLeader })
  }

  /** Applies `beginCopy`, which also restarts a copy whose changes the leader has not tracked. */
  beginCopy({ config, shard }: CommandOf<'beginCopy'>, { slot }: Applied): void {
    const state = this.state.shard(shard)
    const isCopied = state.copy > 0 || state.isSuspended
    const isRestart = state.phase === 'copying' || (state.phase === 'leaving' && isCopied)
    const isFirstCopy = state.phase === 'serving' && isSending(state)
    if (state.config !== config || !(isRestart || isFirstCopy)) return
    const phase = isFirstCopy ? 'copying' : state.phase
    // A recovered log reuses slot numbers. Adding the recovery's epoch, a large number, ranks this
    // copy above all copies from before the recovery.
    const { recovery } = this.state
    const copy = recovery.config > 0 ? recovery.epoch + slot : slot
    if (isStrict) assert(copy >= state.copy, 'a new copy outranks the one before', shard)
    this.state.setShard(shard, { ...state, phase, copy })
    this.changes.begin(shard, copy)
  }

  /** Applies `freeze`: this group stops serving the shard. */
  freeze({ config, shard, copy }: CommandOf<'freeze'>, applied: Applied, context: Context): void {
    const state = this.state.shard(shard)
    if (state.cancelled !== 'no') return
    const isCurrent = copy === 0 || copy === state.copy
    const isOpen = state.phase === 'serving' || state.phase === 'copying'
    if (!isOpen || state.gid === 0 || state.config !== config || !isCurrent) return
    this.state.setShard(shard, { ...state, phase: 'leaving', copy })
    const { gid: to, keys, bytes } = state
    const { slot, wallMs: loggedMs } = applied
    const { isLeader } = context
    context.event({
      type: 'handoffFrozen',
      ...{ config, shard, to, slot, loggedMs, keys, bytes, isLeader },
    })
  }

  /**
   * Applies `release`: the destination has installed the shard, so its data here may be deleted.
   */
  release({ config, shard }: CommandOf<'release'>, applied: Applied, context: Context): void {
    const state = this.state.shard(shard)
    if (state.phase !== 'leaving' || state.config !== config) return
    if (state.cancelled !== 'no') return
    if (isStrict) assert(state.gid !== 0, 'a shard without a destination is never released', shard)
    this.state.setShard(shard, { ...state, phase: 'releasing' })
    this.changes.end(shard)
    const { gid: to } = state
    const { isLeader } = context
    const { slot, wallMs: loggedMs } = applied
    context.event({ type: 'handoffReleased', config, shard, to, slot, loggedMs, isLeader })
    // A rebuilt configuration (rebase.ts) may have assigned the shard to this group meanwhile.
    this.rebase(shard, applied, context)
  }

  /** Applies `retain`: the data stays until the shard comes back, and is saved then (kept-copies.ts). */
  retain({ config, shard }: CommandOf<'retain'>): void {
    const state = this.state.shard(shard)
    if (state.phase !== 'releasing' || state.config !== config) return
    this.state.setShard(shard, { ...state, phase: 'kept' })
  }

  /** Deletes the next keys of a released shard or of a discarded copy. */
  sweep(
    { shard, steps = 1 }: Extract<Command, { type: 'sweep' }>,
    { slot, wallMs: loggedMs, rules }: Applied,
    transaction: StoreTransaction,
    context: Context,
  ): void {
    const state = this.state.shard(shard)
    if (state.phase !== 'releasing' && state.phase !== 'clearing') return
    const keysMax = steps * rules.sweepKeys
    const keys: ByteString[] = []
    const left = shardRangeAfter(shard, this.sweptTo.get(state) ?? '')
    for (const [key] of transaction.range({ ...left, isForKeys: true })) {
      keys.push(key)
      if (keys.length >= keysMax) break
    }
    for (const key of keys) transaction.delete(key)
    this.sweptTo.set(state, relativeKey(keys.at(-1) ?? ''))
    const sessions = keys.filter(key => isSession(relativeKey(key))).length
    this.state.sessions.add(shard, -sessions)
    if (keys.length >= keysMax) return
    if (isStrict) assertSwept(shard, transaction)
    this.state.setShard(shard, afterSweep(state))
    if (state.phase === 'clearing') return
    const { isLeader } = context
    context.event({ type: 'shardSwept', config: state.config, shard, slot, loggedMs, isLeader })
  }
}

function assertSwept(shard: number, transaction: StoreTransaction): void {
  const [left] = transaction.range({ ...shardRangeAfter(shard, ''), isForKeys: true })
  assert(left === undefined, 'a sweep leaves nothing of a shard', shard)
}

function afterSweep(state: ShardState): ShardState {
  const { phase, config, installed } = state
  if (phase === 'clearing')
    return { ...state, ...NONE_COUNTED, transactionEntries: 0, phase: 'awaited' }
  return { ...ABSENT, config, installed }
}

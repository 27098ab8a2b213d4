// What the log's commands do to where a shard stands: a configuration, and on the giver's side each step of
// a move. The taker's: destination.ts.

import type { ByteString } from '../../base/bytes.ts'
import type { Applied, MachineContext } from '../../base/machine.ts'
import type { StoreTransaction } from '../../base/store.ts'
import type { Config } from '../../shardmaster/config.ts'
import type { Command } from '../command.ts'
import { eventOf } from '../event.ts'
import { canAdopt } from '../follow.ts'
import { isSession, relativeKey, shardRangeAfter } from '../keyspace.ts'
import type { ShardkvReply } from '../reply.ts'
import { ABSENT, change, changeOf, isServed, type ShardState } from '../shard.ts'
import { NONE_COUNTED } from '../shard-counts.ts'
import type { GroupState } from '../state.ts'
import type { Changes } from './changes.ts'

type Context = MachineContext<ShardkvReply>
type Of<Type extends Command['type']> = Extract<Command, { type: Type }>

export class Moves {
  private readonly state: GroupState
  private readonly changes: Changes
  /** The last key that was deleted: there is nothing before it as long as the shard's state is this one. */
  private readonly sweptTo = new WeakMap<ShardState, ByteString>()

  constructor(state: GroupState, changes: Changes) {
    this.state = state
    this.changes = changes
  }

  /** The next configuration, if it may be: the same decision on every replica. */
  adopt(next: Config, applied: Applied, transaction: StoreTransaction, context: Context): void {
    if (!canAdopt(this.state, next, applied.rules)) return
    // What the first one gives to this group is nowhere else: its data was lost.
    const before = this.state.config ?? { ...next, shards: [], holders: [] }
    let gained = 0
    let lost = 0
    for (let shard = 0; shard < next.shards.length; shard++) {
      const kind = changeOf(this.state.gid, shard, before, next)
      if (kind === 'none') continue
      if (kind === 'leave' || kind === 'strand') lost += 1
      else gained += 1
      this.changeHands(shard, kind, { before, next, applied }, context)
    }
    this.state.setConfig(next, transaction)
    const { slot, wallMs: loggedMs } = applied
    const { isLeader } = context
    const { num: config } = next
    context.event({ type: 'configAdopted', config, slot, loggedMs, gained, lost, isLeader })
  }

  private changeHands(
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
    const state = change(this.state.shard(shard), kind, { config, from, to, isServedOn })
    this.state.setShard(shard, state)
    const { slot, wallMs: loggedMs } = applied
    const place = { config, shard, from, to, slot, loggedMs, isLeader: context.isLeader }
    const told = eventOf(kind, state, place)
    if (told !== null) context.event(told)
  }

  /** Also once more: a leader without a list of what has changed since has to begin anew. */
  copy({ config, shard }: Of<'copy'>, { slot }: Applied): void {
    const state = this.state.shard(shard)
    const isGiving = state.phase === 'copying' || (state.phase === 'leaving' && state.copy > 0)
    const isToBegin = state.phase === 'serving' && state.gid !== 0
    if (state.config !== config || !(isGiving || isToBegin)) return
    const phase = isToBegin ? 'copying' : state.phase
    this.state.setShard(shard, { ...state, phase, copy: slot })
    this.changes.begin(shard, slot)
  }

  give({ config, shard, copy }: Of<'give'>, applied: Applied, context: Context): void {
    const state = this.state.shard(shard)
    const isCurrent = copy === 0 || copy === state.copy
    if (!isServed(state) || state.gid === 0 || state.config !== config || !isCurrent) return
    this.state.setShard(shard, { ...state, phase: 'leaving', copy })
    const { gid: to, keys, bytes } = state
    const { slot, wallMs: loggedMs } = applied
    const { isLeader } = context
    context.event({
      type: 'handoffFrozen',
      ...{ config, shard, to, slot, loggedMs, keys, bytes, isLeader },
    })
  }

  release({ config, shard }: Of<'release'>, applied: Applied, context: Context): void {
    const state = this.state.shard(shard)
    if (state.phase !== 'leaving' || state.config !== config) return
    this.state.setShard(shard, { ...state, phase: 'releasing' })
    this.changes.end(shard)
    const { gid: to } = state
    const { isLeader } = context
    const { slot, wallMs: loggedMs } = applied
    context.event({ type: 'handoffReleased', config, shard, to, slot, loggedMs, isLeader })
  }

  /** Until a configuration brings the shard back. */
  keep({ config, shard }: Of<'keep'>): void {
    const state = this.state.shard(shard)
    if (state.phase !== 'releasing' || state.config !== config) return
    this.state.setShard(shard, { ...state, phase: 'kept' })
  }

  /** Deletes the next keys of a shard that is released, or of a copy that is of no use. */
  sweep(
    shard: number,
    { slot, wallMs: loggedMs, rules }: Applied,
    transaction: StoreTransaction,
    context: Context,
  ): void {
    const state = this.state.shard(shard)
    if (state.phase !== 'releasing' && state.phase !== 'clearing') return
    const keys: ByteString[] = []
    const left = shardRangeAfter(shard, this.sweptTo.get(state) ?? '')
    for (const [key] of transaction.range({ ...left, isForKeys: true })) {
      keys.push(key)
      if (keys.length >= rules.sweepKeys) break
    }
    for (const key of keys) transaction.delete(key)
    this.sweptTo.set(state, relativeKey(keys.at(-1) ?? ''))
    const sessions = keys.filter(key => isSession(relativeKey(key))).length
    this.state.sessions.add(shard, -sessions)
    if (keys.length >= rules.sweepKeys) return
    this.state.setShard(shard, afterSweep(state))
    if (state.phase === 'clearing') return
    const { isLeader } = context
    context.event({ type: 'shardSwept', config: state.config, shard, slot, loggedMs, isLeader })
  }
}

function afterSweep(state: ShardState): ShardState {
  const { phase, config, installed } = state
  if (phase === 'clearing') return { ...state, ...NONE_COUNTED, underWay: 0, phase: 'awaited' }
  return { ...ABSENT, config, installed }
}

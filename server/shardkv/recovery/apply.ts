// Applies the log commands of a recovery (step.ts) to a group's shards. reconciler.ts decides when
// they are proposed. A recovered log may lack its last entries, its "lost end". So the group's
// shards are suspended, that is, not served, until it is certain that those entries handed none
// over.

import { assert, isStrict, unreachable } from '../../base/assert.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { ABSENT, isServed, isWhole, type ShardState } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { ShardOutcome } from './event.ts'
import type { Handoff } from './messages.ts'
import type { RecoveryStep } from './step.ts'

type Reporter = Pick<MachineContext<never>, 'event' | 'isLeader'>

export function applyRecoveryStep(state: GroupState, step: RecoveryStep, to: Reporter): void {
  switch (step.type) {
    case 'raise':
      return state.raiseEpoch(step.epoch)
    case 'begin':
      if (step.config <= state.recovery.config) return
      state.recovery = { ...state.recovery, config: step.config, isFenced: false }
      state.raiseEpoch(step.epoch)
      return report('suspended', suspendAll(state), to)
    case 'fence':
      if (state.recovery.isFenced) return
      state.recovery = { ...state.recovery, isFenced: true }
      return report('fenced', suspendAll(state), to)
    case 'resume':
      return resume(state, step.shards, to)
    case 'lose':
      return lose(state, step.handoffs, to)
    default:
      return unreachable(step)
  }
}

function suspendAll(state: GroupState): readonly number[] {
  const suspended: number[] = []
  for (const [shard, record] of state.shards) {
    // Restart a partial copy: the lost end of the log may have acknowledged changes, which the
    // source has since forgotten.
    if (isPartial(record)) state.setShard(shard, cleared(record))
    if (!isWhole(record)) continue
    state.setShard(shard, { ...record, isSuspended: true })
    suspended.push(shard)
  }
  if (isStrict)
    assert(
      ![...state.shards.values()].some(isServed),
      'a recovered group serves no shard until it is reconciled',
    )
  return suspended
}

/**
 * Whether a suspended shard is safe to serve: no adopted configuration can have made the lost end
 * of the log hand it over.
 */
export function mayResume(state: GroupState, shard: number): boolean {
  const { phase, gid, config } = state.shard(shard)
  if (state.recovery.isFenced || !state.suspended.has(shard) || phase === 'leaving') return false
  // A rebuilt configuration renumbers moves, including those that the lost end may have finished.
  if (gid !== 0 && config === state.rebase.num) return false
  return gid === 0 || config > state.recovery.config
}

function resume(state: GroupState, named: readonly number[], to: Reporter): void {
  const shards = named.filter(shard => mayResume(state, shard))
  for (const shard of shards) state.setShard(shard, { ...state.shard(shard), isSuspended: false })
  report(
    'resumed',
    shards.filter(shard => !state.shard(shard).isLost),
    to,
  )
  report(
    'lost',
    shards.filter(shard => state.shard(shard).isLost),
    to,
  )
}

/** Declares awaited shards lost. Each is installed empty, so that it can move like any other. */
function lose(state: GroupState, handoffs: readonly Handoff[], to: Reporter): void {
  const lost: number[] = []
  for (const { shard, config } of handoffs) {
    const record = state.shard(shard)
    if (record.phase !== 'awaited' || record.config !== config) continue
    if (isPartial(record)) {
      state.setShard(shard, cleared(record))
      continue
    }
    state.setShard(shard, { ...ABSENT, phase: 'serving', config, installed: config, isLost: true })
    // A suspended shard may still turn up at a later owner.
    if (!state.suspended.has(shard)) lost.push(shard)
  }
  report('lost', lost, to)
}

/**
 * Applies a `reopen` configuration, by which an operator accepts the loss of shards and lets them
 * serve again. One that predates this group's recovery is ignored, since it accepted an earlier
 * loss.
 */
export function reopenShards(state: GroupState, { num, cause }: Config, to: Reporter): void {
  if (cause.op !== 'reopen' || num < state.recovery.config) return
  const shards = cause.shards.filter(
    shard => isWhole(state.shard(shard)) && state.shard(shard).isLost,
  )
  for (const shard of shards) state.setShard(shard, { ...state.shard(shard), isLost: false })
  report('reopened', shards, to)
}

function isPartial({ phase, cursor }: ShardState): boolean {
  return phase === 'awaited' && cursor !== ''
}

function cleared(record: ShardState): ShardState {
  return { ...record, phase: 'clearing', cursor: '', upTo: 0 }
}

export function report(outcome: ShardOutcome, shards: readonly number[], to: Reporter): void {
  if (shards.length === 0 && outcome !== 'fenced') return
  to.event({ type: 'shardsReconciled', outcome, shards, isLeader: to.isLeader })
}

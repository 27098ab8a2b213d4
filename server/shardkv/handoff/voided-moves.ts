// The effect of a cancellation, once a configuration records it. The shard never left its source,
// so all its moves from the cancelled one up to that configuration are void. A group skips the void
// moves that it has not begun, and undoes the others when it adopts that configuration.

import { cancelledIn } from '../../shardmaster/changes/cancel.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { ABSENT, isAwaited, isOutgoing, isWhole, type ShardState } from '../shard.ts'
import type { GroupState } from '../state.ts'

/**
 * The shards whose moves in configuration `num` are voided by one of the `known` configurations.
 */
export function voidedIn(num: number, known: Iterable<Config>): ReadonlySet<number> {
  const shards = new Set<number>()
  for (const later of known) {
    for (const { shard, config } of cancelledIn(later)?.handoffs ?? []) {
      if (config <= num && num < later.num) shards.add(shard)
    }
  }
  return shards
}

/** For each shard whose move `next` undoes in this group: the shard's record after the undoing. */
export function undoneBy(
  next: Config,
  state: GroupState,
  skipped: ReadonlySet<number>,
): ReadonlyMap<number, ShardState> {
  const records = new Map<number, ShardState>()
  const cancelled = cancelledIn(next)
  for (const { shard, config } of cancelled?.handoffs ?? []) {
    const record = state.shard(shard)
    if (record.config < config) continue
    const isDestination = next.shards[shard] === state.gid && !skipped.has(shard)
    const undone = cancelled?.gid === state.gid ? resumed(record) : dropped(record, isDestination)
    if (undone !== null) records.set(shard, { ...undone, cancelled: 'no' })
  }
  return records
}

function resumed(record: ShardState): ShardState | null {
  return isOutgoing(record) ? { ...record, phase: 'serving', gid: 0, copy: 0 } : null
}

function dropped(record: ShardState, isDestination: boolean): ShardState | null {
  const { phase, cursor, config, installed } = record
  // This destination installed the shard despite a forced cancellation: keep its data, unserved.
  if (isWhole(record)) return { ...record, phase: 'kept' }
  if (!isAwaited(record)) return null
  if (phase === 'awaited' && cursor === '') return { ...ABSENT, config, installed }
  // Both phases delete the partial copy: `releasing` now, `kept` when the shard is awaited again.
  return { ...record, phase: isDestination ? 'kept' : 'releasing' }
}

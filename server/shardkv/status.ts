// The status of a group's state machine, for `/v1/status` and for metrics.

import {
  anyText,
  countOrZero,
  listOrEmpty,
  openOneOf,
  orElse,
  orNull,
} from '../base/lenient-schema.ts'
import { flag, type ObjectOf, object, optional, uint, type ValueOf } from '../base/schema.ts'
import type { KeyCounts } from './key-counts.ts'
import { recoveryState } from './recovery/state.ts'
import type { Phase } from './shard.ts'
import type { GroupState } from './state.ts'

/** The phases that clients see: `copying` counts as `serving`, and `clearing` as `awaited`. */
const visiblePhase = openOneOf('absent', 'awaited', 'kept', 'serving', 'leaving', 'releasing')
type VisiblePhase = ValueOf<typeof visiblePhase>

const VISIBLE_PHASES: Readonly<Record<Phase, VisiblePhase>> = {
  absent: 'absent',
  awaited: 'awaited',
  clearing: 'awaited',
  kept: 'kept',
  serving: 'serving',
  copying: 'serving',
  leaving: 'leaving',
  releasing: 'releasing',
}

const heldShard = object({
  shard: uint,
  phase: visiblePhase,
  config: countOrZero,
  /** The source group if the phase is `awaited`; otherwise the destination, or 0 for none. */
  peer: countOrZero,
  /** Native keys and rows of keyspaces: `keysOf` in inventory.ts gives the clients' keys. */
  keys: countOrZero,
  bytes: countOrZero,
  /** Both only on the leader, and for a shard that has rows of keyspaces. */
  nativeKeys: optional(uint),
  keyspaceKeys: optional(uint),
  /** A forced recovery has lost the shard's data. */
  isLost: optional(flag),
  /** The shard is not served until it has been reconciled after a recovery. */
  isSuspended: optional(flag),
  /** Locks, and commits that have not reached all participants; missing if there are none. */
  unfinished: optional(uint),
})

const transfer = object({
  shard: uint,
  config: countOrZero,
  to: countOrZero,
  keys: countOrZero,
  bytes: countOrZero,
  sentKeys: countOrZero,
  sentBytes: countOrZero,
})

/** The fields that operators' tools read. */
export const shardkvStatusFields = {
  /** The adopted configuration; null before the first. */
  config: orNull(uint),
  /** The configuration whose seats and addresses are in effect; missing if that is `config`. */
  membersConfig: optional(uint),
  /** All shards that are not absent. */
  shards: listOrEmpty(heldShard),
  handoffs: listOrEmpty(transfer),
  recovery: recoveryState,
  /** Nothing of value is left here: the group's processes may be stopped. */
  isSafeToStop: orElse(flag, false),
  /**
   * The shardmasters have another incarnation of the group on record, and send no configurations.
   */
  isDataMissing: orElse(flag, false),
  /** Why the group serves nothing until an operator acts; null if there is no such problem. */
  problem: orNull(anyText),
}

export type HeldShard = ValueOf<typeof heldShard>
export type Transfer = ValueOf<typeof transfer>
export type ShardkvStatus = ObjectOf<typeof shardkvStatusFields> & {
  /** The number of shards in each phase. Absent shards are not counted. */
  readonly phases: Readonly<Record<VisiblePhase, number>>
  /** The number of client sessions in all shards. */
  readonly sessions: number
  /** On the leader: the time since a shardmaster last responded, in µs. Otherwise 0. */
  readonly shardmasterSilentMicros: number
}

export function statusOf(
  state: GroupState,
  keyCounts: KeyCounts,
  leader: Pick<ShardkvStatus, 'handoffs' | 'shardmasterSilentMicros' | 'isDataMissing' | 'problem'>,
): ShardkvStatus {
  const shards = [...state.shards]
    .filter(([, { phase }]) => phase !== 'absent')
    .map(
      ([shard, { phase, config, gid, keys, bytes, isLost, isSuspended, transactionEntries }]) => {
        const rare = {
          ...keyCounts.of(shard),
          ...(isLost && { isLost }),
          ...(isSuspended && { isSuspended }),
          ...(transactionEntries > 0 && { unfinished: transactionEntries }),
        }
        return { shard, phase: VISIBLE_PHASES[phase], config, peer: gid, keys, bytes, ...rare }
      },
    )
  return {
    config: state.config?.num ?? null,
    ...(state.membersAhead && { membersConfig: state.membersAhead.num }),
    phases: countPhases(shards),
    shards,
    recovery: state.recovery,
    sessions: state.sessions.total,
    ...leader,
    isSafeToStop: state.config?.groups[String(state.gid)] === undefined && shards.length === 0,
  }
}

function countPhases(shards: ShardkvStatus['shards']): ShardkvStatus['phases'] {
  const phases = { absent: 0, awaited: 0, serving: 0, leaving: 0, releasing: 0, kept: 0 }
  for (const { phase } of shards) phases[phase] += 1
  return phases
}

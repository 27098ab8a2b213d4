// The status of a group's state machine, for `/v1/status` and for metrics.

import type { HandoffSource } from './handoff/source.ts'
import type { RecoveryState } from './recovery/state.ts'
import type { Phase } from './shard.ts'
import type { GroupState } from './state.ts'

/** The phases that clients see: `copying` counts as `serving`, and `clearing` as `awaited`. */
type VisiblePhase = Exclude<Phase, 'copying' | 'clearing'>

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

export type ShardkvStatus = {
  /** The adopted configuration; null before the first. */
  readonly config: number | null
  /** The configuration whose seats and addresses are in effect; missing if that is `config`. */
  readonly membersConfig?: number
  /** The number of shards in each phase. Absent shards are not counted. */
  readonly phases: Readonly<Record<VisiblePhase, number>>
  /** All shards that are not absent. `peer`: the other group of a move, or 0. */
  readonly shards: readonly {
    readonly shard: number
    readonly phase: VisiblePhase
    readonly config: number
    readonly peer: number
    readonly keys: number
    readonly bytes: number
    readonly isLost?: true
    readonly isSuspended?: true
    /** Locks, and commits that have not reached all participants; missing if there are none. */
    readonly unfinished?: number
  }[]
  readonly recovery: RecoveryState
  readonly handoffs: ReturnType<HandoffSource['progress']>
  /** The number of client sessions in all shards. */
  readonly sessions: number
  /** On the leader: the time since a shardmaster last responded, in µs. Otherwise 0. */
  readonly shardmasterSilentMicros: number
  /**
   * The shardmasters have another incarnation of the group on record, and send no configurations.
   */
  readonly isDataMissing: boolean
  /** Why the group serves nothing until an operator acts; null if there is no such problem. */
  readonly problem: string | null
  /** Nothing of value is left here: the group's processes may be stopped. */
  readonly isSafeToStop: boolean
}

export function statusOf(
  state: GroupState,
  leader: Pick<ShardkvStatus, 'handoffs' | 'shardmasterSilentMicros' | 'isDataMissing' | 'problem'>,
): ShardkvStatus {
  const shards = [...state.shards]
    .filter(([, { phase }]) => phase !== 'absent')
    .map(
      ([shard, { phase, config, gid, keys, bytes, isLost, isSuspended, transactionEntries }]) => {
        const rare = {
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

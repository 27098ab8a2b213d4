// How a group's state machine stands, for `/v1/status` and for metrics.

import type { Giver } from './handoff/source.ts'
import type { RecoveryState } from './recovery/state.ts'
import type { Phase } from './shard.ts'
import type { GroupState } from './state.ts'

/** As clients see it: who copies a shard serves it. */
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
  /** Shards of the group by phase; absent ones are those that it once had. */
  readonly phases: Readonly<Record<VisiblePhase, number>>
  /** All but the absent ones. `peer`: the other group, if it is on its way. */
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
  readonly handoffs: ReturnType<Giver['progress']>
  /** Clients' sessions in all of them. */
  readonly sessions: number
  /** On the leader: µs without an answer of a shardmaster, as of its last question; else 0. */
  readonly shardmasterSilentMicros: number
  /** The group is known by other data, and is told of no configuration. */
  readonly isDataMissing: boolean
  /** Why it serves nothing until an operator acts; null if it does. */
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

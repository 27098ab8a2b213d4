// What a shardkv group's state machine tells about itself. Each replica of the group applies the same
// log and tells the same: `isLeader` says whether it led then. After a restart, and when a replica
// catches up, old commands are told too: `loggedMs` is the wall time that the command's leader logged.

import { unreachable } from '../base/assert.ts'
import type { KeyEvent } from './load/key-event.ts'
import type { RecoveryEvent } from './recovery/event.ts'
import type { Change, ShardState } from './shard.ts'

/** `timeout`: it did not get its locks in time, or a disk was full. `abandoned`: a participant found it stalled. */
export const ABORT_REASONS = ['check-failed', 'not-a-number', 'timeout', 'abandoned'] as const
export type AbortReason = (typeof ABORT_REASONS)[number]

type RequestName = { readonly client: string; readonly number: number }

type AtomicStep = RequestName & {
  readonly shard: number
  readonly slot: number
  readonly loggedMs: number
  readonly isLeader: boolean
}

export type ShardkvEvent =
  | RecoveryEvent
  | KeyEvent
  /** On the leader: the configuration is known, and not in this group's log yet. */
  | { readonly type: 'configHeard'; readonly config: number }
  | {
      readonly type: 'configAdopted'
      readonly config: number
      readonly slot: number
      readonly loggedMs: number
      readonly digest: string
      readonly gained: number
      readonly lost: number
      readonly isLeader: boolean
    }
  /** On the leader: the shardmasters know this group by other data than it has. */
  | { readonly type: 'dataMissing'; readonly isEmpty: boolean }
  /** All shards of the configuration are where they belong, as far as this group is concerned. */
  | { readonly type: 'configSettled'; readonly config: number; readonly isLeader: boolean }
  /** The giver is to hand the shard over, and serves it until it is copied. Not by the first rules. */
  | {
      readonly type: 'handoffPlanned'
      readonly config: number
      readonly shard: number
      readonly to: number
      readonly slot: number
      readonly loggedMs: number
      readonly isLeader: boolean
    }
  /** The giver serves the shard no more. `to` is 0 when all groups left: the data stays here. */
  | {
      readonly type: 'handoffFrozen'
      readonly config: number
      readonly shard: number
      readonly to: number
      readonly slot: number
      readonly loggedMs: number
      readonly keys: number
      readonly bytes: number
      readonly isLeader: boolean
    }
  /** The taker is to get the shard, and waits for it. */
  | {
      readonly type: 'handoffAwaited'
      readonly config: number
      readonly shard: number
      readonly from: number
      readonly slot: number
      readonly loggedMs: number
      readonly isLeader: boolean
    }
  /** `out` on the giver's leader, at sending; `in` on the takers, applied. `peer`: the other group. */
  | {
      readonly type: 'handoffChunk'
      readonly config: number
      readonly shard: number
      readonly direction: 'in' | 'out'
      readonly peer: number
      readonly keys: number
      readonly bytes: number
      readonly isLeader: boolean
    }
  /** The taker serves it. `isFirst`: nobody ever had it; `from` is 0 then, and its own gid when the
   * data had stayed here. */
  | {
      readonly type: 'handoffInstalled'
      readonly config: number
      readonly shard: number
      readonly from: number
      readonly keys: number
      readonly bytes: number
      readonly slot: number
      readonly loggedMs: number
      readonly isFirst: boolean
      readonly isLeader: boolean
    }
  /** On the taker: its copy came to other counts than its giver has. It is made anew. */
  | {
      readonly type: 'copyDiffers'
      readonly config: number
      readonly shard: number
      readonly from: number
      readonly isLeader: boolean
    }
  /** On the giver's leader: whether the taker came to hold what was given. If not, the data stays here. */
  | {
      readonly type: 'shardCompared'
      readonly config: number
      readonly shard: number
      readonly to: number
      readonly isEqual: boolean
      readonly checksums: { readonly source: number; readonly destination: number }
    }
  /** The source has ruled the move out, or a destination has stopped waiting for it. */
  | {
      readonly type: 'handoffCancelled'
      readonly config: number
      readonly shard: number
      readonly from: number
      readonly to: number
      readonly slot: number
      readonly loggedMs: number
      readonly isLeader: boolean
    }
  /** On the giver's leader: the taker said that it has all. */
  | { readonly type: 'handoffAcknowledged'; readonly config: number; readonly shard: number }
  | {
      readonly type: 'handoffReleased'
      readonly config: number
      readonly shard: number
      readonly to: number
      readonly slot: number
      readonly loggedMs: number
      readonly isLeader: boolean
    }
  | {
      readonly type: 'shardSwept'
      readonly config: number
      readonly shard: number
      readonly slot: number
      readonly loggedMs: number
      readonly isLeader: boolean
    }
  | { readonly type: 'requestRepeated'; readonly shard: number }
  | { readonly type: 'sessionsRetired'; readonly shard: number; readonly count: number }
  /** On the leader of its home: an atomic change that other shards take part in. */
  | ({ readonly type: 'atomicBegun' } & RequestName)
  /** Such a shard holds its keys for it. */
  | ({ readonly type: 'atomicHeld' } & AtomicStep)
  /** At home of an atomic change, once for each. */
  | ({
      readonly type: 'atomicDecided'
      /** `late`: others held its keys for too long. */
      readonly outcome: 'done' | 'failed' | 'late'
      readonly reason?: AbortReason
      /** Others that hold their keys for it. */
      readonly others: number
    } & AtomicStep)
  /** Its keys are free again. */
  | ({ readonly type: 'atomicFinished'; readonly isDone: boolean } & AtomicStep)
  /** Their time was over. */
  | { readonly type: 'keysExpired'; readonly shard: number; readonly count: number }

/** What a configuration's change of one shard is for those who watch, by the shard's new state. */
export function eventOf(
  kind: Change,
  { phase, keys, bytes }: ShardState,
  details: {
    readonly config: number
    readonly shard: number
    readonly from: number
    readonly to: number
    readonly slot: number
    readonly loggedMs: number
    readonly isLeader: boolean
  },
): ShardkvEvent | null {
  const { from, to, ...common } = details
  switch (kind) {
    case 'none':
      return null
    case 'leave':
    case 'strand':
      if (phase === 'serving') return { type: 'handoffPlanned', ...common, to }
      return { type: 'handoffFrozen', ...common, to, keys, bytes }
    case 'await':
      return { type: 'handoffAwaited', ...common, from }
    case 'begin':
    case 'resume':
      return { type: 'handoffInstalled', ...common, from, keys, bytes, isFirst: kind === 'begin' }
    default:
      return unreachable(kind)
  }
}

declare module '../base/contract.ts' {
  interface Events {
    readonly shardkv: ShardkvEvent
  }
}

// The events of a shardkv state machine. Every replica applies the same log and emits the same
// events for it; `isLeader` says whether the replica led at the time. Commands that are replayed
// after a restart or while catching up emit events too, so `loggedMs` gives the wall time at which
// the command was logged.

import { unreachable } from '../base/assert.ts'
import type { KeyEvent } from './load/key-event.ts'
import type { RecoveryEvent } from './recovery/event.ts'
import type { Change, ShardState } from './shard.ts'

/**
 * Why a transaction aborted. `timeout` means that it did not get its locks in time, or that a disk
 * was full. `abandoned` means that a participant found it stalled.
 */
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
  /** On the leader: the configuration was received, and is not in this group's log yet. */
  | { readonly type: 'configHeard'; readonly config: number }
  /** The seats and addresses of `config` are in effect, while the shards follow `adopted`. */
  | {
      readonly type: 'membersConfigLogged'
      readonly config: number
      readonly adopted: number
      readonly slot: number
      readonly loggedMs: number
      readonly isLeader: boolean
    }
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
  /** On the leader: the shardmasters have another incarnation of this group on record. */
  | { readonly type: 'dataMissing'; readonly isEmpty: boolean }
  /** This group has finished all moves of the configuration. */
  | { readonly type: 'configSettled'; readonly config: number; readonly isLeader: boolean }
  /** The source has begun a move, and keeps serving the shard (from cluster version 1 on). */
  | {
      readonly type: 'handoffPlanned'
      readonly config: number
      readonly shard: number
      readonly to: number
      readonly slot: number
      readonly loggedMs: number
      readonly isLeader: boolean
    }
  /**
   * The source has stopped serving the shard. `to` is 0 if all groups left: the data stays here.
   */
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
  /** The destination has started to wait for the shard. */
  | {
      readonly type: 'handoffAwaited'
      readonly config: number
      readonly shard: number
      readonly from: number
      readonly slot: number
      readonly loggedMs: number
      readonly isLeader: boolean
    }
  /**
   * A chunk of a shard was sent by the source's leader (`out`), or applied by the destination
   * (`in`). `peer` is the other group.
   */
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
  /**
   * The destination now serves the shard. `isFirst`: the shard had no earlier owner, and `from` is
   * 0. `from` is the group's own gid if the data had stayed here.
   */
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
  /** On the destination: the copy's counts differ from the source's, so the copy starts again. */
  | {
      readonly type: 'copyDiffers'
      readonly config: number
      readonly shard: number
      readonly from: number
      readonly isLeader: boolean
    }
  /**
   * On the source's leader: the checksums were compared. If they differ, the source keeps the data.
   */
  | {
      readonly type: 'shardCompared'
      readonly config: number
      readonly shard: number
      readonly to: number
      readonly isEqual: boolean
      readonly checksums: { readonly source: number; readonly destination: number }
    }
  /** The source has cancelled the move, or a destination has stopped waiting for it. */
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
  /** On the source's leader: the destination has confirmed that it installed the shard. */
  | { readonly type: 'handoffAcknowledged'; readonly config: number; readonly shard: number }
  /** The source has given the shard up, and may delete its data. */
  | {
      readonly type: 'handoffReleased'
      readonly config: number
      readonly shard: number
      readonly to: number
      readonly slot: number
      readonly loggedMs: number
      readonly isLeader: boolean
    }
  /** The source has deleted the last of a released shard's data. */
  | {
      readonly type: 'shardSwept'
      readonly config: number
      readonly shard: number
      readonly slot: number
      readonly loggedMs: number
      readonly isLeader: boolean
    }
  /** A retried write got the reply that its session had kept. */
  | { readonly type: 'requestRepeated'; readonly shard: number }
  /** Idle sessions have dropped their stored replies. */
  | { readonly type: 'sessionsRetired'; readonly shard: number; readonly count: number }
  /** On the coordinator's leader: a transaction with participants in other shards has begun. */
  | ({ readonly type: 'atomicBegun' } & RequestName)
  /** A participant has locked its keys for the transaction. */
  | ({ readonly type: 'atomicHeld' } & AtomicStep)
  /** The coordinator has decided a transaction. Emitted once per transaction. */
  | ({
      readonly type: 'atomicDecided'
      /**
       * `done`: committed. `failed`: a check or an add failed. `late`: aborted for lack of
       * progress.
       */
      readonly outcome: 'done' | 'failed' | 'late'
      readonly reason?: AbortReason
      /** The number of participants that hold locks for the transaction. */
      readonly others: number
    } & AtomicStep)
  /** A participant has released its locks. `isDone`: the transaction committed. */
  | ({ readonly type: 'atomicFinished'; readonly isDone: boolean } & AtomicStep)
  /** A snapshot read's pause has ended after `micros`. It had held back this many `writes`. */
  | { readonly type: 'writesPaused'; readonly micros: number; readonly writes: number }
  /** Keys were deleted because their TTL ran out. */
  | { readonly type: 'keysExpired'; readonly shard: number; readonly count: number }

/** The event, if any, for a configuration's change to one shard, given the shard's new state. */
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

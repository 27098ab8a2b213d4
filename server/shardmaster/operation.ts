// The requests that a shardmaster serves, and its replies. Changes go through the log, and a query
// of the latest configuration is a linearizable read.

import type { Address } from '../base/contract.ts'
import type { MemberRules } from '../base/machine.ts'
import type { RequestId } from '../replica/session.ts'
import type { CancelChange } from './changes/cancel.ts'
import type { Config, ShardMove } from './config/config.ts'
import type { MachineReport, Orders, Verification } from './fleet/report.ts'
import type { ActionResult, FleetAction } from './fleet/step.ts'
import type { FleetView } from './fleet/view.ts'
import type { JobReport } from './last-backup.ts'
import type { PendingHandoff } from './polls/holdings.ts'
import type { RebuildPlan } from './rebuild/messages.ts'
import type { RecoveryChange } from './recovery/change.ts'
import type { RestoreChange } from './recovery/restore.ts'
import type { TokenAction } from './tokens.ts'

type Replicas = {
  readonly gid: number
  readonly servers: readonly string[]
  /** Machine ids by replica id (seats.ts). Only the controller names them; the API does not. */
  readonly seats?: readonly string[]
}

export type Change =
  | Exclude<RecoveryChange, { readonly op: 'recover' }>
  | ({ readonly op: 'join' } & Replicas)
  | { readonly op: 'leave'; readonly gid: number }
  | { readonly op: 'move'; readonly shard: number; readonly gid: number }
  /**
   * Several moves in one configuration. `pin`: true pins the shards against later joins and leaves,
   * false unpins them, null keeps their pins as they are.
   */
  | { readonly op: 'moves'; readonly moves: readonly ShardMove[]; readonly pin: boolean | null }
  /** Sets the addresses of a group's replicas. Gid 0 is the shardmaster group. */
  | ({ readonly op: 'address' } & Replicas)
  /** Asks the sources to keep shards that they have not handed over yet. */
  | CancelChange

/** Any change, including the recovery and restore steps that `Change` leaves out. */
export type AnyChange = Change | RecoveryChange | RestoreChange

/** What a balancing plan evens out: requests a second, or stored bytes. */
export type Weight = 'load' | 'bytes'

export type FleetRequest =
  /** An agent's report. `verification` is null, unless the last response was `unverified`. */
  | {
      readonly type: 'machineReport'
      readonly report: MachineReport
      readonly verification: Verification | null
    }
  /**
   * The machines, with the newest `historyLimit` history entries. Linearizable unless `isStale`,
   * which a shardmaster without a leader also serves, for the preview of a recovery.
   */
  | { readonly type: 'fleet'; readonly historyLimit: number; readonly isStale?: boolean }
  | {
      readonly type: 'fleetAction'
      readonly action: FleetAction
      readonly actor: string
      readonly isPreview: boolean
    }

export type ShardmasterRequest =
  | FleetRequest
  | {
      readonly type: 'change'
      readonly change: AnyChange
      readonly actor: string
      readonly reason: string
      /**
       * The change fails with `conditionFailed` unless this is the latest configuration's number.
       * Null makes the change unconditional.
       */
      readonly ifConfig: number | null
      readonly session: RequestId
    }
  /** A dry run of a change. Linearizable. */
  | { readonly type: 'plan'; readonly change: AnyChange }
  /** A plan of moves that even out the groups' load or bytes. Linearizable. */
  | { readonly type: 'balance'; readonly by: Weight }
  /** Configuration `num`. −1, or a number above the latest, reads the latest linearizably. */
  | { readonly type: 'query'; readonly num: number }
  /** The newest `limit` configurations, newest first. Linearizable. */
  | { readonly type: 'history'; readonly limit: number }
  /** The configuration after `after`, as soon as this replica has applied it. */
  | { readonly type: 'watch'; readonly after: number }
  /** Changes the token table. A null action only reads its revision, linearizably. */
  | { readonly type: 'tokens'; readonly action: TokenAction | null }
  /** The unfinished moves, as the groups last reported them to the leader. */
  | { readonly type: 'handoffs' }
  /**
   * Previews a rebuild of the shardmasters' lost state. If there is no leader, any replica
   * responds.
   */
  | { readonly type: 'planRebuild' }
  /** Rebuilds the shardmasters' state from the groups, if they have lost data. */
  | {
      readonly type: 'rebuild'
      /** The groups to proceed without, if they have not reported. */
      readonly without: readonly number[]
      /** The shardmasters' new addresses, or [] to keep the present ones. */
      readonly servers: readonly string[]
      readonly actor: string
      readonly reason: string
    }
  /** Reports that a backup was just made, and that the next is overdue after `alertAfterMs`. */
  | { readonly type: 'backupMade'; readonly alertAfterMs: number }
  | ({ readonly type: 'backupJob' } & JobReport)
  /** Which cluster versions the replicas support, and which replicas an upgrade waits for. */
  | { readonly type: 'upgrade' }
  /** Activates the newest cluster version now, without waiting for these replicas. */
  | { readonly type: 'finishUpgrade'; readonly without: readonly Address[] }

export type PlannedMove = {
  readonly shard: number
  readonly from: number
  readonly to: number
  /** The shard's keys, as last reported by its owner; null if unknown. */
  readonly keys: number | null
  /** The shard's bytes, as last reported by its owner; null if unknown. */
  readonly bytes: number | null
}

/** An estimate of a plan's duration, based on recent moves. */
export type Forecast = {
  readonly seconds: number
  /** The longest time that requests for one shard will wait, ms. */
  readonly pauseMs: number
}

/** The preview of a change. */
export type Plan = {
  /** The number of the configuration that the plan starts from. */
  readonly base: number
  readonly change: AnyChange
  /** Shard → its owner after the change. */
  readonly shards: readonly number[]
  readonly moves: readonly PlannedMove[]
  /** Shards per group before and after, by gid. */
  readonly groups: readonly {
    readonly gid: number
    readonly before: number
    readonly after: number
  }[]
  /** The fewest moves that reach an even assignment. Equals `moves.length` for a join or leave. */
  readonly movesMin: number
  readonly warnings: readonly string[]
  /** The estimated duration. Missing if nothing moves, or if sizes are unknown. */
  readonly forecast?: Forecast
  /** Balancing plans only: sentences that explain the moves. */
  readonly explanation?: readonly string[]
  /** Balancing plans only: shards that alone exceed a group's share, each with its new owner. */
  readonly heavy?: readonly ShardMove[]
  /** Balancing plans only: each group's load or bytes. */
  readonly weights?: readonly {
    readonly gid: number
    readonly before: number
    readonly after: number
  }[]
}

/** One group's progress in an upgrade. */
export type GroupUpgrade = {
  readonly gid: number
  /** The group's cluster version; null if it has not reported. */
  readonly rules: number | null
  readonly members: readonly MemberRules[]
}

export type UpgradeView = {
  /** The cluster version in effect. */
  readonly rules: number
  /** The highest cluster version that this release supports. */
  readonly newest: number
  /** The shardmasters as group 0, and all joined groups. */
  readonly groups: readonly GroupUpgrade[]
  /** Replicas that have not reported, or do not support the newest version. */
  readonly waitsFor: readonly Address[]
  /** Replicas that an operator has excluded from the upgrade. */
  readonly without: readonly Address[]
  /** The newest version is activated only by an operator. */
  readonly isHeld: boolean
  /** ms until the newest version is activated automatically; null if that is not scheduled. */
  readonly startsInMs: number | null
}

export type ShardmasterReply =
  | { readonly type: 'orders'; readonly orders: Orders }
  | { readonly type: 'fleet'; readonly view: FleetView }
  | { readonly type: 'actionResult'; readonly result: ActionResult }
  | { readonly type: 'backupRecorded'; readonly at: number }
  | { readonly type: 'rebuildPlan'; readonly plan: RebuildPlan }
  | { readonly type: 'tokens'; readonly revision: number }
  | { readonly type: 'upgrade'; readonly upgrade: UpgradeView }
  | { readonly type: 'config'; readonly config: Config; readonly isNew: boolean }
  | { readonly type: 'history'; readonly configs: readonly Config[] }
  | { readonly type: 'plan'; readonly plan: Plan }
  | { readonly type: 'handoffs'; readonly handoffs: readonly PendingHandoff[] }
  /** The request was rejected, and had no effect. `latest` is the latest configuration's number. */
  | {
      readonly type: 'refused'
      readonly kind: 'unknown-group' | 'conflict' | 'bad-request'
      readonly detail: string
      readonly latest: number
    }
  | { readonly type: 'conditionFailed'; readonly latest: number }
  | { readonly type: 'requestMismatch' }
  | { readonly type: 'sessionExpired' }
  /** This replica did nothing. `leader` is the replica id to try, or null if it is unknown. */
  | { readonly type: 'notLeader'; readonly leader: number | null }
  | { readonly type: 'overloaded' }
  /** The request may still take effect. The client should retry with the same request number. */
  | { readonly type: 'unknown' }

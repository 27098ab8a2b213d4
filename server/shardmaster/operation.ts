// The requests that a shardmaster serves, and its replies. Changes go through the log, and a query
// of the latest configuration is a linearizable read.

import type { Address } from '../base/contract.ts'
import { countOrZero, orElse, orNull } from '../base/lenient-schema.ts'
import { HISTORY_MAX, SHARDS_MAX } from '../base/limits.ts'
import {
  anyObject,
  described,
  flag,
  list,
  nullable,
  object,
  optional,
  uint,
  union,
  type ValueOf,
  variant,
} from '../base/schema.ts'
import type { RequestId } from '../replica/session.ts'
import type { Config } from './config/config.ts'
import {
  cancelFields,
  gid,
  type PendingHandoff,
  seats,
  servers,
  shardMoves,
  words,
} from './config/schema.ts'
import type { MachineReport, Orders, Verification } from './fleet/report.ts'
import type { ActionResult, FleetAction } from './fleet/step.ts'
import type { FleetView } from './fleet/view.ts'
import type { JobReport } from './last-backup.ts'
import type { RebuildPlan } from './rebuild/messages.ts'
import { RECOVERY_VARIANTS } from './recovery/change.ts'
import { restoreChangeFields } from './recovery/restore.ts'
import type { TokenAction } from './tokens.ts'
import type { UpgradeView } from './upgrade-view.ts'

/** `seats`: machine ids by replica id (seats.ts). Only the controller names them; the API does not. */
const replicas = variant({ gid, servers, seats: optional(seats) })

export const change = union('op', {
  ...RECOVERY_VARIANTS,
  join: replicas,
  leave: variant({ gid }),
  move: variant({ shard: uint, gid }),
  /**
   * Several moves in one configuration. `pin`: true pins the shards against later joins and leaves,
   * false unpins them, null keeps their pins as they are.
   */
  moves: variant({ moves: shardMoves, pin: nullable(flag) }),
  /** Sets the addresses of a group's replicas. Gid 0 is the shardmaster group. */
  address: replicas,
  /** Asks the sources to keep shards that they have not handed over yet. */
  cancel: variant(cancelFields),
  restore: variant(restoreChangeFields),
})
export type AnyChange = ValueOf<typeof change>
export type Change = Exclude<AnyChange, { readonly op: 'recover' | 'restore' }>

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

/** `keys` and `bytes` are as last reported by the shard's owner; null if unknown. */
const plannedMove = object({
  shard: uint,
  from: gid,
  to: gid,
  keys: orNull(uint),
  bytes: orNull(uint),
})
export type PlannedMove = ValueOf<typeof plannedMove>

/** An estimate from recent moves. `pauseMs`: the longest that requests for one shard will wait. */
const forecast = object({ seconds: uint, pauseMs: uint })
export type Forecast = ValueOf<typeof forecast>

const perGroup = list(object({ gid, before: uint, after: uint }), SHARDS_MAX)
const sentences = list(words, HISTORY_MAX)

/** The preview of a change. */
export const planFields = {
  base: described(uint, 'number of the configuration that it would change'),
  change: { ...change, json: anyObject.json },
  shards: described(list(gid, SHARDS_MAX), 'shard to owning gid afterwards'),
  moves: list(plannedMove, SHARDS_MAX),
  /** Shards per group before and after, by gid. */
  groups: orElse(perGroup, []),
  /** The fewest moves that reach an even assignment. Equals `moves.length` for a join or leave. */
  movesMin: countOrZero,
  warnings: sentences,
  diskWarning: optional(
    described(words, 'the warning that a disk may be too small, if there is one'),
  ),
  forecast: optional(
    described(forecast, 'estimated duration and longest pause of a shard; omitted if unknown'),
  ),
  explanation: optional(described(sentences, 'for a balancing plan: why it makes these moves')),
  /** Each with its new owner. */
  heavy: optional(
    described(shardMoves, "for a balancing plan: shards that alone exceed a group's share"),
  ),
  weights: optional(described(perGroup, 'for a balancing plan: requests per second, or bytes')),
}
export const plan = object(planFields)
export type Plan = ValueOf<typeof plan>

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

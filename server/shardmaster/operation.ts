// What clients ask a shardmaster, and what they are told. Changes go through the group's log; a
// query of the latest configuration is a linearizable read; an old configuration never changes.

import type { Address } from '../base/contract.ts'
import type { MemberRules } from '../base/machine.ts'
import type { RequestId } from '../replica/session.ts'
import type { CancelChange } from './cancel.ts'
import type { Config, ShardMove } from './config.ts'
import type { PendingHandoff } from './holdings.ts'
import type { JobReport } from './last-backup.ts'
import type { RebuildPlan } from './rebuild/messages.ts'
import type { RecoveryChange } from './recovery-change.ts'
import type { RestoreChange } from './restore.ts'
import type { TokenAction } from './tokens.ts'

export type Change =
  | Exclude<RecoveryChange, { readonly op: 'recover' }>
  | { readonly op: 'join'; readonly gid: number; readonly servers: readonly string[] }
  | { readonly op: 'leave'; readonly gid: number }
  | { readonly op: 'move'; readonly shard: number; readonly gid: number }
  /** Several in one configuration. `pin`: later joins and leaves leave them there, or do again; null: as before. */
  | { readonly op: 'moves'; readonly moves: readonly ShardMove[]; readonly pin: boolean | null }
  /** The group's replicas are at these addresses from now on; 0: the shardmasters. */
  | { readonly op: 'address'; readonly gid: number; readonly servers: readonly string[] }
  /** Asks the sources to keep shards that they have not handed over yet. */
  | CancelChange

/** With those that nodes request, and clients do not. */
export type AnyChange = Change | RecoveryChange | RestoreChange

/** What is to be even: requests a second, or bytes. */
export type Weight = 'load' | 'bytes'

export type ShardmasterRequest =
  | {
      readonly type: 'change'
      readonly change: AnyChange
      readonly actor: string
      readonly reason: string
      /** Refused with `conditionFailed` unless this is the latest configuration; null: any. */
      readonly ifConfig: number | null
      readonly session: RequestId
    }
  /** The plan of a change: decided nowhere, changes nothing. Linearizable. */
  | { readonly type: 'plan'; readonly change: AnyChange }
  /** A plan of moves that even out what the groups bear. Linearizable. */
  | { readonly type: 'balance'; readonly by: Weight }
  /** −1, or a number above the latest: the latest, linearizable. Otherwise that one. */
  | { readonly type: 'query'; readonly num: number }
  /** The newest `limit` configurations, newest first. Linearizable. */
  | { readonly type: 'history'; readonly limit: number }
  /** The next configuration after `after`, from this replica's own state, as soon as it has it. */
  | { readonly type: 'watch'; readonly after: number }
  /** Null only asks for the table's revision. Linearizable. */
  | { readonly type: 'tokens'; readonly action: TokenAction | null }
  /** The unfinished moves, as the groups last reported them to the leader. */
  | { readonly type: 'handoffs' }
  /** The preview of a rebuild. Without a leader, any replica responds. */
  | { readonly type: 'planRebuild' }
  /** Rebuilds the state from the groups, if that is needed. `servers`: of the shardmasters; []: as before. */
  | {
      readonly type: 'rebuild'
      readonly without: readonly number[]
      readonly servers: readonly string[]
      readonly actor: string
      readonly reason: string
    }
  /** A backup was just made; see LastBackup. */
  | { readonly type: 'backupMade'; readonly alertAfterMs: number }
  | ({ readonly type: 'backupJob' } & JobReport)
  /** Which rules the replicas know, and what newer ones wait for. */
  | { readonly type: 'upgrade' }
  /** Takes up the newest rules now, without waiting for these replicas. */
  | { readonly type: 'finishUpgrade'; readonly without: readonly Address[] }

export type PlannedMove = {
  readonly shard: number
  readonly from: number
  readonly to: number
  /** As last reported by the owner; null when unknown. */
  readonly keys: number | null
  readonly bytes: number | null
}

/** From how moves went lately. */
export type Forecast = {
  readonly seconds: number
  /** The longest for which requests for one shard wait, ms. */
  readonly pauseMs: number
}

export type Plan = {
  readonly base: number
  readonly change: AnyChange
  readonly shards: readonly number[]
  readonly moves: readonly PlannedMove[]
  /** Shards per group before and after, by gid. */
  readonly groups: readonly {
    readonly gid: number
    readonly before: number
    readonly after: number
  }[]
  /** The fewest moves with which an even assignment can be reached from here (equal to moves.length
   * for join and leave). */
  readonly movesMin: number
  readonly warnings: readonly string[]
  /** Missing where nothing moves, or sizes are not known. */
  readonly forecast?: Forecast
  /** Of a balancing plan: why it makes these moves, in sentences. */
  readonly explanation?: readonly string[]
  /** Of a balancing plan: shards that alone exceed a group's share, each with its owner after the plan. */
  readonly heavy?: readonly ShardMove[]
  /** Of a plan that evens out: what each group bears. */
  readonly weights?: readonly {
    readonly gid: number
    readonly before: number
    readonly after: number
  }[]
}

/** `rules`: null where the group has not told. */
export type GroupUpgrade = {
  readonly gid: number
  readonly rules: number | null
  readonly members: readonly MemberRules[]
}

export type UpgradeView = {
  /** That the cluster goes by, and the newest that this release knows: see base/rules.ts. */
  readonly rules: number
  readonly newest: number
  /** The shardmasters as group 0, and all that have joined. */
  readonly groups: readonly GroupUpgrade[]
  /** Replicas that are silent, or do not know the newest rules. */
  readonly waitsFor: readonly Address[]
  /** Replicas that were given up. */
  readonly without: readonly Address[]
  /** The newest rules begin at the operator's word alone. */
  readonly isHeld: boolean
  /** ms until the newest rules begin by themselves; null: they do not, or not yet. */
  readonly startsInMs: number | null
}

export type ShardmasterReply =
  | { readonly type: 'backupRecorded'; readonly at: number }
  | { readonly type: 'rebuildPlan'; readonly plan: RebuildPlan }
  | { readonly type: 'tokens'; readonly revision: number }
  | { readonly type: 'upgrade'; readonly upgrade: UpgradeView }
  | { readonly type: 'config'; readonly config: Config; readonly isNew: boolean }
  | { readonly type: 'history'; readonly configs: readonly Config[] }
  | { readonly type: 'plan'; readonly plan: Plan }
  | { readonly type: 'handoffs'; readonly handoffs: readonly PendingHandoff[] }
  /** Definite: the change cannot be made; `status` tells which kind of refusal. */
  | {
      readonly type: 'refused'
      readonly kind: 'unknown-group' | 'conflict' | 'bad-request'
      readonly detail: string
      readonly latest: number
      /** A recovery was rejected only because its group was alive a moment ago. */
      readonly isTransient?: boolean
    }
  | { readonly type: 'conditionFailed'; readonly latest: number }
  | { readonly type: 'requestMismatch' }
  | { readonly type: 'sessionExpired' }
  /** Definite: nothing was done here; `leader` is a replica id or null when unknown. */
  | { readonly type: 'notLeader'; readonly leader: number | null }
  | { readonly type: 'overloaded' }
  /** Indefinite: it may take effect yet; repeat with the same request number. */
  | { readonly type: 'unknown' }

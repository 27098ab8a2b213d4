// The messages by which shardmasters that lost their history rebuild it: they send a `survey`, and
// each group responds with a `groupReport`. The shardmasters may know no addresses, so a survey is
// always sent in response to a message from the group.

import { GROUPS_MAX, SHARDS_MAX } from '../../base/limits.ts'
import {
  described,
  flag,
  list,
  type MessageOf,
  message,
  nullable,
  object,
  oneOf,
  text,
  uint,
  type ValueOf,
} from '../../base/schema.ts'
import type { Config } from '../config/config.ts'
import { addresses, config, gid, words } from '../config/schema.ts'

/** The configuration number that the shardmasters of incarnation `by` are about to use. */
export type Reservation = { readonly num: number; readonly by: string }

export type ReportedShard = {
  readonly shard: number
  /**
   * `held`: the group has the whole shard. `frozen`: it was handed to `peer`, which may have
   * installed it. `awaited`: it is expected from `peer`. `gone`: the group no longer has it.
   */
  readonly state: 'held' | 'frozen' | 'awaited' | 'gone'
  /** The other group of the shard's move; 0 if there is none. */
  readonly peer: number
  /** The configuration that led to this state. */
  readonly config: number
  /** The configuration in which the group last installed the shard; 0: never. */
  readonly installed: number
  readonly keys: number
}

export type GroupReport = {
  /** The group's incarnation: see ../incarnations.ts. */
  readonly formation: string
  /** False if the group has no leader and a follower reports, so the report may be outdated. */
  readonly isLeader: boolean
  /** The group's cluster version. */
  readonly rules: number
  /** The adopted configuration, followed by the newest received one if that differs. */
  readonly configs: readonly Config[]
  /** The configuration that decided the group's last recovery; 0: none. */
  readonly recoveredIn: number
  /** The highest reservation that the group has logged. */
  readonly reservation: Reservation | null
  readonly shards: readonly ReportedShard[]
  /** Gid → base URLs, including groups that have left. */
  readonly servers: Config['groups']
}

const formation = text(200)
const reservation = nullable(object<Reservation>({ num: uint, by: formation }))

const reportedShard = object<ReportedShard>({
  shard: uint,
  state: oneOf('held', 'frozen', 'awaited', 'gone'),
  peer: gid,
  config: uint,
  installed: uint,
  keys: uint,
})

const plannedGroup = object({
  gid,
  state: oneOf('reported', 'leaderless', 'empty', 'silent'),
  config: nullable(uint),
  shards: described(uint, 'how many it holds, or is assumed to hold'),
})
export type PlannedGroup = ValueOf<typeof plannedGroup>

/** The preview of a rebuild. */
export const rebuildPlan = object({
  /** Why a rebuild is needed; null if no need is known so far. */
  need: described(
    nullable(oneOf('recovered', 'behind')),
    'recovered: by force; behind: a group knows a configuration that is missing here',
  ),
  isComplete: described(flag, 'false: groups are still reporting, ask again'),
  own: described(uint, 'the newest configuration of this shardmaster'),
  newest: described(uint, 'the newest configuration that anybody knows; later ones are lost'),
  next: described(uint, 'the number with which the history will continue'),
  // Generated clients have these members as optional ones.
  groups: list(described(plannedGroup, { required: [] }), 2 * GROUPS_MAX),
  absent: described(list(gid, 2 * GROUPS_MAX), 'groups that did not report'),
  unlocated: described(list(uint, SHARDS_MAX), 'shards that no reporting group holds'),
  moving: described(list(uint, SHARDS_MAX), 'shards whose unfinished move starts again'),
  warnings: list(words, 2 * GROUPS_MAX),
})
export type RebuildPlan = ValueOf<typeof rebuildPlan>

export const REBUILD_MESSAGES = {
  /**
   * To a group: log the reservation, and report. To another shardmaster: survey your pollers too.
   */
  survey: message({ reservation }),
  groupReport: message<GroupReport>(
    {
      formation,
      isLeader: flag,
      rules: uint,
      configs: list(config, 2),
      recoveredIn: uint,
      reservation,
      shards: list(reportedShard, SHARDS_MAX),
      servers: addresses,
    },
    ['survey'],
  ),
}

declare module '../../base/contract.ts' {
  interface Messages {
    readonly rebuild: MessageOf<typeof REBUILD_MESSAGES>
  }
}

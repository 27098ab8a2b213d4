// The limits of the fleet. Those that decide how a command is applied are in base/rules.ts.

export const NO_FLEET_YET = 'machines need cluster version 4: see shardctl upgrade'
export const NO_HIGH_GIDS_YET =
  'on machines, a group id above 99 needs cluster version 5: see shardctl upgrade'
export const NO_GROWTH_YET =
  'groups grow by themselves from cluster version 7 on: see shardctl upgrade, or use shardctl members add'
export const NO_SCHEDULE_YET =
  'the cluster backs itself up from cluster version 7 on: see shardctl upgrade, or use shardctl backup --follow'
export const NOT_SCHEDULED =
  'no backups are scheduled: run shardctl backup schedule s3://BUCKET/PATH'
export const NO_FREE_PORT =
  'all 99 ports for groups are taken: let a group leave, and wait until its replicas are deleted'

const DAY_MS = 86_400_000

/** Below a second, a single late report would start a repair. */
export const REPAIR_AFTER_MS_MIN = 1_000
export const REPAIR_AFTER_MS_MAX = 30 * DAY_MS
export const DRAIN_MS_MAX = 30 * DAY_MS

/** A host name with a port. */
export const MACHINE_NAME_CHARS_MAX = 260
export const ZONE_CHARS_MAX = 100
/** The replicas of one machine, including those that are stopped or set aside. */
export const MACHINE_REPLICAS_MAX = 400
/** The retired ids that an agent keeps for the shardmasters. Every report and order has them. */
export const RETIRED_IDS_MAX = 32

/** The fronts in an agent's orders, which are sent every second. */
export const FRONTS_LISTED_MAX = 50

/** Agents that report without being admitted. Beyond this, the one silent longest is forgotten. */
export const APPLICANTS_MAX = 1_000
/** An applicant that has been silent this long is forgotten, and its wait starts again. */
export const APPLICANT_SILENT_MS = 30_000

/** The history entries in a view of the fleet: by default, and at most. */
export const FLEET_HISTORY_DEFAULT = 20
export const FLEET_HISTORY_MAX = 1_000
/** Bounds the lists of a view, which hold a few entries for each machine or group. */
export const LISTED_MAX = 100_000

// The cluster versions, called *rules* in the code. A version fixes everything besides the log that
// decides how a command is applied and stored. Replicas on different releases must reach the same
// state, so a released row never changes, even if limits.ts does. Each release adds a row, and a
// group uses one row at a time.
// Below the floor no leader serves, so those rows have switches only for what applying a slot tests.

export type Rules = {
  readonly number: number
  /** The replies that a session keeps, in count and bytes. The newest is always kept. */
  readonly session: SessionBounds
  /** A session that is idle this long drops its replies, in ms of log time. */
  readonly sessionIdleMs: number
  /** A retired session is remembered this long after its last request. */
  readonly sessionForgetMs: number
  /** Sessions that one expiry command examines. */
  readonly sessionExpiryStep: number
  /** Keys that one step deletes after a shard is released. */
  readonly sweepKeys: number
  /** From this many keys on, a shard estimates its size from a sample instead of counting. */
  readonly exactKeys: number
  /** The largest group id. */
  readonly gidMax: number
  readonly groupsMax: number
  /** The most replicas in one group. */
  readonly groupServersMax: number
  /**
   * Sessions store the error text of a rejected configuration change, so that text is replicated
   * state and must not change.
   */
  readonly keepsRefusalWords: boolean
  /**
   * The source of a handoff keeps serving the shard during the copy, instead of freezing it first.
   */
  readonly servesWhileCopied: boolean
  /**
   * One configuration can move several shards, shards can be pinned to a group, and a group id that
   * has left may join again.
   */
  readonly movesMany: boolean
  /** Replicas may move to other addresses. */
  readonly changesAddresses: boolean
  /** Members of a group may change. */
  readonly changesMembers: boolean
  /** A group keeps a checksum of the outcomes of its writes. */
  readonly sumsOutcomes: boolean
  /** Expired keys that one command deletes. */
  readonly expiredKeys: number
  /** Keys that a transaction has locked do not count against `expiredKeys`. */
  readonly expirySkipsLocked: boolean
  /** Backups can be restored, and the shardmasters record when the last one was made. */
  readonly restores: boolean
  /** The history of configurations may continue after a gap: shardmaster/rebuild/. */
  readonly rebuildsHistory: boolean
  /**
   * A shard move can be cancelled, waits for a destination that is at an older version, and leaves
   * a routing hint at the previous owner.
   */
  readonly cancelsMoves: boolean
  /** The most valid tokens that the shardmasters hold; 0 if they manage no tokens. */
  readonly validTokensMax: number
  /** Beyond this many token entries, the oldest revoked and expired ones are forgotten. */
  readonly tokenEntriesKept: number
  /**
   * A configuration may set a floor for key versions (its epoch), and a group reconciles its shards
   * after a forced recovery (shardkv/recovery/).
   */
  readonly recovers: boolean
  /** The cluster has a random identity, which tells it from an earlier one of the same name. */
  readonly hasIdentity: boolean
  /** How many backup jobs the shardmasters keep separate deadlines for; 0 if all share one. */
  readonly backupJobsMax: number
  /** A machine can change its address. */
  readonly movesMachines: boolean
  /** A configuration that carries out an operator's order has that operator as its actor. */
  readonly namesOperators: boolean
  /** An add refuses a stored integer beyond ±(2^53 − 1), which it would round. */
  readonly addsExactly: boolean
  /**
   * The reply to a repeated write is marked as replayed from the session. This does not change the
   * log's format.
   */
  readonly marksReplays: boolean
  /** The result of an add, alone or in a transaction, includes the counter's remaining TTL. */
  readonly resultsHaveTtl: boolean
  /**
   * A transaction's failed check is reported even while its other keys are locked, and a waiting
   * transaction is woken instead of retried (shardkv/atomic/lock-queue.ts).
   */
  readonly wakesWaiters: boolean
  /** A touch does not wait for a transaction that only checks its key. */
  readonly touchPassesChecks: boolean
  /** The most machines in the registry (shardmaster/fleet/); 0 if there is none, and no seats. */
  readonly machinesMax: number
  /** Beyond this many retired machines, the registry forgets the oldest. */
  readonly retiredMachinesKept: number
  /** The entries of the fleet's history that the shardmasters keep. */
  readonly fleetHistoryKept: number
  /** The names of retired machines that stay barred (shardmaster/fleet/bars.ts); 0 if none does. */
  readonly barredMachinesKept: number
  /** How many of the balancer's defragmentations the shardmasters remember. */
  readonly defragsKept: number
  /** A touch can ask never to shorten its key's TTL. Locks over HTTP are renewed that way. */
  readonly extendsLeases: boolean
  /** Machines run groups with ids above 99, on recorded ports (shardmaster/fleet/ports.ts). */
  readonly recordsPorts: boolean
  /**
   * Moves take less CPU: one `sweep` may run several steps, the new keys of a copy are stored without
   * a look-up, and checksums read large values by words.
   */
  readonly movesInBulk: boolean
  /**
   * Members change while shards move: a group logs them ahead of the configurations that it has yet
   * to adopt (shardkv/config/members-config.ts), and may change them after it has left.
   */
  readonly separatesMembers: boolean
  /** Whether a machine's orders name the lost replicas that it is to get back. */
  readonly namesLostReplicas: boolean
  /** On how many machines the archive and the dashboard run. */
  readonly serviceCopies: number
  /**
   * A batch carries its proposer's ballot, and has no effect after a later leader's
   * (paxos/batch-order.ts).
   */
  readonly ordersBatches: boolean
  /** Shards may hold keyspaces (shardkv/keyspaces/), and take their epoch along when they move. */
  readonly hasKeyspaces: boolean
  /** The cost after which a slot starts no further call, and the measure of each kind of step. */
  readonly keyspaceWork: number
  /** A new keyspace's quota in bytes, and how long it keeps its history. */
  readonly keyspaceQuota: number
  readonly keyspaceRetentionMs: number
  /** After an election, a lease has its TTL to be renewed, but at most this long. */
  readonly leaseGraceMs: number
  /** The registry records which groups grow to three replicas (shardmaster/fleet/growth.ts). */
  readonly growsGroups: boolean
  /** A move delays a lease's end by its pause, and begins no grace period (handoff/grace-periods.ts). */
  readonly movesAddOnlyPause: boolean
  /** A loss of writes by a rollback raises the epoch (shardmaster/recovery/rollback.ts). */
  readonly recordsRollbacks: boolean
  /** Agents keep `repair after` and the balancer's settings (shardmaster/fleet/preferences.ts). */
  readonly keepsPreferences: boolean
  /** A load that replaces a keyspace keeps its leases and their keys, and serves their renewals. */
  readonly loadsKeepLeases: boolean
  /** Keyspaces take longer keys, and each may raise its limits (shardkv/keyspaces/limits.ts). */
  readonly raisesKeyspaceLimits: boolean
  /** A new keyspace keeps history beyond its retention (shardkv/keyspaces/long-history.ts). */
  readonly keepsLongHistory: boolean
  /** A transaction's comparisons, deletes and reads may take several steps (keyspaces/txn.ts). */
  readonly slicesTxns: boolean
  /** A large delete leaves a tombstone, and the index rows as they are (keyspaces/tombstones.ts). */
  readonly hasTombstones: boolean
  /**
   * An index row has the size of its key's newest change, and the positions of earlier ones. A put
   * has the size of the change that it replaces.
   */
  readonly hasIndexHints: boolean
  /** A leader acknowledges most renewals of leases before it logs them (keyspaces/renewals.ts). */
  readonly defersRenewals: boolean
  /** In key history, a change of a keyspace's key also stands for the one row before it. */
  readonly joinsRowReports: boolean
  /** A token may have permissions, and the shardmasters keep limits (tenant-limits.ts). */
  readonly hasPermissions: boolean
  /** The cluster runs a continuous backup by itself (shardmaster/fleet/backup-schedule.ts). */
  readonly schedulesBackups: boolean
}

export type SessionBounds = { readonly replies: number; readonly bytes: number }

const VERSION_0 = {
  number: 0,
  session: { replies: 1_064, bytes: 4 * 1024 * 1024 },
  sessionIdleMs: 3_600_000,
  sessionForgetMs: 604_800_000,
  sessionExpiryStep: 1_000,
  sweepKeys: 1_000,
  exactKeys: 8_192,
  gidMax: 2 ** 31 - 1,
  groupsMax: 10_000,
  groupServersMax: 9,
  keepsRefusalWords: true,
  servesWhileCopied: false,
  movesMany: false,
  changesAddresses: false,
  changesMembers: false,
  sumsOutcomes: false,
  expiredKeys: 1_000,
  expirySkipsLocked: false,
  restores: false,
  rebuildsHistory: false,
  cancelsMoves: false,
  validTokensMax: 0,
  tokenEntriesKept: 0,
  recovers: false,
  hasIdentity: false,
  backupJobsMax: 0,
  movesMachines: false,
  namesOperators: false,
  addsExactly: false,
  marksReplays: false,
  resultsHaveTtl: false,
  wakesWaiters: false,
  touchPassesChecks: false,
  machinesMax: 0,
  retiredMachinesKept: 0,
  fleetHistoryKept: 0,
  barredMachinesKept: 0,
  defragsKept: 0,
  extendsLeases: false,
  recordsPorts: false,
  movesInBulk: false,
  separatesMembers: false,
  namesLostReplicas: false,
  serviceCopies: 1,
  ordersBatches: false,
  hasKeyspaces: false,
  keyspaceWork: 12_000,
  keyspaceQuota: 2 * 1024 ** 3,
  keyspaceRetentionMs: 3_600_000,
  leaseGraceMs: 60_000,
  growsGroups: false,
  movesAddOnlyPause: false,
  recordsRollbacks: false,
  keepsPreferences: false,
  loadsKeepLeases: false,
  raisesKeyspaceLimits: false,
  keepsLongHistory: false,
  slicesTxns: false,
  hasTombstones: false,
  hasIndexHints: false,
  defersRenewals: false,
  joinsRowReports: false,
  hasPermissions: false,
  schedulesBackups: false,
} as const

const VERSION_1 = {
  ...VERSION_0,
  number: 1,
  sweepKeys: 200,
  keepsRefusalWords: false,
  servesWhileCopied: true,
  movesMany: true,
  changesAddresses: true,
  changesMembers: true,
  sumsOutcomes: true,
} as const

/** Its commands, for TTLs and transactions, occur in no earlier log, and so need no switch. */
const VERSION_2 = { ...VERSION_1, number: 2 } as const

const VERSION_3 = {
  ...VERSION_2,
  number: 3,
  expirySkipsLocked: true,
  restores: true,
  rebuildsHistory: true,
  cancelsMoves: true,
  validTokensMax: 1_000,
  tokenEntriesKept: 5_000,
  recovers: true,
} as const

const VERSION_4 = {
  ...VERSION_3,
  number: 4,
  hasIdentity: true,
  backupJobsMax: 32,
  addsExactly: true,
  marksReplays: true,
  resultsHaveTtl: true,
  wakesWaiters: true,
  touchPassesChecks: true,
  machinesMax: 1_000,
  retiredMachinesKept: 100,
  fleetHistoryKept: 1_000,
} as const

const VERSION_5 = {
  ...VERSION_4,
  number: 5,
  barredMachinesKept: 1_000,
  defragsKept: 1_000,
  extendsLeases: true,
  recordsPorts: true,
  movesInBulk: true,
  separatesMembers: true,
  namesLostReplicas: true,
  serviceCopies: 2,
} as const

const VERSION_6 = {
  ...VERSION_5,
  number: 6,
  ordersBatches: true,
  movesMachines: true,
  namesOperators: true,
  hasKeyspaces: true,
} as const

const VERSION_7 = {
  ...VERSION_6,
  number: 7,
  growsGroups: true,
  movesAddOnlyPause: true,
  recordsRollbacks: true,
  keepsPreferences: true,
  loadsKeepLeases: true,
  raisesKeyspaceLimits: true,
  keepsLongHistory: true,
  slicesTxns: true,
  hasTombstones: true,
  hasIndexHints: true,
  defersRenewals: true,
  joinsRowReports: true,
  hasPermissions: true,
  schedulesBackups: true,
} as const

/**
 * The rules of each cluster version, indexed by version. Version 0 was released with commit
 * 5bd4582, 1 and 2 with fa4d86b, 3 with 78150234, 4 with 5b299278, 5 with a3bfd334, and 6 with
 * 4c12b669. Version 7 may still change.
 */
export const RULES = [
  VERSION_0,
  VERSION_1,
  VERSION_2,
  VERSION_3,
  VERSION_4,
  VERSION_5,
  VERSION_6,
  VERSION_7,
] as const satisfies readonly Rules[]

/**
 * The lowest cluster version at which a group serves. Below it a group only applies its log, and
 * raises itself (replica/floor.ts).
 */
export const FLOOR_VERSION = 6

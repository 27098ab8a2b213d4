// What an agent reports to the shardmasters, and the orders that it gets in response.

import { GROUP_SERVERS_MAX } from '../../base/limits.ts'
import {
  described,
  flag,
  integer,
  list,
  mapping,
  measured,
  nullable,
  object,
  oneOf,
  opaque,
  optional,
  text,
  uint,
  union,
  type ValueOf,
  variant,
} from '../../base/schema.ts'
import type { ReplicaStatus } from '../../base/status.ts'
import { servers, words } from '../config/schema.ts'
import { backupStanding } from './backup-schedule.ts'
import { FRONTS_LISTED_MAX, LISTED_MAX, MACHINE_REPLICAS_MAX, RETIRED_IDS_MAX } from './limits.ts'
import { GROUP_PORTS } from './ports.ts'
import { preferences } from './preferences.ts'
import {
  addressFields,
  anyGid,
  machineId,
  machineName,
  machineRecord,
  placeFields,
  replicaId,
  SERVICES,
  type Service,
  service,
  services,
} from './registry.ts'

export const REPORT_EVERY_MS = 1_000
/** How many other machines an agent connects to, in turn. */
export const PROBED_MACHINES = 3
/** An agent may list a replica as `unreached` for this long after it has come back. */
export const UNREACHED_STALE_MS = 25_000

const member = object<ReplicaStatus['members'][number]>({
  replica: uint,
  incarnation: text(200),
  lagSlots: nullable(measured),
  silentMicros: nullable(measured),
})

/** The part of a replica's status that the controller needs. */
const observation = object({
  incarnation: text(200),
  role: oneOf('forming', 'stranger', 'follower', 'candidate', 'leader'),
  formation: nullable(text(1_000)),
  members: list(member, 2 * GROUP_SERVERS_MAX),
  /** The number of its newest configuration; null before the first. */
  config: nullable(measured),
  /** The configuration whose seats and addresses are in effect; missing if that is `config`. */
  membersConfig: optional(uint),
  clusterVersion: uint,
  decided: uint,
  /** The last slot that is flushed to its store. */
  durable: uint,
  /** The size of its shards. */
  bytes: measured,
  /** The bytes of a snapshot or a copy of a store that it has received so far. */
  receivedBytes: measured,
  /** It holds no shard, no frozen or kept copy, and no undecided transaction. */
  isEmpty: flag,
  /** It serves nothing until an operator has recovered its group. */
  needsRecovery: flag,
})
export type ReplicaObservation = ValueOf<typeof observation>

/** What a restart cannot cure: a port in use, I/O errors, or a read-only file system. */
export const OBSTACLES = ['port', 'io', 'read-only'] as const
export type Obstacle = (typeof OBSTACLES)[number]

const obstacle = optional(oneOf(...OBSTACLES))
const serviceUrls = optional(list(words, LISTED_MAX))
export const retiredIds = list(machineId, RETIRED_IDS_MAX)

/** A replica that has a process or a directory on the machine. */
const reportedReplica = object({
  gid: anyGid,
  replica: replicaId,
  since: uint,
  state: oneOf('running', 'stopped', 'set-aside'),
  /** Falls to 0 after 15 minutes without one. */
  uncleanExits: uint,
  /** The cause of its last exit, until it runs steadily again. */
  obstacle,
  /** Null unless the process has responded since the previous report. */
  observed: nullable(observation),
})
export type ReportedReplica = ValueOf<typeof reportedReplica>

const reportedService = object({
  service,
  isRunning: flag,
  uncleanExits: uint,
  obstacle,
  /** The base URLs of the service's other copies whose whole history it has. Absent means none. */
  copiedFrom: serviceUrls,
})
export type ReportedService = ValueOf<typeof reportedService>

const reportedFront = object({
  isServing: flag,
  /** It has started, but does not answer its agent. */
  isSilent: optional(flag),
  uncleanExits: uint,
  obstacle,
})
export type ReportedFront = ValueOf<typeof reportedFront>

/** Where a service tells its agent its `copiedFrom`. */
export const COPIES_PATH = '/v1/copies'
export const copies = object({ copiedFrom: list(words, LISTED_MAX) })

/** The base URL of each service's longest-serving copy and, if it has several, of all of them. */
const locatedServices = object({
  archive: nullable(words),
  dashboard: nullable(words),
  archives: serviceUrls,
  dashboards: serviceUrls,
})
export type ServiceUrls = ValueOf<typeof locatedServices>

/** The base URLs of a service's copies, the longest-serving first. */
export function urlsOf(services: ServiceUrls, service: Service): readonly string[] {
  return services[`${service}s`] ?? [services[service] ?? []].flat()
}

/** `founders`: the group's base URLs by replica id. */
const founder = object({ gid: integer(0, GROUP_PORTS), replica: replicaId, founders: servers })

/** A machine's orders until it is admitted. They come from its founding, or from an adopted folder. */
export const firstStart = object({
  /** Started without admission. */
  replicas: list(founder, GROUP_PORTS + 1),
  services,
  /** The name of the machine that this one replaces, which may be its own. */
  replaces: nullable(machineName),
})
export type FirstStart = ValueOf<typeof firstStart>

export const RELAY_RESULTS = ['passed', 'refused', 'failed'] as const
/** The requests that an API port was asked to relay since it opened. */
const relayCounts = object({ passed: measured, refused: measured, failed: measured })
export type RelayCounts = ValueOf<typeof relayCounts>

/** The fields of a report that the fleet's view shows. */
export const conditionFields = {
  replicas: list(reportedReplica, MACHINE_REPLICAS_MAX),
  services: list(reportedService, SERVICES.length),
  /** Absent unless the machine should run one, which its agent decides. */
  front: optional(reportedFront),
  /** Absent unless its orders have a schedule of backups that is not paused. */
  backup: optional(backupStanding),
  freeBytes: measured,
  totalBytes: measured,
  /** The directories in `data/kept/`, which only an operator deletes. Absent means none. */
  keptDirectories: optional(uint),
  /** The machine does not serve its API port. Absent means that it does. */
  isApiPortClosed: optional(flag),
  /** For how long its probe for rollouts has failed. Absent while it is ready. */
  unreadyMs: optional(uint),
  /** An operator has waived something that this probe waits for. */
  isOverridden: optional(flag),
  /** A served machine cannot use its latest secret or certificate, and keeps the previous ones. */
  hasStaleCredentials: optional(flag),
  /** A write to its data disk has waited for seconds, and still does. */
  isDiskStalled: optional(flag),
  /** Absent until its API port is asked to relay. */
  relayed: optional(relayCounts),
  /** Base URLs of other machines' replicas to which it cannot open a connection. Absent if none. */
  unreached: optional(list(words, PROBED_MACHINES)),
  /** The id under which the agent has run until a volume was mounted over its data folder. */
  hiddenId: optional(machineId),
  /** When its certificate expires, in ms since 1970. */
  certificateEnd: measured,
  version: text(100),
}

/** The fields of a report that a new record is made from. */
export const applicationFields = {
  ...addressFields,
  id: machineId,
  isFilled: flag,
  /** Sent until the machine is admitted. */
  firstStart: nullable(firstStart),
}

/** `boot` is random for each start of the agent, which tells it from a copy of its folder. */
const identityFields = { name: machineName, id: machineId, boot: text(64) }

export const machineReport = object({
  ...applicationFields,
  ...conditionFields,
  ...identityFields,
  /** The record in its last orders, from which shardmasters that have lost data learn it back. */
  record: nullable(machineRecord),
  /** The retired ids in its last orders, for the same purpose. */
  retired: retiredIds,
  /** The preferences in its last orders, for the same purpose. */
  preferences: optional(preferences),
  /** Its former addresses, until its orders have the new one (agent-move.ts). */
  movedFrom: optional(list(object(placeFields), LISTED_MAX)),
  wallMs: measured,
})
export type MachineReport = ValueOf<typeof machineReport>

/** All that an agent needs to run its machine. It keeps the last one on disk. */
export const assignment = object({
  record: machineRecord,
  /** Base URLs by replica id of the shardmasters and of each group in `record`, by gid. */
  groups: mapping(/^\d{1,10}$/, servers),
  services: locatedServices,
  /** The most recently retired ids. */
  retired: retiredIds,
  /** Absent while they have their defaults, and below cluster version 7. */
  preferences: optional(preferences),
  /** The machine runs the backup in `preferences`. Absent means that it does not. */
  runsBackup: optional(flag),
  /** The groups that have yet to replace a replica of its former disk. Absent if there are none. */
  awaited: optional(list(anyGid, LISTED_MAX)),
  /** The base URLs of the machines' fronts. Only for a machine that has reported one. */
  fronts: optional(list(words, FRONTS_LISTED_MAX)),
})
export type Assignment = ValueOf<typeof assignment>

/** One sentence, which names what to do. */
const reason = described(words, 'why the machine is waiting or refused')

/** The orders that reach an agent. */
export const SENT_ORDERS = {
  assigned: variant({
    assignment: described(
      opaque(assignment),
      "the machine's record, and the addresses of groups and services",
    ),
  }),
  /** Not admitted yet. The agent goes on as if no shardmaster had responded. */
  waiting: variant({ reason }),
  /** Retired, or another agent responds at its address. The agent stops all and deletes nothing. */
  refused: variant({ reason }),
}

export const orders = union('type', {
  ...SENT_ORDERS,
  /** The shardmaster must reach this very agent at its address, and repeat the request. */
  unverified: variant({}),
})
export type Orders = ValueOf<typeof orders>

/** What an agent responds to `GET /v1/agent`. */
export const agentIdentity = object(identityFields)
export type AgentIdentity = ValueOf<typeof agentIdentity>

/** What a shardmaster has found at the address in a report, after the response `unverified`. */
export const verification = union('type', {
  reached: variant(identityFields),
  failed: variant({ cause: words }),
})
export type Verification = ValueOf<typeof verification>

/** The leader's soft state about a machine. Times are µs of its monotonic clock. */
export type Contact = { readonly report: MachineReport; readonly at: number }

// The schemas of the fleet's types, for peer messages, the log, the store, HTTP and clients.

import { DecodeError } from '../../base/bytes.ts'
import { GID_MAX, GROUP_SERVERS_MAX } from '../../base/limits.ts'
import {
  flag,
  integer,
  list,
  mapping,
  measured,
  nullable,
  object,
  oneOf,
  optional,
  type Schema,
  text,
  uint,
  union,
  variant,
} from '../../base/schema.ts'
import { BALANCER_STATES, type BalancerView } from '../balancer/settings.ts'
import { gid, servers, shardMoves, words } from '../config/schema.ts'
import {
  APPLICANTS_MAX,
  FLEET_HISTORY_MAX,
  MACHINE_NAME_CHARS_MAX,
  MACHINE_REPLICAS_MAX,
  RETIRED_IDS_MAX,
  ZONE_CHARS_MAX,
} from './limits.ts'
import { GROUP_PORTS } from './ports.ts'
import { type AssignedReplica, type Bar, type MachineRecord, SERVICES } from './registry.ts'
import type {
  AgentIdentity,
  Assignment,
  FirstStart,
  MachineReport,
  Orders,
  RelayCounts,
  ReplicaObservation,
  ReportedReplica,
  ReportedService,
  Verification,
} from './report.ts'
import { OBSTACLES } from './report.ts'
import {
  type ActionResult,
  type FleetAction,
  type HistoryEntry,
  PURPOSES,
  type ReasonedStep,
  type Step,
} from './step.ts'
import type { Applicant, FleetView, MachineView, Work } from './view.ts'

/** Bounds the lists of a view, which hold a few entries for each machine or group. */
const LISTED_MAX = 100_000

export const machineId = text(16, /^[\da-f]{16}$/)
const name = text(MACHINE_NAME_CHARS_MAX, /^[^\s\p{Cc}]+$/u)
const boot = text(64)
const service = oneOf(...SERVICES)
const services = list(service, SERVICES.length)
const serviceUrls = optional(list(words, LISTED_MAX))
const purpose = oneOf(...PURPOSES)
const anyGid = integer(0, GID_MAX)
const replicaId = integer(0, GROUP_SERVERS_MAX - 1)
const seats = list(text(16), GROUP_SERVERS_MAX)
export const retiredIds = list(machineId, RETIRED_IDS_MAX)

const addressFields = {
  name,
  host: text(253),
  basePort: integer(1, 65_535),
  zone: text(ZONE_CHARS_MAX, /^\P{Cc}*$/u),
}

const entryShape = object<AssignedReplica>({
  gid: anyGid,
  replica: replicaId,
  since: uint,
  order: oneOf('run', 'stop', 'delete'),
  founders: nullable(servers),
  portIndex: optional(integer(1, GROUP_PORTS)),
})
const assignedReplica: Schema<AssignedReplica> = {
  ...entryShape,
  decode(raw, from) {
    const entry = entryShape.decode(raw, from)
    const isHigh = entry.gid > GROUP_PORTS
    if (isHigh === (entry.portIndex !== undefined)) return entry
    throw new DecodeError(`exactly the groups above ${GROUP_PORTS} have a port index`)
  },
}

const recordFields = {
  ...addressFields,
  id: machineId,
  state: oneOf('active', 'decommissioning', 'retired'),
  isFilled: flag,
  successor: nullable(machineId),
  drainedUntil: uint,
  replicas: list(assignedReplica, MACHINE_REPLICAS_MAX),
  services,
  epoch: uint,
  revision: uint,
}
export const machineRecord = object<MachineRecord>(recordFields)

const observation = object<ReplicaObservation>({
  incarnation: text(200),
  role: oneOf('forming', 'stranger', 'follower', 'candidate', 'leader'),
  formation: nullable(text(1_000)),
  members: list(
    object<ReplicaObservation['members'][number]>({
      replica: uint,
      incarnation: text(200),
      lagSlots: nullable(measured),
      silentMicros: nullable(measured),
    }),
    2 * GROUP_SERVERS_MAX,
  ),
  config: nullable(measured),
  membersConfig: optional(uint),
  clusterVersion: uint,
  decided: uint,
  durable: uint,
  bytes: measured,
  receivedBytes: measured,
  isEmpty: flag,
  needsRecovery: flag,
})

export const firstStart = object<FirstStart>({
  replicas: list(
    object<FirstStart['replicas'][number]>({
      gid: integer(0, GROUP_PORTS),
      replica: replicaId,
      founders: servers,
    }),
    GROUP_PORTS + 1,
  ),
  services,
  replaces: nullable(name),
})

const obstacle = optional(oneOf(...OBSTACLES))

const conditionFields = {
  replicas: list(
    object<ReportedReplica>({
      gid: anyGid,
      replica: replicaId,
      since: uint,
      state: oneOf('running', 'stopped', 'set-aside'),
      uncleanExits: uint,
      obstacle,
      observed: nullable(observation),
    }),
    MACHINE_REPLICAS_MAX,
  ),
  services: list(
    object<ReportedService>({
      service,
      isRunning: flag,
      uncleanExits: uint,
      obstacle,
      copiedFrom: serviceUrls,
    }),
    SERVICES.length,
  ),
  freeBytes: measured,
  totalBytes: measured,
  keptDirectories: optional(uint),
  isApiPortClosed: optional(flag),
  unreadyMs: optional(uint),
  isOverridden: optional(flag),
  hasStaleCredentials: optional(flag),
  relayed: optional(object<RelayCounts>({ passed: measured, refused: measured, failed: measured })),
  certificateEnd: measured,
  version: text(100),
}

/** The fields of a report that a new record is made from. */
export const applicationFields = {
  ...addressFields,
  id: machineId,
  isFilled: flag,
  firstStart: nullable(firstStart),
}

export const machineReport = object<MachineReport>({
  ...applicationFields,
  ...conditionFields,
  boot,
  record: nullable(machineRecord),
  retired: retiredIds,
  wallMs: measured,
})

const identityFields = { name, id: machineId, boot }
export const agentIdentity = object<AgentIdentity>(identityFields)
export const verification = union<Verification, 'type'>('type', {
  reached: variant(identityFields),
  failed: variant({ cause: words }),
})

export const assignment = object<Assignment>({
  record: machineRecord,
  groups: mapping(/^\d{1,10}$/, servers),
  services: object<Assignment['services']>({
    archive: nullable(words),
    dashboard: nullable(words),
    archives: serviceUrls,
    dashboards: serviceUrls,
  }),
  retired: retiredIds,
  awaited: optional(list(anyGid, LISTED_MAX)),
})

export const orders = union<Orders, 'type'>('type', {
  assigned: variant({ assignment }),
  unverified: variant({}),
  waiting: variant({ reason: words }),
  refused: variant({ reason: words }),
})

const entry = variant({ machine: machineId, gid, since: uint })
const step = union<Step, 'op'>('op', {
  place: variant({ gid, servers, seats }),
  found: variant({ gid, seats }),
  join: variant({ gid, servers, seats }),
  stop: entry,
  delete: entry,
  forget: entry,
  serve: variant({ service, machine: machineId, keeps: optional(list(machineId, LISTED_MAX)) }),
  retire: variant({ machine: machineId }),
  move: variant({ moves: shardMoves }),
  defrag: variant({ gid, replica: replicaId }),
  note: variant({}),
} as never)
export const reasonedSteps = list(
  object<ReasonedStep>({ step, purpose, reason: words }),
  LISTED_MAX,
)

export const fleetAction = union<FleetAction, 'op'>('op', {
  pause: variant({}),
  resume: variant({}),
  repairAfter: variant({ ms: uint }),
  balancer: variant({ isOn: flag, holdMs: optional(nullable(uint)) }),
  drain: variant({ name: words, forMs: uint }),
  decommission: variant({ name: words }),
  recommission: variant({ name: words }),
  readmit: variant({ name: words }),
  admit: variant({ name: words }),
  addGroup: variant({ gid: nullable(uint), size: nullable(uint) }),
  refoundGroup: variant({ gid: uint }),
})

export const actionResult = object<ActionResult>({
  effects: list(words, LISTED_MAX),
  warnings: list(words, LISTED_MAX),
  gid: nullable(gid),
})

export const historyEntry = object<HistoryEntry>({
  revision: uint,
  slot: uint,
  at: uint,
  // Any word: a client must be able to show the steps of a later release.
  op: text(40) as Schema<HistoryEntry['op']>,
  purpose: nullable(purpose),
  actor: words,
  reason: words,
})

export const bars = list(object<Bar>({ name: words, host: words }), LISTED_MAX)

export const fleetView = object<FleetView>({
  standstill: nullable(words),
  work: list(
    object<Work>({
      purpose,
      state: oneOf('running', 'waiting', 'blocked'),
      gid: nullable(gid),
      reason: words,
    }),
    LISTED_MAX,
  ),
  revision: uint,
  repairAfterMs: uint,
  pausedBy: nullable(words),
  machines: list(
    object<MachineView>({
      ...recordFields,
      silentMs: measured,
      last: nullable(
        object<NonNullable<MachineView['last']>>({ ...conditionFields, clockOffsetMs: measured }),
      ),
    }),
    LISTED_MAX,
  ),
  lastGid: uint,
  applicants: list(
    object<Applicant>({ name, id: machineId, state: oneOf('waiting', 'refused'), reason: words }),
    APPLICANTS_MAX,
  ),
  history: list(historyEntry, FLEET_HISTORY_MAX),
  barred: optional(bars),
  balancer: optional(
    object<BalancerView>({
      isOn: flag,
      holdMs: uint,
      state: oneOf(...BALANCER_STATES),
      reason: words,
      bytesSkew: measured,
      loadSkew: measured,
      reclaimableBytes: measured,
    }),
  ),
})

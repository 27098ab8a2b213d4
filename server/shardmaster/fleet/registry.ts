// The machines of a cluster, as the shardmasters' log keeps them from cluster version 4 on. Start
// here to read this folder.
//
//   agent ── report, every second ──▶ shardmasters' leader ──▶ controller
//         ◀── orders ───────────────  registry ◀── steps, through the log ──┘
//
// The registry lies outside the configurations, which name only the machine of each seat. Which
// machines respond is the leader's soft state, and never enters the log.

import { DecodeError } from '../../base/bytes.ts'
import { GID_MAX, GROUP_SERVERS_MAX } from '../../base/limits.ts'
import {
  described,
  flag,
  integer,
  list,
  nullable,
  type ObjectOf,
  object,
  oneOf,
  optional,
  type Schema,
  text,
  uint,
  type ValueOf,
} from '../../base/schema.ts'
import { servers, words } from '../config/schema.ts'
import {
  LISTED_MAX,
  MACHINE_NAME_CHARS_MAX,
  MACHINE_REPLICAS_MAX,
  ZONE_CHARS_MAX,
} from './limits.ts'
import { GROUP_PORTS } from './ports.ts'

export const SERVICES = ['archive', 'dashboard'] as const
export type Service = (typeof SERVICES)[number]

export const service = oneOf(...SERVICES)
export const services = list(service, SERVICES.length)
export const machineId = text(16, /^[\da-f]{16}$/)
export const machineName = text(MACHINE_NAME_CHARS_MAX, /^[^\s\p{Cc}]+$/u)
export const anyGid = integer(0, GID_MAX)
export const replicaId = integer(0, GROUP_SERVERS_MAX - 1)

/** Where a machine is. Its folder holds this. */
export const addressFields = {
  /** What operators call it. The host, unless several machines share one. */
  name: machineName,
  /** A host name or an IP address, without brackets. */
  host: text(253),
  /** All of its ports derive from this one (ports.ts). */
  basePort: integer(1, 65_535),
  /** Machines that may fail together share a zone. '' if none was given. */
  zone: text(ZONE_CHARS_MAX, /^\P{Cc}*$/u),
}
export type MachineAddress = ObjectOf<typeof addressFields>
export const placeFields = { host: addressFields.host, basePort: addressFields.basePort }

/**
 * A replica on a machine. Absence is never an order: an entry goes from `run` through `stop` to
 * `delete`, and leaves the registry once the agent has reported that its data is gone.
 */
const entry = object({
  /** 0 is the shardmaster group. */
  gid: anyGid,
  replica: replicaId,
  /**
   * 0 for a replica from the machine's first start. With `gid` it identifies the directory, since a
   * group may come back to a machine.
   */
  since: described(uint, 'the revision of its assignment'),
  /** `stop` also sets the directory aside. A machine has at most one `run` entry per group. */
  order: oneOf('run', 'stop', 'delete'),
  founders: described(nullable(servers), 'base URLs of a group that has not joined yet'),
  portIndex: optional(
    described(integer(1, GROUP_PORTS), 'for a gid above 99: its port is basePort + 100 + this'),
  ),
})
export type AssignedReplica = ValueOf<typeof entry>

const assignedReplica: Schema<AssignedReplica> = {
  ...entry,
  decode(raw, from) {
    const found = entry.decode(raw, from)
    const isHigh = found.gid > GROUP_PORTS
    if (isHigh === (found.portIndex !== undefined)) return found
    throw new DecodeError(`exactly the groups above ${GROUP_PORTS} have a port index`)
  },
}

export const recordFields = {
  ...addressFields,
  /** A machine that has lost its disk gets a second record under the same name. */
  id: described(machineId, 'random, and kept with its data; a new disk gets a new id'),
  state: oneOf('active', 'decommissioning', 'retired'),
  /** Repair uses any machine. */
  isFilled: described(flag, 'the controller moves replicas here to spread and even out'),
  successor: described(nullable(machineId), 'the id of the machine that replaces it'),
  /** Repair leaves its replicas alone until then. */
  drainedUntil: described(uint, 'ms since 1970; 0: not drained'),
  replicas: list(assignedReplica, MACHINE_REPLICAS_MAX),
  services,
  /** The configuration's epoch and the registry's revision at its last change. The newest wins. */
  epoch: uint,
  revision: uint,
}
export const machineRecord = object(recordFields)
export type MachineRecord = ValueOf<typeof machineRecord>

/** The machines that may not join under a new id (bars.ts). */
export const bars = list(object({ name: words, host: words }), LISTED_MAX)
export type Bar = ValueOf<typeof bars>[number]

export type Registry = {
  /** Rises with every change. */
  readonly revision: number
  /** Ordered by id. */
  readonly machines: readonly MachineRecord[]
  readonly repairAfterMs: number
  /** Who or what has paused the controller, as a phrase; null while it runs. */
  readonly pausedBy: string | null
  /** The highest group id that was ever assigned. Group ids are not used twice. */
  readonly lastGid: number
}

export const REPAIR_AFTER_MS = 300_000

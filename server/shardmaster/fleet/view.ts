// The fleet as `GET /v1/machines` shows it, for shardctl, the dashboard and the metrics.

import {
  described,
  flag,
  list,
  measured,
  nullable,
  object,
  oneOf,
  opaque,
  optional,
  uint,
  type ValueOf,
} from '../../base/schema.ts'
import { balancerView } from '../balancer/settings.ts'
import { gid, words } from '../config/schema.ts'
import { backupPlan } from './backup-schedule.ts'
import { growth } from './growth.ts'
import { APPLICANTS_MAX, FLEET_HISTORY_MAX, LISTED_MAX } from './limits.ts'
import { bars, machineId, machineName, recordFields } from './registry.ts'
import { conditionFields } from './report.ts'
import { historyEntry, purpose } from './step.ts'

/** A machine that has not reported for this long counts as silent. */
export const MACHINE_SILENT_MS = 5_000

const lastReport = {
  ...conditionFields,
  /** How far its clock is ahead of the leader's. */
  clockOffsetMs: measured,
  /** It or one of its replicas has responded only briefly, so others' `unreached` may be stale. */
  hasJustReturned: optional(flag),
}

const machineView = object({
  ...recordFields,
  silentMs: described(measured, {
    type: 'integer',
    description: "since its last report, or since the leader's election",
  }),
  /** Null if it has not reported to this leader. */
  last: described(
    nullable(opaque(object(lastReport))),
    `from its last report: ${Object.keys(lastReport).join(', ')}`,
  ),
})
export type MachineView = ValueOf<typeof machineView>

/** An agent that reports and is not admitted: a new disk, a stray copy, or a retired machine. */
const applicant = object({
  name: machineName,
  id: machineId,
  state: oneOf('waiting', 'refused'),
  reason: words,
})
export type Applicant = ValueOf<typeof applicant>

/** Work that the controller has begun, waits for, or cannot do. `reason` is one sentence. */
const work = object({
  purpose,
  /** `blocked` needs an operator. */
  state: oneOf('running', 'waiting', 'blocked'),
  gid: nullable(gid),
  reason: words,
})
export type Work = ValueOf<typeof work>

export const fleetView = object({
  revision: uint,
  repairAfterMs: uint,
  pausedBy: nullable(words),
  /** The highest group id that was ever assigned. */
  lastGid: uint,
  standstill: described(nullable(words), 'why the controller moves nothing'),
  work: described(list(work, LISTED_MAX), 'empty while the controller is at rest'),
  /** Ordered by name. Empty in a cluster without agents. */
  machines: list(machineView, LISTED_MAX),
  applicants: described(list(applicant, APPLICANTS_MAX), 'agents that report, and get no orders'),
  history: described(list(historyEntry, FLEET_HISTORY_MAX), 'newest first'),
  /** The machines that join again only after `admit`. Absent if there are none. */
  barred: optional(bars),
  growth: optional(described(growth, 'by gid: whether a small group grows to three replicas')),
  backup: optional(described(backupPlan, 'the scheduled backup')),
  backupHost: optional(described(machineId, 'the id of the machine that runs it')),
  /** Also absent in the view of a shardmaster that does not lead. */
  balancer: optional(described(balancerView, 'from cluster version 5 on')),
})
export type FleetView = ValueOf<typeof fleetView>
export type ControllerStatus = Pick<FleetView, 'standstill' | 'work'>

/** Without this header, shardmasters of release 0.6.0 omit the groups above 99 from `replicas`. */
export const GROUP_IDS_HEADER = 'shardglass-group-ids'

export function isSilent({ silentMs }: MachineView): boolean {
  return silentMs >= MACHINE_SILENT_MS
}

/** ms until the repair of a silent machine is due; null if it responds, or runs nothing. */
export function repairDelayMs(
  machine: MachineView,
  { repairAfterMs }: Pick<FleetView, 'repairAfterMs'>,
  wallMs: number,
): number | null {
  const { replicas, services, silentMs, drainedUntil } = machine
  const isUsed = services.length > 0 || replicas.some(({ order }) => order === 'run')
  if (!isUsed || !isSilent(machine)) return null
  return Math.max(0, repairAfterMs - silentMs, drainedUntil - wallMs)
}

/** How many of the machine's replicas have nowhere to go: every available machine runs their group. */
export function strandedReplicas(
  machine: MachineView,
  { machines }: Pick<FleetView, 'machines'>,
  wallMs: number,
): number {
  const running = ({ replicas }: MachineView) => replicas.filter(({ order }) => order === 'run')
  const available = machines.filter(
    one => one.state === 'active' && !isSilent(one) && one.drainedUntil <= wallMs,
  )
  return running(machine).filter(({ gid }) =>
    available.every(other => running(other).some(entry => entry.gid === gid)),
  ).length
}

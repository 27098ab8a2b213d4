// The fleet as `GET /v1/machines` shows it, for shardctl, the dashboard and the metrics.

import type { BalancerView } from '../balancer/settings.ts'
import { GROUP_PORTS } from './ports.ts'
import type { Bar, MachineRecord } from './registry.ts'
import type { MachineReport } from './report.ts'
import type { HistoryEntry, Purpose } from './step.ts'

/** A machine that has not reported for this long counts as silent. */
export const MACHINE_SILENT_MS = 5_000

export type MachineView = MachineRecord & {
  /** ms since its last report, or since the leader's election if there was none. */
  readonly silentMs: number
  /** Null if it has not reported to this leader. */
  readonly last:
    | (Pick<
        MachineReport,
        | 'replicas'
        | 'services'
        | 'freeBytes'
        | 'totalBytes'
        | 'keptDirectories'
        | 'isApiPortClosed'
        | 'unreadyMs'
        | 'isOverridden'
        | 'hasStaleCredentials'
        | 'relayed'
        | 'certificateEnd'
        | 'version'
      > & {
        /** How far its clock is ahead of the leader's. */
        readonly clockOffsetMs: number
      })
    | null
}

/** An agent that reports and is not admitted: a new disk, a stray copy, or a retired machine. */
export type Applicant = {
  readonly name: string
  readonly id: string
  readonly state: 'waiting' | 'refused'
  readonly reason: string
}

/** Work that the controller has begun, waits for, or cannot do. `reason` is one sentence. */
export type Work = {
  readonly purpose: Purpose
  /** `blocked` needs an operator. */
  readonly state: 'running' | 'waiting' | 'blocked'
  readonly gid: number | null
  readonly reason: string
}

export type ControllerStatus = {
  /** Why it moves nothing at all; null while it runs. */
  readonly standstill: string | null
  /** Empty when it is at rest. */
  readonly work: readonly Work[]
}

export type FleetView = ControllerStatus & {
  readonly revision: number
  readonly repairAfterMs: number
  readonly pausedBy: string | null
  /** The highest group id that was ever assigned. */
  readonly lastGid: number
  /** Ordered by name. Empty in a cluster without agents. */
  readonly machines: readonly MachineView[]
  readonly applicants: readonly Applicant[]
  /** Newest first. */
  readonly history: readonly HistoryEntry[]
  /** The machines that join again only after `admit`. Absent if there are none. */
  readonly barred?: readonly Bar[]
  /** Absent below cluster version 5, and in the view of a shardmaster that does not lead. */
  readonly balancer?: BalancerView
}

/** A header rather than a query parameter, which shardmasters of release 0.4.0 would reject. */
export const GROUP_IDS_HEADER = 'shardglass-group-ids'

/** For a request without that header: the clients of release 0.4.0 reject a group id above 99. */
export function withHighGroupsApart(view: FleetView): FleetView {
  const apart = <Holder extends { readonly replicas: readonly { readonly gid: number }[] }>(
    holder: Holder,
  ): Holder => {
    const replicas = holder.replicas.filter(({ gid }) => gid <= GROUP_PORTS)
    const replicasAbove99 = holder.replicas.filter(({ gid }) => gid > GROUP_PORTS)
    return replicasAbove99.length === 0 ? holder : { ...holder, replicas, replicasAbove99 }
  }
  const machines = view.machines.map(one => ({ ...apart(one), last: one.last && apart(one.last) }))
  return { ...view, machines }
}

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

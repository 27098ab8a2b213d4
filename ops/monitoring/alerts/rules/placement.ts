// Alerts on groups that are healthy, but tolerate less than an operator would expect. What may be a
// deliberate choice is only a note.

import { RULES } from '../../../../server/base/rules.ts'
import type { Alert } from '../alert.ts'
import { GROUP_LABELS, UNLESS_STARTING } from '../recording-rules.ts'

const SHARED = {
  // The controller needs minutes to spread a group again.
  forSeconds: 900,
  findingSeconds: 0,
  kind: 'maintenance',
  severity: 'info',
  page: '/machines',
  panel: ['overview', 'Groups at risk'],
} as const

/** Below it an operator could not settle the finding, which would hold up the upgrade. */
const GROWTH_VERSION = RULES.findIndex(({ growsGroups }) => growsGroups)

const ZONE_SUMMARY = 'A failure of zone {{ $labels.zone }} would stop {{ $value }} of the groups'

function atRisk(risk: string): string {
  return `max by (cluster, zone) (shardglass_groups_at_risk{risk="${risk}"}) > 0 ${UNLESS_STARTING}`
}

export const PLACEMENT_ALERTS: readonly Alert[] = [
  {
    ...SHARED,
    name: 'ShardglassMajorityInOneZone',
    expr: atRisk('one-zone'),
    severity: 'warning',
    summary: ZONE_SUMMARY,
    description: 'Half or more of their replicas are there, as after the repair of another zone.',
    action: 'Restore or add machines in the other zones; the controller then spreads the groups.',
  },
  {
    ...SHARED,
    name: 'ShardglassTooFewZones',
    expr: atRisk('few-zones'),
    summary: ZONE_SUMMARY,
    description: 'The machines are in too few zones for any placement to survive that.',
    action: 'Add machines in another zone.',
  },
  {
    ...SHARED,
    name: 'ShardglassGroupUnmanaged',
    expr: atRisk('no-agent'),
    summary: 'Repair leaves {{ $value }} of the groups alone, because a replica has no agent',
    description: 'Its address is not that of a registered machine.',
    action: 'Add that machine, or move the replica with shardctl members replace.',
  },
  {
    ...SHARED,
    name: 'ShardglassGroupNotGrown',
    expr: `(${atRisk('not-grown')}) and on (cluster) shardglass_rules_current{role="shardmaster"} >= ${GROWTH_VERSION}`,
    severity: 'warning',
    summary: 'There are machines for 3 replicas, but {{ $value }} of the groups have fewer',
    description:
      'Such a group tolerates no failure. The cluster has no record of whether its size was chosen.',
    action: 'Run shardctl group grow, or shardctl group grow --undo to keep these sizes.',
  },
  {
    ...SHARED,
    name: 'ShardglassGroupTooSmall',
    expr: `count by (cluster) (max by (${GROUP_LABELS}) (shardglass_paxos_members > 0) < 3 and group:shardglass_replicas:count < 3)`,
    summary: 'With fewer than 3 replicas, {{ $value }} of the groups can tolerate no failure',
    description: 'Such a group stops whenever one of its replicas does.',
    action: 'Add replicas with shardctl members add.',
    managedAction:
      'Add machines until there are 3; if the group then stays small, run shardctl group grow.',
    page: '/nodes',
    panel: ['overview', 'Fault tolerance of the weakest group'],
  },
]

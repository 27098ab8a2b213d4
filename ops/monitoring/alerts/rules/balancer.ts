// Alerts on work that the balancer would do if it were on, or cannot do. The balancer itself judges
// what is worth a step, so these rules have no thresholds.

import type { Alert } from '../alert.ts'

const WHILE_OFF = 'and on (cluster) shardglass_balancer_state{state="off"} == 1'
const SHARED = { forSeconds: 3_600, findingSeconds: 0, kind: 'capacity', severity: 'info' } as const

export const BALANCER_ALERTS: readonly Alert[] = [
  {
    ...SHARED,
    name: 'ShardglassGroupsUneven',
    expr: `max by (cluster, weight) (shardglass_balancer_skew_ratio) > 0 ${WHILE_OFF}`,
    summary:
      'A group is {{ $value | humanizePercentage }} away from an even share of the {{ $labels.weight }}',
    description: 'Moving shards would even the groups out, and the balancer is off.',
    action: 'Run shardctl balancer on, or once shardctl balance --by {{ $labels.weight }}.',
    page: '/shards',
    panel: ['shards-and-handoff', 'Skew that moves can cure'],
  },
  {
    ...SHARED,
    name: 'ShardglassSpaceReclaimable',
    expr: `max by (cluster) (shardglass_balancer_reclaimable_bytes) / 1048576 > 0 ${WHILE_OFF}`,
    summary: 'The stores could return {{ $value }} MiB to the file system',
    description: 'Deletes or moves have left free pages in their files, and the balancer is off.',
    action: 'Run shardctl balancer on, or once shardctl defrag.',
    page: '/nodes',
    panel: ['shards-and-handoff', 'Space worth a defragmentation'],
  },
  {
    ...SHARED,
    name: 'ShardglassBalancerBlocked',
    expr: 'max by (cluster) (shardglass_balancer_state{state="blocked"}) == 1',
    summary: 'The balancer cannot take its next step',
    description: 'A disk lacks room, or a group is too small to be defragmented safely.',
    action: 'Run shardctl balancer status for the reason.',
    page: '/shards',
    panel: ['shards-and-handoff', 'State of the balancer'],
  },
]

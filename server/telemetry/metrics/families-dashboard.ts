// Metrics of the dashboard's prober and recorder. They see the cluster from outside, so they also
// report a group of which no node is left.

import { counter, gauge } from './metric-family.ts'

const DASHBOARD = ['dashboard'] as const
/** Not `group`, which is a label of the target. */
const PROBED = { probed_group: { bound: 'groups that own shards, and 0', max: 500 } }

export const DASHBOARD_FAMILIES = {
  probes_total: counter(DASHBOARD, 'Linearizable reads through each group, by result', {
    ...PROBED,
    result: ['ok', 'failed'],
  }),
  probe_success: gauge(DASHBOARD, '1 if the last probe of the group succeeded', PROBED),
  probe_duration_seconds: gauge(DASHBOARD, 'Duration of the last probe of the group', PROBED),
  probe_failing_seconds: gauge(DASHBOARD, 'How long probes of the group have been failing', PROBED),
  recorder_is_recording: gauge(DASHBOARD, '1 if the dashboard records all nodes without a login'),
  recorder_bytes: gauge(DASHBOARD, 'Size of the recorded history on disk'),
} as const

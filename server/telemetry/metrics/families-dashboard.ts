// Metrics of the dashboard's prober, which reads through each group, and of its history recorder.
// The dashboard sees the cluster from outside, so it also reports a group that has no node left.

import { counter, gauge } from './metric-family.ts'

const DASHBOARD = ['dashboard'] as const
/** The label for the probed group. It is not named `group`, which scrape targets already have. */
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
  recorder_is_standby: gauge(DASHBOARD, '1 while the dashboard leaves recording to another'),
  recorder_uncopied_dashboards: gauge(DASHBOARD, 'Other dashboards whose records it lacks'),
  dashboard_info: gauge(DASHBOARD, 'Always 1; the label says where browsers reach it', {
    url: { bound: 'its --advertise', max: 1 },
  }),
} as const

// The row of the overview about the dashboard's prober and recorder.

import type { Panel, Row } from '../board.ts'
import { inCluster, maxBy, sumBy } from '../query.ts'

function lines(panel: Pick<Panel, 'title' | 'description' | 'unit'>, expr: string): Panel {
  const legend = expr.includes('probed_group') ? 'group {{probed_group}}' : 'dashboard'
  return { kind: 'lines', width: 8, page: '/timeline', ...panel, queries: [{ expr, legend }] }
}

export const PROBES: Row = {
  title: 'Probes and recording',
  panels: [
    lines(
      {
        title: 'Probe result',
        description:
          '1 while a linearizable read through the group succeeds. Group 0 is the shardmasters.',
        unit: 'count',
      },
      maxBy('probed_group', inCluster('probe_success')),
    ),
    lines(
      {
        title: 'Failed probes',
        description:
          'The dashboard probes each group every 5 s, so 0.2 per second is a full outage.',
        unit: 'perSecond',
      },
      sumBy(
        'probed_group',
        `rate(${inCluster('probes_total', 'result="failed"')}[$__rate_interval])`,
      ),
    ),
    lines(
      {
        title: 'Probe latency',
        description:
          'Duration of the last probe, including the network between dashboard and group.',
        unit: 'seconds',
      },
      maxBy('probed_group', inCluster('probe_duration_seconds')),
    ),
    lines(
      {
        title: 'Outage duration',
        description: 'Time since the first of the consecutive probes that failed. Normally 0.',
        unit: 'seconds',
      },
      maxBy('probed_group', inCluster('probe_failing_seconds')),
    ),
    lines(
      {
        title: 'Recording',
        description:
          '1 while the dashboard records the timeline. At 0, the Timeline page names the cause.',
        unit: 'count',
      },
      `min(${inCluster('recorder_is_recording')})`,
    ),
    lines(
      {
        title: 'Recorded history',
        description:
          "Samples and events in the dashboard's data folder: at most 7 days and 208 MiB.",
        unit: 'bytes',
      },
      `max(${inCluster('recorder_bytes')})`,
    ),
  ],
}

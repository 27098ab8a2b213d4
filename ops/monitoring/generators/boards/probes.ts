// The Grafana overview's row on the admin dashboard's own checks: its periodic test reads through
// each group (probes), and its recording of the timeline.

import type { Panel, Row } from '../board.ts'
import { inCluster, maxBy } from '../query.ts'

function panelOf(
  panel: Partial<Panel> & Pick<Panel, 'title' | 'question' | 'description' | 'unit' | 'alerts'>,
  expr: string,
): Panel {
  const legend = expr.includes('probed_group') ? '{{probed_name}}' : 'dashboard'
  return { kind: 'lines', width: 8, page: '/timeline', ...panel, queries: [{ expr, legend }] }
}

export const PROBES: Row = {
  title: 'Probes and recording',
  panels: [
    panelOf(
      {
        title: 'Probe result',
        question: 'When was each group unavailable?',
        description:
          'Whether a linearizable read through each group succeeds. A gap means that the dashboard did not probe.',
        kind: 'states',
        unit: 'state',
        words: [
          [0, 'failing', 'red'],
          [1, 'ok', 'green'],
        ],
      },
      maxBy('probed_group', inCluster('probe_success')),
    ),
    panelOf(
      {
        title: 'Outage duration',
        question: 'How long has a group been unavailable?',
        alerts: ['ShardglassProbeFailing'],
        description: 'Time since the first of the consecutive probes that failed. Normally 0.',
        unit: 'seconds',
      },
      maxBy('probed_group', inCluster('probe_failing_seconds')),
    ),
    panelOf(
      {
        title: 'Recording',
        question: 'Is the timeline being recorded?',
        alerts: ['ShardglassNotRecording'],
        description:
          'Whether the dashboard records the timeline. If not, its Timeline page names the cause.',
        kind: 'states',
        unit: 'state',
        words: [
          [0, 'not recording', 'red'],
          [1, 'recording', 'green'],
        ],
      },
      `min(${inCluster('recorder_is_recording')} or ${inCluster('up', 'role="dashboard"')} == 0)`,
    ),
  ],
}

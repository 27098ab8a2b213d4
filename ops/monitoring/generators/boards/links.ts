// The Grafana row on the links between machines, and their clocks.

import { LINK_QUERIES } from '../../alerts/link-queries.ts'
import type { Row } from '../board.ts'
import { inCluster, maxBy } from '../query.ts'

const KINDS = [
  ['cut', LINK_QUERIES.brokenLinks],
  ['lossy', LINK_QUERIES.lossyLinks],
  ['slow', LINK_QUERIES.slowLinks],
] as const

/** Restricts every selector of an alert's query to the board's cluster. */
function ofCluster(expr: string): string {
  return expr.replace(
    /(shardglass_\w+)(\{)?/g,
    (_, name, brace) => `${name}{cluster="$cluster"${brace ? ', ' : '}'}`,
  )
}

export const LINKS: Row = {
  title: 'Links and clocks',
  panels: [
    {
      kind: 'lines',
      title: 'Faulty links',
      question: 'Between which machines is the network at fault?',
      description: 'Reports of a cut, lossy or slow link, by pair of hosts. Normally empty.',
      unit: 'count',
      width: 12,
      page: '/network',
      alerts: ['ShardglassLinkBroken', 'ShardglassLinkLossy', 'ShardglassLinkSlow'],
      queries: KINDS.map(([kind, expr]) => ({
        expr: `count by (hosts) (${ofCluster(expr)})`,
        legend: `{{hosts}}: ${kind}`,
        emptyWhile: 'all links work',
      })),
    },
    {
      kind: 'lines',
      title: 'Clock offset by host',
      question: 'Whose clock is wrong, and since when?',
      description: 'How far each clock is ahead of the median of the hosts. Normally a few ms.',
      unit: 'seconds',
      width: 12,
      page: '/network',
      alerts: ['ShardglassClockOffset'],
      keepsZeros: true,
      queries: [
        {
          expr: maxBy('host', inCluster('clock_offset_seconds')),
          legend: '{{host}}',
          emptyWhile: 'no node has measured a peer',
        },
      ],
    },
  ],
}

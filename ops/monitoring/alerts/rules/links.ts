// Alerts on the links between nodes, and on clocks. Nodes confirm these conditions themselves
// (server/network/links/), so one scrape is enough for a finding.

import { CLOCK_OFFSET_MS_MAX } from '../../../../server/network/links/report.ts'
import type { Alert } from '../alert.ts'
import { clockOffset, linkBroken, linkLossy, linkSlow } from '../findings/link-explanations.ts'
import { LINK_QUERIES } from '../link-queries.ts'
import { GROUP_LABELS } from '../recording-rules.ts'

/** The group labels keep a link from suppressing the alerts of groups that do not use it. */
const BY_HOSTS = `max by (${GROUP_LABELS}, hosts)`
const OFFSET = 'shardglass_clock_offset_seconds'
const UNCERTAINTY = 'shardglass_clock_uncertainty_seconds'
const SECONDS_MAX = CLOCK_OFFSET_MS_MAX / 1000

const COMMON = {
  forSeconds: 60,
  findingSeconds: 0,
  kind: 'fault',
  severity: 'warning',
  page: '/network',
} as const
const LINK = { ...COMMON, isMerged: true, panel: ['runtime-and-tracing', 'Faulty links'] } as const

export const LINK_ALERTS: readonly Alert[] = [
  {
    ...LINK,
    name: 'ShardglassLinkBroken',
    expr: `${BY_HOSTS} (${LINK_QUERIES.brokenLinks})`,
    summary: 'The link between {{ $labels.hosts }} is cut',
    description:
      'Both nodes run, but at least one cannot connect to the other. A third node relays their traffic if it can, and the group may then depend on it.',
    action: 'Check the firewall, routes and MTU between them; shardctl network lists the nodes.',
    explain: linkBroken,
  },
  {
    ...LINK,
    name: 'ShardglassLinkLossy',
    expr: `${BY_HOSTS} (${LINK_QUERIES.lossyLinks})`,
    impact: 'slow',
    summary: 'The link between {{ $labels.hosts }} loses packets',
    description:
      '{{ $value | humanizePercentage }} of the pings were delayed in the network for as long as a TCP retransmission takes.',
    action: 'Check the interfaces, cables and switches between them for errors and congestion.',
    explain: linkLossy,
  },
  {
    ...LINK,
    name: 'ShardglassLinkSlow',
    expr: `${BY_HOSTS} (${LINK_QUERIES.slowLinks})`,
    impact: 'slow',
    summary: 'The link between {{ $labels.hosts }} is slow',
    description:
      'A round trip takes at least {{ $value | humanizeDuration }}, although both processes respond promptly.',
    action: 'Check the route between them, and whether other traffic saturates it.',
    explain: linkSlow,
  },
  {
    ...COMMON,
    name: 'ShardglassClockOffset',
    expr: `max by (cluster, host) (${OFFSET} > ${SECONDS_MAX} + ${UNCERTAINTY} or ${OFFSET} < -${SECONDS_MAX} - ${UNCERTAINTY})`,
    summary: 'The clock of {{ $labels.host }} is off by {{ $value | humanizeDuration }}',
    description:
      'It differs from the median of the hosts. Tokens, certificates and TTLs may expire at the wrong time. Consensus does not depend on it.',
    action: 'Set its clock, and check that NTP runs there (timedatectl).',
    explain: clockOffset,
    panel: ['runtime-and-tracing', 'Clock offset by host'],
  },
]

// The metrics of links and clocks. Only a faulty link has a series; `GET /v1/links` lists them all.

import { gauge, NODES } from './metric-family.ts'

/** The most faulty links that a node exports, in all families together. */
export const LINK_SERIES_MAX = 28

const LINK = {
  link: { bound: 'its two replicas, the same at both ends', max: LINK_SERIES_MAX },
  hosts: { bound: 'their two hosts', max: LINK_SERIES_MAX },
}
const HOST = { host: { bound: "this node's host", max: 1 } }

export const LINK_FAMILIES = {
  link_is_failing: gauge(
    NODES,
    '1 for a peer that has not responded directly for 7.5 s. An unreachable peer may be down',
    { ...LINK, state: ['unreachable', 'relayed', 'oneWay'] },
  ),
  link_loss_ratio: gauge(
    NODES,
    'For a lossy link: the share of recent pings that needed a retransmission',
    LINK,
  ),
  link_round_trip_seconds: gauge(NODES, 'For a slow link: its shortest recent round trip', LINK),
  clock_offset_seconds: gauge(
    NODES,
    "How far this node's clock is ahead of the median of the hosts; absent until measured",
    HOST,
  ),
  clock_uncertainty_seconds: gauge(NODES, 'The largest possible error of that offset', HOST),
} as const

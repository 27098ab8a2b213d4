// The faulty links, one series for each reporting end. Alerts, findings and panels share them.

const FAILING = 'shardglass_link_is_failing'

export const LINK_QUERIES = {
  // A peer that is down reports nothing, so silence counts only if both ends complain.
  brokenLinks: `${FAILING}{state!~"unreachable"} or (${FAILING} and on (cluster, link) count by (cluster, link) (${FAILING}) > 1)`,
  lossyLinks: 'shardglass_link_loss_ratio',
  slowLinks: 'shardglass_link_round_trip_seconds',
} as const

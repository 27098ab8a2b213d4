// Prometheus's recording rules, for expressions that several alerts and panels share or that cover
// long windows. Names follow the convention level:metric:operation.

import { FAILURE_CODES } from '../../../server/telemetry/metrics/families-requests.ts'

export type Recording = {
  readonly record: RecordedName
  readonly expr: string
  readonly why: string
  /** Why there may be no data in a healthy cluster. */
  readonly emptyWhile?: string
}

/** Error budget windows, which are computed from the recorded five-minute rates. */
const LONG_WINDOWS = ['30m', '1h', '6h', '3d'] as const

export type RecordedName =
  | `cluster:shardglass_request_errors:ratio_rate${'5m' | (typeof LONG_WINDOWS)[number]}`
  | 'cluster:shardglass_starting:max'
  | 'cluster:shardglass_requests:rate5m'
  | 'cluster:shardglass_request_errors:rate5m'
  | 'cluster_op:shardglass_request_duration_seconds:p99_rate5m'
  | 'replica:shardglass_event_loop_lag_seconds:p90_rate5m'
  | 'group:shardglass_configured:max'
  | 'group:shardglass_left:max'
  | 'replica:shardglass_configured:max'
  | 'replica:shardglass_removed:max'
  | 'group:shardglass_voters:sum'
  | 'group:shardglass_replicas:count'
  | 'group:shardglass_replicas_up:count'
  | 'group:shardglass_members:min'
  | 'group:shardglass_failures_survived:min'

const TARGETS = 'up{role=~"shardmaster|shardkv"}'
export const GROUP_LABELS = 'cluster, role, group'
export const REPLICA_LABELS = `${GROUP_LABELS}, replica`
/**
 * All replicas that are scrape targets, up or down. Discovery keeps the last list of a node that
 * is down, which may still name replicas that were removed since.
 */
const REPLICAS = `(${TARGETS} unless on (${REPLICA_LABELS}) replica:shardglass_removed:max)`
const IN_NEWEST_CONFIG = [
  'and on (cluster, replica) (',
  '  shardglass_master_config_number',
  '  == on (cluster) group_left () max by (cluster) (shardglass_master_config_number)',
  ')',
].join('\n')

/**
 * Excludes groups that have left, according to the shardmasters that respond. Discovery keeps the
 * last list of a shardmaster that is down, which may still name such groups.
 */
export const UNLESS_LEFT = `unless on (${GROUP_LABELS}) group:shardglass_left:max`

/**
 * Selects the replicas that are down. A replica that has moved may still have a target at its old
 * address, so it counts as up if any of its targets responds.
 */
export const REPLICAS_DOWN = `${REPLICAS} == 0 unless on (${REPLICA_LABELS}) ${TARGETS} == 1 ${UNLESS_LEFT}`

/** Excludes a new cluster, whose processes are still coming up. */
export const UNLESS_STARTING = 'unless on (cluster) cluster:shardglass_starting:max'

/** Adds the label `machine`: the target's host, which is also a machine's default name. */
export function withMachine(expr: string): string {
  return `label_replace(${expr}, "machine", "$1", "instance", "\\\\[?(.*?)\\\\]?:[0-9]+")`
}

const requestRate = (matchers: string): string =>
  `sum by (cluster) (rate(shardglass_requests_total{${matchers}}[5m]))`
const REQUEST_RATE = requestRate('op!="other"')

/** The rules over at most five minutes, in dependency order: a rule may use those above it. */
const SHORT_WINDOW_RULES: readonly Recording[] = [
  {
    record: 'cluster:shardglass_requests:rate5m',
    expr: REQUEST_RATE,
    why: 'Requests completed per second.',
  },
  {
    record: 'cluster:shardglass_request_errors:rate5m',
    // An error that never happened may have no series: it counts as 0.
    expr: `${requestRate(`op!="other", code=~"${FAILURE_CODES.join('|')}"`)}\nor 0 * ${REQUEST_RATE}`,
    why: 'Of these, requests that the cluster failed.',
  },
  {
    record: 'cluster:shardglass_request_errors:ratio_rate5m',
    expr: 'cluster:shardglass_request_errors:rate5m / cluster:shardglass_requests:rate5m',
    why: 'Share of requests that the cluster failed, over 5m.',
  },
  {
    record: 'cluster_op:shardglass_request_duration_seconds:p99_rate5m',
    expr: 'histogram_quantile(0.99, sum by (cluster, op, le) (rate(shardglass_request_duration_seconds_bucket[5m])))',
    why: 'p99 request latency by operation.',
  },
  {
    record: 'replica:shardglass_event_loop_lag_seconds:p90_rate5m',
    expr: `histogram_quantile(0.9, sum by (${REPLICA_LABELS}, le) (rate(shardglass_event_loop_lag_seconds_bucket[5m])))`,
    why: 'p90 event loop lag; high values indicate CPU starvation.',
  },
  {
    record: 'cluster:shardglass_starting:max',
    // After a reboot, nodes have a configuration on disk, so an outage is not taken for a start.
    // Configuration 1 may only record the machines of the shardmasters.
    expr: [
      'max by (cluster) (time() - process_start_time_seconds{role="shardmaster"}) < 600',
      'and max by (cluster) (shardglass_master_config_number) <= 1',
      'unless on (cluster) shardglass_master_group_shards{owner!="0"} > 0',
      'unless on (cluster) (shardglass_config_number > 1 or shardglass_shards > 0 or shardglass_data_missing > 0)',
    ].join('\n'),
    why: 'Age of a new cluster that no group has joined yet, for at most 10 minutes.',
    emptyWhile: 'a group has joined',
  },
  {
    record: 'group:shardglass_configured:max',
    expr: [
      'max by (cluster, group) (label_replace(',
      `shardglass_master_group_shards ${IN_NEWEST_CONFIG},`,
      '"group", "$1", "owner", "(.+)"',
      '))',
    ].join('\n'),
    why: 'Groups in the newest configuration known to a reachable shardmaster, with their shard counts.',
  },
  {
    record: 'group:shardglass_left:max',
    expr: [
      `max by (${GROUP_LABELS}) (up{role="shardkv"})`,
      'and on (cluster) group:shardglass_configured:max',
      'unless on (cluster, group) group:shardglass_configured:max',
      'unless on (cluster, group) max by (cluster, group) (shardglass_shards) > 0',
    ].join('\n'),
    why: 'Scraped groups outside the configuration that hold no shards: spares and removed groups.',
    emptyWhile: 'every group is in the configuration',
  },
  {
    record: 'replica:shardglass_configured:max',
    expr: [
      'max by (cluster, group, replica) (label_replace(label_replace(',
      `max by (cluster, member) (shardglass_master_group_members ${IN_NEWEST_CONFIG}),`,
      '"group", "$1", "member", "(.+)/.+"), "replica", "$1", "member", ".+/(.+)"))',
    ].join('\n'),
    why: 'Replicas in that configuration, for the groups whose members have changed.',
    emptyWhile: 'no group has changed its members',
  },
  {
    record: 'replica:shardglass_removed:max',
    expr: [
      `max by (${REPLICA_LABELS}) (${TARGETS}) == 0`,
      'and on (cluster, group) replica:shardglass_configured:max',
      'unless on (cluster, group, replica) replica:shardglass_configured:max',
    ].join('\n'),
    why: 'Targets that are down, and that their group has replaced or removed.',
    emptyWhile: 'discovery lists no removed replica',
  },
  {
    record: 'group:shardglass_replicas:count',
    expr: `count by (${GROUP_LABELS}) (max by (${REPLICA_LABELS}) (${REPLICAS}))\n${UNLESS_LEFT}`,
    why: 'Replicas that a group should have.',
  },
  {
    record: 'group:shardglass_replicas_up:count',
    expr: `sum by (${GROUP_LABELS}) (max by (${REPLICA_LABELS}) (${REPLICAS}))\n${UNLESS_LEFT}`,
    why: 'Of these, replicas that are up.',
  },
  {
    record: 'group:shardglass_voters:sum',
    expr: `sum by (${GROUP_LABELS}) (shardglass_paxos_is_voter or 0 * ${REPLICAS})\n${UNLESS_LEFT}`,
    why: 'Voters that are up.',
  },
  {
    record: 'group:shardglass_members:min',
    expr: `max by (${GROUP_LABELS}) (shardglass_paxos_members > 0) < group:shardglass_replicas:count\nor group:shardglass_replicas:count`,
    why: 'Replicas that count towards quorum; newly added learners are excluded.',
  },
  {
    record: 'group:shardglass_failures_survived:min',
    expr: 'group:shardglass_voters:sum - floor(group:shardglass_members:min / 2) - 1',
    why: 'Voter failures the group can tolerate; negative once quorum is lost.',
  },
]

/**
 * The error ratios over long windows. They average the recorded five-minute rates, because the raw
 * series would be hundreds of millions of samples at 100 nodes.
 */
const LONG_WINDOW_RULES: readonly Recording[] = LONG_WINDOWS.map(window => {
  const mean = (of: string): string => `avg_over_time(${of}[${window}])`
  const errors = mean('cluster:shardglass_request_errors:rate5m')
  return {
    record: `cluster:shardglass_request_errors:ratio_rate${window}` as const,
    expr: `${errors}\n/ ${mean('cluster:shardglass_requests:rate5m')}`,
    why: `Share of requests that the cluster failed, over ${window}.`,
  }
})

export type RecordingGroup = {
  readonly name: string
  /** The evaluation interval; null for Prometheus's global one. */
  readonly intervalSeconds: number | null
  readonly recordings: readonly Recording[]
}

export const RECORDING_GROUPS: readonly RecordingGroup[] = [
  { name: 'shardglass-recorded', intervalSeconds: null, recordings: SHORT_WINDOW_RULES },
  { name: 'shardglass-recorded-long', intervalSeconds: 30, recordings: LONG_WINDOW_RULES },
]

export const RECORDINGS: readonly Recording[] = RECORDING_GROUPS.flatMap(
  ({ recordings }) => recordings,
)

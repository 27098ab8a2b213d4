// The overview board: the cluster's health, latency and activity.

import type { Board, Panel } from '../board.ts'
import { inCluster, maxBy, quantileOf, rateOf, selected, sumBy } from '../query.ts'
import { ALERT_PANELS, HEALTH } from './health.ts'
import { MACHINES } from './machines.ts'
import { PROBES } from './probes.ts'

const requests: readonly Panel[] = [
  {
    kind: 'stacked',
    title: 'Request rate',
    description: 'Requests completed per second, by operation. A batch counts as one.',
    unit: 'operationsPerSecond',
    width: 12,
    page: '/',
    queries: [{ expr: sumBy('op', rateOf('requests_total')), legend: '{{op}}' }],
  },
  {
    kind: 'lines',
    title: 'Error rate',
    description:
      'Share of requests that failed with a server error: no leader, no group, shard moving, overloaded, timeout, full disk, internal. Client errors are excluded.',
    unit: 'ratio',
    width: 12,
    page: '/',
    alerts: [
      'ShardglassErrorBudgetBurnsFast',
      'ShardglassErrorBudgetBurns',
      'ShardglassErrorBudgetLeaks',
    ],
    badFrom: 0.01,
    queries: [
      {
        expr: inCluster('cluster:shardglass_request_errors:ratio_rate5m'),
        legend: 'failed, 5 min',
      },
      {
        expr: inCluster('cluster:shardglass_request_errors:ratio_rate30m'),
        legend: 'failed, 30 min',
      },
      { expr: inCluster('cluster:shardglass_request_errors:ratio_rate6h'), legend: 'failed, 6 h' },
    ],
  },
  {
    kind: 'lines',
    title: 'Request latency',
    description: 'p50 and p99 request latency. Dots are exemplars: click one to open its trace.',
    unit: 'seconds',
    width: 12,
    page: '/traces?name=request&order=slowest',
    alerts: ['ShardglassSlowRequests'],
    badFrom: 0.25,
    queries: [0.5, 0.99, 0.999].map(quantile => ({
      expr: quantileOf(quantile, 'request_duration_seconds'),
      legend: `p${quantile * 100}`,
      ...(quantile === 0.99 ? { hasExemplars: true as const } : {}),
    })),
  },
  {
    kind: 'lines',
    title: 'Latency by operation',
    description: 'p99 request latency by operation.',
    unit: 'seconds',
    width: 12,
    page: '/traces?name=request&order=slowest',
    alerts: ['ShardglassSlowRequests'],
    queries: [
      { expr: quantileOf(0.99, 'request_duration_seconds', { by: 'op' }), legend: '{{op}}' },
    ],
  },
  {
    kind: 'lines',
    title: 'Errors by code',
    description: 'Unsuccessful requests per second, by error code.',
    unit: 'operationsPerSecond',
    width: 8,
    page: '/',
    alerts: ['ShardglassOverloaded'],
    queries: [
      {
        expr: sumBy('code', rateOf('requests_total', 'code!="ok"')),
        legend: '{{code}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Request rate by group',
    description: 'Requests completed per second by the replicas of each group.',
    unit: 'operationsPerSecond',
    width: 8,
    page: '/',
    queries: [
      {
        expr: sumBy('role, group', rateOf('requests_total')),
        legend: '{{role}} {{group}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Requests in flight',
    description: 'Requests awaiting a response. Event streams and long waits are shown separately.',
    unit: 'count',
    width: 8,
    page: '/',
    alerts: ['ShardglassOverloaded'],
    queries: [
      { expr: sumBy('role, group', selected('requests_in_flight')), legend: '{{role}} {{group}}' },
      {
        expr: sumBy('role, group', selected('request_streams')),
        legend: 'streams of {{role}} {{group}}',
      },
      {
        expr: sumBy('role, group', selected('requests_waiting')),
        legend: 'waits at {{role}} {{group}}',
      },
    ],
  },
]

const readsAndVersions: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Reads by consistency path',
    description:
      'quorum: a majority confirmed the leader. lease: the leader held a valid lease. stale: the client allowed a stale read.',
    unit: 'operationsPerSecond',
    width: 8,
    page: '/',
    queries: [{ expr: sumBy('path', rateOf('reads_total')), legend: '{{path}}' }],
  },
  {
    kind: 'lines',
    title: 'Read confirmation latency',
    description: 'p99 wait of the oldest read released by each leadership confirmation.',
    unit: 'seconds',
    width: 8,
    page: '/',
    queries: [{ expr: quantileOf(0.99, 'read_wait_seconds', { by: 'path' }), legend: '{{path}}' }],
  },
  {
    kind: 'lines',
    title: 'Client traffic',
    description: 'Request and response body bytes per second.',
    unit: 'bytesPerSecond',
    width: 8,
    page: '/',
    queries: [{ expr: sumBy('direction', rateOf('request_bytes_total')), legend: '{{direction}}' }],
  },
  {
    kind: 'lines',
    title: 'Operations inside batches',
    description: 'Operations of batch requests per second, by kind and outcome.',
    unit: 'operationsPerSecond',
    width: 8,
    page: '/',
    queries: [
      { expr: sumBy('op, code', rateOf('batch_operations_total')), legend: '{{op}} {{code}}' },
    ],
  },
  {
    kind: 'lines',
    title: 'Deduplicated retries',
    description:
      'Retries per second served from the session’s cached response. A few follow every leader change.',
    unit: 'operationsPerSecond',
    width: 8,
    page: '/',
    queries: [
      { expr: sumBy('group', rateOf('duplicate_requests_total')), legend: 'group {{group}}' },
    ],
  },
  {
    kind: 'lines',
    title: 'Client sessions',
    description: 'Sessions deduplicate retries and move with their shard.',
    unit: 'count',
    width: 8,
    page: '/',
    queries: [
      {
        expr: maxBy('role, group', selected('client_sessions')),
        legend: '{{role}} {{group}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Cluster version by replica',
    description:
      'The highest version each replica supports, and the active version of each group. Replicas on the first release report none.',
    unit: 'count',
    width: 12,
    page: '/groups',
    alerts: ['ShardglassReleasesDiffer', 'ShardglassReleaseTooOld'],
    queries: [
      { expr: selected('rules_newest'), legend: '{{role}} {{group}}-{{replica}} supported' },
      {
        expr: maxBy('role, group', selected('rules_current')),
        legend: '{{role}} {{group}} active',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Unknown message parts skipped',
    description:
      'Message parts per second that the receiver does not recognize, by message type. Normal during an upgrade.',
    unit: 'perSecond',
    width: 12,
    page: '/groups',
    queries: [{ expr: sumBy('type', rateOf('transport_skipped_total')), legend: '{{type}}' }],
  },
  {
    kind: 'table',
    title: 'Build versions',
    columns: ['role', 'group', 'replica', 'version', 'node_version'],
    description: 'Shardglass and Node.js version of each process.',
    unit: 'state',
    width: 24,
    page: '/',
    queries: [
      {
        expr: `max by (role, group, replica, version, node_version) (${selected('build_info')})`,
        legend: '',
      },
    ],
  },
]

export const OVERVIEW: Board = {
  name: 'overview',
  title: 'Shardglass: overview',
  description: 'Cluster health, request rates, errors and latency.',
  rows: [
    { title: 'Health', panels: HEALTH },
    { title: 'Alerts', panels: ALERT_PANELS },
    { title: 'Requests', panels: requests },
    PROBES,
    MACHINES,
    { title: 'Reads, batches, versions', panels: readsAndVersions },
  ],
}

// The overview board: the cluster's health, then what clients see.

import type { Board, Panel } from '../board.ts'
import { inCluster, maxBy, quantileOf, rateOf, selected, sumBy } from '../query.ts'
import { TOKENS } from './clients.ts'
import { ALERT_PANELS, HEALTH } from './health.ts'
import { MACHINES } from './machines.ts'
import { PROBES } from './probes.ts'

const requests: readonly Panel[] = [
  {
    kind: 'stacked',
    title: 'Request rate',
    question: 'How much load do clients send?',
    description: 'Requests completed per second, by operation. A batch counts as one.',
    unit: 'operationsPerSecond',
    width: 8,
    page: '/',
    queries: [{ expr: sumBy('op', rateOf('requests_total')), legend: '{{op}}' }],
  },
  {
    kind: 'lines',
    title: 'Error rate',
    question: 'Do requests fail?',
    description:
      'Share of requests that failed with a server error: no leader, no group, shard moving, overloaded, timeout, full disk, internal. Client errors are excluded.',
    unit: 'ratio',
    width: 8,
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
    question: 'How long do clients wait?',
    description: 'p50 and p99 request latency. Dots are exemplars: click one to open its trace.',
    unit: 'seconds',
    width: 8,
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
    question: 'Which operation is slow?',
    description: 'p99 request latency by operation.',
    unit: 'seconds',
    width: 8,
    page: '/traces?name=request&order=slowest',
    alerts: ['ShardglassSlowRequests'],
    queries: [
      { expr: quantileOf(0.99, 'request_duration_seconds', { by: 'op' }), legend: '{{op}}' },
    ],
  },
  {
    kind: 'lines',
    title: 'Errors by code',
    question: 'Why do requests fail?',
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
    title: 'Requests in flight',
    question: 'Where do requests pile up?',
    description: 'Requests awaiting a response. Event streams and long waits are shown separately.',
    unit: 'count',
    width: 8,
    page: '/',
    alerts: ['ShardglassOverloaded'],
    queries: [
      { expr: sumBy('role, group', selected('requests_in_flight')), legend: '{{group_name}}' },
      {
        expr: sumBy('role, group', selected('request_streams')),
        legend: 'streams of {{group_name}}',
      },
      {
        expr: sumBy('role, group', selected('requests_waiting')),
        legend: 'waits at {{group_name}}',
      },
    ],
  },
]

const versions: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Cluster version by replica',
    question: 'Which replica holds back an upgrade?',
    description: 'The highest version each replica supports, and the active version of each group.',
    unit: 'count',
    width: 12,
    page: '/nodes',
    alerts: ['ShardglassReleasesDiffer', 'ShardglassReleaseTooOld'],
    queries: [
      { expr: selected('rules_newest'), legend: '{{name}} supported' },
      {
        expr: maxBy('role, group', selected('rules_current')),
        legend: '{{group_name}} active',
      },
    ],
  },
  {
    kind: 'table',
    title: 'Build versions',
    question: 'Which release does each process run?',
    columns: ['name', 'version', 'node_version'],
    description: 'Shardglass and Node.js version of each process.',
    unit: 'state',
    width: 12,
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
    { title: 'Clients', panels: requests },
    { title: 'Alerts', panels: ALERT_PANELS },
    TOKENS,
    PROBES,
    MACHINES,
    { title: 'Versions', panels: versions },
  ],
}

// Panels of the keyspaces that etcd clients use.

import type { Row } from '../board.ts'
import { maxBy, selected, sumBy, topOf } from '../query.ts'

const PANEL = { kind: 'lines', width: 4, page: '/clients' } as const
const WRITTEN = { legend: '{{keyspace}}', emptyWhile: 'no keyspace has been written' }
const WATCHED = { legend: '{{keyspace}}', emptyWhile: 'no etcd client watches' }
const CALLED = { legend: '{{keyspace}}', emptyWhile: 'no etcd client calls' }
const TRAFFIC = [
  ['Keyspace calls', 'Which tenant calls most?', 'keyspace_requests_per_second', 'perSecond'],
  ['Keyspace failures', 'Whose calls fail?', 'keyspace_failures_per_second', 'perSecond'],
  ['Keyspace traffic', 'Who transfers most?', 'keyspace_throughput_bytes', 'bytesPerSecond'],
] as const
const BYTES = selected('keyspace_bytes')

const highest = (expr: string): string => topOf('keyspace', maxBy('keyspace', expr))

export const KEYSPACES: Row = {
  title: 'Keyspaces',
  panels: [
    ...TRAFFIC.map(([title, question, family, unit]) => ({
      ...PANEL,
      title,
      question,
      description: 'Measured at the fronts, over 10 s.',
      unit,
      queries: [{ ...CALLED, expr: topOf('keyspace', sumBy('keyspace', selected(family))) }],
    })),
    {
      ...PANEL,
      title: 'Keyspace latency',
      question: 'Which tenant is slow?',
      description: 'The p99 of its calls, at the node where that is highest.',
      unit: 'seconds',
      queries: [{ ...CALLED, expr: highest(selected('keyspace_latency_p99_seconds')) }],
    },
    {
      ...PANEL,
      title: 'Keyspace leases',
      question: 'Does a client leak leases?',
      description: 'The leases that exist.',
      unit: 'count',
      queries: [{ ...WRITTEN, expr: highest(selected('keyspace_leases')) }],
    },
    {
      ...PANEL,
      title: 'Tenants over their share',
      question: 'Who takes more than a fair share, and of what?',
      description: 'In how many of the last 15 s that was so.',
      unit: 'seconds',
      alerts: ['ShardglassTenantOverShare'],
      queries: [
        {
          legend: '{{tenant}}: {{resource}}',
          emptyWhile: 'no tenant takes more than its share',
          expr: topOf(
            'tenant, resource',
            maxBy('tenant, resource', selected('tenant_over_share_seconds')),
          ),
        },
      ],
    },
    {
      ...PANEL,
      title: 'Keyspace quota in use',
      question: 'Will a keyspace refuse writes?',
      description: 'The size of keys and history, as a share of the quota.',
      unit: 'ratio',
      warnFrom: 0.9,
      alerts: ['ShardglassKeyspaceFilling'],
      queries: [{ ...WRITTEN, expr: highest(`${BYTES} / ${selected('keyspace_quota_bytes')}`) }],
    },
    {
      ...PANEL,
      title: 'Keyspace size',
      question: 'Which keyspace grows?',
      description: 'Keys and history, in one copy. It falls with each compaction.',
      unit: 'bytes',
      queries: [{ ...WRITTEN, expr: highest(BYTES) }],
    },
    {
      ...PANEL,
      title: 'Keyspace revisions',
      question: 'Which keyspace is written most?',
      description: 'New revisions per second. A restore raises the revision, and shows as a spike.',
      unit: 'perSecond',
      queries: [
        { ...WRITTEN, expr: highest(`deriv(${selected('keyspace_revision')}[$__rate_interval])`) },
      ],
    },
    {
      ...PANEL,
      title: 'Closed keyspaces',
      question: 'Does an import or a restore keep clients out?',
      description: 'At 1 until the command has finished, also if it was interrupted.',
      unit: 'count',
      alerts: ['ShardglassKeyspaceClosed'],
      queries: [{ ...WRITTEN, expr: highest(selected('keyspace_closed')) }],
    },
    {
      ...PANEL,
      title: 'Keyspace watch lag',
      question: 'Do etcd watchers keep up?',
      description: 'How long the slowest watcher has been behind. A compaction may end it.',
      unit: 'seconds',
      queries: [{ ...WATCHED, expr: highest(selected('keyspace_watch_lag_seconds')) }],
    },
    {
      ...PANEL,
      title: 'Keyspace watchers',
      question: 'Does a client leak watchers?',
      description: 'Open watchers at all fronts.',
      unit: 'count',
      queries: [
        { ...WATCHED, expr: topOf('keyspace', sumBy('keyspace', selected('keyspace_watchers'))) },
      ],
    },
  ],
}

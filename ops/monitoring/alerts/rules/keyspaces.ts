// The alerts on a keyspace that refuses its clients or soon will, and on a tenant that takes too much.

import type { Alert } from '../alert.ts'
import { overShare } from '../findings/client-findings.ts'

const KEYSPACE_PAGE = '/clients/keyspace?name={{ $labels.keyspace }}'
const BYTES = 'shardglass_keyspace_bytes'
const QUOTA = 'shardglass_keyspace_quota_bytes'
const SHARE = `${BYTES} / ${QUOTA}`
const OVER_SHARE = 'shardglass_tenant_over_share_seconds'
/** A keyspace with long scans keeps its leader busy before any of its calls has ended. */
const IN_USE = `shardglass_keyspace_requests_per_second or label_replace(${OVER_SHARE}{resource="leader"}, "keyspace", "$1", "tenant", "(.*)")`
const HAS_NEIGHBOURS = `count by (cluster) (max by (cluster, keyspace) (${IN_USE})) > 1`

export const KEYSPACE_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassTenantOverShare',
    // A leader does not know whether other groups of its host are in use.
    expr: `max by (cluster, kind, tenant, resource) (${OVER_SHARE}{resource!="leader"} or (${OVER_SHARE} and on (cluster) ${HAS_NEIGHBOURS})) >= 3`,
    forSeconds: 300,
    findingSeconds: 0,
    kind: 'workload',
    impact: 'slow',
    severity: 'warning',
    summary:
      'The {{ $labels.kind }} {{ $labels.tenant }} takes more than its share: {{ $labels.resource }}',
    description: 'It waits or is refused. Other tenants keep their share, but may be slower.',
    action: 'Correct the program, or limit it with shardctl limit set.',
    explain: overShare,
    page: '/clients',
    panel: ['shards-and-handoff', 'Tenants over their share'],
  },
  {
    name: 'ShardglassKeyspaceFilling',
    // The history grows until its retention has passed, so a trend counts only in the upper half.
    expr: `max by (cluster, keyspace) (${SHARE} > 0.9 or (${SHARE} > 0.5 and predict_linear(${BYTES}[30m], 3600) > ${QUOTA}))`,
    forSeconds: 60,
    findingSeconds: 0,
    kind: 'capacity',
    severity: 'warning',
    summary:
      'The keyspace {{ $labels.keyspace }} uses {{ $value | humanizePercentage }} of its quota',
    description:
      'It is over 90 % full, or will be full within an hour. A full keyspace refuses puts and new leases.',
    action:
      'Run shardctl keyspace set {{ $labels.keyspace }} with a higher --quota or a shorter --retention, or delete keys and then run etcdctl compact.',
    explain: ({ series: { labels, value } }) =>
      value < 1
        ? {}
        : { text: `The keyspace ${labels.keyspace} is full, and refuses puts.`, impact: 'failing' },
    page: KEYSPACE_PAGE,
    panel: ['shards-and-handoff', 'Keyspace quota in use'],
  },
  {
    name: 'ShardglassKeyspaceClosed',
    expr: 'max by (cluster, keyspace) (shardglass_keyspace_closed) == 1',
    forSeconds: 1_800,
    findingSeconds: 0,
    impact: 'failing',
    kind: 'outage',
    severity: 'warning',
    summary:
      'The keyspace {{ $labels.keyspace }} refuses clients, since its import or restore has not finished',
    description: 'It began over 30 minutes ago. Other keyspaces are not affected.',
    action:
      'Wait if it is running; otherwise run it again. shardctl keyspace list shows which of the two it is.',
    page: KEYSPACE_PAGE,
    panel: ['shards-and-handoff', 'Closed keyspaces'],
  },
]

// Metrics by the name of a keyspace. Each scrape names those that matter most at that moment.

import { EXCESS_WINDOW_SECONDS, RESOURCES } from '../../http/clients/excess.ts'
import { GROUPS, gauge } from './metric-family.ts'

/** The most keyspaces that one family of one node names. */
export const KEYSPACE_SERIES_MAX = 32

const keyspace = { bound: 'name of a keyspace', max: KEYSPACE_SERIES_MAX }
const FULLEST = `for the ${KEYSPACE_SERIES_MAX} keyspaces that are closed or nearest to their quota`
const HIGHEST = `over 10 s at the fronts that report to this node, for the ${KEYSPACE_SERIES_MAX} keyspaces with the most`

export const KEYSPACE_FAMILIES = {
  keyspace_revision: gauge(GROUPS, `On the leader: the revision, ${FULLEST}`, { keyspace }),
  keyspace_bytes: gauge(GROUPS, 'On the leader: the size of those keyspaces, with their history', {
    keyspace,
  }),
  keyspace_quota_bytes: gauge(GROUPS, 'On the leader: the quota of those keyspaces', { keyspace }),
  keyspace_closed: gauge(
    GROUPS,
    'On the leader: 1 while an import or a restore keeps clients out of one of those keyspaces',
    { keyspace },
  ),
  keyspace_leases: gauge(GROUPS, 'On the leader: the leases of those keyspaces', { keyspace }),
  keyspace_requests_per_second: gauge(GROUPS, `Calls and requests on streams ${HIGHEST}`, {
    keyspace,
  }),
  keyspace_latency_p99_seconds: gauge(GROUPS, 'p99 latency of the calls of those keyspaces', {
    keyspace,
  }),
  keyspace_failures_per_second: gauge(GROUPS, `Failed calls ${HIGHEST}`, { keyspace }),
  keyspace_throughput_bytes: gauge(GROUPS, `Bytes per second in and out ${HIGHEST}`, { keyspace }),
  tenant_over_share_seconds: gauge(
    GROUPS,
    `In how many of the last ${EXCESS_WINDOW_SECONDS} s a tenant took more than its share, for the ${KEYSPACE_SERIES_MAX} highest`,
    {
      kind: ['keyspace', 'token'],
      tenant: { bound: 'name of a keyspace or a token', max: KEYSPACE_SERIES_MAX },
      resource: RESOURCES,
    },
  ),
  keyspace_watchers: gauge(
    GROUPS,
    `Watchers at the fronts that report to this node, for the ${KEYSPACE_SERIES_MAX} keyspaces that lag or have the most`,
    { keyspace },
  ),
  keyspace_watch_lag_seconds: gauge(
    GROUPS,
    'How long the slowest of those watchers has been behind',
    {
      keyspace,
    },
  ),
} as const

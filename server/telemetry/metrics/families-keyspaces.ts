// Metrics by the name of a keyspace. Each scrape names those that matter most at that moment.

import { GROUPS, gauge } from './metric-family.ts'

/** The most keyspaces that one family of one node names. */
export const KEYSPACE_SERIES_MAX = 32

const keyspace = { bound: 'name of a keyspace', max: KEYSPACE_SERIES_MAX }
const FULLEST = `for the ${KEYSPACE_SERIES_MAX} keyspaces that are closed or nearest to their quota`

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

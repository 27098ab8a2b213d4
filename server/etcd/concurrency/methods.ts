// The methods of etcd's Lock and Election services.

import { type Method, refused } from '../method.ts'

export const CONCURRENCY_METHODS: readonly Method[] = [
  ...refused(
    'v3lockpb.Lock',
    { Lock: 'lock/lock', Unlock: 'lock/unlock' },
    "use etcdctl lock, or your client library's lock",
  ),
  ...refused(
    'v3electionpb.Election',
    {
      Campaign: 'election/campaign',
      Proclaim: 'election/proclaim',
      Leader: 'election/leader',
      Observe: 'election/observe',
      Resign: 'election/resign',
    },
    "use etcdctl elect, or your client library's election",
  ),
]

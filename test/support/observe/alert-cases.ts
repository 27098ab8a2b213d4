// The cases of all alerts.

import { BALANCER_CASES } from './alert-cases-balancer.ts'
import { TOKEN_CASES } from './alert-cases-clients.ts'
import { QUORUM_CASES, RELEASE_CASES, REPLICA_CASES } from './alert-cases-groups.ts'
import { LINK_CASES } from './alert-cases-links.ts'
import { MACHINE_CASES } from './alert-cases-machines.ts'
import { SERVICE_CASES } from './alert-cases-service.ts'
import { SHARD_CASES, TRACE_CASES } from './alert-cases-shards.ts'

export const CASES = [
  ...QUORUM_CASES,
  ...REPLICA_CASES,
  ...MACHINE_CASES,
  ...BALANCER_CASES,
  ...LINK_CASES,
  ...RELEASE_CASES,
  ...SERVICE_CASES,
  ...TOKEN_CASES,
  ...SHARD_CASES,
  ...TRACE_CASES,
]

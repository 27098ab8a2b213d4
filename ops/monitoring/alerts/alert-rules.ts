// Every alert rule, in the groups in which Prometheus evaluates them.

import type { Alert, AlertGroup } from './alert.ts'
import { BACKUP_ALERTS } from './rules/backups.ts'
import { BALANCER_ALERTS } from './rules/balancer.ts'
import { CERTIFICATE_ALERTS } from './rules/certificates.ts'
import { CHECK_ALERTS } from './rules/checks.ts'
import { TOKEN_ALERTS } from './rules/clients.ts'
import { QUORUM_ALERTS, RELEASE_ALERTS, REPLICA_ALERTS } from './rules/groups.ts'
import { KEY_ALERTS } from './rules/keys.ts'
import { KEYSPACE_ALERTS } from './rules/keyspaces.ts'
import { LINK_ALERTS } from './rules/links.ts'
import { MACHINE_ALERTS } from './rules/machines.ts'
import { PLACEMENT_ALERTS } from './rules/placement.ts'
import { CLIENT_ALERTS, DISK_ALERTS, PROCESS_ALERTS } from './rules/service.ts'
import { SHARD_ALERTS, TRACE_ALERTS } from './rules/shards.ts'

export const ALERT_GROUPS: readonly AlertGroup[] = [
  { name: 'shardglass-certificates', alerts: CERTIFICATE_ALERTS },
  { name: 'shardglass-quorum', alerts: QUORUM_ALERTS },
  { name: 'shardglass-replicas', alerts: REPLICA_ALERTS },
  { name: 'shardglass-machines', alerts: MACHINE_ALERTS },
  { name: 'shardglass-placement', alerts: PLACEMENT_ALERTS },
  { name: 'shardglass-releases', alerts: RELEASE_ALERTS },
  { name: 'shardglass-clients', alerts: CLIENT_ALERTS },
  { name: 'shardglass-tokens', alerts: TOKEN_ALERTS },
  { name: 'shardglass-processes', alerts: PROCESS_ALERTS },
  { name: 'shardglass-disks', alerts: DISK_ALERTS },
  { name: 'shardglass-links', alerts: LINK_ALERTS },
  { name: 'shardglass-shards', alerts: SHARD_ALERTS },
  { name: 'shardglass-balancer', alerts: BALANCER_ALERTS },
  { name: 'shardglass-keys', alerts: KEY_ALERTS },
  { name: 'shardglass-keyspaces', alerts: KEYSPACE_ALERTS },
  { name: 'shardglass-checks', alerts: CHECK_ALERTS },
  { name: 'shardglass-backups', alerts: BACKUP_ALERTS },
  { name: 'shardglass-traces', alerts: TRACE_ALERTS },
]

export const ALERTS: readonly Alert[] = ALERT_GROUPS.flatMap(({ alerts }) => alerts)

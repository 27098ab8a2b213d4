// Every alert rule, in the groups in which Prometheus evaluates them.

import type { Alert, AlertGroup } from './alert.ts'
import { BACKUP_ALERTS } from './alerts-backups.ts'
import { BALANCER_ALERTS } from './alerts-balancer.ts'
import { CERTIFICATE_ALERTS } from './alerts-certificates.ts'
import { CHECK_ALERTS } from './alerts-checks.ts'
import { TOKEN_ALERTS } from './alerts-clients.ts'
import { QUORUM_ALERTS, RELEASE_ALERTS, REPLICA_ALERTS } from './alerts-groups.ts'
import { KEY_ALERTS } from './alerts-keys.ts'
import { LINK_ALERTS } from './alerts-links.ts'
import { MACHINE_ALERTS } from './alerts-machines.ts'
import { PLACEMENT_ALERTS } from './alerts-placement.ts'
import { CLIENT_ALERTS, DISK_ALERTS, PROCESS_ALERTS } from './alerts-service.ts'
import { SHARD_ALERTS, TRACE_ALERTS } from './alerts-shards.ts'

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
  { name: 'shardglass-checks', alerts: CHECK_ALERTS },
  { name: 'shardglass-backups', alerts: BACKUP_ALERTS },
  { name: 'shardglass-traces', alerts: TRACE_ALERTS },
]

export const ALERTS: readonly Alert[] = ALERT_GROUPS.flatMap(({ alerts }) => alerts)

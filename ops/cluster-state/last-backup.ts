// The last backup and the schedule, as the shardmasters report them.

import type { BackupPlan } from '../../server/shardmaster/fleet/backup-schedule.ts'
import type { NodeStatus } from './node-status.ts'

/** The time and alert deadline of the last backup, overall and per job. */
export type LastBackup = NonNullable<NodeStatus['machine']['lastBackup']>

/** Takes the newest report, since a lagging shardmaster reports an older backup. */
export function lastBackupOf(
  nodes: readonly { readonly status: NodeStatus | null }[],
): LastBackup | null {
  const reported = nodes.flatMap(({ status }) => status?.machine.lastBackup ?? [])
  return reported.sort((one, other) => other.at - one.at)[0] ?? null
}

/** By the word of the shardmaster that has applied most. */
export function backupPlanOf(
  shardmasters: readonly { readonly status: NodeStatus | null }[],
): BackupPlan | null {
  const statuses = shardmasters.flatMap(({ status }) => status ?? [])
  const [newest] = statuses.sort((one, other) => other.slots.applied - one.slots.applied)
  return newest?.machine.backupPlan ?? null
}

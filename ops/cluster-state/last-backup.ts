// The last backup as the shardmasters report it.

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

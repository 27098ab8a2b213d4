// The last backup as the shardmasters report it.

import type { NodeStatus } from './node-status.ts'

/** `jobs`: absent at older releases. */
export type LastBackup = NonNullable<NodeStatus['machine']['lastBackup']>

/** A shardmaster that is behind reports an older one. */
export function lastBackupOf(
  nodes: readonly { readonly status: NodeStatus | null }[],
): LastBackup | null {
  const reported = nodes.flatMap(({ status }) => status?.machine.lastBackup ?? [])
  return reported.sort((one, other) => other.at - one.at)[0] ?? null
}

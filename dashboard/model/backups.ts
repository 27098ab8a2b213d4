// The last backup as the shardmasters report it.

import type { NodeView } from './node-status.ts'

export type LastBackup = { readonly at: number; readonly alertAfterMs: number }

/** A shardmaster that is behind reports an older one. */
export function lastBackupOf(nodes: readonly NodeView[]): LastBackup | null {
  const reported = nodes.flatMap(({ status }) => status?.machine.lastBackup ?? [])
  return reported.sort((one, other) => other.at - one.at)[0] ?? null
}

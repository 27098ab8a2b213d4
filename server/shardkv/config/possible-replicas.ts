// The fallback recipients when the known replicas of another group do not respond. The sender's
// configuration may predate all current replicas, or name replacements that never started. The driver
// resolves the ids that exist to addresses.

import type { Address } from '../../base/contract.ts'
import { GROUP_SERVERS_MAX } from '../../base/limits.ts'

/** Every replica id that a group can have, in order. */
export function possibleReplicas(gid: number): readonly Address[] {
  return Array.from({ length: GROUP_SERVERS_MAX }, (_, replica) => ({ gid, replica }))
}

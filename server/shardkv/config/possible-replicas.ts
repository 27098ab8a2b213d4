// Whom a leader asks where the replicas that it knows of another group are of no help. Its configuration may be older
// than all of them, or name successors that never came. The host knows better which there are, and where.

import type { Address } from '../../base/contract.ts'
import { GROUP_SERVERS_MAX } from '../../base/limits.ts'

/** All that the group can have, in the order of their ids. */
export function possibleReplicas(gid: number): readonly Address[] {
  return Array.from({ length: GROUP_SERVERS_MAX }, (_, replica) => ({ gid, replica }))
}

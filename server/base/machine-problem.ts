// Reads the problem that a state machine reports in its status. With such a problem, a replica
// serves nothing even though it has a leader and is caught up.

import type { ReplicaStatus } from './status.ts'

/** What an operator must fix before the replica is ready; null if nothing. */
export function machineProblem({ machine }: Pick<ReplicaStatus, 'machine'>): string | null {
  return typeof machine.problem === 'string' ? machine.problem : null
}

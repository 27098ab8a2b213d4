// A replica can have a leader and be caught up, and still serve nothing: its state machine says why.

import type { ReplicaStatus } from './contract.ts'

/** What an operator must fix before the replica is ready; null if nothing. */
export function machineProblem({ machine }: Pick<ReplicaStatus, 'machine'>): string | null {
  return typeof machine.problem === 'string' ? machine.problem : null
}

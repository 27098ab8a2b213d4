// What an agent knows of a replica that it runs, in a host process or in one of its own.

import type { PlannedReplica } from '../../server/shardmaster/fleet/agent-plan.ts'
import type { ReplicaObservation } from '../../server/shardmaster/fleet/report.ts'
import type { Exits } from './exits.ts'

export type RunningReplica = {
  planned: PlannedReplica
  readonly exits: Exits
  /** The status that has arrived since the last report. */
  observed: ReplicaObservation | null
  /** The newest recovery epoch that it has shown. */
  epoch: number
  /** Resolves when it has ended. */
  stop(): Promise<void>
}

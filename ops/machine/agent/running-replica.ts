// What an agent knows of a replica that it runs, in a host process or in one of its own.

import type { PlannedReplica } from '../../../server/shardmaster/fleet/agent-plan.ts'
import type { ReplicaObservation } from '../../../server/shardmaster/fleet/report.ts'
import type { Exits } from './exits.ts'

/** A process that is silent for longer is hung. Polls are 5 s apart while reports time out. */
export const SILENT_MS = 12_000

export type RunningReplica = {
  planned: PlannedReplica
  readonly exits: Exits
  /** The status that has arrived since the last report. */
  observed: ReplicaObservation | null
  /** The `replicaProblem` of its last status, and when that came, in ms of the monotonic clock. */
  seen: { readonly problem: string | null; readonly at: number } | null
  /** The newest recovery epoch that it has shown. */
  epoch: number
  /** Resolves when it has ended. */
  stop(): Promise<void>
}

/** As `replicaProblem`. Only a recent status of the current run counts. */
export function currentProblem({ exits, seen }: RunningReplica, now: number): string | null {
  if (!exits.isRunning) return 'is not running'
  if (seen === null || !exits.hasRunSince(seen.at)) return 'has not started'
  return now - seen.at > SILENT_MS ? 'does not respond' : seen.problem
}

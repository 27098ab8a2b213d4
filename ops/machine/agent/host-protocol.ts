// What an agent and its host processes tell each other over Node's IPC channel.

import type {
  Obstacle,
  RelayCounts,
  ReplicaObservation,
} from '../../../server/shardmaster/fleet/report.ts'
import type { Surroundings } from './programs.ts'

/**
 * An agent may outlive an upgrade of the installed package, and then start a host of another
 * release. Raise this with any change that the other side could misread.
 */
export const HOST_PROTOCOL = 1

/** How long a host serves its API port's open connections after SIGTERM, before it stops replicas. */
export const API_DRAIN = { quietMs: 1_000, maxMs: 5_000 }

export type HostedPlan = {
  readonly gid: number
  /** As for `shardglass shardkv`. A change takes effect at the replica's next start. */
  readonly flags: readonly string[]
  /** Base URLs by replica id. */
  readonly peers: readonly string[]
}

/** A host stops the replicas that its plan does not list. */
export type HostPlan = Surroundings & {
  /** Host 0 runs even without replicas. */
  readonly index: number
  readonly replicas: readonly HostedPlan[]
}

/** The host responds to each order with a report. */
export type HostOrder = {
  readonly sequence: number
  /** Absent if unchanged. The first order has one. */
  readonly plan?: HostPlan
  /** Restart the replicas whose flags have changed. */
  readonly restartsOutdated?: boolean
  /** Lend the socket of the API port, if it is open (api-stand-in.ts). */
  readonly wantsApiSocket?: boolean
}

export type HostedReport = {
  readonly gid: number
  /** False while it waits for a restart. */
  readonly isRunning: boolean
  readonly observed: ReplicaObservation | null
  /** See `epochOf`. */
  readonly epoch: number
  /** See `replicaProblem`. Absent while the replica has no status. */
  readonly problem?: string | null
}

export type HostMessage =
  /** The host listens for orders. */
  | { readonly type: 'hello'; readonly protocol: number }
  /** `sequence` is that of the last order. A replica is listed until its directory is unlocked. */
  | {
      readonly type: 'report'
      readonly sequence: number
      readonly replicas: readonly HostedReport[]
      readonly isApiPortClosed?: boolean
      readonly relayed?: RelayCounts | null
    }
  /** Comes with the API port's socket. Without one, the port is closing. */
  | { readonly type: 'apiSocket' }
  /** A replica has failed or refused to start, and will be started again. */
  | { readonly type: 'failure'; readonly gid: number; readonly obstacle: Obstacle | null }
  /** A replica starts again on purpose, as after a forced recovery. */
  | { readonly type: 'restart'; readonly gid: number }

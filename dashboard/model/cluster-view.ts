// The cluster as one poll saw it.

import type { ConfigView } from '../../server/client/clerk.ts'
import type { NodeView } from './node-status.ts'

export type ClusterView = {
  /** Incremented by every poll. */
  readonly version: number
  /** When the poll finished, ms since 1970. */
  readonly at: number
  /** The latest configuration seen; null before the first. */
  readonly config: ConfigView | null
  /** Why the last query of the configuration failed; null if it succeeded. */
  readonly configError: string | null
  /** The newest few configurations, newest first. */
  readonly recent: readonly ConfigView[]
  /** All polled nodes: the shardmasters first, then ordered by group and replica id where known. */
  readonly nodes: readonly NodeView[]
}

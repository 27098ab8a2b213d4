// Detects a data directory that was restored from a copy or a machine snapshot. Such a replica has
// forgotten later promises, so its vote could undo a decision. Each directory counts its starts,
// and peers remember the latest count. A replica that repeats a count is rejected, and rejoins as a
// learner with a new incarnation.

import type { Sender } from '../base/contract.ts'
import type { PeerHello } from './identity.ts'

/** One start of a replica's incarnation. `start` is the random id of that process. */
export type KnownStart = Pick<PeerHello, 'start' | 'count'> & Pick<Sender, 'incarnation'>

/** The start counts of the local directory and of the other replicas in its group. */
export type StartCounts = {
  /** How often the local directory has been started, including this time; 0 without a disk. */
  readonly count: number
  /** The latest known start of a replica. */
  recall(replica: number): KnownStart | null
  /** Stores a replica's latest start. The record is durable when the call returns. */
  remember(replica: number, start: KnownStart): void
  /** A second check, which detects rollbacks by the number of log records (vote-history.ts). */
  readonly witness?: {
    /** The known vote histories as JSON, for the handshake. */
    histories(): string
    /** Returns false if the histories that a peer sent show that it was rolled back. */
    admits(from: Sender, histories: string | undefined): boolean
  }
}

export const NO_START_COUNTS: StartCounts = {
  count: 0,
  recall: () => null,
  remember: () => undefined,
}

/** The HTTP status that rejects a process with a rolled-back directory. */
export const ROLLED_BACK_STATUS = 410
export const ROLLED_BACK = {
  status: ROLLED_BACK_STATUS,
  detail: 'its data directory was rolled back',
} as const

/** Records the peer's start if it is new. Returns false if its directory was rolled back. */
export function admits(
  startCounts: StartCounts,
  { from, start, count, votes }: PeerHello,
): boolean {
  // The peer counts no starts: it has no disk.
  if (count === 0) return true
  if (startCounts.witness?.admits(from, votes) === false) return false
  const known = startCounts.recall(from.replica)
  const isSameIncarnation = known?.incarnation === from.incarnation
  if (isSameIncarnation && known.start === start) return true
  if (isSameIncarnation && count <= known.count) return false
  startCounts.remember(from.replica, { incarnation: from.incarnation, start, count })
  return true
}

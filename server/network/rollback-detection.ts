// How often each data directory was started, as its replica says and others remember. A directory that was put back to
// an older state, from a copy or with its whole machine, begins with a start that somebody knows: it has forgotten
// what it promised since, and its vote could undo what was decided. Whoever remembers turns it away, and it learns
// again as another life.

import type { Sender } from '../base/contract.ts'
import type { Speaker } from './identity.ts'

/** A start of one life of a replica; `start`: the id of its process. */
export type KnownStart = Pick<Speaker, 'start' | 'count'> & Pick<Sender, 'incarnation'>

/** What a process knows of its own directory's past, and of those of its group. */
export type Pasts = {
  /** Starts of its own directory, this one included; 0: it keeps nothing. */
  readonly count: number
  /** The newest that it has heard of, by replica id. */
  recall(replica: number): KnownStart | null
  /** Durable when it returns. */
  remember(replica: number, start: KnownStart): void
  /** Knows how far the replicas have voted: vote-history.ts. */
  readonly witness?: {
    histories(): string
    admits(from: Sender, histories: string | undefined): boolean
  }
}

export const NO_PASTS: Pasts = { count: 0, recall: () => null, remember: () => undefined }

/** The status with which a process is turned away because its directory is an old one. */
export const OLD_STATUS = 410
export const OLD = { status: OLD_STATUS, detail: 'its data directory was rolled back' } as const

/** Notes the speaker's start, if it is new; false: its directory is older than its own past. */
export function admits(pasts: Pasts, { from, start, count, votes }: Speaker): boolean {
  if (count === 0) return true // of the first release, or without a disk
  if (pasts.witness?.admits(from, votes) === false) return false
  const known = pasts.recall(from.replica)
  const isSameLife = known?.incarnation === from.incarnation
  if (isSameLife && known.start === start) return true
  if (isSameLife && count <= known.count) return false
  pasts.remember(from.replica, { incarnation: from.incarnation, start, count })
  return true
}

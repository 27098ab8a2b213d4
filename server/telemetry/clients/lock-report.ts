// What a leader reports about its clients' locks, and when a lock counts as stuck.

/**
 * A lock is stuck once so many clients have each waited so long for the same holder. One or two
 * waiters are the standbys of an elected leader.
 */
export const STUCK_LOCK = { waiters: 3, seconds: 15 } as const
/** A lock with such a name elects a leader, and may have any number of standbys. */
export const ELECTION_NAME = /leader(?!board)|(?<!s)election/i
export const LOCKS_LISTED_MAX = 100

export type LockRow = {
  readonly key: string
  readonly shard: number
  /** The name of the holder's token; null if the leader has seen no request of the holder. */
  readonly holder: string | null
  /** The holder's fencing token. */
  readonly version: number | null
  readonly heldSeconds: number
  /** False if the leader did not see the lock being taken: `heldSeconds` is a lower bound. */
  readonly isAgeExact: boolean
  readonly waiting: number
  /** The distinct names of the waiters' tokens, in the order of the queue; at most ten. */
  readonly waiters: readonly string[]
  readonly isStuck: boolean
}

/** Stuck locks first, then the longest queue, then the oldest. */
export function byUrgency(one: LockRow, other: LockRow): number {
  return (
    Number(other.isStuck) - Number(one.isStuck) ||
    other.waiting - one.waiting ||
    other.heldSeconds - one.heldSeconds
  )
}

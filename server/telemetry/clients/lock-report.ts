// What a leader reports about its clients' locks, and when a lock counts as stuck.

import { anyList, anyText } from '../../base/lenient-schema.ts'
import { described, flag, measured, nullable, object, type ValueOf } from '../../base/schema.ts'

/**
 * A lock is stuck once so many clients have each waited so long for the same holder. One or two
 * waiters are the standbys of an elected leader.
 */
export const STUCK_LOCK = { waiters: 3, seconds: 15 } as const
/** A lock with such a name elects a leader, and may have any number of standbys. */
export const ELECTION_NAME = /leader(?!board)|(?<!s)election/i
export const LOCKS_LISTED_MAX = 100

const lockRow = object({
  key: anyText,
  shard: measured,
  /** Null if the leader has seen no request of the holder. */
  holder: described(nullable(anyText), "the name of the holder's token, if known"),
  /** The holder's fencing token. */
  version: nullable(measured),
  heldSeconds: measured,
  /** False if the leader did not see the lock being taken. */
  isAgeExact: described(flag, 'if false, heldSeconds is a lower bound'),
  waiting: measured,
  /** Distinct, in the order of the queue. */
  waiters: described(anyList(anyText), "up to ten names of the waiters' tokens"),
  isStuck: flag,
})
export type LockRow = ValueOf<typeof lockRow>

export const locksReport = object({
  count: described(measured, 'of all matching locks, whether listed or not'),
  locks: anyList(lockRow),
})

/** Stuck locks first, then the longest queue, then the oldest. */
export function byUrgency(one: LockRow, other: LockRow): number {
  return (
    Number(other.isStuck) - Number(one.isStuck) ||
    other.waiting - one.waiting ||
    other.heldSeconds - one.heldSeconds
  )
}

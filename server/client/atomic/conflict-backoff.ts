// The pause before `transact` runs its callback again. Of the attempts that overlap on a key only one
// commits, and the others take CPU from it. So the pause is measured in commits, not in fixed time:
// on a slow or busy cluster the same share of the callers stays out of the way.

export type Conflict = {
  /** The earlier conflicts of this call. */
  readonly tries: number
  /** How long the rejected commit took. */
  readonly commitMs: number
  /** The time until the call gives up. */
  readonly leftMs: number
}

/** The range of the pause starts at two commits, and doubles up to this many. */
const COMMITS_MAX = 32
const RANGE_MS_MIN = 10
const RANGE_MS_MAX = 1_000
/** A call that is running out of time tries more often than the others, and so tends to win. */
const LEFT_SHARE = 1 / 12

/** `chance` is a random number from 0 to 1. */
export function conflictPauseMs({ tries, commitMs, leftMs }: Conflict, chance: number): number {
  const commits = Math.min(COMMITS_MAX, 2 ** (tries + 1))
  const rangeMs = Math.min(commits * commitMs, RANGE_MS_MAX, leftMs * LEFT_SHARE)
  return chance * Math.max(RANGE_MS_MIN, rangeMs)
}

// The epoch of a configuration is a floor for key versions: a group that adopts the configuration
// issues only higher ones. The epoch rises with every recovery and restore, so versions that were
// issued and then lost are never issued again.

/** A shard takes far fewer writes than this, so its versions never overtake the clock. */
const VERSIONS_PER_MS = 1_000
/** The increment if the clock is behind: a year of 30,000 writes a second to one shard. */
const STEP = 2 ** 40
/** The year 2112. A wrong clock must not use up the versions, which end at 2^53. */
const CLOCK_MAX = 2 ** 52

/** `highest`: the highest epoch or version still known. The clock covers those that were lost. */
export function nextEpoch(highest: number, wallMs: number): number {
  const clock = Math.min(Math.floor(wallMs) * VERSIONS_PER_MS, CLOCK_MAX)
  return clock > highest ? clock : highest + STEP
}

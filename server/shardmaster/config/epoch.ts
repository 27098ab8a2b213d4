// The epoch of a configuration is a floor for key versions: a group that adopts the configuration
// issues only higher ones. The epoch rises with every recovery, restore and detected rollback, so
// versions that were issued and then lost are not issued again.

/**
 * Scales the clock to an epoch. A shard gets far fewer writes per ms than this, so its versions
 * never overtake the scaled clock.
 */
const VERSIONS_PER_MS = 1_000
/**
 * The epoch's increment if the clock is behind. It covers a year of 30,000 writes a second to one
 * shard.
 */
const STEP = 2 ** 40
/**
 * The cap on the scaled clock, reached in the year 2112. A wrong clock must not use up the
 * versions, which end at 2^53.
 */
const CLOCK_MAX = 2 ** 52

/**
 * A new epoch above `highest`, the highest epoch or version still known. The epoch follows the
 * clock, so that it also exceeds versions that were lost.
 */
export function nextEpoch(highest: number, wallMs: number): number {
  const clock = Math.min(Math.floor(wallMs) * VERSIONS_PER_MS, CLOCK_MAX)
  return clock > highest ? clock : highest + STEP
}

// Estimates from recent moves how long a plan takes, and how long requests for one shard pause.

import { USUAL_PACES } from '../../base/limits.ts'
import type { Forecast, PlannedMove } from '../operation.ts'
import type { Pace, ReportedSizes } from './sizes.ts'

/**
 * The time to verify and delete a copied shard at its source, as a fraction of the time to copy it.
 * This work overlaps with the next copy.
 */
const CLEARING_SHARE = 0.5

/** Estimates the moves' duration and pause; null if nothing is copied or a size is unknown. */
export function forecastOf(
  moves: readonly PlannedMove[],
  sizes: Pick<ReportedSizes, 'paceOf'>,
): Forecast | null {
  const copied = moves.filter(({ from, to }) => from !== 0 && to !== 0)
  if (copied.length === 0 || copied.some(({ bytes }) => bytes === null)) return null
  // A source copies to all destinations at once, and to each one shard at a time.
  const secondsByRoute = new Map<string, number>()
  let seconds = 0
  let pauseMicros = 0
  for (const { from, to, bytes } of copied) {
    const pace = paceBetween(sizes.paceOf(from), sizes.paceOf(to))
    const route = `${from} ${to}`
    const copying = (bytes ?? 0) / Math.max(1, pace.bytesPerSecond)
    const arrivesAfter = (secondsByRoute.get(route) ?? 0) + copying + pace.pauseMicros / 1e6
    secondsByRoute.set(route, arrivesAfter)
    seconds = Math.max(seconds, arrivesAfter + CLEARING_SHARE * copying)
    pauseMicros = Math.max(pauseMicros, pace.pauseMicros)
  }
  return { seconds: Math.ceil(seconds), pauseMs: Math.ceil(pauseMicros / 1_000) }
}

/**
 * The copy rate and pause to expect between two groups. A group with clients throttles the copy, so
 * its figures take precedence.
 */
function paceBetween(source: Pace | null, destination: Pace | null): Pace {
  if (source?.hasClients !== true && destination?.hasClients === true) return destination
  return source ?? USUAL_PACES.busy
}

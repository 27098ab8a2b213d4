// How long a change will take, and for how long requests for one shard will wait: as the moves before it went.

import { USUAL_PACES } from '../base/limits.ts'
import type { Forecast, PlannedMove } from './operation.ts'
import type { Pace, ReportedSizes } from './sizes.ts'

/** To compare and delete a shard that has arrived takes so much of the time of its copy. The next one goes on meanwhile. */
const CLEARING_SHARE = 0.5

/** Null where nothing is to be copied, or nobody knows how much. */
export function forecastOf(
  moves: readonly PlannedMove[],
  sizes: Pick<ReportedSizes, 'paceOf'>,
): Forecast | null {
  const copied = moves.filter(({ from, to }) => from !== 0 && to !== 0)
  if (copied.length === 0 || copied.some(({ bytes }) => bytes === null)) return null
  // A giver copies to each taker one shard at a time, and to all takers at once.
  const secondsByWay = new Map<string, number>()
  let seconds = 0
  let pauseMicros = 0
  for (const { from, to, bytes } of copied) {
    const pace = paceBetween(sizes.paceOf(from), sizes.paceOf(to))
    const way = `${from} ${to}`
    const copying = (bytes ?? 0) / Math.max(1, pace.bytesPerSecond)
    const arrivesAfter = (secondsByWay.get(way) ?? 0) + copying + pace.pauseMicros / 1e6
    secondsByWay.set(way, arrivesAfter)
    seconds = Math.max(seconds, arrivesAfter + CLEARING_SHARE * copying)
    pauseMicros = Math.max(pauseMicros, pace.pauseMicros)
  }
  return { seconds: Math.ceil(seconds), pauseMs: Math.ceil(pauseMicros / 1_000) }
}

/** A copy rests for the clients of either. */
function paceBetween(giver: Pace | null, taker: Pace | null): Pace {
  if (giver?.hasClients !== true && taker?.hasClients === true) return taker
  return giver ?? USUAL_PACES.busy
}

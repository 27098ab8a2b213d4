// How long a change will take, and for how long requests for one shard will wait: as the moves before it went.

import { USUAL_PACES } from '../base/limits.ts'
import type { Forecast, PlannedMove } from './operation.ts'
import type { ReportedSizes } from './sizes.ts'

/** Null where nothing is to be copied, or nobody knows how much. */
export function forecastOf(
  moves: readonly PlannedMove[],
  sizes: Pick<ReportedSizes, 'paceOf'>,
): Forecast | null {
  const copied = moves.filter(({ from, to }) => from !== 0 && to !== 0)
  if (copied.length === 0 || copied.some(({ bytes }) => bytes === null)) return null
  // A giver copies to each taker one shard at a time, and to all takers at once.
  const secondsByWay = new Map<string, number>()
  let pauseMicros = 0
  for (const { from, to, bytes } of copied) {
    const pace = sizes.paceOf(from) ?? USUAL_PACES.busy
    const way = `${from} ${to}`
    const seconds = (bytes ?? 0) / Math.max(1, pace.bytesPerSecond)
    secondsByWay.set(way, (secondsByWay.get(way) ?? 0) + seconds + pace.pauseMicros / 1e6)
    pauseMicros = Math.max(pauseMicros, pace.pauseMicros)
  }
  const seconds = [...secondsByWay.values()].reduce((one, other) => Math.max(one, other), 0)
  return { seconds: Math.ceil(seconds), pauseMs: Math.ceil(pauseMicros / 1_000) }
}

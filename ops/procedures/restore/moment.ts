// Parses the time given to `restore --at`. A wrong guess would restore the wrong data, so a time of
// day without a zone is accepted only where the local zone is UTC.

import { ambiguityOf } from '../../../server/base/duration.ts'
import { ABBREVIATION, instantsOf, luxon, timeOf, wallTimeOf } from '../../archive/times.ts'

const FORMS =
  'a time such as 14:02, yesterday 2:02pm or 2026-11-25 14:02:30, with UTC, +01:00, ' +
  'Europe/Berlin or local after it, or a duration ago such as 10min'
/** How far in the future a time may be, because the clocks of two machines differ. */
const SKEW_MS = 60_000
/**
 * The earliest accepted time, in 2001. A small number, such as 1402, is not meant as a Unix time.
 */
const EARLIEST_MS = 1e12

/** Parses a time to ms since 1970. `local` names the machine's zone. Throws a RangeError. */
export function momentOf(text: string, nowMs: number, local = 'system'): number {
  const ambiguity = ambiguityOf(text)
  if (ambiguity !== null) throw new RangeError(`--at ${ambiguity}`)
  const wall = wallTimeOf(text)
  const instants = wall
    ? instantsOf({ ...wall, zone: wall.zone || 'local' }, nowMs * 1000, local)
    : [timeOf(text, nowMs * 1000)]
  if (instants.length === 0 && wall !== null && ABBREVIATION.test(wall.zone)) {
    const inUtc = instantsOf({ ...wall, zone: 'utc' }, nowMs * 1000)
    if (inUtc.length > 0) throw foreignZone(wall.zone.toUpperCase())
  }
  const at = Math.floor((instants[0] ?? Number.NaN) / 1000)
  if (!(at >= EARLIEST_MS)) throw new RangeError(`--at must be ${FORMS}, not "${text}"`)
  if (instants.length > 1) {
    throw new RangeError(
      `--at "${text}" occurs twice, as daylight saving time ends: give its offset, such as +01:00`,
    )
  }
  if (wall?.zone === '' && luxon().Info.normalizeZone(local).offset(at) !== 0) {
    throw new RangeError(`--at needs a time zone here: write "${text} local" or "${text} UTC"`)
  }
  if (at > nowMs + SKEW_MS) throw new RangeError(`--at "${text}" is in the future`)
  return at
}

function foreignZone(name: string): RangeError {
  return new RangeError(
    `--at: ${name} is not this machine's zone at that time, or names several: write an offset such as +01:00, a zone such as Europe/Berlin, or local`,
  )
}

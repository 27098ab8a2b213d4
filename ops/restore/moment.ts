// Parses the time given to `restore --at`. A wrong guess would restore the wrong data, so a time of
// day without a zone is accepted only where the local zone is UTC.

import { ambiguityOf, DAY } from '../../server/base/duration.ts'
import { localOffset, type Offset, offsetAtWall, splitNamedZone } from '../archive/time-zones.ts'
import { standardForm, timeOf } from '../archive/times.ts'

const FORMS =
  'a time such as 14:02, yesterday 2:02pm or 2026-11-25 14:02:30, with UTC, +01:00, ' +
  'Europe/Berlin or local after it, or a duration ago such as 10min'
const DAY_MS = DAY / 1000
/** How far in the future a time may be, because the clocks of two machines differ. */
const SKEW_MS = 60_000
/**
 * The earliest accepted time, in 2001. A small number, such as 1402, is not meant as a Unix time.
 */
const EARLIEST_MS = 1e12
const ZONED = /(?:z|utc|gmt|:\d\d(?:[.,]\d+)? *([+-])(\d\d):?(\d\d)?)$/

/** Parses a time to ms since 1970. Throws a RangeError. */
export function momentOf(text: string, nowMs: number, localAt: Offset = localOffset): number {
  const ambiguity = ambiguityOf(text)
  if (ambiguity !== null) throw new RangeError(`--at ${ambiguity}`)
  const given = normalized(standardForm(text, localAt(nowMs)))
  const named = splitNamedZone(given)
  const plain = named?.wall ?? given.replace(/ *local$/, '')
  const lacksZone = /\d:\d|\d-\d/.test(plain) && !ZONED.test(plain)
  const at = lacksZone ? inZone(plain, nowMs, named?.offsetAt ?? localAt) : parsed(plain, nowMs)
  if (!(at >= EARLIEST_MS)) throw new RangeError(`--at must be ${FORMS}, not "${text}"`)
  if (lacksZone && plain === given && localAt(at) !== 0) {
    throw new RangeError(`--at needs a time zone here: write "${text} local" or "${text} UTC"`)
  }
  if (at > nowMs + SKEW_MS) throw new RangeError(`--at "${text}" is in the future`)
  return at
}

/**
 * Rewrites two forms as ISO times: the stamp in a backup file's name, and a date with a zone but no
 * time.
 */
function normalized(text: string): string {
  return text
    .replace(/^(\d{4})(\d\d)(\d\dt\d\d)(\d\d)(?=\d\d)/, '$1-$2-$3:$4:')
    .replace(/^(\d{4}-\d\d-\d\d) +(utc|[+-]\d\d:\d\d)$/, '$1 00:00 $2')
}

function inZone(plain: string, nowMs: number, offsetAt: Offset): number {
  const wall = parsed(plain, nowMs + offsetAt(nowMs))
  return Number.isNaN(wall) ? wall : wall - offsetAtWall(wall, offsetAt)
}

/** Parses a time to ms since 1970; NaN if the text is not a time. */
function parsed(plain: string, nowMs: number): number {
  const [, sign, hours = 0, minutes = 0] = ZONED.exec(plain) ?? []
  const zoneMs = (sign === '-' ? -60_000 : 60_000) * (60 * Number(hours) + Number(minutes))
  const dated = plain.replace(/^(today|yesterday)(?: at)?(?= \d)/, (_, day) =>
    new Date(nowMs + zoneMs - (day === 'today' ? 0 : DAY_MS)).toISOString().slice(0, 10),
  )
  return Math.floor((timeOf(dated, nowMs * 1000) ?? Number.NaN) / 1000)
}

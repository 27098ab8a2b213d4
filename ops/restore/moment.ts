// The time given to `restore --at`. A wrong guess would restore the wrong data, so a time of day without a zone is
// accepted only where the local zone is UTC.

import { DAY } from '../../server/base/duration.ts'
import { timeOf } from '../archive/times.ts'

const FORMS =
  'a time such as 14:02, yesterday 2:02pm or 2026-11-25 14:02:30, with UTC, +01:00 or local ' +
  'after it, or a duration ago such as 10min'
const DAY_MS = DAY / 1000
/** Clocks of two machines may differ by this much. */
const SKEW_MS = 60_000
/** The year 2001: a smaller number, such as 1402, is not meant as seconds since 1970. */
const EARLIEST_MS = 1e12
const ZONED = /(?:z|utc|gmt|:\d\d(?:[.,]\d+)? *([+-])(\d\d):?(\d\d)?)$/

/** The local zone's distance from UTC at a time, ms. */
type Offset = (atMs: number) => number
const localOffset: Offset = atMs => -60_000 * new Date(atMs).getTimezoneOffset()

/** ms since 1970. Throws a RangeError. */
export function momentOf(text: string, nowMs: number, offsetAt: Offset = localOffset): number {
  const given = normalized(text)
  const plain = given.replace(/ *local$/, '')
  const lacksZone = /\d:\d|\d-\d/.test(plain) && !ZONED.test(plain)
  const at = lacksZone ? inLocalZone(plain, nowMs, offsetAt) : parsed(plain, nowMs)
  if (!(at >= EARLIEST_MS)) throw new RangeError(`--at must be ${FORMS}, not "${text}"`)
  if (lacksZone && plain === given && offsetAt(at) !== 0) {
    throw new RangeError(`--at needs a time zone here: write "${text} local" or "${text} UTC"`)
  }
  if (at > nowMs + SKEW_MS) throw new RangeError(`--at "${text}" is in the future`)
  return at
}

/** Rewrites the stamps in the names of backup files, the 12-hour clock, and a date with a zone but no time. */
function normalized(text: string): string {
  return text
    .trim()
    .toLowerCase()
    .replace(/^(\d{4})(\d\d)(\d\dt\d\d)(\d\d)(?=\d\d)/, '$1-$2-$3:$4:')
    .replace(/^(\d{4}-\d\d-\d\d) +utc$/, '$1 00:00 utc')
    .replace(/(?<![\d:])(0?[1-9]|1[0-2])((?::\d\d){0,2}) *([ap])m\b/, (_, hour, rest, half) => {
      return `${(hour % 12) + (half === 'p' ? 12 : 0)}${rest || ':00'}`
    })
}

/** An hour that a change of daylight saving time repeats is taken the first time. */
function inLocalZone(plain: string, nowMs: number, offsetAt: Offset): number {
  const wall = parsed(plain, nowMs + offsetAt(nowMs))
  const before = offsetAt(wall - DAY_MS)
  return wall - (offsetAt(wall - before) === before ? before : offsetAt(wall + DAY_MS))
}

/** NaN if it is no time. */
function parsed(plain: string, nowMs: number): number {
  const [, sign, hours = 0, minutes = 0] = ZONED.exec(plain) ?? []
  const zoneMs = (sign === '-' ? -60_000 : 60_000) * (60 * Number(hours) + Number(minutes))
  const dated = plain.replace(/^(today|yesterday)(?: at)?(?= \d)/, (_, day) =>
    new Date(nowMs + zoneMs - (day === 'today' ? 0 : DAY_MS)).toISOString().slice(0, 10),
  )
  return Math.floor((timeOf(dated, nowMs * 1000) ?? Number.NaN) / 1000)
}

// Parses times as people type them and as Shardglass prints them, so that any time in a response,
// table, page or log line can be pasted back. Times are in UTC unless a zone is named.

import { ambiguityOf, DAY, durationOf, HOUR, MINUTE, SECOND } from '../../server/base/duration.ts'
import { localOffset, offsetAtWall, splitNamedZone, withNumericZone } from './time-zones.ts'

/** The accepted forms, for help and error messages. */
export const TIME_FORMS =
  'a time in UTC (2026-11-25 10:42, 10:42) or with its zone (2026-11-25T10:42+01:00), or ' +
  'a duration ago (30m, 1h 30min, 2 days)'

const TEXT_MAX = 64
const CLOCK = String.raw`(\d{1,2}):(\d{2})(?::(\d{2})(?:[.,](\d{1,9}))?)?`
const ZONE = String.raw` *(z|utc|gmt|[+-]\d{2}(?::?\d{2})?)?`
const MOMENT = new RegExp(String.raw`^(\d{4}-\d{2}-\d{2})(?:[t +]+${CLOCK}${ZONE})?$`)
const CLOCK_ALONE = new RegExp(`^${CLOCK}${ZONE}$`)
const MONTHS = 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ')
const MONTH = new RegExp(`^(?:${MONTHS.join('|')})[a-z]*$`)
const WEEKDAY = /^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? +/

/**
 * Returns µs since 1970, or null for invalid input. A time without a date means its most recent
 * occurrence. A plus sign between words is read as a space, as in form encoding.
 */
export function timeOf(text: string, nowMicros: number): number | null {
  if (text.trim().length > TEXT_MAX || ambiguityOf(text) !== null) return null
  const given = standardForm(text, localOffset(nowMicros / 1e3))
  const zoned = splitNamedZone(given)
  if (zoned === null) return standardTimeOf(given, nowMicros)
  const wall = standardTimeOf(zoned.wall, nowMicros + 1e3 * zoned.offsetAt(nowMicros / 1e3))
  return wall === null ? null : wall - 1e3 * offsetAtWall(wall / 1e3, zoned.offsetAt)
}

/**
 * Normalizes to lower case, an ISO 8601 date, the 24-hour clock and a numeric zone. `localMs` is
 * the local zone's offset from UTC.
 */
export function standardForm(text: string, localMs: number): string {
  const plain = text
    .trim()
    .toLowerCase()
    .replace(/^@(?=\d)/, '')
    .replace(/(?<![\d:])(0?[1-9]|1[0-2])((?::\d\d){0,2}) *([ap])m\b/, (_, hour, rest, half) => {
      return `${(hour % 12) + (half === 'p' ? 12 : 0)}${rest || ':00'}`
    })
  return withNumericZone(withIsoDate(plain), localMs)
}

/**
 * Rewrites the dates of `date`, `date -R`, `git log` and HTTP as ISO 8601. These forms differ only
 * in word order.
 */
function withIsoDate(text: string): string {
  const words = text.replace(WEEKDAY, '').split(/[\s,]+/)
  const take = (pattern: RegExp): string | undefined => {
    const at = words.findIndex(word => pattern.test(word))
    return at < 0 ? undefined : words.splice(at, 1)[0]
  }
  const [month, year, day] = [take(MONTH), take(/^\d{4}$/), take(/^\d\d?$/)]
  if (month === undefined || year === undefined || day === undefined) return text
  const number = String(MONTHS.indexOf(month.slice(0, 3)) + 1)
  return [`${year}-${number.padStart(2, '0')}-${day.padStart(2, '0')}`, ...words].join(' ')
}

function standardTimeOf(text: string, nowMicros: number): number | null {
  const plain = text.replace(/\+(?!\d{2}:?(?:\d{2})?$)/g, ' ')
  if (/^\d{1,19}$|^\d{9,11}\.\d{1,9}$/.test(plain)) return sinceEpoch(plain)
  if (plain === 'now') return nowMicros
  const ago = durationOf(plain.replace(/^-/, '').replace(/ *ago$/, ''))
  if (ago !== null) return nowMicros - ago
  const moment = MOMENT.exec(plain)
  if (moment !== null) return onDate(moment[1] ?? '', moment.slice(2))
  const clock = CLOCK_ALONE.exec(plain)
  return clock === null ? null : latestOccurrence(clock.slice(1), nowMicros)
}

/**
 * Parses the end of an interval like `timeOf`. If a time without a date would fall before the
 * start, it means the first occurrence after the start.
 */
export function endOf(text: string, startMicros: number, nowMicros: number): number | null {
  const end = timeOf(text, nowMicros)
  const isEarly = end !== null && end < startMicros && end + DAY >= startMicros
  return isEarly && /^\d\d?:\d\d/.test(standardForm(text, 0)) ? end + DAY : end
}

/**
 * Converts a Unix timestamp to µs. The number of digits gives its unit (s, ms, µs or ns) for any
 * time from 1973 to 2286.
 */
function sinceEpoch(digits: string): number {
  const count = Number(digits)
  if (digits.length <= 11 || digits.includes('.')) return Math.round(count * SECOND)
  if (digits.length <= 15) return count * 1e3
  return digits.length <= 17 ? count : Math.floor(count / 1e3)
}

function onDate(date: string, clock: readonly (string | undefined)[]): number | null {
  const midnight = Date.parse(`${date}T00:00:00Z`)
  // Date.parse would turn February 30 into a day in March.
  if (Number.isNaN(midnight) || !new Date(midnight).toISOString().startsWith(date)) return null
  const after = clock[0] === undefined ? 0 : afterMidnight(clock)
  return after === null ? null : midnight * 1e3 + after
}

function latestOccurrence(
  clock: readonly (string | undefined)[],
  nowMicros: number,
): number | null {
  const after = afterMidnight(clock)
  if (after === null) return null
  const today = Math.floor(nowMicros / DAY) * DAY + after
  return today - Math.ceil((today - nowMicros) / DAY) * DAY
}

/** µs after midnight UTC; negative if the zone puts the time on the previous UTC day. */
function afterMidnight(clock: readonly (string | undefined)[]): number | null {
  const [hours, minutes, seconds] = clock.slice(0, 3).map(part => Number(part ?? 0))
  if (hours === undefined || minutes === undefined || seconds === undefined) return null
  if (hours > 24 || minutes > 59 || seconds > 60) return null
  const fraction = Number((clock[3] ?? '').padEnd(6, '0').slice(0, 6))
  return hours * HOUR + minutes * MINUTE + seconds * SECOND + fraction - zoneMicros(clock[4])
}

function zoneMicros(zone: string | undefined): number {
  const match = /^([+-])(\d{2}):?(\d{2})?$/.exec(zone ?? '')
  if (match === null) return 0
  const ahead = Number(match[2]) * HOUR + Number(match[3] ?? 0) * MINUTE
  return match[1] === '-' ? -ahead : ahead
}

// Times and durations as people type them, and as this product prints them: whatever stands in an
// answer, a table, a page or a log line can be given back. UTC unless a zone is named.

import { DAY, durationOf, HOUR, MINUTE, SECOND } from '../../server/base/duration.ts'

/** What can be said where a text is none of them. */
export const TIME_FORMS =
  'a time in UTC (2026-11-25 10:42, 10:42) or with its zone (2026-11-25T10:42+01:00), or ' +
  'a duration ago (30m, 1h 30min, 2 days)'

const TEXT_MAX = 64
const CLOCK = String.raw`(\d{1,2}):(\d{2})(?::(\d{2})(?:[.,](\d{1,9}))?)?`
const ZONE = String.raw` *(z|utc|gmt|[+-]\d{2}(?::?\d{2})?)?`
const MOMENT = new RegExp(String.raw`^(\d{4}-\d{2}-\d{2})(?:[t +]+${CLOCK}${ZONE})?$`)
const CLOCK_ALONE = new RegExp(`^${CLOCK}${ZONE}$`)
/** As HTTP's headers have it. */
const HTTP_DATE = /^[a-z]{3}, \d{2} [a-z]{3} \d{4} \d{2}:\d{2}:\d{2} gmt$/

/**
 * µs since 1970. A time without a date is the last one before now. Null for what is no time.
 * Encoders of forms write a space as a plus sign: that one is read as a space.
 */
export function timeOf(text: string, nowMicros: number): number | null {
  const plain = text
    .trim()
    .toLowerCase()
    .replace(/\+(?!\d{2}:?(?:\d{2})?$)/g, ' ')
  if (plain.length > TEXT_MAX) return null
  if (/^\d{1,19}$|^\d{9,11}\.\d{1,9}$/.test(plain)) return sinceEpoch(plain)
  if (plain === 'now') return nowMicros
  const ago = durationOf(plain.replace(/^-/, '').replace(/ *ago$/, ''))
  if (ago !== null) return nowMicros - ago
  if (HTTP_DATE.test(plain)) return numberOrNull(Date.parse(plain) * 1e3)
  const moment = MOMENT.exec(plain)
  if (moment !== null) return dated(moment[1] ?? '', moment.slice(2))
  const clock = CLOCK_ALONE.exec(plain)
  return clock === null ? null : lastAt(clock.slice(1), nowMicros)
}

/**
 * The end of an interval, told as its start may be. A time without a date is the first one after the
 * start, where the last one before now would end it before it began.
 */
export function endOf(text: string, startMicros: number, nowMicros: number): number | null {
  const end = timeOf(text, nowMicros)
  const isEarly = end !== null && end < startMicros && end + DAY >= startMicros
  return isEarly && CLOCK_ALONE.test(text.trim().toLowerCase()) ? end + DAY : end
}

/** Told apart by their digits: seconds, ms, µs and ns of any time from 1973 to 2286. */
function sinceEpoch(digits: string): number {
  const count = Number(digits)
  if (digits.length <= 11 || digits.includes('.')) return Math.round(count * SECOND)
  if (digits.length <= 15) return count * 1e3
  return digits.length <= 17 ? count : Math.floor(count / 1e3)
}

function dated(date: string, clock: readonly (string | undefined)[]): number | null {
  const midnight = Date.parse(`${date}T00:00:00Z`)
  // The 30th of February would be a day in March.
  if (Number.isNaN(midnight) || !new Date(midnight).toISOString().startsWith(date)) return null
  const after = clock[0] === undefined ? 0 : afterMidnight(clock)
  return after === null ? null : midnight * 1e3 + after
}

function lastAt(clock: readonly (string | undefined)[], nowMicros: number): number | null {
  const after = afterMidnight(clock)
  if (after === null) return null
  const today = Math.floor(nowMicros / DAY) * DAY + after
  return today - Math.ceil((today - nowMicros) / DAY) * DAY
}

/** µs from midnight in UTC, negative where it is the day before there. */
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

function numberOrNull(value: number): number | null {
  return Number.isNaN(value) ? null : value
}

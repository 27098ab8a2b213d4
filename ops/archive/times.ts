// Parses times as people type them and as Shardglass prints them, so that any time in a response,
// table, page or log line can be pasted back. Times are in UTC unless a zone is named.

import { createRequire } from 'node:module'
import type * as Luxon from 'luxon'
import { ambiguityOf, DAY, durationOf, SECOND } from '../../server/base/duration.ts'

/** The accepted forms, for help and error messages. */
export const TIME_FORMS =
  'a time in UTC (2026-11-25 10:42, 10:42), with an offset or a zone (2026-11-25T10:42+01:00, ' +
  '10:42 Europe/Berlin), or a duration ago (30m, 1h 30min, 2 days)'

/** A date, a time of day or both, in lower case. A part that was not given is ''. */
export type WallTime = {
  readonly date: string
  readonly clock: string
  readonly fraction: string
  readonly zone: string
}

const TEXT_MAX = 64
const CLOCK = /(?:0?[1-9]|1[0-2])(?::\d\d){0,2} ?[ap]m|\d\d?(?::\d\d){1,2}|(?<=t)\d{6}/.source
const ZONE = /z|(?:utc|gmt)? ?[+-][01]?\d(?::?[0-5]\d)?|[a-z]+\/[\w/+-]+|[a-z]{3,5}/.source
const WITH_CLOCK = new RegExp(
  String.raw`^(?:(.+?)(?:(?<=\d)t|,? (?:at )?))?(${CLOCK})(?:[.,](\d{1,9}))? ?(${ZONE})?$`,
)
const DATE_ALONE = new RegExp(String.raw`^(.+\d{4}|\d{4}-\d\d-\d\d)(?: (${ZONE}))?$`)
const WORDED_DATES = ['MMM d yyyy', 'd MMM yyyy', 'MMMM d yyyy', 'd MMMM yyyy']
const DATE_FORMATS = [
  'yyyy-MM-dd',
  'yyyyMMdd',
  ...['', 'ccc ', 'cccc '].flatMap(weekday => WORDED_DATES.map(date => weekday + date)),
]
const CLOCK_FORMATS = ['H:mm:ss', 'H:mm', 'HHmmss', 'h:mm:ssa', 'h:mma', 'ha']
export const ABBREVIATION = /^(?!utc|gmt|local)[a-z]{3,5}$/
/** Each locale knows the abbreviations of its own region's zones only. */
const ZONE_LOCALES = 'en-US en-GB en-AU en-CA en-IE en-IN en-SG en-ZA ja'.split(' ')

let loaded: typeof Luxon | undefined

/** Loaded on first use, because most runs of the programs that import this file read no time. */
export function luxon(): typeof Luxon {
  loaded ??= createRequire(import.meta.url)('luxon') as typeof Luxon
  return loaded
}

/**
 * Returns µs since 1970, or null for invalid input. A time without a date or a year means its most
 * recent occurrence, and one that the clocks show twice its first.
 */
export function timeOf(text: string, nowMicros: number): number | null {
  const plain = plainOf(text)
  if (plain.length > TEXT_MAX || ambiguityOf(text) !== null) return null
  if (/^@?(?:\d{1,19}|\d{9,11}\.\d{1,9})$/.test(plain)) return sinceEpoch(plain.replace('@', ''))
  if (plain === 'now') return nowMicros
  const ago = ageOf(plain)
  if (ago !== null) return nowMicros - ago
  const wall = wallTimeOf(text)
  return wall && (instantsOf(wall, nowMicros)[0] ?? null)
}

/**
 * Parses the end of an interval like `timeOf`. If a time without a date would fall before the
 * start, it means the first occurrence after the start.
 */
export function endOf(text: string, startMicros: number, nowMicros: number): number | null {
  const end = timeOf(text, nowMicros)
  const isEarly = end !== null && end < startMicros && end + DAY >= startMicros
  return isEarly && wallTimeOf(text)?.date === '' ? end + DAY : end
}

/** Splits a time into its parts, without checking them. Null for an age or a Unix time. */
export function wallTimeOf(text: string): WallTime | null {
  const plain = plainOf(text)
  if (plain.length > TEXT_MAX || /^@?[\d.]+$/.test(plain) || ageOf(plain) !== null) return null
  const [, date = '', clock, fraction = '', zone = ''] =
    WITH_CLOCK.exec(withYearInDate(plain)) ?? []
  if (clock !== undefined) return { date, clock, fraction, zone }
  const [, day, dayZone = ''] = DATE_ALONE.exec(plain) ?? []
  return day === undefined ? null : { date: day, clock: '', fraction: '', zone: dayZone }
}

/**
 * The times, in µs since 1970 and in order, at which clocks show `wall`: none if it is invalid, and
 * two in the hour that is repeated when daylight saving time ends. An abbreviation such as CST can
 * stand for several zones, so it counts only if it names the zone `local` at that time.
 */
export function instantsOf(wall: WallTime, nowMicros: number, local = 'system'): readonly number[] {
  const { DateTime } = luxon()
  const name = wall.zone.replaceAll(' ', '')
  const isAbbreviation = ABBREVIATION.test(name)
  const zone = isAbbreviation || name === 'local' ? local : luxonZone(name)
  const now = DateTime.fromMillis(nowMicros / 1e3, { zone, locale: 'en-US' })
  const clock = parsed(wall.clock.replace(' ', '') || '0:00', CLOCK_FORMATS)
  const fraction = Number(wall.fraction.padEnd(6, '0').slice(0, 6))
  const on = (day: Luxon.DateTime | undefined): readonly number[] => {
    if (clock === undefined || day === undefined || !now.isValid) return []
    const { minute, second } = clock
    const hour = wall.clock.startsWith('24') ? 24 : clock.hour // the end of that day
    const fields = { year: day.year, month: day.month, day: day.day, hour, minute, second }
    return DateTime.fromObject(fields, { zone, locale: 'en-US' })
      .getPossibleOffsets()
      .filter(time => !isAbbreviation || abbreviationsOf(time).includes(name))
      .map(time => time.toMillis() * 1e3 + fraction)
      .sort((one, other) => one - other)
  }
  const yesterday = now.minus({ days: 1 })
  if (wall.date === 'today') return on(now)
  if (wall.date === 'yesterday') return on(yesterday)
  if (/^\d\d-\d\d$/.test(wall.date)) return on(latestDay(wall.date, now))
  if (wall.date !== '') return on(parsed(wall.date.replaceAll(',', ''), DATE_FORMATS))
  const today = on(now).filter(micros => micros <= nowMicros)
  return today.length > 0 ? today : on(yesterday)
}

/** The last day up to today with this `MM-DD`, which may be that of a leap year. */
function latestDay(date: string, now: Luxon.DateTime): Luxon.DateTime | undefined {
  const year = now.year - Number(date > now.toFormat('MM-dd'))
  const days = [0, 1, 2, 3].map(back => parsed(`${year - back}-${date}`, ['yyyy-MM-dd']))
  return days.find(Boolean)
}

function ageOf(text: string): number | null {
  return durationOf(text.replace(/^-/, '').replace(/ ?ago$/, ''))
}

/** A plus sign that starts no offset is read as a space, as in form encoding. */
function plainOf(text: string): string {
  return text
    .trim()
    .toLowerCase()
    .replace(/(?<!(?:utc|gmt) ?)\+(?!\d\d:?(?:\d\d)?(?: \d{4})?$)|(?<=^[\d-]{10})\+/g, ' ')
    .replace(/\s+/g, ' ')
}

/** `date` and `git log` print the year after the time of day. */
function withYearInDate(text: string): string {
  return text.replace(/( \d\d?:\d\d.*?)( \d{4})\b/, '$2$1')
}

/** Luxon takes an offset only as `utc+1` or `utc+01:00`. */
function luxonZone(name: string): string {
  if (name.includes('/')) return name
  return `utc${name.replace(/^(?:utc|gmt|z)/, '').replace(/(?<=\d)(\d\d)$/, ':$1')}`
}

function abbreviationsOf(time: Luxon.DateTime): readonly (string | undefined)[] {
  return ZONE_LOCALES.map(locale => time.setLocale(locale).offsetNameShort?.toLowerCase())
}

function parsed(text: string, formats: readonly string[]): Luxon.DateTime | undefined {
  for (const format of formats) {
    const time = luxon().DateTime.fromFormat(text, format, { zone: 'utc', locale: 'en-US' })
    if (time.isValid) return time
  }
  return undefined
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

// The time range of a page, from `from` and `to` in its URL. A time there is in UTC unless it names
// a zone, or the URL has `zone`.

import { endOf, instantsOf, timeOf, type WallTime, wallTimeOf } from '../../ops/archive/times.ts'
import { DAY } from '../../server/base/duration.ts'
import { RETENTION_MS } from '../recorder/journal.ts'
import { time } from '../views/format.ts'
import type { TimeZone } from './time-zone.ts'

/** A time interval; both ends are in ms since 1970. */
export type Interval = { readonly from: number; readonly to: number }

export type TimeRange = Interval & {
  /** The fields as typed, so that `1h` stays relative in links and forms. */
  readonly fields: { readonly from: string; readonly to: string }
  /** Messages for invalid fields. */
  readonly ignored: readonly string[]
}

/** How a page uses the time range. */
export type RangeUse = {
  /** The value of `from` while the viewer has chosen none. */
  readonly span: string
  /** The greatest length. */
  readonly lengthMsMax: number
}

/** The value of `from` that leaves the start open. */
export const ANY_TIME = '0'
/** For what the dashboard has recorded. */
export const RECORDED_RANGE: RangeUse = { span: '1h', lengthMsMax: RETENTION_MS }
/** For a search of the archive, which may reach further back. */
export const ARCHIVED_RANGE: RangeUse = { span: ANY_TIME, lengthMsMax: Number.POSITIVE_INFINITY }

const CONTEXT_MS = 60_000

export function rangeOf(query: URLSearchParams, now: number, use = RECORDED_RANGE): TimeRange {
  const { span, lengthMsMax } = use
  const ignored: string[] = []
  const typed = (name: string): string => {
    const text = query.get(name)?.trim() ?? ''
    if (text === '' || timeOf(text, now * 1000) !== null) return text
    ignored.push(`${name} “${text.slice(0, 40)}”: expected a timestamp or an age such as 1h`)
    return ''
  }
  const fields = { from: typed('from'), to: typed('to') }
  const start = timeOf(fields.from, now * 1000)
  const end = Math.min(now * 1000, endOf(fields.to, start ?? 0, now * 1000) ?? now * 1000)
  const to = Math.round(end / 1000)
  const from = Math.max(0, to - lengthMsMax, Math.round((start ?? timeOf(span, end) ?? 0) / 1000))
  if (from >= to) {
    ignored.push('the time range: it must start in the past, and before its end')
    return { ...rangeOf(new URLSearchParams(), now, use), ignored }
  }
  if (fields.from === '' && fields.to === '') fields.from = span
  return { from, to, fields, ignored }
}

/** The query with `from` and `to`, which were typed in `zone`, in UTC. Ages stay as they are. */
export function inUtc(query: URLSearchParams, zone: TimeZone, now: number): URLSearchParams {
  const converted = new URLSearchParams(query)
  let start = Number.NEGATIVE_INFINITY
  for (const name of ['from', 'to']) {
    const text = query.get(name) ?? ''
    const wall = wallTimeOf(text)
    const micros = wall?.zone === '' ? instantAfter(start, wall, zone, 1000 * now) : undefined
    if (micros !== undefined && micros > 0) converted.set(name, time(micros / 1000))
    start = micros ?? timeOf(text, 1000 * now) ?? start
  }
  return converted
}

/**
 * When the zone's clocks show `wall`, in µs. Of a repeated time it takes the first occurrence after
 * `start`. Without a date it may lie ahead, up to half a day after `start`: more is a swapped range.
 */
function instantAfter(
  start: number,
  wall: WallTime,
  zone: TimeZone,
  nowMicros: number,
): number | undefined {
  const before = (end: number): readonly number[] =>
    instantsOf({ ...wall, zone: 'local' }, end, zone.name)
  const past = before(nowMicros)
  const coming = wall.date === '' ? before(nowMicros + DAY) : []
  const near = coming.filter(micros => micros - start <= DAY / 2)
  return [...past, ...near].find(micros => micros > start) ?? past[0]
}

/** Whether a field is an age such as `1h`, so that it moves with the present. */
export function isAge(field: string): boolean {
  return timeOf(field, 0) !== timeOf(field, 1)
}

export function fieldsOf({ from, to }: Interval): TimeRange['fields'] {
  return { from: time(from), to: time(Math.ceil(to / 1000) * 1000) }
}

/** The fields for an interval, widened by a minute on each side. */
export function around(from: number, to: number): TimeRange['fields'] {
  return fieldsOf({ from: from - CONTEXT_MS, to: to + CONTEXT_MS })
}

export type LinkFields = Readonly<Record<string, string | number | null>>

export function linkTo(path: string, fields: LinkFields): string {
  const query = new URLSearchParams()
  for (const [name, value] of Object.entries(fields)) {
    if (value !== null && value !== '') query.set(name, String(value))
  }
  return query.size === 0 ? path : `${path}?${query}`
}

// The time range of a page, from `from` and `to` in its URL.

import { endOf, timeOf } from '../../ops/archive/times.ts'
import { RETENTION_MS } from '../recorder/journal.ts'
import { time } from '../views/format.ts'

/** A time interval; both ends are in ms since 1970. */
export type Interval = { readonly from: number; readonly to: number }

export type TimeRange = Interval & {
  /** The fields as typed, so that `1h` stays relative in links and forms. */
  readonly fields: { readonly from: string; readonly to: string }
  /** Messages for invalid fields. */
  readonly ignored: readonly string[]
}

const CONTEXT_MS = 60_000

/** Parses the range. `span`, such as `1h`, is its length if the query has no `from`. */
export function rangeOf(query: URLSearchParams, now: number, span: string): TimeRange {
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
  const from = Math.max(0, to - RETENTION_MS, Math.round((start ?? timeOf(span, end) ?? 0) / 1000))
  if (from >= to) {
    ignored.push('the time range: it must start in the past, and before its end')
    return { ...rangeOf(new URLSearchParams(), now, span), ignored }
  }
  if (fields.from === '' && fields.to === '') fields.from = span
  return { from, to, fields, ignored }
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

// Formats numbers, sizes and times for the pages.

import { bytesText } from '../../server/base/bytes-text.ts'
import { periodText } from '../../server/base/duration.ts'

const GROUPED = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 })

export function whole(value: number | null | undefined): string {
  return value === null || value === undefined ? '–' : GROUPED.format(value)
}

export function plural(count: number, one: string, many = `${one}s`): string {
  return `${whole(count)} ${count === 1 ? one : many}`
}

/** Formats a size in binary units (KiB, MiB, …). */
export function bytes(value: number | null | undefined): string {
  return value === null || value === undefined ? '–' : bytesText(value, short)
}

/** Formats a duration that is given in µs. */
export function micros(value: number | null | undefined): string {
  if (value === null || value === undefined) return '–'
  if (value < 1000) return `${short(value)} µs`
  if (value < 1_000_000) return `${short(value / 1000)} ms`
  return seconds(value / 1_000_000)
}

export function seconds(value: number): string {
  return value < 60 ? `${short(value)} s` : periodText(1000 * Math.floor(value))
}

/** Rounds to three significant digits, or two below 10. Whole digits are never dropped. */
export function short(value: number): string {
  if (value === 0) return '0'
  if (Math.abs(value) >= 100) return GROUPED.format(value)
  return String(Number(value.toPrecision(value >= 10 ? 3 : 2)))
}

/** `2026-11-25 01:40:07` in UTC; '–' if unknown. */
export function time(ms: number | null | undefined): string {
  if (ms === null || ms === undefined || ms <= 0 || !Number.isFinite(ms)) return '–'
  return isoOf(ms).slice(0, 19).replace('T', ' ')
}

/** The time of day with milliseconds: `01:40:07.123`. */
export function clock(ms: number): string {
  return isoOf(ms).slice(11, 23)
}

/** The ISO 8601 form of a time, for `datetime` attributes. An invalid time becomes 1970. */
export function isoOf(ms: number): string {
  const date = new Date(ms)
  return Number.isNaN(date.getTime()) ? new Date(0).toISOString() : date.toISOString()
}

export function ago(ms: number, nowMs: number): string {
  const past = Math.max(0, (nowMs - ms) / 1000)
  return past < 1.5 ? 'now' : `${seconds(Math.round(past))} ago`
}

/** Host and port of a base URL. */
export function hostOf(url: string): string {
  return URL.canParse(url) ? new URL(url).host : url
}

/** Collapses runs of numbers: `1, 3–7`. */
export function ranges(numbers: readonly number[]): string {
  const sorted = [...numbers].sort((one, other) => one - other)
  const parts: string[] = []
  for (let index = 0; index < sorted.length;) {
    const first = sorted[index] ?? 0
    let last = first
    while (sorted[index + 1] === last + 1) {
      index += 1
      last += 1
    }
    parts.push(first === last ? `${first}` : `${first}–${last}`)
    index += 1
  }
  return parts.join(', ')
}

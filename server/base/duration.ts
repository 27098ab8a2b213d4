// Parses durations as people write them, and formats them. Results and constants are in µs.

export const SECOND = 1e6
export const MINUTE = 60 * SECOND
export const HOUR = 60 * MINUTE
export const DAY = 24 * HOUR
const WEEK = 7 * DAY
const YEAR = 365 * DAY

/** The µs in each unit. The micro sign and the Greek letter mu look alike, so both are accepted. */
const UNITS: Readonly<Record<string, number>> = {
  ...Object.fromEntries(['µs', 'μs', 'us'].map(unit => [unit, 1])),
  ms: 1e3,
  ...Object.fromEntries(['s', 'sec', 'secs', 'second', 'seconds'].map(unit => [unit, SECOND])),
  ...Object.fromEntries(['m', 'min', 'mins', 'minute', 'minutes'].map(unit => [unit, MINUTE])),
  ...Object.fromEntries(['h', 'hr', 'hrs', 'hour', 'hours'].map(unit => [unit, HOUR])),
  ...Object.fromEntries(['d', 'day', 'days'].map(unit => [unit, DAY])),
  ...Object.fromEntries(['w', 'wk', 'wks', 'week', 'weeks'].map(unit => [unit, WEEK])),
  ...Object.fromEntries(['y', 'yr', 'yrs', 'year', 'years'].map(unit => [unit, YEAR])),
}

const TEXT_MAX = 64
const PART = /(\d{1,16}(?:\.\d{1,20})?) *([a-zµμ]{1,7})/g
const DURATION = /^(?:\d{1,16}(?:\.\d{1,20})? *[a-zµμ]{1,7} *)+$/
const MONTHS = /(\d+(?:\.\d+)?) *(?:mo|mos|mon|months?)(?![a-z])/i
/** A capital M means minutes here, but months to some programs. After years it hardly means minutes. */
const M_AFTER_YEARS = /(?<=\d *[Yy][a-z]* *)(\d+(?:\.\d+)?) *M(?![A-Za-z])/
/** A capital M that no hours or seconds beside it mark as minutes, as they do in 1H30M and 1M30S. */
const BARE_M = /(?<![\d.]|[Hh] *)(\d+(?:\.\d+)?) *M$/

/**
 * If the text has an ambiguous unit, returns a message that says what to write instead; otherwise
 * null.
 */
export function ambiguityOf(text: string): string | null {
  return adviceOn(text, M_AFTER_YEARS)
}

/** Like `ambiguityOf`, for how long data is kept: `6M`, read as minutes, would delete it. */
export function retentionAmbiguityOf(text: string): string | null {
  return adviceOn(text, BARE_M)
}

function adviceOn(text: string, capitalM: RegExp): string | null {
  const plain = text.trim()
  if (plain.length > TEXT_MAX) return null
  const [found, count] = capitalM.exec(plain) ?? MONTHS.exec(plain) ?? []
  if (found === undefined) return null
  const days = `${Math.round(Number(count) * 31)}d`
  return found.endsWith('M')
    ? `${found} is ambiguous: write ${count}min for minutes, or ${days} for months`
    : `${found} is ambiguous, as months differ in length: write days, such as ${days}`
}

/**
 * Parses a duration such as `1h 30min` or `734 µs` into µs. Returns null for any other text,
 * including a number without a unit.
 */
export function durationOf(text: string): number | null {
  const plain = text.trim().toLowerCase()
  if (plain.length > TEXT_MAX || !DURATION.test(plain) || ambiguityOf(text) !== null) return null
  let micros = 0
  for (const [, count, unit] of plain.matchAll(PART)) {
    const size = Object.hasOwn(UNITS, unit ?? '') ? UNITS[unit ?? ''] : undefined
    if (size === undefined) return null
    micros += Number(count) * size
  }
  return Math.round(micros)
}

/** Like `durationOf`, but also accepts a plain number, which is multiplied by `unit` (in µs). */
export function microsIn(text: string, unit: number): number | null {
  const micros = text.trim() === '' ? Number.NaN : Number(text) * unit
  if (Number.isNaN(micros)) return durationOf(text)
  return Number.isFinite(micros) && micros >= 0 ? micros : null
}

/** Formats ms in whole seconds, without a last part that is zero: `90 s`, `5 min`, `2 h 30 min`. */
export function periodText(ms: number): string {
  const inParts = (count: number, large: string, small: string): string =>
    `${Math.floor(count / 60)} ${large}${count % 60 === 0 ? '' : ` ${count % 60} ${small}`}`
  const seconds = Math.round(ms / 1_000)
  const minutes = Math.round(seconds / 60)
  if (seconds < 120) return `${seconds} s`
  if (seconds < 7_200) return inParts(seconds, 'min', 's')
  return minutes < 2_880 ? inParts(minutes, 'h', 'min') : `${Math.round(minutes / 1_440)} days`
}

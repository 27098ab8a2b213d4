// Durations as people write them, in µs.

export const SECOND = 1e6
export const MINUTE = 60 * SECOND
export const HOUR = 60 * MINUTE
export const DAY = 24 * HOUR

/** Unit → µs. Both signs for micro: keyboards and fonts have either. */
const UNITS: Readonly<Record<string, number>> = {
  ...Object.fromEntries(['µs', 'μs', 'us'].map(unit => [unit, 1])),
  ms: 1e3,
  ...Object.fromEntries(['s', 'sec', 'secs', 'second', 'seconds'].map(unit => [unit, SECOND])),
  ...Object.fromEntries(['m', 'min', 'mins', 'minute', 'minutes'].map(unit => [unit, MINUTE])),
  ...Object.fromEntries(['h', 'hr', 'hrs', 'hour', 'hours'].map(unit => [unit, HOUR])),
  ...Object.fromEntries(['d', 'day', 'days'].map(unit => [unit, DAY])),
}

const TEXT_MAX = 64
const PART = /(\d{1,16}(?:\.\d{1,20})?) *([a-zµμ]{1,7})/g
const DURATION = /^(?:\d{1,16}(?:\.\d{1,20})? *[a-zµμ]{1,7} *)+$/

/** `1h 30min`, `734 µs`, `5 min 12 s`; in µs. Null for what is none, a number without unit too. */
export function durationOf(text: string): number | null {
  const plain = text.trim().toLowerCase()
  if (plain.length > TEXT_MAX || !DURATION.test(plain)) return null
  let micros = 0
  for (const [, count, unit] of plain.matchAll(PART)) {
    const size = Object.hasOwn(UNITS, unit ?? '') ? UNITS[unit ?? ''] : undefined
    if (size === undefined) return null
    micros += Number(count) * size
  }
  return Math.round(micros)
}

/** The same, or a number of `unit`s of µs. */
export function microsIn(text: string, unit: number): number | null {
  const micros = text.trim() === '' ? Number.NaN : Number(text) * unit
  if (Number.isNaN(micros)) return durationOf(text)
  return Number.isFinite(micros) && micros >= 0 ? micros : null
}

// Formats durations, sizes, times and counts for terminal output and messages.

import { bytesText, significant } from '../../server/base/bytes-text.ts'
import { periodText } from '../../server/base/duration.ts'

export { bytesText }

/** Three significant digits: `734 µs`, `1.23 ms`, `12.3 s`, `5 min 12 s`. */
export function durationText(micros: number): string {
  if (micros < 1_000) return `${Math.round(micros)} µs`
  if (micros < 1e6) return `${significant(micros / 1e3)} ms`
  return micros < 120e6 ? `${significant(micros / 1e6)} s` : periodText(micros / 1e3)
}

/** `2026-11-25 10:42:01.123456 UTC`. */
export function timeText(micros: number): string {
  const iso = new Date(Math.floor(micros / 1e3)).toISOString()
  const rest = String(Math.floor(micros % 1e3)).padStart(3, '0')
  return `${iso.slice(0, 10)} ${iso.slice(11, 23)}${rest} UTC`
}

/** `1 command`, `12 commands`. */
export function plural(count: number, word: string): string {
  return `${count} ${word}${count === 1 ? '' : 's'}`
}

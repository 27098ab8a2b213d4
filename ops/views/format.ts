// Formats durations, sizes, times and counts for terminal output and messages.

import { bytesText, significant } from '../../server/base/bytes-text.ts'

export { bytesText }

/** Three significant digits: `734 µs`, `1.23 ms`, `12.3 s`, `5 min 12 s`. */
export function durationText(micros: number): string {
  if (micros < 1_000) return `${Math.round(micros)} µs`
  if (micros < 1e6) return `${significant(micros / 1e3)} ms`
  if (micros < 120e6) return `${significant(micros / 1e6)} s`
  const seconds = Math.round(micros / 1e6)
  if (seconds < 7_200) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`
  const minutes = Math.round(seconds / 60)
  if (minutes < 2_880) return `${Math.floor(minutes / 60)} h ${minutes % 60} min`
  return `${Math.round(minutes / 1_440)} days`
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

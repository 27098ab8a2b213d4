// The `next` of a page: the place of its last span, as text.

import type { Place } from './segment-reader.ts'

/** Opaque to those who send it back. */
export function cursorText({ segment, id, startMicros, durationMicros }: Place): string {
  return [segment, id, startMicros, durationMicros].map(part => part.toString(36)).join('.')
}

/** Null: not a text of `cursorText`. */
export function cursorPlace(text: string): Place | null {
  if (!/^[0-9a-z]{1,11}(?:\.[0-9a-z]{1,11}){3}$/.test(text)) return null
  const [segment = 0, id = 0, startMicros = 0, durationMicros = 0] = text
    .split('.')
    .map(part => Number.parseInt(part, 36))
  const all = [segment, id, startMicros, durationMicros]
  return all.every(Number.isSafeInteger) ? { segment, id, startMicros, durationMicros } : null
}

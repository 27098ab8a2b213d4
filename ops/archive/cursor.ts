// The pagination cursor (`next`): the position of a page's last span, encoded as text.

import type { SpanPosition } from './segment-reader.ts'

/** Clients treat the result as opaque. */
export function cursorText({ segment, id, startMicros, durationMicros }: SpanPosition): string {
  return [segment, id, startMicros, durationMicros].map(part => part.toString(36)).join('.')
}

/** The inverse of `cursorText`; null for a malformed cursor. */
export function parseCursor(text: string): SpanPosition | null {
  if (!/^[0-9a-z]{1,11}(?:\.[0-9a-z]{1,11}){3}$/.test(text)) return null
  const [segment = 0, id = 0, startMicros = 0, durationMicros = 0] = text
    .split('.')
    .map(part => Number.parseInt(part, 36))
  const all = [segment, id, startMicros, durationMicros]
  return all.every(Number.isSafeInteger) ? { segment, id, startMicros, durationMicros } : null
}

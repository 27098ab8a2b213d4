// What the SVG plots share: samples, the gaps between them, and rounded coordinates.

/** A value and its time in ms since 1970; the value is null if unknown. */
export type Sample = { readonly at: number; readonly value: number | null }

/** Samples further apart than this are a gap in the data, and no line joins them. */
export const GAP_MS = 45_000

export function round(value: number): number {
  return Math.round(value * 10) / 10
}

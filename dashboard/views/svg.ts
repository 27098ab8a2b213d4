// Builds SVG charts as strings, which is far cheaper than JSX elements. Labels are escaped here;
// class names (`tone`) are not, and must never come from untrusted input.

import { escapeText, type Html, markup } from './html.ts'

/** A value and its time in ms since 1970; the value is null if unknown. */
export type Sample = { readonly at: number; readonly value: number | null }

/** Samples further apart than this are a gap in the data, and no line joins them. */
export const GAP_MS = 45_000

export type Bar = {
  readonly label: string
  readonly tone: string
  /** The bar's start, in µs since the start of the waterfall. */
  readonly from: number
  readonly to: number
  readonly marks?: readonly { readonly at: number; readonly tone: string }[]
  /** The depth in the span tree, which indents the label. */
  readonly depth?: number
}

const ROW = 22

/** Labelled horizontal bars on one time axis. */
export function waterfall(bars: readonly Bar[], total: number, label: string): Html {
  const [width, left] = [860, 250]
  const height = bars.length * ROW + 6
  const scale = (at: number) =>
    round(left + (Math.max(0, at) / Math.max(1, total)) * (width - left - 12))
  const rows = bars.map((bar, index) => {
    const y = index * ROW + 4
    const [x, end] = [scale(bar.from), scale(bar.to)]
    const marks = (bar.marks ?? []).map(({ at, tone }) => {
      return `<path class="mark ${tone}" d="M${scale(at)} ${y}v${ROW - 6}"/>`
    })
    const indent = 2 + Math.min(8, bar.depth ?? 0) * 10
    return (
      `<text x="${indent}" y="${y + 12}">${escapeText(bar.label.slice(0, 38))}</text>` +
      `<rect class="bar ${bar.tone}" x="${x}" y="${y}" width="${Math.max(2, round(end - x))}" height="${ROW - 6}" rx="2"/>` +
      marks.join('')
    )
  })
  return markup(
    `<svg class="waterfall" viewBox="0 0 ${width} ${height}" role="img" aria-label="${escapeText(label)}">` +
      `<path class="grid" d="M${left} 0V${height}M${width - 12} 0V${height}"/>${rows.join('')}</svg>`,
  )
}

export function round(value: number): number {
  return Math.round(value * 10) / 10
}

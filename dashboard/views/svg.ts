// Builds SVG charts as strings, which is far cheaper than JSX elements. Labels are escaped here;
// class names (`tone`) are not, and must never come from untrusted input.

import { escapeText, type Html, markup } from './html.ts'

/** A value and its time in ms since 1970; the value is null if unknown. */
export type Sample = { readonly at: number; readonly value: number | null }

export type Series = {
  readonly name: string
  /** The CSS class that sets the colour. */
  readonly tone: string
  /** The samples, oldest first. */
  readonly samples: readonly Sample[]
}

/** Samples further apart than this are a gap in the data, and no line joins them. */
export const GAP_MS = 45_000

/** A line without axes: the last five minutes, up to the last sample. */
export function sparkline(samples: readonly Sample[], label: string): Html {
  const [width, height] = [96, 20]
  const to = samples.at(-1)?.at ?? 0
  const shown = samples.filter(({ at }) => to - at <= SPARK_MS)
  const known = shown.flatMap(({ value }) => (value === null ? [] : [value]))
  const text = escapeText(label)
  if (known.length < 2) {
    return markup(
      `<svg class="spark" viewBox="0 0 ${width} ${height}" role="img" aria-label="${text}"></svg>`,
    )
  }
  const top = Math.max(...known, Number.EPSILON)
  const box = { left: 1, right: width - 1, top: 2, bottom: height - 2, max: top }
  const line = pathOf(shown, { ...box, from: to - SPARK_MS, to })
  return markup(
    `<svg class="spark" viewBox="0 0 ${width} ${height}" role="img" aria-label="${text}"><path d="${line}"/></svg>`,
  )
}

const SPARK_MS = 300_000

export type ChartOptions = {
  readonly label: string
  readonly series: readonly Series[]
  /** Samples further apart than this are not joined by a line; default GAP_MS. */
  readonly gapMs?: number
  /** Round the axis to multiples of 1024. */
  readonly isBinary?: boolean
  /** Formats a value for the vertical axis. */
  readonly unit: (value: number) => string
  /** Formats the times at both ends of the horizontal axis. */
  readonly time: (ms: number) => string
}

const CHART = { width: 560, height: 180, left: 76, right: 552, top: 10, bottom: 156 } as const

/** A line chart with a linear time axis, so gaps in the data keep their true width. */
export function chart({ label, series, unit, time, isBinary = false, gapMs }: ChartOptions): Html {
  const all = series.flatMap(({ samples }) => samples)
  const max = niceMax(Math.max(0, ...all.map(({ value }) => value ?? 0)), isBinary)
  const [from, to] = [Math.min(...all.map(({ at }) => at)), Math.max(...all.map(({ at }) => at))]
  const { left, right, top, bottom } = CHART
  const grid = [0, 0.5, 1].map(share => {
    const y = bottom - share * (bottom - top)
    const text = escapeText(unit(share * max))
    return `<path class="grid" d="M${left} ${y}H${right}"/><text x="${left - 6}" y="${y + 4}" text-anchor="end">${text}</text>`
  })
  const lines = series.map(({ samples, tone }) => {
    const line = pathOf(samples, { left, right, top, bottom, max, from, to }, gapMs)
    // Give an isolated sample a short dash, or it would be invisible.
    return `<path class="line ${tone}" d="${line.replace(/M[^ML]+(?=M|$)/g, '$&h-4')}"/>`
  })
  const ends =
    `<text x="${left}" y="${bottom + 18}">${escapeText(all.length === 0 ? '' : time(from))}</text>` +
    `<text x="${right}" y="${bottom + 18}" text-anchor="end">${escapeText(all.length === 0 ? '' : time(to))}</text>`
  return markup(
    `<svg class="chart" viewBox="0 0 ${CHART.width} ${CHART.height}" role="img" aria-label="${escapeText(label)}">` +
      `${grid.join('')}${lines.join('')}${ends}</svg>`,
  )
}

type Frame = {
  readonly left: number
  readonly right: number
  readonly top: number
  readonly bottom: number
  readonly max: number
  /** The time at the left end, in ms. */
  readonly from: number
  /** The time at the right end, in ms. */
  readonly to: number
}

function pathOf(samples: readonly Sample[], frame: Frame, gapMs = GAP_MS): string {
  const { left, right, top, bottom, max, from, to } = frame
  const perMs = (right - left) / Math.max(1, to - from)
  let path = ''
  let before: number | null = null
  for (const { at, value } of samples) {
    if (value === null) {
      before = null
      continue
    }
    const y = bottom - (Math.min(value, max) / (max || 1)) * (bottom - top)
    const isJoined = before !== null && at - before <= gapMs
    path += `${isJoined ? 'L' : 'M'}${round(right - (to - at) * perMs)} ${round(y)}`
    before = at
  }
  return path
}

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

/** Rounds up to 1, 2 or 5 times a power of ten. */
function niceMax(value: number, isBinary: boolean): number {
  if (value <= 0) return 1
  if (isBinary && value >= 1024) return 1024 * niceMax(value / 1024, true)
  const power = 10 ** Math.floor(Math.log10(value))
  const step = [1, 2, 5, 10].find(factor => factor * power >= value) ?? 10
  return step * power
}

export function round(value: number): number {
  return Math.round(value * 10) / 10
}

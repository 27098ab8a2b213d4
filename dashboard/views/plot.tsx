// Plots over time. Only the shapes are SVG and stretch with the page; labels are HTML, so that they
// stay legible on a phone.

import type { Child } from 'hono/jsx'
import type { Interval } from '../model/time-range.ts'
import { bytes, time } from './format.ts'
import { GAP_MS, round, type Sample } from './svg.ts'
import { Time, ZoneName } from './times.tsx'

export const WIDTH = 1000
export const HEIGHT = 100

/** The drawing area. It is hidden from screen readers: the label beside it gives the figures. */
export function Strip(props: { readonly class: string; readonly children?: Child }) {
  return (
    <svg
      class={props.class}
      viewBox={`0 0 ${WIDTH} ${HEIGHT}`}
      preserveAspectRatio="none"
      aria-hidden="true"
    >
      <path class="grid" d={[1, 2, 3].map(step => `M${(step * WIDTH) / 4} 0V${HEIGHT}`).join('')} />
      {props.children}
    </svg>
  )
}

export type Unit = (value: number) => string
export type Line = Pick<CurveProps, 'samples' | 'tone'>

type ChartProps = Pick<CurveProps, 'range' | 'stepMs' | 'isFilled'> & {
  readonly lines: readonly Line[]
  readonly unit: Unit
  /** The top of the y axis; by default a round value at or above the peak. */
  readonly top?: number
  readonly children?: Child
}

/** Lines over a y axis that starts at zero. */
export function Chart({ lines, unit, top: given, children, ...curve }: ChartProps) {
  const peak = peakOf(lines.flatMap(({ samples }) => samples))
  const top = given ?? axisTop(peak ?? 0, unit === bytes ? 1024 : 1000)
  const shares = top > 0 ? [0, 0.5, 1] : [0]
  return (
    <div class="chart">
      <YAxis labels={shares.map(share => (share === 0 ? '0' : unit(share * top)))} />
      <Strip class={top > 0 ? 'plot' : 'plot flat'}>
        <path class="rule" d={shares.map(share => `M0 ${yOf(share)}H${WIDTH}`).join('')} />
        {lines.map(line => (
          <Curve {...curve} {...line} peak={top} />
        ))}
        {children}
      </Strip>
    </div>
  )
}

/** Evenly spaced labels, from the bottom up. */
export function YAxis({ labels }: { readonly labels: readonly string[] }) {
  return (
    <div class="y-axis" aria-hidden="true">
      {labels.map(label => (
        <span>{label}</span>
      ))}
    </div>
  )
}

/** The least value from `peak` on that is round, as is its half. `base`: the step between units. */
export function axisTop(peak: number, base: number): number {
  if (peak <= 0) return 0
  const unit = base ** Math.floor(Math.log(peak) / Math.log(base))
  const decade = unit * 10 ** Math.floor(Math.log10(peak / unit))
  const factor = [1, 2, 3, 4, 6, 8].find(one => one * decade >= peak) ?? 10
  return Math.min(factor * decade, unit * base)
}

/** The x axis, as a row of the grid `.timeline`. */
export function TimeAxis({ from, to }: Interval) {
  const label = (ms: number): string =>
    to - from > 43_200_000 ? time(ms).slice(5, 16) : time(ms).slice(11)
  return (
    <>
      <span class="dim">
        <ZoneName />
      </span>
      <div class="axis">
        {[0, 0.25, 0.5, 0.75, 1]
          .map(share => from + share * (to - from))
          .map(ms => (
            <Time ms={ms} text={label(ms)} />
          ))}
      </div>
    </>
  )
}

type CurveProps = {
  readonly samples: readonly Sample[]
  readonly range: Interval
  /** The value at the top of the plot. The bottom is always zero. */
  readonly peak: number
  /** The CSS class that sets the colour. */
  readonly tone: string
  /** The interval to which the samples were downsampled. */
  readonly stepMs?: number
  readonly isFilled?: boolean
}

/** A line that is interrupted where nothing was measured. */
export function Curve({ samples, range, peak, tone, stepMs = 0, isFilled = false }: CurveProps) {
  const runs = runsOf(samples, GAP_MS + 2 * stepMs).map(run => {
    const points = run.map(
      ({ at, value }) => `${xOf(at, range)} ${yOf((value ?? 0) / (peak || 1))}`,
    )
    // An isolated sample gets a short dash, or it would be invisible.
    const line = `M${points.join('L')}${run.length === 1 ? 'h-4' : ''}`
    return { line, area: `${line}V${HEIGHT}H${xOf(run[0]?.at ?? 0, range)}z` }
  })
  return (
    <>
      {isFilled && <path class={`area ${tone}`} d={runs.map(({ area }) => area).join('')} />}
      <path class={`line ${tone}`} d={runs.map(({ line }) => line).join('')} />
    </>
  )
}

/** Splits the samples at unknown values and at gaps in time. */
function runsOf(samples: readonly Sample[], gapMs: number): readonly (readonly Sample[])[] {
  const runs: Sample[][] = []
  for (const [index, sample] of samples.entries()) {
    if (sample.value === null) continue
    const before = samples[index - 1]
    if (before === undefined || before.value === null || sample.at - before.at > gapMs)
      runs.push([])
    runs.at(-1)?.push(sample)
  }
  return runs
}

/** The largest value; null if none is known. */
export function peakOf(samples: readonly Sample[]): number | null {
  const values = samples.flatMap(({ value }) => value ?? [])
  return values.length === 0 ? null : Math.max(...values)
}

export function xOf(at: number, { from, to }: Interval): number {
  return round(WIDTH * Math.min(1, Math.max(0, (at - from) / (to - from))))
}

/** Leaves a margin, so that a line at either end of the axis is not cut. */
function yOf(share: number): number {
  return round(HEIGHT * (0.98 - 0.96 * share))
}

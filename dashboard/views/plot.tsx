// Plots over time. Only the shapes are SVG and stretch with the page; labels are HTML, so that they
// stay legible on a phone.

import type { Child } from 'hono/jsx'
import type { Interval } from '../model/time-range.ts'
import { GAP_MS, round, type Sample } from './svg.ts'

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
    const points = run.map(({ at, value }) => {
      const y = HEIGHT * (0.98 - (0.9 * (value ?? 0)) / (peak || 1))
      return `${xOf(at, range)} ${round(y)}`
    })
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

// One client's recorded traffic over time.

import type { Child } from 'hono/jsx'
import type { TimeRange } from '../model/time-range.ts'
import type { ClientFigures } from '../recorder/client-sample.ts'
import { bytes, seconds, short, whole } from './format.ts'
import { Empty, Panel } from './layout.tsx'
import { Chart, peakOf, TimeAxis, type Unit } from './plot.tsx'
import { RangeWords } from './range-control.tsx'

export type ClientHistory = {
  readonly range: TimeRange
  readonly stepMs: number
  /** For how long clients were recorded at all. */
  readonly recordedMs: number
  /** `figures` is null where the client was not recorded. */
  readonly points: readonly { readonly at: number; readonly figures: ClientFigures | null }[]
}

export type Plot = readonly [name: string, figure: keyof ClientFigures, unit: Unit, tone: string]

export const perSecond: Unit = value => `${short(value)}/s`
export const ms: Unit = seconds => `${short(1000 * seconds)} ms`
const PLOTS: readonly Plot[] = [
  ['Requests', 'requests', perSecond, 'accent'],
  ['Failed or refused', 'failed', perSecond, 'bad'],
  ['Failed conditions', 'conflicts', perSecond, 'warn'],
  ['Absent keys', 'misses', perSecond, 'warn'],
  ['Latency, median', 'p50', ms, 'accent'],
  ['Latency, p99', 'p99', ms, 'accent'],
  ['Data per second', 'bytes', bytes, 'accent'],
  ['Watches', 'watches', whole, 'accent'],
]
/** The figure whose 0 says that this one was not measured: no request was timed, or no leader reported. */
const MEASURED_WITH: Partial<Record<keyof ClientFigures, keyof ClientFigures>> = {
  p50: 'p50',
  p99: 'p99',
  stored: 'stored',
  leases: 'stored',
  lapses: 'stored',
}
/** The nodes' rates cover this long, and so does any shorter step. */
const POINT_MS_MIN = 10_000

export function Plots({
  plots,
  range,
  stepMs,
  points,
}: ClientHistory & { readonly plots: readonly Plot[] }) {
  const plotOf = ([name, figure, unit, tone]: Plot) => {
    const witness = MEASURED_WITH[figure]
    const samples = points.map(({ at, figures }) => ({
      at,
      value: figures === null || (witness && figures[witness] === 0) ? null : figures[figure],
    }))
    const peak = peakOf(samples)
    return (
      <>
        <span>
          {name}
          <small>{peak === null ? 'not measured' : `peak ${unit(peak)}`}</small>
        </span>
        <Chart lines={[{ samples, tone }]} unit={unit} range={range} stepMs={stepMs} isFilled />
      </>
    )
  }
  return <>{plots.map(plotOf)}</>
}

/** The charts in `children`, or why there are none. */
export function HistoryPanel(props: ClientHistory & { readonly children?: Child }) {
  const { range, points, stepMs, recordedMs, children } = props
  const words = <RangeWords range={range} />
  if (points.every(({ figures }) => figures === null)) {
    return (
      <Panel title="History">
        <Empty>
          {recordedMs === 0 ? (
            <>Unknown: nothing was recorded {words}.</>
          ) : (
            <>None of its requests was recorded {words}.</>
          )}
        </Empty>
      </Panel>
    )
  }
  const step = seconds(Math.round(Math.max(POINT_MS_MIN, stepMs) / 1000))
  const lag = range.fields.to === '' ? '; the last 20 s may be missing' : ''
  return (
    <Panel title="History" note={`each point is the mean of ${step}, or its highest p99${lag}`}>
      <div class="timeline">
        <TimeAxis {...range} />
        {children}
      </div>
    </Panel>
  )
}

export function ClientCharts(history: ClientHistory) {
  return (
    <HistoryPanel {...history}>
      <Plots plots={PLOTS} {...history} />
    </HistoryPanel>
  )
}

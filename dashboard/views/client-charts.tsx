// One client's recorded traffic over time.

import type { TimeRange } from '../model/time-range.ts'
import type { ClientFigures } from '../recorder/client-sample.ts'
import { bytes, short } from './format.ts'
import { Empty, Panel } from './layout.tsx'
import { Chart, peakOf, TimeAxis, type Unit } from './plot.tsx'

export type ClientHistory = {
  readonly range: TimeRange
  readonly stepMs: number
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
]

export function Plots({
  plots,
  range,
  stepMs,
  points,
}: ClientHistory & { readonly plots: readonly Plot[] }) {
  const plotOf = ([name, figure, unit, tone]: Plot) => {
    const samples = points.map(({ at, figures }) => ({ at, value: figures?.[figure] ?? null }))
    return (
      <>
        <span>
          {name}
          <small>{`peak ${unit(peakOf(samples) ?? 0)}`}</small>
        </span>
        <Chart lines={[{ samples, tone }]} unit={unit} range={range} stepMs={stepMs} isFilled />
      </>
    )
  }
  return <>{plots.map(plotOf)}</>
}

export function ClientCharts(history: ClientHistory) {
  const { range, points } = history
  return (
    <Panel title="History">
      {points.some(({ figures }) => figures !== null) ? (
        <div class="timeline">
          <TimeAxis {...range} />
          <Plots plots={PLOTS} {...history} />
        </div>
      ) : (
        <Empty>No request of this client was recorded in this time range.</Empty>
      )}
    </Panel>
  )
}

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

type Plot = readonly [name: string, figure: keyof ClientFigures, unit: Unit, tone: string]

const perSecond: Unit = value => `${short(value)}/s`
const ms: Unit = seconds => `${short(1000 * seconds)} ms`
const PLOTS: readonly Plot[] = [
  ['Requests', 'requests', perSecond, 'accent'],
  ['Failed or refused', 'failed', perSecond, 'bad'],
  ['Failed conditions', 'conflicts', perSecond, 'warn'],
  ['Absent keys', 'misses', perSecond, 'warn'],
  ['Latency, median', 'p50', ms, 'accent'],
  ['Latency, p99', 'p99', ms, 'accent'],
  ['Data per second', 'bytes', bytes, 'accent'],
]

export function ClientCharts({ range, stepMs, points }: ClientHistory) {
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
  return (
    <Panel title="History">
      {points.some(({ figures }) => figures !== null) ? (
        <div class="timeline">
          <TimeAxis {...range} />
          {PLOTS.map(plotOf)}
        </div>
      ) : (
        <Empty>No request of this client was recorded in this time range.</Empty>
      )}
    </Panel>
  )
}

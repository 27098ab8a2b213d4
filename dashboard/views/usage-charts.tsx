// A machine's CPU, memory and disk over time.

import type { Resource, UsagePoint } from '../model/machine-usage.ts'
import type { TimeRange } from '../model/time-range.ts'
import { short } from './format.ts'
import { Empty, Panel } from './layout.tsx'
import { Chart, peakOf, TimeAxis } from './plot.tsx'

export type UsageHistory = {
  readonly range: TimeRange
  readonly stepMs: number
  readonly usage: readonly UsagePoint[]
}

const PLOTS: readonly (readonly [string, Resource])[] = [
  ['CPU', 'cpu'],
  ['Memory', 'memory'],
  ['Disk space', 'disk'],
]

const percent = (share: number): string => `${short(100 * share)} %`

export function UsageCharts(history: UsageHistory) {
  const isRecorded = history.usage.some(({ memory, disk }) => (memory ?? disk) !== null)
  return (
    <Panel title="Resources in use" note="by all programs; in a container, of its limits">
      {isRecorded ? (
        <div class="timeline">
          <TimeAxis {...history.range} />
          {PLOTS.map(([name, resource]) => (
            <Plot {...history} name={name} resource={resource} />
          ))}
        </div>
      ) : (
        <Empty>Nothing was recorded in this time range. Only a running replica reports them.</Empty>
      )}
    </Panel>
  )
}

function Plot(props: UsageHistory & { readonly name: string; readonly resource: Resource }) {
  const { name, resource, usage, range, stepMs } = props
  const samples = usage.map(point => ({ at: point.at, value: point[resource] }))
  const [peak, last] = [peakOf(samples), samples.at(-1)?.value ?? null]
  const lines = [{ samples, tone: 'accent' }]
  return (
    <>
      <span>
        {name} <b>{last === null ? '–' : percent(last)}</b>
        <small>{peak === null ? 'no data' : `peak ${percent(peak)}`}</small>
      </span>
      <Chart lines={lines} unit={percent} top={1} range={range} stepMs={stepMs} isFilled />
    </>
  )
}

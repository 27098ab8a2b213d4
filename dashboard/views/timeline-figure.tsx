// Draws the timeline: lanes of events above plots of the metrics, on one time axis.

import type { GroupSeries } from '../model/group-series.ts'
import {
  around,
  fieldsOf,
  type Interval,
  type LinkFields,
  linkTo,
  type TimeRange,
} from '../model/time-range.ts'
import type { TrafficPoint } from '../model/traffic.ts'
import { type EventKind, endOf, type TimelineEvent } from '../recorder/event-log.ts'
import type { Measurement } from '../recorder/sample.ts'
import { eventText } from './event-text.tsx'
import { bytes, micros, plural, short } from './format.ts'
import { HeatMap } from './heat-map.tsx'
import { colourOf } from './layout.tsx'
import {
  Chart,
  HEIGHT,
  type Line,
  peakOf,
  Strip,
  TimeAxis,
  type Unit,
  WIDTH,
  xOf,
} from './plot.tsx'
import { round } from './svg.ts'

type FigureProps = {
  readonly range: TimeRange
  readonly stepMs: number
  readonly events: readonly TimelineEvent[]
  readonly points: readonly TrafficPoint[]
  /** If set, the plots have a line per group instead of the clients' totals. */
  readonly byGroup: GroupSeries | null
  readonly shards: number
  /** The page's other filters, which the links preserve. */
  readonly kept: LinkFields
}

const MARK_WIDTH_MIN = 4
const ZOOM_COLUMNS = 20

const LANES: readonly (readonly [string, readonly EventKind[]])[] = [
  ['Findings', ['finding']],
  ['Outages', ['outage']],
  ['Elections', ['election']],
  ['Nodes', ['node', 'restart']],
  ['Changes', ['config', 'move', 'membership', 'machine', 'token']],
  ['Clients', ['client']],
  ['Logged', ['log']],
  ['Backups', ['backup']],
  ['Not recorded', ['recorder']],
]

const latency = (value: number): string => micros(value * 1e6)
const rate = (value: number): string => `${short(value)}/s`

const CLIENT_PLOTS: readonly (readonly [string, keyof TrafficPoint, Unit, tone: string])[] = [
  ['Requests', 'requests', rate, 'accent'],
  ['Errors', 'errors', rate, 'bad'],
  ['Latency, p99', 'p99', latency, 'accent'],
  ['Probe latency', 'probe', latency, 'dim'],
  ['Failed probes', 'probeFailed', value => `${short(100 * value)} %`, 'bad'],
]

const GROUP_PLOTS: readonly (readonly [string, Measurement, Unit, hasShardmasters?: true])[] = [
  ['Requests', 'requests', rate],
  ['Failed requests', 'failed', rate],
  ['Latency, p99', 'p99', latency],
  ['Latency, median', 'p50', latency],
  ['Paxos instances', 'instances', rate, true],
  ['Disk write, p99', 'sync', latency, true],
  ['Keys', 'keys', short],
  ['Data', 'bytes', bytes],
  ['Log in memory', 'logBytes', bytes, true],
]

export function TimelineFigure(props: FigureProps) {
  const { range, events, byGroup } = props
  return (
    <div class="timeline">
      <TimeAxis {...range} />
      {LANES.map(([name, kinds], index) => {
        const own = events.filter(({ kind }) => kinds.includes(kind))
        return index === 0 || own.length > 0 ? <Lane {...props} name={name} events={own} /> : null
      })}
      {byGroup === null ? <ClientPlots {...props} /> : <GroupPlots {...props} {...byGroup} />}
    </div>
  )
}

function ClientPlots(props: FigureProps) {
  return (
    <>
      {CLIENT_PLOTS.map(([name, figure, unit, tone]) => {
        const samples = props.points.map(point => ({ at: point.at, value: point[figure] }))
        return (
          <Plot
            {...props}
            name={name}
            unit={unit}
            lines={[{ tone: peakOf(samples) ? tone : 'dim', samples }]}
          />
        )
      })}
    </>
  )
}

function GroupPlots(props: FigureProps & GroupSeries) {
  const { series, more, range, kept } = props
  return (
    <>
      <span>Groups</span>
      <div class="legend">
        {series.map(({ gid }) => (
          <a
            class={`tag g${colourOf(gid)}`}
            href={linkTo('/timeline', { ...kept, ...range.fields, gid })}
          >
            {gid === 0 ? 'shardmasters' : `g${gid}`}
          </a>
        ))}
        {more > 0 && `without ${plural(more, 'less busy group')}`}
      </div>
      {GROUP_PLOTS.map(([name, figure, unit, hasShardmasters]) => {
        const lines = series
          .filter(({ gid }) => hasShardmasters || gid > 0)
          .map(({ gid, points }) => ({
            tone: `g${colourOf(gid)}`,
            samples: points.map(point => ({ at: point.at, value: point[figure] })),
          }))
        return <Plot {...props} name={name} unit={unit} lines={lines} />
      })}
      <HeatMap {...props} />
      <TimeAxis {...range} />
    </>
  )
}

function Lane({ name, range, events, kept }: FigureProps & { readonly name: string }) {
  return (
    <>
      <span>{name}</span>
      <Strip class="lane">
        {marksOf(events, range).map(({ event, x, width }) => (
          <a
            href={linkTo('/timeline', {
              ...kept,
              ...around(event.at, Math.min(endOf(event), range.to)),
            })}
            tabindex={-1}
          >
            <rect class={event.level} x={x} y={15} width={width} height={70}>
              <title>{eventText(event)}</title>
            </rect>
          </a>
        ))}
      </Strip>
    </>
  )
}

type Mark = { readonly event: TimelineEvent; readonly x: number; readonly width: number }

/**
 * Keeps only the longest event per level and position, which bounds the number of marks. More
 * severe levels are drawn on top.
 */
function marksOf(events: readonly TimelineEvent[], range: Interval): readonly Mark[] {
  return ['note', 'warn', 'bad'].flatMap(level => {
    const marks = new Map<number, Mark>()
    for (const event of events.filter(one => one.level === level)) {
      const x = Math.min(xOf(event.at, range), WIDTH - MARK_WIDTH_MIN)
      const width = Math.max(MARK_WIDTH_MIN, round(xOf(endOf(event), range) - x))
      const position = Math.floor(x / MARK_WIDTH_MIN)
      if (width > (marks.get(position)?.width ?? 0)) marks.set(position, { event, x, width })
    }
    return [...marks.values()]
  })
}

type PlotProps = FigureProps & {
  readonly name: string
  readonly unit: Unit
  readonly lines: readonly Line[]
}

function Plot({ name, unit, lines, range, stepMs, byGroup, kept }: PlotProps) {
  const all = lines.flatMap(({ samples }) => samples)
  const peak = peakOf(all)
  const step = (range.to - range.from) / ZOOM_COLUMNS
  return (
    <>
      <span>
        {name} <small>{peakText(peak, unit)}</small>
      </span>
      <Chart lines={lines} unit={unit} range={range} stepMs={stepMs} isFilled={byGroup === null}>
        {Array.from({ length: ZOOM_COLUMNS }, (_, column) => {
          const from = range.from + column * step
          const zoomed = fieldsOf({ from: from - step, to: from + 2 * step })
          const local = peakOf(all.filter(({ at }) => at > from && at <= from + step))
          // These links are mouse shortcuts for what the form also offers.
          return (
            <a href={linkTo('/timeline', { ...kept, ...zoomed })} tabindex={-1}>
              <rect class="zoom" x={xOf(from, range)} width={WIDTH / ZOOM_COLUMNS} height={HEIGHT}>
                <title>{peakText(local, unit)}</title>
              </rect>
            </a>
          )
        })}
      </Chart>
    </>
  )
}

function peakText(peak: number | null, unit: Unit): string {
  if (peak === null) return 'no data'
  return peak === 0 ? 'none' : `peak ${unit(peak)}`
}

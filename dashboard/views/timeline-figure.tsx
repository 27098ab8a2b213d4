// Draws the timeline: lanes of events above plots of latency, errors and load, on one time axis.
// Only the shapes are SVG and stretch with the page, so that the labels stay legible on a phone.

import type { Child } from 'hono/jsx'
import { around, fieldsOf, type Interval, type LinkFields, linkTo } from '../model/time-range.ts'
import { type EventKind, endOf, type TimelineEvent } from '../recorder/event-log.ts'
import { micros, short, time } from './format.ts'
import { visible } from './html.ts'
import { round } from './svg.ts'

/** Measurements over all selected groups. Latencies are the worst group's, in seconds. */
export type TimelinePoint = Readonly<Record<Plotted, number | null>> & {
  readonly since: number
  readonly at: number
}

type Plotted = 'p99' | 'probe' | 'failed' | 'probeFailed' | 'requests'

type FigureProps = {
  readonly range: Interval
  readonly events: readonly TimelineEvent[]
  readonly points: readonly TimelinePoint[]
  /** The page's other filters, which the links preserve. */
  readonly kept: LinkFields
}

const WIDTH = 1000
const HEIGHT = 100
const MARK_WIDTH_MIN = 4
const ZOOM_COLUMNS = 20

const LANES: readonly (readonly [string, readonly EventKind[]])[] = [
  ['Findings', ['finding']],
  ['Outages', ['outage']],
  ['Elections', ['election']],
  ['Nodes', ['node', 'restart']],
  ['Changes', ['config', 'move', 'membership', 'machine']],
  ['Backups', ['backup']],
  ['Not recorded', ['recorder']],
]

const latency = (value: number): string => micros(value * 1e6)
const rate = (value: number): string => `${short(value)}/s`

type Plot = readonly [name: string, figure: Plotted, unit: (value: number) => string, tone: string]

const PLOTS: readonly Plot[] = [
  ['Latency, p99', 'p99', latency, 'note'],
  ['Errors', 'failed', rate, 'bad'],
  ['Requests', 'requests', rate, 'dim'],
  ['Probe latency', 'probe', latency, 'note'],
  ['Failed probes', 'probeFailed', value => `${short(100 * value)} %`, 'bad'],
]

export function TimelineFigure(props: FigureProps) {
  const { range, events } = props
  const length = range.to - range.from
  const label = (ms: number): string =>
    length > 43_200_000 ? time(ms).slice(5, 16) : time(ms).slice(11)
  return (
    <div class="timeline">
      {LANES.map(([name, kinds]) => (
        <Lane {...props} name={name} events={events.filter(({ kind }) => kinds.includes(kind))} />
      ))}
      {PLOTS.map(plot => (
        <Bars {...props} plot={plot} />
      ))}
      <span class="dim">UTC</span>
      <div class="axis">
        {[0, 0.25, 0.5, 0.75, 1].map(share => (
          <span>{label(range.from + share * length)}</span>
        ))}
      </div>
    </div>
  )
}

/**
 * The SVG area of one lane or plot. It is hidden from screen readers, because its links are only
 * mouse shortcuts for what the form and the table also offer.
 */
function Strip(props: { readonly class: string; readonly children?: Child }) {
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
              <title>{visible(event.text)}</title>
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

function Bars({ plot, range, points, kept }: FigureProps & { readonly plot: Plot }) {
  const [name, figure, unit, tone] = plot
  const values = points.flatMap(point => point[figure] ?? [])
  const peak = Math.max(0, ...values)
  const bars = points.map(({ since, at, [figure]: value }) => {
    if (!value) return ''
    const right = xOf(at, range)
    const top = round(HEIGHT * (1 - Math.max(0.02, (0.95 * value) / peak)))
    return `M${Math.min(xOf(since, range), round(right - 1))} ${HEIGHT}V${top}H${right}V${HEIGHT}z`
  })
  const step = (range.to - range.from) / ZOOM_COLUMNS
  const summary = peak === 0 ? 'none' : `peak ${unit(peak)}`
  return (
    <>
      <span>
        {name} <small>{values.length === 0 ? 'no data' : summary}</small>
      </span>
      <Strip class="plot">
        <path class={tone} d={bars.join('')} />
        {Array.from({ length: ZOOM_COLUMNS }, (_, column) => {
          const from = range.from + (column - 1) * step
          return (
            <a
              href={linkTo('/timeline', { ...kept, ...fieldsOf({ from, to: from + 3 * step }) })}
              tabindex={-1}
            >
              <rect
                class="zoom"
                x={(column * WIDTH) / ZOOM_COLUMNS}
                width={WIDTH / ZOOM_COLUMNS}
                height={HEIGHT}
              />
            </a>
          )
        })}
      </Strip>
    </>
  )
}

function xOf(at: number, { from, to }: Interval): number {
  return round(WIDTH * Math.min(1, Math.max(0, (at - from) / (to - from))))
}

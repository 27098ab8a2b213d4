// The few charts that matter, drawn here; Grafana has the others.

import { groupName } from '../model/groups.ts'
import type { Heat } from '../model/metrics-reader.ts'
import { rangeOf, type TimeRange } from '../model/time-range.ts'
import { page } from '../page.ts'
import { gidsIn, type RecordedPoint as Point, pointsOf } from '../recorder/sample.ts'
import { bytes, micros, short, time } from '../views/format.ts'
import { HeatMap } from '../views/heat-map.tsx'
import { colourOf, Empty, Notice, Panel } from '../views/layout.tsx'
import { RangeLinks } from '../views/range-fields.tsx'
import { Ignored } from '../views/search-fields.tsx'
import { chart, GAP_MS, type Series } from '../views/svg.ts'

type ChartsModel = {
  readonly range: TimeRange
  readonly stepMs: number
  /** Why recording is incomplete. */
  readonly problem: string | null
  readonly series: readonly { readonly gid: number; readonly points: readonly Point[] }[]
  /** Groups beyond those that one can tell apart. */
  readonly more: number
  readonly grafana: string | null
  readonly heat: readonly Heat[]
  readonly shards: number
}

const GROUPS_DRAWN = 9

export const charts = page<ChartsModel>({
  path: '/charts',
  role: 'monitor',
  section: 'timeline',
  title: () => 'Metrics',
  isReloading: true,
  async load({ services, query }) {
    const { reader, recorder, nowMs } = services
    const { config } = await reader.current()
    const range = rangeOf(query, nowMs(), '15m')
    const { samples, stepMs } = await recorder.samples(range.from, range.to)
    const all = gidsIn(samples).map(gid => ({ gid, points: pointsOf(samples, gid) }))
    const busiest = [...all]
      .sort((one, other) => weight(other.points) - weight(one.points))
      .slice(0, GROUPS_DRAWN)
    const series = busiest.sort((one, other) => one.gid - other.gid)
    return {
      range,
      stepMs,
      problem: recorder.problem,
      series,
      more: all.length - series.length,
      grafana: services.grafana,
      heat: samples.map(({ since, at, shards }) => {
        const rates = new Map(Object.entries(shards).map(([shard, rate]) => [Number(shard), rate]))
        return { since, at, rates }
      }),
      shards: config?.shards.length ?? 0,
    }
  },
  view: ({ grafana, range, problem }, _context, part) => (
    <>
      <h1>Metrics</h1>
      {problem === null ? null : <Notice level="warn">{problem}</Notice>}
      <Ignored fields={range.ignored} />
      <RangeLinks path="/charts" range={range} />
      <p class="dim">
        The dashboard keeps these for 7 days. Prometheus has all other metrics;{' '}
        {grafana === null ? (
          'Grafana’s dashboards are in grafana/.'
        ) : (
          <a href={grafana}>view them in Grafana.</a>
        )}{' '}
        For troubleshooting, see the <a href="/runbook">runbook</a>.
      </p>
      {part('charts')}
      {part('heat')}
    </>
  ),
  json: ({ heat, ...model }) => ({
    ...model,
    heat: heat.map(({ at, rates }) => ({ at, rates: Object.fromEntries(rates) })),
  }),
  parts: {
    charts: model => <Charts {...model} />,
    heat: ({ heat, shards }) => <HeatMap heat={heat} shards={shards} />,
  },
})

function weight(points: readonly Point[]): number {
  return points.reduce((sum, { instances }) => sum + (instances ?? 0), 0)
}

type Chart = {
  readonly title: string
  readonly note: string
  readonly value: (point: Point) => number | null
  readonly unit: (value: number) => string
  readonly hasMasters: boolean
  readonly isBinary?: boolean
}

const perSecond = (value: number) => short(value)
const inSeconds = (value: number) => micros(value * 1e6)

const CHARTS: readonly Chart[] = [
  {
    title: 'Requests',
    note: 'per second',
    value: ({ requests }) => requests,
    unit: perSecond,
    hasMasters: false,
  },
  {
    title: 'Latency, p99',
    note: 'of client requests',
    value: ({ p99 }) => p99,
    unit: inSeconds,
    hasMasters: false,
  },
  {
    title: 'Latency, p50',
    note: 'of client requests',
    value: ({ p50 }) => p50,
    unit: inSeconds,
    hasMasters: false,
  },
  {
    title: 'Paxos instances',
    note: 'decided per second',
    value: ({ instances }) => instances,
    unit: perSecond,
    hasMasters: true,
  },
  {
    title: 'Disk, p99',
    note: 'of durable writes to the log',
    value: ({ sync }) => sync,
    unit: inSeconds,
    hasMasters: true,
  },
  { title: 'Keys', note: 'held', value: ({ keys }) => keys, unit: perSecond, hasMasters: false },
  {
    title: 'Data',
    note: 'keys and values',
    value: ({ bytes: size }) => size,
    unit: bytes,
    isBinary: true,
    hasMasters: false,
  },
  {
    title: 'Log',
    note: 'in memory, until it is trimmed',
    value: ({ logBytes }) => logBytes,
    unit: bytes,
    isBinary: true,
    hasMasters: true,
  },
]

function Charts({ series, more, stepMs }: ChartsModel) {
  if (series.every(({ points }) => points.length === 0))
    return (
      <Empty>
        No data in this time range. The first points appear 20 seconds after recording starts.
      </Empty>
    )
  return (
    <>
      {more > 0 ? (
        <Notice level="note">{`The ${GROUPS_DRAWN} busiest groups are shown; ${more} are not.`}</Notice>
      ) : null}
      <ul class="legend">
        {series.map(({ gid }) => (
          <li>
            <span class={`tag g${colourOf(gid)}`}>{gid === 0 ? 'masters' : `g${gid}`}</span>
          </li>
        ))}
      </ul>
      <div class="halves">
        {CHARTS.map(({ title, note, value, unit, hasMasters, isBinary = false }) => {
          const drawn: readonly Series[] = series
            .filter(({ gid }) => hasMasters || gid > 0)
            .map(({ gid, points }) => ({
              name: groupName(gid),
              tone: `g${colourOf(gid)}`,
              samples: points.map(point => ({ at: point.at, value: value(point) })),
            }))
          return (
            <Panel title={title} note={note}>
              {chart({
                label: `${title} ${note}, ${lastText(drawn, unit)}`,
                series: drawn,
                unit,
                isBinary,
                gapMs: GAP_MS + 2 * stepMs,
                time: ms => time(ms).slice(5),
              })}
              <p class="dim">{lastText(drawn, unit)}</p>
            </Panel>
          )
        })}
      </div>
    </>
  )
}

function lastText(drawn: readonly Series[], unit: (value: number) => string): string {
  const parts = drawn.map(({ name, samples }) => {
    const value = samples.at(-1)?.value ?? null
    return `${name}: ${value === null ? '–' : unit(value)}`
  })
  return parts.join(', ')
}

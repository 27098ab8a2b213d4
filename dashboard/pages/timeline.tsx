// The timeline: what happened, over latency and errors. It needs neither the cluster nor the archive.

import { groupName, groupsOf } from '../model/groups.ts'
import { wholeParam } from '../model/params.ts'
import { linkTo, rangeOf, type TimeRange } from '../model/time-range.ts'
import { page } from '../page.ts'
import { concerns, EVENT_KINDS, type EventKind, type TimelineEvent } from '../recorder/event-log.ts'
import { gidsIn, type Measurement, type Sample, valuesOf } from '../recorder/sample.ts'
import { EventTable, KIND_NAMES } from '../views/event-table.tsx'
import { time, whole } from '../views/format.ts'
import { visible } from '../views/html.ts'
import { Empty, Notice, Panel } from '../views/layout.tsx'
import { RangeFields, RangeLinks } from '../views/range-fields.tsx'
import { Ignored } from '../views/search-fields.tsx'
import { TimelineFigure, type TimelinePoint } from '../views/timeline-figure.tsx'

type TimelineModel = {
  readonly now: number
  readonly range: TimeRange
  readonly filter: { readonly gid: number | null; readonly kind: EventKind | null }
  readonly ignored: readonly string[]
  readonly gids: readonly number[]
  readonly recording: { readonly since: number | null; readonly problem: string | null }
  /** Newest first. */
  readonly events: readonly TimelineEvent[]
  /** Events on earlier pages. */
  readonly skip: number
  readonly points: readonly TimelinePoint[]
}

const EVENTS_PER_PAGE = 200

export const timeline = page<TimelineModel>({
  path: '/timeline',
  role: 'monitor',
  section: 'timeline',
  title: () => 'Timeline',
  async load({ services: { reader, recorder, nowMs }, query }) {
    const view = await reader.current()
    const now = nowMs()
    const range = rangeOf(query, now, '1h')
    const gid = wholeParam(query.get('gid'), 0, 2 ** 31)
    const kind = EVENT_KINDS.find(one => one === query.get('kind')) ?? null
    const { samples } = await recorder.samples(range.from, range.to)
    const gids = new Set([...groupsOf(view).map(group => group.gid), ...gidsIn(samples), gid ?? 0])
    return {
      now,
      range,
      filter: { gid, kind },
      ignored: [
        ...range.ignored,
        ...(gid === null && query.get('gid') ? ['group: expected an integer'] : []),
        ...(kind === null && query.get('kind') ? [`kind: expected ${EVENT_KINDS.join(', ')}`] : []),
      ],
      gids: [...gids].sort((one, other) => one - other),
      recording: { since: recorder.oldestAt, problem: recorder.problem },
      events: recorder
        .events(range.from, range.to)
        .filter(event => concerns(event, gid) && (kind === null || event.kind === kind)),
      skip: wholeParam(query.get('skip'), 0, Number.MAX_SAFE_INTEGER) ?? 0,
      points: samples.map(sample => pointOf(sample, gid)),
    }
  },
  view: model => {
    const { range, filter, recording } = model
    const reach = recording.since === null ? '' : `; recorded since ${time(recording.since)}`
    return (
      <>
        <h1>Timeline</h1>
        {recording.problem === null ? null : (
          <Notice level="warn">{visible(recording.problem)}</Notice>
        )}
        <div class="filters">
          <Filters {...model} />
          <RequestSearch {...model} />
        </div>
        <Ignored fields={model.ignored} />
        <RangeLinks path="/timeline" range={range} kept={filter} />
        <Panel title="History" note={`click to zoom in${reach}`}>
          <TimelineFigure {...model} kept={filter} />
        </Panel>
        <Events {...model} />
      </>
    )
  },
})

function pointOf(sample: Sample, gid: number | null): TimelinePoint {
  // Most requests to the shardmasters are the dashboard's own.
  const { 0: _shardmasters, ...groups } = sample.groups
  const clients = gid === null ? { ...sample, groups } : sample
  const of = (
    from: Sample,
    figure: Measurement,
    combine: (values: number[]) => number,
  ): number | null => {
    const values = valuesOf(from, figure, gid)
    return values.length === 0 ? null : combine(values)
  }
  const sum = (values: number[]): number => values.reduce((total, value) => total + value)
  const max = (values: number[]): number => Math.max(...values)
  return {
    since: sample.since,
    at: sample.at,
    p99: of(clients, 'p99', max),
    failed: of(clients, 'failed', sum),
    requests: of(clients, 'requests', sum),
    probe: of(sample, 'probe', max),
    probeFailed: of(sample, 'probeFailed', values => sum(values) / values.length),
  }
}

function Filters({ range, filter, gids }: TimelineModel) {
  return (
    <form class="row" method="get" action="/timeline">
      <RangeFields range={range} />
      <label>
        Group
        <select name="gid">
          <option value="">all</option>
          {gids.map(gid => (
            <option value={gid} selected={gid === filter.gid}>
              {groupName(gid)}
            </option>
          ))}
        </select>
      </label>
      <label>
        Kind
        <select name="kind">
          <option value="">all</option>
          {EVENT_KINDS.map(kind => (
            <option value={kind} selected={kind === filter.kind}>
              {KIND_NAMES[kind]}
            </option>
          ))}
        </select>
      </label>
      <button type="submit">Show</button>
    </form>
  )
}

function RequestSearch({ range }: TimelineModel) {
  return (
    <form class="row" method="get" action="/requests">
      <input type="hidden" name="from" value={range.fields.from} />
      <input type="hidden" name="to" value={range.fields.to} />
      <label>
        Key
        <input name="key" placeholder="any" spellcheck={false} autocomplete="off" />
      </label>
      <button class="primary" type="submit">
        Explain slow requests
      </button>
    </form>
  )
}

function Events({ events, skip, range, filter, now }: TimelineModel) {
  const end = skip + EVENTS_PER_PAGE
  const shown = events.slice(skip, end)
  return (
    <Panel title="Events" note={`${whole(events.length)}, newest first`}>
      {shown.length === 0 ? (
        <Empty>No events were recorded in this time range.</Empty>
      ) : (
        <EventTable events={shown} now={now} />
      )}
      {end >= events.length ? null : (
        <p>
          <a href={linkTo('/timeline', { ...filter, ...range.fields, skip: end })}>Older events</a>
        </p>
      )}
    </Panel>
  )
}

// The timeline: recorded events and metrics on one time axis. It needs neither the cluster nor the
// archive.

import { type GroupSeries, groupSeriesOf } from '../model/group-series.ts'
import { groupName, groupsOf } from '../model/groups.ts'
import { entryOf, type IncidentEntry, incidentsOf } from '../model/incidents.ts'
import { wholeParam } from '../model/params.ts'
import {
  type LinkFields,
  linkTo,
  RECORDED_RANGE,
  rangeOf,
  type TimeRange,
} from '../model/time-range.ts'
import { type TrafficPoint, trafficOf } from '../model/traffic.ts'
import { type PageContext, page } from '../page.ts'
import { concerns, EVENT_KINDS, type EventKind, type TimelineEvent } from '../recorder/event-log.ts'
import { gidsIn } from '../recorder/sample.ts'
import { IncidentList } from '../views/change-list.tsx'
import { KIND_NAMES, PagedEvents } from '../views/event-table.tsx'
import { seconds, time, whole } from '../views/format.ts'
import { visible } from '../views/html.ts'
import { Empty, Notice, Panel } from '../views/layout.tsx'
import { type Address, Paged } from '../views/paged.tsx'
import { KeptRange, RangeWords } from '../views/range-control.tsx'
import { Ignored } from '../views/search-fields.tsx'
import { TimelineFigure } from '../views/timeline-figure.tsx'
import { timed } from '../views/times.tsx'

type TimelineModel = {
  readonly now: number
  readonly range: TimeRange
  readonly filter: { readonly gid: number | null; readonly kind: EventKind | null }
  readonly ignored: readonly string[]
  readonly gids: readonly number[]
  readonly recording: { readonly since: number | null; readonly problem: string | null }
  /** Newest first. */
  readonly events: readonly TimelineEvent[]
  /** Newest first. */
  readonly incidents: readonly IncidentEntry[]
  readonly hasAgents: boolean
  readonly points: readonly TrafficPoint[]
  readonly stepMs: number
  /** Null unless the query asks for the metrics by group. */
  readonly byGroup: GroupSeries | null
  readonly shards: number
}

/** From this step on, a point merges several samples. */
const MEANS_MS_MIN = 10_000
const INCIDENTS_SHOWN = 10

export const timeline = page<TimelineModel>({
  path: '/timeline',
  role: 'monitor',
  section: 'timeline',
  title: () => 'Timeline',
  range: () => RECORDED_RANGE,
  async load({ services: { reader, recorder, nowMs }, query }) {
    const view = await reader.current()
    const now = nowMs()
    const range = rangeOf(query, now)
    const gid = wholeParam(query.get('gid'), 0, 2 ** 31)
    const kind = EVENT_KINDS.find(one => one === query.get('kind')) ?? null
    const { samples, stepMs } = await recorder.samples(range.from, range.to)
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
        .filter(event => concerns(event, gid) && isListed(event, kind)),
      incidents: incidentsOf(recorder.events(0), now)
        .filter(({ at, endedAt }) => at <= range.to && (endedAt ?? now) >= range.from)
        .filter(({ troubles }) => troubles.some(event => concerns(event, gid)))
        .map(entryOf),
      hasAgents: reader.fleet.isManaged,
      points: samples.map(sample => trafficOf(sample, gid)),
      stepMs,
      byGroup: query.get('view') === 'groups' ? groupSeriesOf(samples, gid) : null,
      shards: view.config?.shards.length ?? 0,
    }
  },
  json: ({ byGroup, ...model }) => ({ ...model, series: byGroup?.series }),
  view: (model, { services: { grafana }, query }, part) => (
    <>
      <div class="title-row">
        <h1>Timeline</h1>
        <ViewLinks {...model} grafana={grafana} />
      </div>
      {model.recording.problem === null ? null : (
        <Notice level="warn">{visible(model.recording.problem)}</Notice>
      )}
      <Ignored fields={model.ignored} />
      {part('history')}
      <div class="filters">
        <Filters {...model} query={query} />
        <RequestSearch query={query} />
      </div>
      {part('events')}
    </>
  ),
  parts: {
    history: model => {
      const { since } = model.recording
      const { gid } = model.filter
      const step = seconds(Math.round(model.stepMs / 1000))
      const means = model.stepMs < MEANS_MS_MIN ? '' : `; rates are means over ${step}`
      const reach = since === null ? '' : `; recorded since ${time(since)}`
      return (
        <Panel
          title={gid === null ? 'History' : `History: ${groupName(gid)}`}
          note={timed(`click to zoom in${means}${reach}`)}
        >
          <TimelineFigure {...model} kept={keptOf(model)} />
        </Panel>
      )
    },
    events: (model, { query }) => (
      <>
        <Incidents {...model} address={{ path: '/timeline', query }} />
        <Events {...model} address={{ path: '/timeline', query }} />
      </>
    ),
  },
})

/** Logged warnings are many, so they are listed only on request. */
function isListed(event: TimelineEvent, kind: EventKind | null): boolean {
  return kind === null ? event.kind !== 'log' || event.level === 'bad' : event.kind === kind
}

/** The query fields that a change of the time range preserves. */
function keptOf({ filter, byGroup }: TimelineModel): LinkFields {
  return { ...filter, view: byGroup && 'groups' }
}

function ViewLinks({
  range,
  filter,
  byGroup,
  grafana,
}: TimelineModel & { readonly grafana: string | null }) {
  const href = (view: string | null): string =>
    linkTo('/timeline', { ...filter, ...range.fields, view })
  return (
    <nav class="ranges" aria-label="Metrics">
      <a href={href(null)} aria-current={byGroup === null ? 'true' : undefined}>
        Client traffic
      </a>
      <a href={href('groups')} aria-current={byGroup === null ? undefined : 'true'}>
        Metrics by group
      </a>
      {grafana === null ? null : <a href={grafana}>Grafana</a>}
      <a href="/runbook">Runbook</a>
    </nav>
  )
}

function Filters({ query, filter, gids, byGroup }: TimelineModel & Pick<PageContext, 'query'>) {
  return (
    <form class="row" method="get" action="/timeline">
      {byGroup && <input type="hidden" name="view" value="groups" />}
      <KeptRange query={query} />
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

function RequestSearch({ query }: Pick<PageContext, 'query'>) {
  return (
    <form class="row" method="get" action="/requests">
      <KeptRange query={query} />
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

type ListProps = TimelineModel & { readonly address: Address }

function Incidents({ incidents, filter, address }: ListProps) {
  if (incidents.length === 0 || filter.kind !== null) return null
  return (
    <Panel title="Incidents" note={`${whole(incidents.length)}, newest first`}>
      <Paged
        rows={incidents}
        size={INCIDENTS_SHOWN}
        address={address}
        name="incidents"
        view={rows => <IncidentList incidents={rows} />}
      />
    </Panel>
  )
}

function Events(model: ListProps) {
  const { events, range, now, address } = model
  return (
    <Panel title="Events" note={`${whole(events.length)}, newest first`}>
      {model.filter.kind === 'log' && !model.hasAgents && (
        <p>Agents collect log lines. Without them, read the standard output of each process.</p>
      )}
      {events.length === 0 ? (
        <Empty>
          No {model.filter.kind === null ? '' : 'such '}events were recorded{' '}
          <RangeWords range={range} />.
        </Empty>
      ) : (
        <PagedEvents events={events} now={now} address={address} />
      )}
    </Panel>
  )
}

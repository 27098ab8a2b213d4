// Opens on the notable traces, and searches all spans. Paxos instances get columns of their own, and
// are read from the leaders while the archive is down.

import type { ArchiveClient, Found } from '../../ops/archive/client.ts'
import { reasonText } from '../../ops/archive/timeline-text.ts'
import { type ReplicaNames, replicaNames } from '../../ops/cluster-state/replica-names.ts'
import { retentionRows, usageText } from '../../ops/cluster-state/retention.ts'
import type {
  InstancesAnswer,
  SpanLine,
  SpansAnswer,
} from '../../server/telemetry/otlp/archive-responses.ts'
import { SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { type ArchiveResult, queryArchive } from '../model/archive-result.ts'
import { electionLink } from '../model/election.ts'
import { groupsOf } from '../model/groups.ts'
import { type LiveSearch, searchLive } from '../model/live-search.ts'
import { NOTABLE_SHOWN, type NotableTraces, notableTraces } from '../model/notable-traces.ts'
import { ignoredOf, pageLink, type SearchFields, searchOf } from '../model/search.ts'
import {
  ARCHIVED_RANGE,
  linkTo,
  RECORDED_RANGE,
  rangeOf,
  type TimeRange,
} from '../model/time-range.ts'
import { type PageContext, page } from '../page.ts'
import { ArchiveNote } from '../views/archive-note.tsx'
import { bytes, clock, micros, time, whole } from '../views/format.ts'
import { cut, visible } from '../views/html.ts'
import { InstanceTable } from '../views/instance-table.tsx'
import { Empty, Panel, Table, Time } from '../views/layout.tsx'
import { NotableLists } from '../views/notable-traces.tsx'
import { kindText, originText } from '../views/plain-words.ts'
import { KeptRange } from '../views/range-control.tsx'
import { Retention, type RetentionModel } from '../views/retention.tsx'
import { Ignored, MinDurationField, NoneFound, OrderAndSubmit } from '../views/search-fields.tsx'

type Ranged = { readonly range: TimeRange }

type TracesModel = Ranged & {
  readonly fields: SearchFields
  /** The archive's response. The name is part of the released JSON form. */
  readonly said: ArchiveResult<SpansAnswer>
  readonly id: string | null
  readonly ignored: readonly string[]
  readonly retention: RetentionModel | null
  /** Set if the search is for Paxos instances. */
  readonly instances: InstanceSearch | null
  /** Set if there is no search. */
  readonly notable: Notable | null
}

type Notable = {
  readonly range: TimeRange
  /** Null while the archive is unavailable. */
  readonly lists: NotableTraces | null
  readonly instances: InstanceSearch
}

type InstanceSearch = {
  readonly fields: SearchFields
  /** The archive's response. The name is part of the released JSON form. */
  readonly said: ArchiveResult<InstancesAnswer>
  readonly gids: readonly number[]
  /** The leaders' newest instances; null if the archive responded. */
  readonly live: LiveSearch | null
  readonly ignored: readonly string[]
}

const LIMIT = 50
const NOTABLE_RANGE = { ...ARCHIVED_RANGE, span: RECORDED_RANGE.span }
/** Any of these parameters makes the page a search, even if it is empty. */
const FILTERS = 'name gid shard config origin outcome minMs order before'.split(' ')

export const traces = page<TracesModel>({
  path: '/traces',
  role: 'reader',
  section: 'traces',
  title: () => 'Traces',
  range: query => (isSearch(query) ? ARCHIVED_RANGE : NOTABLE_RANGE),
  async load(context) {
    const { services, session, query } = context
    const id = query.get('id')?.trim().toLowerCase() ?? ''
    const fields = searchOf(query, services.nowMs())
    const { archive } = services.clients.of(session.token)
    const { name, shard, config, outcome } = fields
    const found = await queryArchive(archive, client => searchSpans(client, fields))
    const status = found.value && (await queryArchive(archive, client => client.status())).value
    const retention = status && {
      usage: usageText(status, bytes),
      rows: retentionRows(status, Date.now()),
    }
    // The search for instances lacks these filters.
    const isForInstances = name === SPAN.instance && (shard ?? config ?? outcome) === undefined
    const instances = isForInstances ? await searchInstances(context) : null
    return {
      range: rangeOf(query, services.nowMs(), ARCHIVED_RANGE),
      fields,
      instances,
      said: found,
      id: id === '' ? null : id,
      ignored: ignoredOf(query, services.nowMs()),
      retention,
      notable: isSearch(query) ? null : await notableOf(context, found.problem === null),
    }
  },
  json: ({ notable: _, range: _range, ...model }) => model,
  view: (
    { range, fields, said: found, id, ignored, retention, instances, notable },
    { services: { reader }, query },
  ) => (
    <>
      <div class="heading-row">
        <h1>Traces</h1>
        <form class="buttons" method="get" action="/traces/find">
          <input
            name="id"
            aria-label="Trace id, 32 hexadecimal digits"
            placeholder="Trace id"
            size={28}
            required
            pattern="\s*[0-9a-fA-F]{32}\s*"
            value={id ?? ''}
            spellcheck={false}
            autocomplete="off"
          />
          <button type="submit">Open</button>
        </form>
      </div>
      <Kinds fields={fields} notable={notable} />
      <details class="search" open={isFiltered(fields) || ignored.length > 0}>
        <summary>Filter and sort</summary>
        <SearchForm fields={fields} query={query} isForInstances={instances !== null} />
      </details>
      <Ignored fields={ignored} />
      <ArchiveNote result={instances?.said ?? found} />
      {instances !== null && (
        <InstanceResults
          {...instances}
          range={range}
          namesOf={replicaNames(reader.view, reader.names)}
        />
      )}
      {notable?.lists && <NotableLists {...notable.lists} range={notable.range} />}
      {notable && (
        <RecentInstances {...notable} namesOf={replicaNames(reader.view, reader.names)} />
      )}
      {notable === null && instances === null && found.value !== null && (
        <SpanResults response={found.value} range={range} fields={fields} />
      )}
      {retention === null ? null : <Retention {...retention} />}
    </>
  ),
})

/** A lost election has its reason as its outcome, so the archive cannot select those itself. */
async function searchSpans(
  archive: ArchiveClient,
  { origin: _, ...fields }: SearchFields,
): Promise<Found<SpansAnswer>> {
  const wanted = { limit: LIMIT, ...fields }
  if (fields.outcome !== 'lost' || (fields.name ?? SPAN.election) !== SPAN.election)
    return archive.spans(wanted)
  const found = await archive.spans({ ...wanted, name: SPAN.election, outcome: undefined })
  if (found.type !== 'found') return found
  const spans = found.value.spans.filter(({ outcome }) => outcome !== 'won')
  return { ...found, value: { ...found.value, spans } }
}

function isSearch(query: URLSearchParams): boolean {
  return FILTERS.some(name => query.has(name))
}

async function notableOf(context: PageContext, isArchiveUp: boolean): Promise<Notable> {
  const { services, session, query } = context
  const range = rangeOf(query, services.nowMs(), NOTABLE_RANGE)
  const { archive } = services.clients.of(session.token)
  const { nodes, config } = await services.reader.current()
  const sources = { nodes, owners: config?.shards, events: services.recorder.events(range.from) }
  const [lists, instances] = await Promise.all([
    isArchiveUp && archive !== null ? notableTraces(archive, range, sources) : null,
    searchInstances({ ...context, query: new URLSearchParams({ ...range.fields, origin: 'own' }) }),
  ])
  return { range, lists, instances }
}

async function searchInstances({ services, session, query }: PageContext): Promise<InstanceSearch> {
  const groups = groupsOf(await services.reader.current())
  const fields = searchOf(query, services.nowMs())
  const { archive } = services.clients.of(session.token)
  const { gid, origin, minMicros, from, to, order, before } = fields
  const filter = { limit: LIMIT, gid, origin, minMicros, from, to, order, before }
  const found = await queryArchive(archive, client => client.instances(filter))
  const caller = { connections: services.connections, token: session.token }
  const options = { limit: LIMIT, nowMs: services.nowMs() }
  const live = found.value !== null ? null : await searchLive(caller, groups, fields, options)
  return {
    fields,
    said: found,
    gids: groups.map(group => group.gid),
    live,
    ignored: ignoredOf(query, services.nowMs()),
  }
}

function RecentInstances({
  instances,
  range,
  namesOf,
}: Notable & { readonly namesOf: ReplicaNames }) {
  const all = instances.said.value?.instances ?? instances.live?.rows ?? []
  const rows = all.filter(({ commands }) => commands !== 0).slice(0, NOTABLE_SHOWN)
  const href = linkTo('/traces', { name: SPAN.instance, ...range.fields })
  return (
    <Panel
      title="Latest Paxos instances with commands"
      note={
        <a href={href} aria-label="all Paxos instances">
          all
        </a>
      }
    >
      {rows.length === 0 ? (
        <NoInstances said={instances.said} range={range} text="No write was traced" />
      ) : (
        <InstanceTable rows={rows} namesOf={namesOf} hasGroup />
      )}
    </Panel>
  )
}

function NoInstances(props: Pick<InstanceSearch, 'said'> & Ranged & { readonly text: string }) {
  const { said: found, range, text } = props
  if (found.value !== null) return <NoneFound text={text} range={range} answer={found.value} />
  return <Empty>Unknown without the archive: the leaders reported none.</Empty>
}

function InstanceResults({
  fields,
  said: found,
  live,
  range,
  namesOf,
}: InstanceSearch & Ranged & { readonly namesOf: ReplicaNames }) {
  const rows = found.value?.instances ?? live?.rows ?? []
  const next = found.value?.next ?? null
  return (
    <Panel
      title={fields.order === 'slowest' ? 'Slowest first, by duration' : 'Newest first'}
      note={live === null ? 'a slot opens its replay' : 'reported by the leaders'}
    >
      {live !== null && <p>{live.reach}</p>}
      {rows.length === 0 ? (
        <NoInstances said={found} range={range} text="No matches" />
      ) : (
        <InstanceTable rows={rows} namesOf={namesOf} hasGroup />
      )}
      {next !== null && (
        <p>
          <a href={pageLink('/traces', fields, next)}>More</a>
        </p>
      )}
    </Panel>
  )
}

const KINDS = [
  [SPAN.election, 'Elections'],
  [SPAN.handoff, 'Handoffs'],
  [SPAN.request, 'Requests'],
  [SPAN.atomic, 'Transactions'],
  [SPAN.instance, 'Paxos instances'],
  [undefined, 'All spans'],
] as const

function Kinds({ fields, notable }: Pick<TracesModel, 'fields' | 'notable'>) {
  const range = notable?.range.fields ?? { from: fields.from ?? null, to: fields.to ?? null }
  return (
    <nav class="ranges" aria-label="Common kinds">
      <a href={linkTo('/traces', range)} aria-current={notable === null ? undefined : 'true'}>
        Notable
      </a>
      {KINDS.map(([name, text]) => (
        <a
          href={linkTo('/traces', { ...(name ? { name } : { order: 'newest' }), ...range })}
          aria-current={notable === null && name === fields.name ? 'true' : undefined}
        >
          {text}
        </a>
      ))}
    </nav>
  )
}

const SEARCH = [
  ['gid', 'Group', 5],
  ['shard', 'Shard', 5],
  ['config', 'Configuration', 8],
  ['outcome', 'Outcome', 10],
] as const

/** Whether the search has a filter that only its form shows. */
function isFiltered(fields: SearchFields): boolean {
  const values = [fields.origin, fields.minMicros, ...SEARCH.map(([name]) => fields[name])]
  return values.some(value => value !== undefined) || !KINDS.some(([name]) => name === fields.name)
}

function SearchForm({
  fields,
  query,
  isForInstances,
}: {
  readonly query: URLSearchParams
  readonly fields: SearchFields
  readonly isForInstances: boolean
}) {
  const inputs = SEARCH.filter(([name]) => !isForInstances || name === 'gid')
  return (
    <form class="row" method="get" action="/traces">
      <KeptRange query={query} />
      <label>
        Kind
        <select name="name">
          <option value="">any</option>
          {Object.values(SPAN).map(name => (
            <option value={name} selected={name === fields.name}>
              {kindText(name)}
            </option>
          ))}
        </select>
      </label>
      {isForInstances && (
        <label>
          Proposed
          <select name="origin">
            {['', 'own', 'inherited', 'noop'].map(origin => (
              <option value={origin} selected={origin === (fields.origin ?? '')}>
                {originText(origin || 'any')}
              </option>
            ))}
          </select>
        </label>
      )}
      {inputs.map(([name, text, size]) => (
        <label>
          {text}
          <input name={name} size={size} value={query.get(name) ?? ''} />
        </label>
      ))}
      <MinDurationField query={query} />
      <OrderAndSubmit fields={fields} />
    </form>
  )
}

function outcomeText({ name, outcome }: SpanLine): string {
  if (outcome === null) return '–'
  if (name === SPAN.leadership) return `ended: ${reasonText(outcome)}`
  return name === SPAN.election && outcome !== 'won' ? `lost: ${reasonText(outcome)}` : outcome
}

function SpanResults({
  response,
  range,
  fields,
}: Ranged & {
  readonly response: SpansAnswer
  readonly fields: SearchFields
}) {
  return (
    <Panel title={fields.order === 'slowest' ? 'Slowest first' : 'Newest first'}>
      {response.spans.length === 0 && (
        <NoneFound text="No matches" range={range} answer={response} />
      )}
      {response.spans.length === 0 ? null : (
        <Table
          label="Spans"
          head={[
            'Kind',
            'Started',
            ['Duration', 'num'],
            'Node',
            ['Group', 'num'],
            ['Slot', 'num'],
            ['Shard', 'num'],
            ['Configuration', 'num'],
            'Outcome',
          ]}
        >
          {response.spans.map(span => (
            <tr>
              <th scope="row">
                <a
                  href={
                    span.name === SPAN.election
                      ? electionLink(span)
                      : `/traces/${encodeURIComponent(span.traceId)}`
                  }
                >
                  {visible(cut(kindText(span.name), 60))}
                </a>
              </th>
              <td>
                <Time
                  ms={span.startMicros / 1000}
                  text={`${time(span.startMicros / 1000).slice(5, 10)} ${clock(span.startMicros / 1000)}`}
                />
              </td>
              <td class="num">{micros(span.durationMicros)}</td>
              <td>{visible(cut(span.node, 40))}</td>
              <td class="num">{whole(span.owner ?? span.gid)}</td>
              <td class="num">
                {span.name === SPAN.instance && span.gid !== null && span.slot !== null ? (
                  <a href={`/groups/${span.gid}/instances/${span.slot}`}>{whole(span.slot)}</a>
                ) : (
                  whole(span.slot)
                )}
              </td>
              <td class="num">{whole(span.shard)}</td>
              <td class="num">{whole(span.config)}</td>
              <td class={span.status === 'error' ? 'bad' : ''}>
                {visible(cut(outcomeText(span), 60))}
              </td>
            </tr>
          ))}
        </Table>
      )}
      {response.next === null ? null : (
        <p>
          <a
            href={pageLink(
              '/traces',
              { ...fields, order: fields.order ?? 'newest' },
              response.next,
            )}
          >
            More
          </a>
        </p>
      )}
    </Panel>
  )
}

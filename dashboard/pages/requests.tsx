// Slow and failed requests by time, key or shard, grouped by cause.

import { shardOfKey } from '../../ops/cluster-state/key-shards.ts'
import { queryArchive } from '../model/archive-result.ts'
import type { ClusterView } from '../model/cluster-view.ts'
import { KEY_BYTES_MAX, keyInField, keyOf } from '../model/key-form.ts'
import { wholeParam } from '../model/params.ts'
import {
  type LinkFields,
  linkTo,
  RECORDED_RANGE,
  rangeOf,
  type TimeRange,
} from '../model/time-range.ts'
import { Missing, type PageContext, page } from '../page.ts'
import { concerns, type TimelineEvent } from '../recorder/event-log.ts'
import { keyHashOf } from '../requests/key-hash.ts'
import { type RequestRow, rowsOf, SAME_START_MS } from '../requests/rows.ts'
import { EventTable } from '../views/event-table.tsx'
import { plural } from '../views/format.ts'
import { cut, visible } from '../views/html.ts'
import { Empty, Notice, Panel } from '../views/layout.tsx'
import { KeptRange, RangeWords } from '../views/range-control.tsx'
import { RequestCauses } from '../views/request-causes.tsx'
import { Ignored, OrderAndSubmit } from '../views/search-fields.tsx'

type Filter = {
  readonly key: string | null
  /** The key's shard if a key was given, or else the shard from the form. */
  readonly shard: number | null
  /** The name of a client's token. */
  readonly token: string | undefined
  readonly only: 'slow' | 'failed' | undefined
  readonly order: 'slowest' | undefined
}

type Matches = {
  /** Null if the archive could not be searched. */
  readonly requests: readonly RequestRow[] | null
  readonly next: string | null
  readonly problem: string | null
}

type RequestsModel = Matches & {
  readonly now: number
  readonly range: TimeRange
  readonly filter: Filter
  /** The outages in the range, which explain requests that reached no node. */
  readonly outages: readonly TimelineEvent[]
}

const LIMIT = 50
const OUTAGES_SHOWN = 10

export const requestsPage = page<RequestsModel>({
  path: '/requests',
  role: 'reader',
  section: 'requests',
  title: () => 'Slow and failed requests',
  range: () => RECORDED_RANGE,
  async load(context) {
    const { services, query } = context
    const view = await services.reader.current()
    const filter = filterOf(query, view)
    if (filter instanceof Missing) return filter
    const now = services.nowMs()
    const range = rangeOf(query, now)
    const owner = view.config?.shards[filter.shard ?? -1] ?? null
    const outages = services.recorder
      .events(range.from, range.to)
      .filter(event => event.kind === 'outage' && concerns(event, owner))
      .slice(0, OUTAGES_SHOWN)
    return { now, range, filter, outages, ...(await search(context, view, filter, range)) }
  },
  view: (model, { query }) => (
    <>
      <h1>Slow and failed requests</h1>
      <SearchForm filter={model.filter} query={query} />
      <Ignored fields={model.range.ignored} />
      {model.problem === null ? null : <Notice level="warn">{visible(model.problem)}</Notice>}
      <Requests {...model} />
      {model.outages.length === 0 ? null : (
        <Panel title="Outages" note="a request that reached no node has no trace">
          <EventTable events={model.outages} now={model.now} />
          {model.outages.length === OUTAGES_SHOWN && (
            <p>
              <a href={linkTo('/timeline', { kind: 'outage', ...model.range.fields })}>
                All outages
              </a>
            </p>
          )}
        </Panel>
      )}
    </>
  ),
})

function filterOf(query: URLSearchParams, { config }: ClusterView): Filter | Missing {
  const key = keyOf(query)
  if (key !== null && typeof key !== 'string') return new Missing(400, key.problem)
  const last = (config?.shards.length ?? 2 ** 31) - 1
  const shard = wholeParam(query.get('shard'), 0, last)
  if (shard === null && query.get('shard'))
    return new Missing(400, `The shard must be an integer from 0 to ${last}.`)
  return {
    key,
    token: query.get('token')?.trim() || undefined,
    shard: key !== null && config !== null ? shardOfKey(key, config) : shard,
    only: (['slow', 'failed'] as const).find(one => one === query.get('only')),
    order: query.get('order') === 'slowest' ? 'slowest' : undefined,
  }
}

async function search(
  context: PageContext,
  { nodes, config }: ClusterView,
  filter: Filter,
  range: TimeRange,
): Promise<Matches> {
  const { services, session, query } = context
  const { key, shard, token, only, order } = filter
  const { archive } = services.clients.of(session.token)
  const caller = { connections: services.connections, token: session.token }
  const keyHash = key === null || archive === null ? null : await keyHashOf(key, nodes, caller)
  const subject = { shard: shard ?? undefined, keyHash: keyHash ?? undefined, tokenName: token }
  const found = await queryArchive(archive, client =>
    client.slowRequests({
      ...{ only, order, limit: LIMIT, from: range.from },
      // Without an end, nodes whose clocks are ahead are included.
      to: range.fields.to === '' ? undefined : range.to,
      ...subject,
      before: query.get('before') || undefined,
    }),
  )
  if (archive === null || found.value === null) {
    const problem = found.problem ?? 'The archive has no such search.'
    return { requests: null, next: null, problem }
  }
  const { requests, next, isPartial } = found.value
  const problems = [
    key !== null &&
      keyHash === null &&
      `No node returned the hash of this key, so requests for other keys${shard === null ? '' : ' of its shard'} are listed too.`,
    isPartial && 'The search ran out of time, so there may be more: choose a shorter range.',
  ]
  const events = services.recorder.events(range.from)
  // A call's failed attempts can fill the page, and leave out its last and longest one.
  const starts = requests
    .filter(({ status }) => status === 'error')
    .map(({ startMicros }) => Math.round(startMicros / 1000))
  const window = {
    from: Math.min(...starts) - SAME_START_MS,
    to: Math.max(...starts) + SAME_START_MS,
  }
  const served =
    starts.length === 0
      ? null
      : await archive.slowRequests({ ...subject, ...window, order: 'slowest', limit: LIMIT })
  const sources = { archive, nodes, owners: config?.shards, events, keyHash }
  const rows = await rowsOf(
    requests,
    sources,
    served?.type === 'found' ? served.value.requests : [],
  )
  return {
    requests: rows.filter(({ isFailed }) => isFailed || only !== 'failed'),
    next,
    problem: problems.filter(Boolean).join(' ') || null,
  }
}

function fieldsOf({ key, shard, token, only, order }: Filter): LinkFields {
  return {
    key,
    token: token ?? null,
    shard: key === null ? shard : null,
    only: only ?? null,
    order: order ?? null,
  }
}

function SearchForm({ filter, query }: Pick<RequestsModel, 'filter'> & Pick<PageContext, 'query'>) {
  const { text, isEncoded } = keyInField(filter.key ?? '')
  return (
    <form class="row" method="get" action="/requests">
      <label class="grow">
        {isEncoded ? 'Key, percent-encoded' : 'Key'}
        <input
          name="key"
          value={text}
          maxlength={3 * KEY_BYTES_MAX}
          placeholder="any"
          spellcheck={false}
          autocomplete="off"
        />
      </label>
      {isEncoded ? <input type="hidden" name="keyAs" value="url" /> : null}
      <label>
        Or shard
        <input name="shard" size={5} inputmode="numeric" value={fieldsOf(filter).shard ?? ''} />
      </label>
      <label>
        Client
        <input
          name="token"
          size={12}
          value={filter.token ?? ''}
          placeholder="any"
          spellcheck={false}
        />
      </label>
      <KeptRange query={query} />
      <label>
        Result
        <select name="only">
          <option value="">slow or failed</option>
          {['slow', 'failed'].map(only => (
            <option value={only} selected={only === filter.only}>
              {only}
            </option>
          ))}
        </select>
      </label>
      <OrderAndSubmit fields={{ order: filter.order }} />
    </form>
  )
}

function NoRequests({ filter, range, problem }: RequestsModel) {
  const { key, shard, token, only } = filter
  const subject = [
    token !== undefined && ` of ${visible(cut(token, 64))}`,
    key === null ? shard !== null && ` in shard ${shard}` : ' for this key',
  ]
  const what = `${only ?? 'slow or failed'} request${subject.filter(Boolean).join('')}`
  return (
    <Panel title="None found">
      <Empty>
        No {what} was traced <RangeWords range={range} />
        {problem === null ? '.' : ', as far as the search went.'}
      </Empty>
      <p class="dim">
        Each node traces up to 100 requests per second that fail or take longer than its
        --trace-slow-ms (250 by default), and 5 per token that it refuses or rejects. It traces no
        request with an unknown token or path, and no etcd call that a front refuses. A refused
        request is not found by its key.{' '}
        <a href={linkTo('/clients', { token: token ?? null, ...range.fields })}>
          {token === undefined ? 'Clients' : "The client's page"} counts them all.
        </a>
      </p>
    </Panel>
  )
}

function Requests(model: RequestsModel) {
  const { requests, next, filter, range } = model
  if (requests === null) return null
  if (requests.length === 0 && next === null) return <NoRequests {...model} />
  const shard = filter.shard === null ? '' : ` of shard ${filter.shard}`
  return (
    <>
      <p class="trace-summary">
        {`${plural(requests.length, 'traced request')}${shard} `}
        <RangeWords range={range} />, by cause.{' '}
        {next !== null && (
          <>
            {`The range has more, ${filter.order ?? 'newest'} first: `}
            <a href={linkTo('/requests', { ...fieldsOf(filter), ...range.fields, before: next })}>
              next page
            </a>
          </>
        )}
      </p>
      <RequestCauses rows={requests} isByKey={filter.key !== null} />
    </>
  )
}

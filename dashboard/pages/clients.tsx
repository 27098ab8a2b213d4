// The clients of the cluster by the name of their token: their load, refusals, watches and locks now,
// and their totals over the time range. With `?token=NAME`, the details of one client.

import {
  causeText,
  loadText,
  memoryText,
  percentText,
  refusalText,
} from '../../ops/cluster-state/client-text.ts'
import type { Client, ClientList, ClientQuery, LockList } from '../../ops/cluster-state/clients.ts'
import { CLIENT_LIMIT_MAX, CLIENT_ORDERS, failuresOf } from '../../ops/cluster-state/clients.ts'
import type { Finding } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { hasRole } from '../auth/gate.ts'
import { findingsOn } from '../model/client-findings.ts'
import { clientsOf, locksOf } from '../model/client-reader.ts'
import { CLIENTS_PER_PAGE, type ClientTotals, skipIn, totalsOf } from '../model/client-totals.ts'
import { TENANT_PAGE } from '../model/tenant-reader.ts'
import { linkTo, RECORDED_RANGE, rangeOf, type TimeRange } from '../model/time-range.ts'
import { Missing, type PageContext, page } from '../page.ts'
import { recordedMsOf } from '../recorder/client-history.ts'
import type { Recorder } from '../recorder/recorder.ts'
import { clientIn } from '../recorder/sample.ts'
import { ClientCharts, type ClientHistory } from '../views/client-charts.tsx'
import { ClientFindings } from '../views/client-findings.tsx'
import { ClientTable, LastAccepted, type Listing, Pages, Watches } from '../views/client-table.tsx'
import { ClientTotalsPanel } from '../views/client-totals.tsx'
import { ago, bytes, short } from '../views/format.ts'
import { visible } from '../views/html.ts'
import { Empty, Panel } from '../views/layout.tsx'
import { Locks } from '../views/lock-panel.tsx'
import { Offer } from '../views/offer.tsx'
import { KeptRange } from '../views/range-control.tsx'
import { Ignored } from '../views/search-fields.tsx'
import { timed } from '../views/times.tsx'

type ClientsModel = ClientList & {
  readonly at: number
  readonly query: ClientQuery
  /** The clients that precede `clients` in their order. */
  readonly skip: number
  readonly findings: readonly Finding[]
  /** Null if the viewer may not read keys. */
  readonly locks: LockList | null
  /** Null if the page is about one client. */
  readonly totals: ClientTotals | null
  /** Null unless the page is about one client. */
  readonly history: ClientHistory | null
}

const PATH = '/clients'
const NAME_LENGTH_MAX = 64

export const clientsPage = page<ClientsModel>({
  path: PATH,
  role: 'monitor',
  section: 'clients',
  title: titleOf,
  range: () => RECORDED_RANGE,
  load,
  view: (model, { query }, part) => (
    <>
      <div class="title-row">
        <h1>{titleOf(model)}</h1>
        {!model.history && <a href={TENANT_PAGE}>By keyspace →</a>}
        {model.history && (
          <Offer>
            <a
              href={linkTo('/requests', {
                token: model.query.name ?? null,
                ...model.history.range.fields,
              })}
            >
              Its slow and failed requests →
            </a>
          </Offer>
        )}
      </div>
      <Ignored fields={(model.history ?? model.totals)?.range.ignored ?? []} />
      {part('findings')}
      {model.totals && <Search {...model.query} query={query} />}
      {partsOf(model, query).map(part)}
      <div id="locks">{part('locks')}</div>
      <p class="dim">
        {timed(memoryText(model, model.at), model.at)}{' '}
        <Offer>
          <a href="/settings">Manage tokens</a>
        </Offer>
      </p>
    </>
  ),
  parts: {
    findings: ({ findings, missing }, { services }) => (
      <ClientFindings findings={findings} missing={missing} names={services.reader.names} />
    ),
    totals: ({ totals }, { query }) =>
      totals && (
        <ClientTotalsPanel totals={totals} listing={{ path: PATH, query }} subject="Client" />
      ),
    history: ({ history }) => history && <ClientCharts {...history} />,
    locks: ({ locks }, { query }) => (
      <Locks list={locks} skip={locksSkippedIn(query)} listing={{ path: PATH, query }} />
    ),
    clients: (model, { query }) => <Traffic {...model} listing={{ path: PATH, query }} />,
  },
})

/** Whoever has chosen a range sees its totals first, unless a link sorts the current rates. */
function partsOf({ totals }: ClientsModel, query: URLSearchParams): readonly string[] {
  if (totals === null) return ['clients', 'history']
  const isOfRange = ['from', 'to', 'by', 'skip'].some(field => query.has(field))
  const isOfNow = ['sort', 'skipNow'].some(field => query.has(field))
  return isOfRange && !isOfNow ? ['totals', 'clients'] : ['clients', 'totals']
}

async function load({
  services,
  session,
  query: given,
}: PageContext): Promise<ClientsModel | Missing> {
  const sort = CLIENT_ORDERS.find(order => order === (given.get('sort') || 'requests'))
  if (sort === undefined) return new Missing(400, `Sort by one of: ${CLIENT_ORDERS.join(', ')}.`)
  const [name, search] = ['token', 'search'].map(field => given.get(field)?.trim() || undefined)
  if ([name, search].some(text => text !== undefined && text.length > NAME_LENGTH_MAX)) {
    return new Missing(400, `The name of a token has at most ${NAME_LENGTH_MAX} characters.`)
  }
  const skip = skipIn(given.get('skipNow'), CLIENT_LIMIT_MAX)
  const query = { name, search, sort, limit: skip + CLIENTS_PER_PAGE }
  const { recorder } = services
  const access = { ...services, view: await services.reader.current(), token: session.token }
  const at = services.nowMs()
  const [list, locks, findings, totals, history] = await Promise.all([
    clientsOf(access, query),
    hasRole(session, 'reader') ? locksOf(access, { name, skip: locksSkippedIn(given) }) : null,
    findingsOn(linkTo(PATH, { token: name ?? null }), services),
    name === undefined ? totalsOf('clients', given, { recorder, now: at }) : null,
    name === undefined ? null : historyOf(name, rangeOf(given, at), recorder),
  ])
  const first = skip < list.clients.length ? skip : 0
  const clients = list.clients.slice(first, first + CLIENTS_PER_PAGE)
  const hasMore = list.hasMore || first + clients.length < list.clients.length
  return { ...list, clients, hasMore, skip: first, at, query, findings, locks, totals, history }
}

function locksSkippedIn(query: URLSearchParams): number {
  return skipIn(query.get('skipLocks'), Number.MAX_SAFE_INTEGER)
}

async function historyOf(
  name: string,
  range: TimeRange,
  recorder: Recorder,
): Promise<ClientHistory> {
  const { samples, stepMs } = await recorder.samples(range.from, range.to)
  return {
    range,
    stepMs,
    recordedMs: recordedMsOf(samples, 'clients'),
    points: samples.map(one => ({ at: one.at, figures: clientIn(one, name) })),
  }
}

function titleOf({ query: { name } }: ClientsModel): string {
  return name === undefined ? 'Clients' : `Client ${visible(name)}`
}

function Search({ search, query }: ClientQuery & Pick<PageContext, 'query'>) {
  return (
    <form class="row client-search" method="get" action={PATH}>
      <label>
        Token name contains
        <input
          name="search"
          type="search"
          value={search ?? ''}
          maxlength={NAME_LENGTH_MAX}
          spellcheck={false}
        />
      </label>
      {['sort', 'by'].map(
        name =>
          query.has(name) && <input type="hidden" name={name} value={query.get(name) ?? ''} />,
      )}
      <KeptRange query={query} />
      <button type="submit">Search</button>
    </form>
  )
}

function Traffic(model: ClientsModel & { readonly listing: Listing }) {
  const { clients, query, at, seconds, nodes, skip, listing } = model
  const [first] = clients
  if (first === undefined) {
    return (
      <Panel title="Requests">
        <Empty>
          {nodes === 0
            ? 'Unknown: no node reported.'
            : `No node has seen ${(query.name ?? query.search) ? 'such a' : 'any'} token since it started.`}
        </Empty>
      </Panel>
    )
  }
  const isAtLimit = model.hasMore && skip + clients.length >= CLIENT_LIMIT_MAX
  const note = `last ${seconds} s; each operation of a batch counts`
  if (query.name !== undefined)
    return (
      <Panel title="Requests" note={note}>
        <Details client={first} nowMs={at} />
      </Panel>
    )
  return (
    <Panel title={loadText(model).slice(0, -1)} note={note}>
      <ClientTable clients={clients} sort={query.sort} listing={listing} nowMs={at} />
      <Pages
        listing={listing}
        field="skipNow"
        skip={skip}
        shown={clients.length}
        count={model.hasMore && !isAtLimit ? null : skip + clients.length}
      />
      {isAtLimit && <p class="dim">The nodes list no more than these. Search to see the others.</p>}
    </Panel>
  )
}

function Details({ client, nowMs }: { readonly client: Client; readonly nowMs: number }) {
  const { requests, share, refused, p50, p99, lastRefusal: last, lastFailure } = client
  const errors = failuresOf(client)
  return (
    <dl class="facts">
      <dt>Sent</dt>
      <dd>{`${short(requests)}/s, ${percentText(share)} of all`}</dd>
      <dt>Refused</dt>
      <dd class={refused > 0 ? 'bad' : ''}>{`${short(refused)}/s`}</dd>
      <dt>Last refusals</dt>
      <dd>
        {last === null
          ? 'none seen'
          : timed(
              `${last.op} from ${last.address}, ${ago(last.at, nowMs)}: ${refusalText(last, nowMs)}`,
              nowMs,
            )}
      </dd>
      <dt>Errors</dt>
      <dd class={errors > 0 ? 'bad' : ''}>{`${short(errors)}/s`}</dd>
      <dt>Last error</dt>
      <dd>
        {lastFailure === null
          ? 'none seen'
          : `${lastFailure.op}, ${ago(lastFailure.at, nowMs)}: ${causeText(lastFailure.cause)}`}
      </dd>
      <dt>Latency</dt>
      <dd>
        {p50 === null || p99 === null
          ? '–'
          : `median ${short(1000 * p50)} ms, p99 ${short(1000 * p99)} ms`}
      </dd>
      <dt>Data</dt>
      <dd>{`${bytes(client.bytesIn)}/s in, ${bytes(client.bytesOut)}/s out`}</dd>
      <dt>Watches</dt>
      <dd>
        <Watches {...client} />
      </dd>
      <dt>Last used</dt>
      <dd>
        <LastAccepted client={client} nowMs={nowMs} />
      </dd>
    </dl>
  )
}

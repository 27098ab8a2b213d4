// The clients of the cluster by the name of their token: load, refusals, watches and locks. With
// `?token=NAME`, the details of one client.

import {
  causeText,
  loadText,
  memoryText,
  percentText,
  refusalText,
} from '../../ops/cluster-state/client-text.ts'
import type { Client, ClientList, ClientQuery, LockList } from '../../ops/cluster-state/clients.ts'
import { CLIENT_ORDERS, failuresOf } from '../../ops/cluster-state/clients.ts'
import type { Finding } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { RECORDED } from '../../ops/monitoring/health/recorded.ts'
import { hasRole } from '../auth/gate.ts'
import { clientsOf, locksOf } from '../model/client-reader.ts'
import { TENANT_PAGE } from '../model/tenant-reader.ts'
import { linkTo, RECORDED_RANGE, rangeOf, type TimeRange } from '../model/time-range.ts'
import { Missing, type PageContext, page } from '../page.ts'
import type { Recorder } from '../recorder/recorder.ts'
import { clientIn } from '../recorder/sample.ts'
import { ClientCharts, type ClientHistory } from '../views/client-charts.tsx'
import { ClientTable, LastUsed, Watches } from '../views/client-table.tsx'
import { Findings } from '../views/findings.tsx'
import { ago, bytes, plural, short } from '../views/format.ts'
import { visible } from '../views/html.ts'
import { Empty, Notice, Panel } from '../views/layout.tsx'
import { Locks } from '../views/lock-panel.tsx'
import { Ignored } from '../views/search-fields.tsx'
import { timed } from '../views/times.tsx'

type ClientsModel = ClientList & {
  readonly at: number
  readonly query: ClientQuery
  readonly findings: readonly Finding[]
  /** Null if the viewer may not read keys. */
  readonly locks: LockList | null
  /** Null unless the page is about one client. */
  readonly history: ClientHistory | null
}

const CLIENTS_SHOWN = 25
const NAME_LENGTH_MAX = 64

export const clientsPage = page<ClientsModel>({
  path: '/clients',
  role: 'monitor',
  section: 'clients',
  title: titleOf,
  range: query => (query.get('token')?.trim() ? RECORDED_RANGE : null),
  load,
  view: (model, { session }, part) => (
    <>
      <div class="title-row">
        <h1>{titleOf(model)}</h1>
        {!model.history && <a href={TENANT_PAGE}>By keyspace →</a>}
        {model.history && hasRole(session, 'reader') && (
          <a
            href={linkTo('/requests', {
              token: model.query.name ?? null,
              ...model.history.range.fields,
            })}
          >
            Its slow and failed requests →
          </a>
        )}
      </div>
      <Ignored fields={model.history?.range.ignored ?? []} />
      {part('findings')}
      {model.query.name === undefined && <Search {...model.query} />}
      {part('clients')}
      {model.history && part('history')}
      <div id="locks">{part('locks')}</div>
      <p class="dim">
        {timed(memoryText(model, model.at), model.at)}{' '}
        {hasRole(session, 'admin') && <a href="/settings">Manage tokens</a>}
      </p>
    </>
  ),
  parts: {
    findings: (model, { services }) => (
      <>
        <Findings findings={model.findings} notes={[]} />
        {model.missing.slice(0, 1).map(({ url, error }) => (
          <Notice level="note">
            {visible(
              `These figures leave out ${plural(model.missing.length, 'node')}. ${services.reader.names.node(url)}: ${error}.`,
            )}
          </Notice>
        ))}
      </>
    ),
    history: ({ history }) => history && <ClientCharts {...history} />,
    locks: model => <Locks list={model.locks} />,
    clients: model => <Traffic {...model} />,
  },
})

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
  const query = { name, search, sort, limit: CLIENTS_SHOWN }
  const access = { ...services, view: await services.reader.current(), token: session.token }
  const [list, locks, verdict] = await Promise.all([
    clientsOf(access, query),
    hasRole(session, 'reader') ? locksOf(access, name) : null,
    services.reader.health.current(),
  ])
  const findings = [...verdict.findings, ...verdict.notes].filter(
    ({ href, condition, subjects }) =>
      name === undefined
        ? href?.startsWith('/clients')
        : href === `/clients?token=${name}` ||
          (condition === RECORDED.change && subjects?.includes(name)),
  )
  const at = services.nowMs()
  const history =
    name === undefined ? null : await historyOf(name, rangeOf(given, at), services.recorder)
  return { ...list, at, query, findings, locks, history }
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
    points: samples.map(one => ({ at: one.at, figures: clientIn(one, name) })),
  }
}

function titleOf({ query: { name } }: ClientsModel): string {
  return name === undefined ? 'Clients' : `Client ${visible(name)}`
}

function Search({ search, sort }: ClientQuery) {
  return (
    <form class="row client-search" method="get" action="/clients">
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
      <input type="hidden" name="sort" value={sort} />
      <button type="submit">Search</button>
    </form>
  )
}

function Traffic(model: ClientsModel) {
  const { clients, query, at, seconds, nodes } = model
  const [first] = clients
  if (first === undefined) {
    return (
      <Panel title="Requests">
        <Empty>
          {nodes === 0
            ? 'Unknown: no node reported.'
            : 'No node has seen such a token since it started.'}
        </Empty>
      </Panel>
    )
  }
  const note = `last ${seconds} s; each operation of a batch counts`
  if (query.name !== undefined)
    return (
      <Panel title="Requests" note={note}>
        <Details client={first} nowMs={at} />
      </Panel>
    )
  return (
    <Panel title={loadText(model).slice(0, -1)} note={note}>
      <ClientTable clients={clients} query={query} nowMs={at} />
      {model.hasMore && (
        <p class="dim">{`The first ${clients.length}. Search or sort to see others.`}</p>
      )}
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
        <LastUsed at={client.lastUsedAt} nowMs={nowMs} />
      </dd>
    </dl>
  )
}

// The table of the clients' current rates, and the headings and pages of any table of clients.

import { percentText } from '../../ops/cluster-state/client-text.ts'
import {
  type Client,
  type ClientOrder,
  failuresOf,
  reasonOf,
  WATCH_BEHIND_SECONDS,
} from '../../ops/cluster-state/clients.ts'
import { CLIENTS_PER_PAGE } from '../model/client-totals.ts'
import { type LinkFields, linkTo } from '../model/time-range.ts'
import { ago, bytes, short, whole } from './format.ts'
import { Time } from './layout.tsx'

/** The page that a table is on. Its links keep the other fields of the query. */
export type Listing = { readonly path: string; readonly query: URLSearchParams }
/** A phone leaves out the columns of the class `minor`. */
export type Column<Order> = readonly [Order, title: string, classes: string]

const COLUMNS: readonly Column<ClientOrder>[] = [
  ['name', 'Client', ''],
  ['requests', 'Requests/s', 'num'],
  ['refused', 'Refused/s', 'num'],
  ['errors', 'Errors/s', 'num'],
  ['p99', 'Latency p99, ms', 'num minor'],
  ['bytesIn', 'In/s', 'num minor'],
  ['bytesOut', 'Out/s', 'num minor'],
  ['watches', 'Watches', 'num minor'],
  ['lastUsedAt', 'Last used', 'num minor'],
]

export function ClientLink({ name }: { readonly name: string }) {
  return <a href={`/clients?token=${encodeURIComponent(name)}`}>{name}</a>
}

export function LastUsed({ at, nowMs }: { readonly at: number | null; readonly nowMs: number }) {
  return at === null ? <span class="dim">not seen</span> : <Time ms={at} text={ago(at, nowMs)} />
}

export function LastAccepted({
  client,
  nowMs,
}: {
  readonly client: Client
  readonly nowMs: number
}) {
  if (client.lastUsedAt === null && client.lastRefusal !== null)
    return <span class="dim">only refused</span>
  return <LastUsed at={client.lastUsedAt} nowMs={nowMs} />
}

export function Watches({ watches, watchLagSeconds: lag }: Client) {
  const text = `${whole(watches)}${lag < 1 ? '' : `, up to ${whole(Math.round(lag))} s behind`}`
  return <span class={lag > WATCH_BEHIND_SECONDS ? 'bad' : ''}>{text}</span>
}

export function Share({ share }: { readonly share: number }) {
  return (
    <>
      <progress class="minor" value={share.toFixed(2)} aria-hidden="true" />
      <span class="share dim minor">{percentText(share)}</span>
    </>
  )
}

/** Headings that sort. `fields` names the query's fields for the order and for the first row. */
export function SortedHead(props: {
  readonly columns: readonly Column<string>[]
  readonly order: string
  readonly fields: Readonly<Record<'order' | 'skip', string>>
  readonly listing: Listing
}) {
  const { columns, order: current, fields, listing } = props
  const direction = current === 'name' ? 'ascending' : 'descending'
  return (
    <thead>
      <tr>
        {columns.map(([order, title, classes]) => (
          <th scope="col" class={classes} aria-sort={order === current ? direction : undefined}>
            <a href={hrefOf(listing, { [fields.order]: order, [fields.skip]: null })}>{title}</a>
          </th>
        ))}
      </tr>
    </thead>
  )
}

/** The links to the neighbouring pages. `count` is null if more rows follow, but not how many. */
export function Pages(props: {
  readonly listing: Listing
  readonly field: string
  readonly skip: number
  readonly shown: number
  readonly count: number | null
  readonly size?: number
}) {
  const { listing, field, skip, shown, count, size = CLIENTS_PER_PAGE } = props
  const hasMore = count === null || skip + shown < count
  if (skip === 0 && !hasMore) return null
  const hrefAt = (first: number): string => hrefOf(listing, { [field]: first > 0 ? first : null })
  const rows = shown === 0 ? 'No rows' : `Rows ${whole(skip + 1)} to ${whole(skip + shown)}`
  return (
    <p class="dim">
      {`${rows}${count === null ? '' : ` of ${whole(count)}`}. `}
      {skip > 0 && <a href={hrefAt(skip - size)}>Previous page</a>}{' '}
      {hasMore && <a href={hrefAt(skip + shown)}>Next page</a>}
    </p>
  )
}

function hrefOf({ path, query }: Listing, changed: LinkFields): string {
  return linkTo(path, { ...Object.fromEntries(query), ...changed })
}

export function ClientTable(props: {
  readonly clients: readonly Client[]
  readonly sort: ClientOrder
  readonly listing: Listing
  readonly nowMs: number
}) {
  const fields = { order: 'sort', skip: 'skipNow' }
  return (
    <section class="scroll" tabindex={0} aria-label="Clients">
      <table class="client-table">
        <SortedHead columns={COLUMNS} order={props.sort} fields={fields} listing={props.listing} />
        <tbody>
          {props.clients.map(client => (
            <Row client={client} nowMs={props.nowMs} />
          ))}
        </tbody>
      </table>
    </section>
  )
}

function Row({ client, nowMs }: { readonly client: Client; readonly nowMs: number }) {
  const { name, requests, share, refused, p99, lastRefusal, lastFailure } = client
  const errors = failuresOf(client)
  return (
    <tr>
      <th scope="row">
        <ClientLink name={name} />
      </th>
      <td class="num">
        {short(requests)}
        <Share share={share} />
      </td>
      <td class={refused > 0 ? 'num bad' : 'num dim'}>
        {refused > 0 && lastRefusal && <small>{`${reasonOf(lastRefusal)} `}</small>}
        {short(refused)}
      </td>
      <td class={errors > 0 ? 'num bad' : 'num dim'}>
        {errors > 0 && lastFailure && <small>{`${lastFailure.cause} `}</small>}
        {short(errors)}
      </td>
      <td class="num minor">{p99 === null ? '–' : short(1000 * p99)}</td>
      <td class="num minor">{bytes(client.bytesIn)}</td>
      <td class="num minor">{bytes(client.bytesOut)}</td>
      <td class="num minor">
        <Watches {...client} />
      </td>
      <td class="num minor">
        <LastAccepted client={client} nowMs={nowMs} />
      </td>
    </tr>
  )
}

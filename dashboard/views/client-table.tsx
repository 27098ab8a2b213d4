// The table of clients, whose headings sort it.

import { percentText } from '../../ops/cluster-state/client-text.ts'
import {
  type Client,
  type ClientOrder,
  type ClientQuery,
  failuresOf,
  reasonOf,
  WATCH_BEHIND_SECONDS,
} from '../../ops/cluster-state/clients.ts'
import { ago, bytes, short, whole } from './format.ts'
import { Time } from './layout.tsx'

/** A phone leaves out the columns of the class `minor`. */
const COLUMNS: readonly (readonly [ClientOrder, title: string, classes: string])[] = [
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

export function Watches({ watches, watchLagSeconds: lag }: Client) {
  const text = `${whole(watches)}${lag < 1 ? '' : `, up to ${whole(Math.round(lag))} s behind`}`
  return <span class={lag > WATCH_BEHIND_SECONDS ? 'bad' : ''}>{text}</span>
}

export function ClientTable(props: {
  readonly clients: readonly Client[]
  readonly query: ClientQuery
  readonly nowMs: number
}) {
  const { search, sort } = props.query
  const direction = sort === 'name' ? 'ascending' : 'descending'
  return (
    <section class="scroll" tabindex={0} aria-label="Clients">
      <table class="client-table">
        <thead>
          <tr>
            {COLUMNS.map(([order, title, classes]) => (
              <th scope="col" class={classes} aria-sort={order === sort ? direction : undefined}>
                <a
                  href={`/clients?${new URLSearchParams({ sort: order, ...(search && { search }) })}`}
                >
                  {title}
                </a>
              </th>
            ))}
          </tr>
        </thead>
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
        <progress class="minor" value={share.toFixed(2)} aria-hidden="true" />
        <span class="share dim minor">{percentText(share)}</span>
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
        <LastUsed at={client.lastUsedAt} nowMs={nowMs} />
      </td>
    </tr>
  )
}

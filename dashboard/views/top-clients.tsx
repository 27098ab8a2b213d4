// The overview's short list of clients: those with errors, then the busiest.

import { CLIENT_WINDOW_SECONDS } from '../../ops/cluster-state/clients.ts'
import type { TopClient } from '../../ops/monitoring/alerts/findings/client-findings.ts'
import { linkTo } from '../model/time-range.ts'
import { micros, short } from './format.ts'
import { visible } from './html.ts'
import { Empty, Panel, Table } from './layout.tsx'

const CLIENTS_SHOWN = 5
const HEAD = [
  'Client',
  ['Requests/s', 'num'],
  ['Failed/s', 'num'],
  ['p99', 'num', 'The latency that 99 of 100 requests stay below, at the slowest node'],
] as const

export function TopClients({ clients }: { readonly clients: readonly TopClient[] }) {
  const shown = clients
    .toSorted((one, other) => errorsOf(other) - errorsOf(one) || other.requests - one.requests)
    .slice(0, CLIENTS_SHOWN)
  return (
    <Panel
      title="Top clients"
      note={
        <>
          last {CLIENT_WINDOW_SECONDS} s, shardmasters included <a href="/clients">all</a>
        </>
      }
      class="top-clients"
    >
      {shown.length === 0 ? (
        <Empty>No node reports an active client.</Empty>
      ) : (
        <Table label="Top clients" head={HEAD}>
          {shown.map(client => (
            <Row {...client} />
          ))}
        </Table>
      )}
    </Panel>
  )
}

function Row(client: TopClient) {
  const { name, requests, refused, share, p99 } = client
  return (
    <tr>
      <th
        scope="row"
        title={visible(`${name}: ${Math.round(100 * share)} % of the accepted requests`)}
      >
        <a href={linkTo('/clients', { token: name })}>{visible(name)}</a>
        <svg aria-hidden="true">
          <rect width={`${Math.round(100 * share)}%`} height="100%" />
        </svg>
      </th>
      <td class="num">{short(requests + refused)}</td>
      <td class={errorsOf(client) > 0 ? 'num bad' : 'num dim'}>{short(errorsOf(client))}</td>
      <td class="num">{micros(p99 === null ? null : p99 * 1e6)}</td>
    </tr>
  )
}

function errorsOf({ errors, refused }: TopClient): number {
  return errors + refused
}

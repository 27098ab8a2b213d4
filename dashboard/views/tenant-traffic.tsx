// The calls of all keyspaces or of one keyspace's methods, now and over time.

import { type Client, failuresOf } from '../../ops/cluster-state/clients.ts'
import { type historyIn, tenantUrl } from '../model/tenant-reader.ts'
import {
  type ClientHistory,
  HistoryPanel,
  ms,
  type Plot,
  Plots,
  perSecond,
} from './client-charts.tsx'
import { bytes, short, whole } from './format.ts'
import { Empty, Table } from './layout.tsx'

export type TenantHistory = Omit<ClientHistory, 'points'> & ReturnType<typeof historyIn>

const CALL_COLUMNS = ['Calls/s', 'Errors/s', 'Median', 'p99'].map(title => [title, 'num'] as const)
const HELD_COLUMNS = ['Size', 'Leases', 'Watchers'].map(title => [title, 'num'] as const)
const TOTAL_PLOTS: readonly Plot[] = [
  ['Calls', 'requests', perSecond, 'accent'],
  ['Errors', 'failed', perSecond, 'bad'],
  ['Data per second', 'bytes', bytes, 'accent'],
  ['Size with history', 'stored', bytes, 'accent'],
  ['Leases', 'leases', whole, 'accent'],
  ['Leases that lapse', 'lapses', perSecond, 'warn'],
  ['Watchers', 'watches', whole, 'accent'],
]

export function TenantTable({ tenants }: { readonly tenants: readonly Client[] }) {
  if (tenants.length === 0) return <Empty>No node that reported knows of a keyspace.</Empty>
  return (
    <Table label="Keyspaces" head={['Keyspace', ...CALL_COLUMNS, ...HELD_COLUMNS]}>
      {tenants.map(one => (
        <tr>
          <th scope="row">
            <a href={tenantUrl(one.name)}>{one.name}</a>
          </th>
          <CallCells calls={one} />
          <td class="num">{bytes(one.held?.bytes)}</td>
          <td class="num">{whole(one.held?.leases)}</td>
          <td class="num">{whole(one.watches)}</td>
        </tr>
      ))}
    </Table>
  )
}

export function MethodTable({ methods }: { readonly methods: readonly Client[] }) {
  if (methods.length === 0)
    return <Empty>No node that reported has seen a call since it started.</Empty>
  return (
    <Table label="Methods" head={['Method', ...CALL_COLUMNS]}>
      {methods.map(one => (
        <tr>
          <th scope="row">{one.name}</th>
          <CallCells calls={one} />
        </tr>
      ))}
    </Table>
  )
}

function CallCells({ calls }: { readonly calls: Client }) {
  const errors = failuresOf(calls)
  return (
    <>
      <td class="num">{short(calls.requests)}</td>
      <td class={errors > 0 ? 'num bad' : 'num'}>{short(errors)}</td>
      {[calls.p50, calls.p99].map(seconds => (
        <td class="num">{seconds === null ? '–' : ms(seconds)}</td>
      ))}
    </>
  )
}

export function TenantCharts({ total, methods, ...scale }: TenantHistory) {
  return (
    <HistoryPanel points={total} {...scale}>
      <Plots plots={TOTAL_PLOTS} points={total} {...scale} />
      {methods.map(([method, points]) => {
        const plots: readonly Plot[] = [
          [`${method}: calls`, 'requests', perSecond, 'accent'],
          [`${method}: errors`, 'failed', perSecond, 'bad'],
          [`${method}: p99`, 'p99', ms, 'accent'],
        ]
        const seen = plots.filter(([, name]) => points.some(({ figures }) => figures?.[name]))
        return <Plots plots={seen} points={points} {...scale} />
      })}
    </HistoryPanel>
  )
}

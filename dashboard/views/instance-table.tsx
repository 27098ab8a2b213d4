// A table of Paxos instances.

import { NO_NAMES, type ReplicaNames } from '../../ops/cluster-state/replica-names.ts'
import { acceptorName } from '../../ops/cluster-state/steps.ts'
import { durationFormat } from '../../ops/cluster-state/time-scale.ts'
import type { InstanceLine } from '../../server/telemetry/otlp/archive-responses.ts'
import { bytes, clock, time, whole } from './format.ts'
import { visible } from './html.ts'
import { Table, Time } from './layout.tsx'
import { originText } from './plain-words.ts'

const HEAD = [
  ['Slot', 'num'],
  'Started',
  ['Duration', 'num'],
  ['Decided in', 'num'],
  ['Applied in', 'num'],
  'Proposed',
  ['Commands', 'num'],
  ['Size', 'num'],
  'Quorum completed by',
  'Leader',
] as const

export function InstanceTable(props: {
  readonly rows: readonly InstanceLine[]
  readonly hasGroup?: boolean
  readonly namesOf?: ReplicaNames
}) {
  const { rows, hasGroup = false, namesOf = NO_NAMES } = props
  const duration = durationFormat(Math.max(0, ...rows.map(row => row.durationMicros)))
  const micros = (value: number | null): string => (value === null ? '–' : duration(value))
  return (
    <Table label="Instances" head={hasGroup ? ['Group', ...HEAD] : HEAD}>
      {rows.map(row => (
        <tr>
          {hasGroup ? <td>{row.gid === 0 ? 'shardmasters' : row.gid}</td> : null}
          <th scope="row" class="num">
            <a href={`/groups/${row.gid}/instances/${row.slot}`}>{whole(row.slot)}</a>
          </th>
          <td>
            <Time ms={row.startMicros / 1000} text={startText(row.startMicros / 1000, hasGroup)} />
          </td>
          <td class="num">{micros(row.durationMicros)}</td>
          <td class="num">{micros(row.decidedMicros)}</td>
          <td class="num">{micros(row.appliedMicros)}</td>
          <td>{visible(valueText(row))}</td>
          <td class="num">{whole(row.commands)}</td>
          <td class="num">{bytes(row.bytes)}</td>
          <td>{visible(quorumText(row, namesOf))}</td>
          <td>{visible(row.node)}</td>
        </tr>
      ))}
    </Table>
  )
}

/** A list across groups comes from a search, which may span days. */
function startText(ms: number, hasDate: boolean): string {
  return (hasDate ? time(ms).slice(5, 11) : '') + clock(ms)
}

function valueText({ origin, path, outcome }: InstanceLine): string {
  const how = [originText(origin ?? '–'), path === 'full' ? 'after a prepare' : '']
    .filter(Boolean)
    .join(', ')
  return outcome === null || outcome === 'ok' ? how : `${how}: ${outcome}`
}

function quorumText(row: InstanceLine, namesOf: ReplicaNames): string {
  const id = row.acceptors.find(({ madeQuorum }) => madeQuorum)?.acceptor
  return id === undefined ? '–' : acceptorName(row, id, namesOf)
}

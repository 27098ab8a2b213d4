// A table of one group's replicas, with their log positions and disk usage.

import type { GroupView } from '../model/groups.ts'
import { isResponding, type NodeView } from '../model/node-status.ts'
import type { Disk } from '../model/scrape.ts'
import { bytes, hostOf, micros, seconds, whole } from './format.ts'
import { visible } from './html.ts'
import { Panel, Table } from './layout.tsx'
import { stateText, toneOf } from './node-state.ts'

/** Disk usage by replica URL: null for an in-memory replica, absent until it is scraped. */
export type Disks = Readonly<Record<string, Disk | null>>

export function disksOf(
  { replicas }: GroupView,
  diskOf: (url: string) => Disk | null | undefined,
): Disks {
  const disks: Record<string, Disk | null> = {}
  for (const { url } of replicas) {
    const disk = diskOf(url)
    if (disk !== undefined) disks[url] = disk
  }
  return disks
}

const REPLICA_HEAD = [
  'Replica',
  'State',
  'Ballot',
  ['First', 'num'],
  ['Decided', 'num'],
  ['Applied', 'num'],
  ['Durable', 'num'],
  ['Lag', 'num'],
  ['Last contact', 'num'],
  ['Log', 'num'],
  ['Disk', 'num'],
  ['Config', 'num'],
  'Up',
  'Incarnation',
] as const

type ReplicaTableProps = {
  readonly group: GroupView
  readonly disks: Disks
  /** The time of the poll, ms since 1970. */
  readonly at: number
}

export function ReplicaTable({ group, disks, at }: ReplicaTableProps) {
  return (
    <Panel
      title="Replicas"
      note={`${group.answering} of ${group.replicas.length} up; quorum is ${group.majority}`}
    >
      <Table label="Replicas" head={REPLICA_HEAD}>
        {group.replicas.map(node => (
          <ReplicaRow node={node} group={group} disk={disks[node.url]} at={at} />
        ))}
      </Table>
    </Panel>
  )
}

function ReplicaRow({
  node,
  group,
  disk,
  at,
}: {
  readonly node: NodeView
  readonly group: GroupView
  readonly disk: Disk | null | undefined
  readonly at: number
}) {
  const { status } = node
  const asSeen = group.leader?.status?.members.find(({ replica }) => replica === status?.replica)
  const lag =
    status === null || node.error !== null
      ? null
      : Math.max(0, (group.decided ?? 0) - status.slots.applied)
  return (
    <tr class={isResponding(node) ? '' : 'aside'}>
      <th scope="row">
        <span class={`dot ${toneOf(node)}`} /> {node.name}{' '}
        <span class="dim mono">{hostOf(node.url)}</span>
      </th>
      <td class={isResponding(node) ? '' : 'bad'}>
        {visible(stateText(node, at))}
        {group.leavers.includes(node.url) ? '; pending removal' : ''}
      </td>
      <td class="mono">{status?.ballot ?? '–'}</td>
      <td class="num">{whole(status?.slots.first)}</td>
      <td class="num">{whole(status?.slots.decided)}</td>
      <td class="num">{whole(status?.slots.applied)}</td>
      <td class="num">{whole(status?.slots.durable)}</td>
      <td class="num">{whole(asSeen?.lagSlots ?? lag)}</td>
      <td class="num">{micros(asSeen?.silentMicros)}</td>
      <td class="num">
        {status === null ? '–' : `${whole(status.log.entries)} · ${bytes(status.log.bytes)}`}
      </td>
      <td class="num">{diskText(disk)}</td>
      <td class="num">{whole(status?.machine.config)}</td>
      <td>{status === null ? '–' : seconds(status.uptimeSeconds)}</td>
      <td class="mono">{status?.incarnation.slice(0, 12) ?? '–'}</td>
    </tr>
  )
}

/** The space used by the replica's log and store, and the free space of its disk. */
function diskText(disk: Disk | null | undefined): string {
  if (disk === undefined) return '–'
  if (disk === null) return 'in memory'
  return `${bytes(disk.used)} · ${bytes(disk.free)} free of ${bytes(disk.size)}`
}

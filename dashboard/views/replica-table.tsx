// A table of one group's replicas, with their log positions and disk usage.

import type { GroupView } from '../model/groups.ts'
import { isResponding, type NodeView } from '../model/node-status.ts'
import type { Disk } from '../model/scrape.ts'
import { bytes, hostOf, micros, plural, seconds, whole } from './format.ts'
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

const FIGURES = [
  'Ballot',
  'Decided',
  'Applied',
  'Slots behind',
  'Log',
  'Disk',
  'Configuration',
  'Uptime',
]
const REPLICA_HEAD = ['Replica', 'State', ...FIGURES.map(title => [title, 'num'] as const)]

/** A cell's value, and a detail below it. */
type Figure = readonly [value: string, detail?: string | false]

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
      class="nodes replica-table"
      note={`${group.answering} of ${group.replicas.length} up; quorum is ${group.majority}`}
    >
      <Table label="Replicas" head={REPLICA_HEAD}>
        {group.replicas.map(node => (
          <ReplicaRow node={node} group={group} disk={disks[node.url]} at={at} />
        ))}
      </Table>
      {Object.values(disks).some(Boolean) && (
        <p class="dim">
          A decided slot is on the disks of a quorum. The checkpoint is the last slot flushed to the
          store: a restart replays the log from there.
        </p>
      )}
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
  const figures = figuresOf(node, group, disk)
  return (
    <tr class={isResponding(node) ? '' : 'aside'}>
      <th scope="row">
        <span class={`dot ${toneOf(node)}`} /> {node.name} <small>{hostOf(node.url)}</small>
      </th>
      <td class={isResponding(node) ? 'state' : 'state bad'}>
        {visible(stateText(node, at))}
        {group.leavers.includes(node.url) ? '; pending removal' : ''}
        {node.status && <small>{`data directory ${node.status.incarnation.slice(0, 12)}`}</small>}
      </td>
      {FIGURES.map((title, index) => (
        <td class="num" data-label={title}>
          {figures[index]?.[0] ?? '–'} <small>{figures[index]?.[1]}</small>
        </td>
      ))}
    </tr>
  )
}

/** In the order of FIGURES; empty for a replica that has never responded. */
function figuresOf(
  { status, error }: NodeView,
  group: GroupView,
  disk: Disk | null | undefined,
): readonly Figure[] {
  if (status === null) return []
  const { slots, log } = status
  const asSeen = group.leader?.status?.members.find(({ replica }) => replica === status.replica)
  const lag = error === null ? Math.max(0, (group.decided ?? 0) - slots.applied) : null
  const silence = asSeen?.silentMicros ?? 0
  return [
    [status.ballot ?? '–'],
    [whole(slots.decided)],
    [whole(slots.applied), disk !== null && `checkpoint ${whole(slots.durable)}`],
    [whole(asSeen?.lagSlots ?? lag), silence > 0 && `heard ${micros(silence)} ago`],
    [bytes(log.bytes), `${plural(log.entries, 'slot')} from ${whole(slots.first)}`],
    diskFigure(disk),
    [whole(status.machine.config)],
    [seconds(status.uptimeSeconds)],
  ]
}

/** The space used by the replica's log and store, and the free space of its disk. */
function diskFigure(disk: Disk | null | undefined): Figure {
  if (disk === undefined) return ['–']
  if (disk === null) return ['in memory']
  return [bytes(disk.used), `${bytes(disk.free)} free of ${bytes(disk.size)}`]
}

// Groups as a table, one line each.

import type { ClusterReader } from '../model/cluster-reader.ts'
import { isLoadByOwner } from '../model/group-load.ts'
import { type GroupView, memberText, shardsOf } from '../model/groups.ts'
import { steadyLoadOf } from '../model/picture.ts'
import { bytes, micros, short, whole } from './format.ts'
import { visible } from './html.ts'
import { GroupTag, Table } from './layout.tsx'
import { stateText, toneOf } from './node-state.ts'

type GroupProps = { readonly group: GroupView; readonly at: number }

export const KEYS_COLUMN = [
  'Keys',
  'num',
  'Until the leader has counted its keys, a keyspace counts as its rows, which include old revisions',
] as const

const headOf = (load: string) =>
  [
    'Group',
    'Replicas',
    'Leader',
    [load, 'num'],
    ['Latency, p99', 'num', 'Of the requests for its shards, whichever node received them'],
    ['Shards', 'num'],
    KEYS_COLUMN,
    ['Size', 'num'],
  ] as const

export function GroupTable(props: {
  readonly groups: readonly GroupView[]
  readonly reader: ClusterReader
  readonly at: number
}) {
  return (
    <div class="group-table">
      <Table
        label="Groups"
        head={headOf(isLoadByOwner(props.reader) ? 'Operations/s' : 'Requests/s')}
      >
        {props.groups.map(group => (
          <Row group={group} at={props.at} reader={props.reader} />
        ))}
      </Table>
    </div>
  )
}

function Row({ group, at, reader }: GroupProps & { readonly reader: ClusterReader }) {
  const load = steadyLoadOf(group, reader)
  const p99 = reader.metrics.of(group.gid).at(-1)?.p99 ?? null
  const figures = [
    load === null ? '–' : short(load),
    micros(p99 === null ? null : p99 * 1e6),
    whole(shardsOf(group)),
    whole(group.keys),
    bytes(group.bytes),
  ]
  return (
    <tr>
      <th scope="row">
        <GroupLabel group={group} />
      </th>
      <td>
        <ReplicaDots group={group} at={at} />
      </td>
      <td>{group.leader === null ? <span class="bad">none</span> : visible(group.leader.name)}</td>
      {figures.map(text => (
        <td class="num">{group.gid === 0 ? '' : text}</td>
      ))}
    </tr>
  )
}

/** A link to the group, with a remark if the group is not in the configuration. */
export function GroupLabel({ group }: { readonly group: GroupView }) {
  if (group.gid === 0)
    return (
      <a class="tag g0" href="/groups/0">
        shardmasters
      </a>
    )
  return (
    <>
      <GroupTag gid={group.gid} />
      {group.isMember ? null : <span class="dim">{` ${memberText(group)}`}</span>}
    </>
  )
}

/** One dot per replica, with its state in words for screen readers. */
export function ReplicaDots({ group, at }: GroupProps) {
  return (
    <span class="replicas">
      {group.replicas.map(node => {
        const label = visible(`${node.name}: ${stateText(node, at)}`)
        return <span class={`dot ${toneOf(node)}`} role="img" title={label} aria-label={label} />
      })}{' '}
      {group.answering}/{group.replicas.length}
    </span>
  )
}

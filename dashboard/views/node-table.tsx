// The table of nodes. Findings link to a row as `#node-GID-REPLICA`, and the measurement behind
// each finding is highlighted.

import type { NodeFigures } from '../../ops/monitoring/health/monitor.ts'
import type { GroupView } from '../model/groups.ts'
import { conditionLabel } from '../model/node-ranking.ts'
import type { NodeRow } from '../model/node-rows.ts'
import { bytes, hostOf, micros, plural, seconds, whole } from './format.ts'
import { GroupLabel, ReplicaDots } from './group-table.tsx'
import { visible } from './html.ts'
import { Table } from './layout.tsx'
import { seenText } from './node-state.ts'

type Figure = NodeFigures['fsyncP99']

type Column = {
  readonly title: string
  readonly meaning: string
  /** The alerts that highlight this column, named without PREFIX. */
  readonly conditions: readonly string[]
  /** Returns the cell's value (null if unknown) and an optional second line. */
  readonly lines: (row: NodeRow) => readonly [string | null, (string | null)?]
}

/** The prefix of all alert names. */
const PREFIX = 'Shardglass'

export const NODE_COLUMNS: readonly Column[] = [
  {
    title: 'Disk write, p99',
    meaning: 'Time to make a log write durable (fsync), and the median of the most recent writes.',
    conditions: ['DiskSlow'],
    lines: ({ figures: { fsyncP99, fsyncMedian } }) => [
      duration(fsyncP99),
      fsyncMedian?.value ? `median ${duration(fsyncMedian)}` : null,
    ],
  },
  {
    title: 'Task delay, p90',
    meaning:
      'Delay before the process gets to run a task (event loop lag), and the share of time that it is busy.',
    conditions: ['ProcessorStarved', 'EventLoopSaturated'],
    lines: ({ figures: { loopLagP90, loopBusy } }) => [
      duration(loopLagP90),
      loopBusy ? `${percent(loopBusy.value)} busy` : null,
    ],
  },
  {
    title: 'Frozen',
    meaning: 'Share of recent time in which the process neither ran nor waited for a CPU.',
    conditions: ['ProcessFrozen'],
    lines: ({ figures: { frozen } }) => [frozen ? percent(frozen.value) : null],
  },
  {
    title: 'Round trip, p99',
    meaning: 'From the leader’s accept request to this follower’s response, including its fsync.',
    conditions: ['ReplicaSilent'],
    lines: ({ figures }) => [duration(figures.acceptP99)],
  },
  {
    title: 'Slots behind',
    meaning: 'Decided slots that it has not applied, according to its leader.',
    conditions: ['ReplicaLagging', 'ApplyBehind'],
    lines: ({ lagSlots }) => [lagSlots === null ? null : whole(lagSlots)],
  },
  {
    title: 'Disk free',
    meaning: 'Free space on the disk of its data directory, and the size of its own log and store.',
    conditions: ['DiskFull', 'DiskFilling'],
    lines: ({ disk }) =>
      disk === null
        ? [null]
        : [`${bytes(disk.free)}, ${percent(disk.free / disk.size)}`, `uses ${bytes(disk.used)}`],
  },
  {
    title: 'Uptime',
    meaning: 'With the restarts that this dashboard recorded in the last 24 hours.',
    conditions: ['Restarting'],
    lines: ({ uptimeSeconds, restarts }) => [
      uptimeSeconds === null ? null : seconds(Math.floor(uptimeSeconds)),
      restarts === 0 ? null : plural(restarts, 'restart'),
    ],
  },
  {
    title: 'Version',
    meaning: 'Its release, and the newest cluster version that it supports.',
    conditions: [],
    lines: ({ version, clusterVersionMax }) =>
      version === null ? [null] : [visible(version), `up to cluster version ${clusterVersionMax}`],
  },
]

const HEAD = ['Node', 'State', ...NODE_COLUMNS.map(({ title }) => [title, 'num'] as const)]

/** Nodes under the heading of their group. Groups are in the order of their first row. */
export function NodeTable(props: {
  readonly rows: readonly NodeRow[]
  readonly groups: readonly GroupView[]
  readonly at: number
}) {
  const { rows, groups, at } = props
  return (
    <Table label="Nodes" head={HEAD}>
      {[...new Set(rows.map(({ gid }) => gid))].map(gid => {
        const group = groups.find(one => one.gid === gid)
        const own = rows.filter(row => row.gid === gid)
        return (
          <>
            <tr class="heading">
              <th colspan={HEAD.length} scope="colgroup">
                {group === undefined ? 'In no known group' : <GroupHeading group={group} at={at} />}
              </th>
            </tr>
            {own.map(row => (
              // A replaced node and its successor share a replica id; only the first gets the anchor.
              <tr
                id={
                  row === own.find(one => one.replica === row.replica) ? anchorOf(row) : undefined
                }
              >
                <th scope="row" title={hostOf(row.url)}>
                  {visible(row.name)}
                </th>
                <State row={row} at={at} />
                {NODE_COLUMNS.map(column => (
                  <FigureCell column={column} row={row} />
                ))}
              </tr>
            ))}
          </>
        )
      })}
    </Table>
  )
}

function GroupHeading({ group, at }: { readonly group: GroupView; readonly at: number }) {
  const { gid, isPlaced, assigned, keys, configNum, decided, leader } = group
  const facts = [
    gid > 0 && isPlaced && plural(assigned.length, 'shard'),
    gid > 0 && keys !== null && `${plural(keys, 'key')}, ${bytes(group.bytes)}`,
    configNum !== null && `configuration ${configNum}`,
    decided !== null && `slot ${whole(decided)}`,
  ]
  return (
    <>
      <GroupLabel group={group} /> <ReplicaDots group={group} at={at} />{' '}
      {leader === null && <span class="bad">no leader </span>}
      <span class="dim">{facts.filter(Boolean).join(' · ')}</span>
    </>
  )
}

export function NodeColumns() {
  return (
    <details class="panel">
      <summary>What the columns mean</summary>
      <dl class="facts">
        {NODE_COLUMNS.map(({ title, meaning }) => (
          <>
            <dt>{title}</dt>
            <dd>{meaning}</dd>
          </>
        ))}
      </dl>
      <p>
        p99 is the time that 99 of 100 stay below, over the same period as the findings. A dash
        means that nothing was measured.
      </p>
    </details>
  )
}

function State({ row, at }: { readonly row: NodeRow; readonly at: number }) {
  const { role, error, seenAt, isReady, problems } = row
  return (
    <td class="state">
      {role === null ? (
        <span class="bad">{visible(`${error}, ${seenText(seenAt, at)}`)}</span>
      ) : (
        visible(`${role === 'stranger' ? 'learner' : role}${isReady ? '' : ', not ready'}`)
      )}
      <div>
        {problems.map(problem => (
          <a class={`badge ${problem.level}`} href={problem.runbook ?? '/'}>
            {conditionLabel(problem)}
          </a>
        ))}
      </div>
    </td>
  )
}

function FigureCell({ column, row }: { readonly column: Column; readonly row: NodeRow }) {
  const [figure, detail] = column.lines(row)
  const problem = row.problems.find(({ condition }) =>
    column.conditions.includes(condition.slice(PREFIX.length)),
  )
  return (
    <td
      data-label={column.title}
      class={problem === undefined ? 'num' : `num flagged ${problem.level}`}
    >
      {figure ?? '–'} {detail ? <small>{detail}</small> : null}
    </td>
  )
}

function anchorOf({ gid, replica }: NodeRow): string | undefined {
  return gid === null || replica === null ? undefined : `node-${gid}-${replica}`
}

/** Formats a latency. A percentile beyond the histogram's last bucket is shown as a lower bound. */
function duration(figure: Figure): string | null {
  return figure ? `${figure.isLowerBound ? 'over ' : ''}${micros(figure.value * 1e6)}` : null
}

function percent(ratio: number): string {
  return `${Math.round(100 * ratio)} %`
}

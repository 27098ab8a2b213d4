// The table of nodes. Findings link to a row as `#node-GID-REPLICA`, and the measurement behind
// each finding is highlighted.

import type { NodeFigures } from '../../ops/health/monitor.ts'
import type { NodeProblem } from '../model/node-ranking.ts'
import type { NodeRow } from '../model/node-rows.ts'
import { ago, bytes, hostOf, micros, plural, seconds, whole } from './format.ts'
import { visible } from './html.ts'
import { GroupTag, Table } from './layout.tsx'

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
    title: 'Fsync p99',
    meaning: 'Time to make a log write durable, and the median of the most recent writes.',
    conditions: ['DiskSlow', 'FsyncSlow'],
    lines: ({ figures: { fsyncP99, fsyncMedian } }) => [
      duration(fsyncP99),
      fsyncMedian?.value ? `median ${duration(fsyncMedian)}` : null,
    ],
  },
  {
    title: 'Event loop p90',
    meaning: 'Delay before the process gets to run a task, and the share of time that it is busy.',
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
    title: 'Round trip p99',
    meaning: 'From the leader’s accept request to this follower’s response, including its fsync.',
    conditions: ['PeerSlow', 'ReplicaSilent'],
    lines: ({ figures }) => [duration(figures.acceptP99)],
  },
  {
    title: 'Lag',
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
      version === null ? [null] : [visible(version), `cluster ≤ ${clusterVersionMax}`],
  },
]

const HEAD = ['Node', 'State', 'Group', ...NODE_COLUMNS.map(({ title }) => [title, 'num'] as const)]

export function NodeTable({
  rows,
  at,
}: {
  readonly rows: readonly NodeRow[]
  readonly at: number
}) {
  return (
    <Table label="Nodes" head={HEAD}>
      {rows.map(row => (
        // A replaced node and its successor share a replica id; only the first gets the anchor.
        <tr
          id={row === rows.find(one => anchorOf(one) === anchorOf(row)) ? anchorOf(row) : undefined}
        >
          <th scope="row">
            {visible(row.name)}
            {row.name !== hostOf(row.url) && <small>{hostOf(row.url)}</small>}
          </th>
          <State row={row} at={at} />
          <td>
            {row.gid === 0 && <a href="/groups/0">masters</a>}
            {row.gid ? <GroupTag gid={row.gid} /> : null}
            {row.replica !== null && <small>{`replica ${row.replica}`}</small>}
          </td>
          {NODE_COLUMNS.map(column => (
            <FigureCell column={column} row={row} />
          ))}
        </tr>
      ))}
    </Table>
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
        Percentiles cover the same time as the findings. A dash means that nothing was measured.
      </p>
    </details>
  )
}

function State({ row, at }: { readonly row: NodeRow; readonly at: number }) {
  const { role, error, seenAt, isReady, problems } = row
  return (
    <td class="state">
      {role === null ? (
        <span class="bad">
          {visible(`${error}, ${seenAt === null ? 'never seen' : `last seen ${ago(seenAt, at)}`}`)}
        </span>
      ) : (
        visible(`${role === 'stranger' ? 'learner' : role}${isReady ? '' : ', not ready'}`)
      )}
      <div>
        {problems.map(problem => (
          <a class={`badge ${problem.level}`} href={problem.runbook ?? '/'}>
            {labelOf(problem)}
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
    <td class={problem === undefined ? 'num' : `num flagged ${problem.level}`}>
      {figure ?? '–'} {detail ? <small>{detail}</small> : null}
    </td>
  )
}

function anchorOf({ gid, replica }: NodeRow): string | undefined {
  return gid === null || replica === null ? undefined : `node-${gid}-${replica}`
}

/** Turns an alert's name into a label: `ShardglassDiskSlow` → `disk slow`. */
function labelOf({ condition }: NodeProblem): string {
  return condition
    .replace(PREFIX, '')
    .replace(/\B[A-Z]/g, ' $&')
    .toLowerCase()
}

/** Formats a latency. A percentile beyond the histogram's last bucket is shown as a lower bound. */
function duration(figure: Figure): string | null {
  return figure ? `${figure.isLowerBound ? 'over ' : ''}${micros(figure.value * 1e6)}` : null
}

function percent(ratio: number): string {
  return `${Math.round(100 * ratio)} %`
}

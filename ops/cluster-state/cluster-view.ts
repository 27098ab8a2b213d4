// Reads the status of many nodes, and derives voters, handoff progress and the table of
// `shardctl status` from the results.

import { callJson, type NodeCall } from '../../server/client/connection/call-node.ts'
import { diskFindings } from './disk-text.ts'
import { isOutgoing } from './model/change.ts'
import { leaderOf } from './model/leader.ts'
import { decodeStatus, type HeldShard, type NodeStatus } from './node-status.ts'

/**
 * A node's status, or the error that prevented reading it. `json` is the complete response; `cause`
 * explains the error `tls`. The error `odd` means JSON that is not a status.
 */
export type NodeView = {
  readonly url: string
  readonly json?: unknown
  readonly cause?: string
} & (
  | { readonly status: NodeStatus; readonly error: null }
  | { readonly status: null; readonly error: string }
)

const STATUS_TIMEOUT_MS = 2_000

export async function readStatus(url: string, call: Omit<NodeCall, 'path'>): Promise<NodeView> {
  const { value, error } = await callJson(url, { ...call, path: '/v1/status' }, json => {
    const status = decodeStatus(json)
    return status && { status, json }
  })
  if (error === null) return { url, ...value, error }
  if (error.fault === 'tls') return { url, status: null, error: 'tls', cause: error.reason }
  return {
    url,
    status: null,
    error: error.fault === 'refused' ? `http-${error.status}` : error.fault,
  }
}

/** Queries all nodes in parallel, so nodes that are down cost one timeout in total. */
export function nodeViews(urls: readonly string[], token: string): Promise<readonly NodeView[]> {
  return Promise.all(urls.map(url => readStatus(url, { token, timeoutMs: STATUS_TIMEOUT_MS })))
}

/** The voters' replica ids according to the group's leader; null if no leader responded. */
export function votersOf(gid: string, views: readonly NodeView[]): readonly number[] | null {
  const leader = leaderOf(gid, views)
  return leader === undefined ? null : membersOf(leader)
}

/** The voters' replica ids according to this node. */
export function membersOf({ status }: NodeView): readonly number[] {
  return status?.members.map(({ replica }) => replica) ?? []
}

/** The node's last decided slot, or the last slot flushed to its store; 0 if unknown. */
export function slotOf(view: NodeView | undefined, name: 'decided' | 'durable'): number {
  return view?.status?.slots[name] ?? 0
}

type TableOptions = {
  readonly outOfReach?: readonly string[]
  readonly waiting?: readonly string[]
  /** The text for a node's URL, if the table is for people. Scripts get the released words. */
  readonly label?: ((url: string) => string) | undefined
}

/** One row per node, followed by TLS errors, state machine problems and disk findings. */
export function statusTable(
  views: readonly NodeView[],
  { outOfReach = [], waiting = [], label }: TableOptions = {},
): string {
  const head = [
    'NODE',
    'GROUP',
    'REPLICA',
    'ROLE',
    'READY',
    'LEADER',
    'APPLIED',
    'CONFIG',
    'SHARDS',
  ]
  const rows = views.map(({ url, status, error }) => {
    const node = label?.(url) ?? url
    if (waiting.includes(url)) return [node, '-', '-', 'waiting', 'no', '-', '-', '-', '-']
    if (outOfReach.includes(url)) return [node, '-', '-', 'unknown', '?', '-', '-', '-', '-']
    if (status === null) return [node, '-', '-', error, 'no', '-', '-', '-', '-']
    const { machine, slots } = status
    const group = status.kind === 'shardmaster' ? 'masters' : text(status.gid)
    const isReady = status.isReady ? 'yes' : 'no'
    const ready = machine.isDataMissing ? 'no data' : isReady
    const role = label !== undefined && status.role === 'stranger' ? 'learner' : status.role
    const cells = [node, group, text(status.replica), text(role), ready, text(status.leader)]
    return [...cells, text(slots.applied), text(machine.config), text(machine.shardCount)]
  })
  const problems = new Set(views.flatMap(({ status }) => status?.machine.problem ?? []))
  const causes = views.flatMap(({ url, cause }) => (cause ? [`${url}: ${cause}`] : []))
  const disks = views.flatMap(({ status }) => diskFindings(status)).map(({ text }) => text)
  return [columns([head, ...rows]), ...causes, ...problems, ...disks].join('\n')
}

/** Left-aligned columns, two spaces apart. */
export function columns(rows: readonly (readonly string[])[]): string {
  const widths: number[] = []
  for (const row of rows) {
    for (const [index, cell] of row.entries()) {
      widths[index] = Math.max(widths[index] ?? 0, cell.length)
    }
  }
  return rows
    .map(row =>
      row
        .map((cell, index) => cell.padEnd(widths[index] ?? 0))
        .join('  ')
        .trimEnd(),
    )
    .join('\n')
}

/** The lowest configuration that the groups' leaders have adopted, and the shards in transit. */
export type Progress = { readonly config: number; readonly moving: number }

/** Handoff progress of the groups `gids`. Null unless each has a leader with a configuration. */
export function progressOf(views: readonly NodeView[], gids: readonly number[]): Progress | null {
  let config = Number.POSITIVE_INFINITY
  const moving = new Set<number>() // source and destination both report a moving shard
  for (const gid of gids) {
    const leader = leaderOf(gid, views)
    const machine = leader?.status?.machine
    if (machine === undefined || machine.config === null) return null
    config = Math.min(config, machine.config)
    for (const shard of movingShards(machine.shards)) moving.add(shard)
  }
  return { config, moving: moving.size }
}

/** Bytes that these nodes have received so far of incoming shards and snapshots. */
export function incomingBytes(views: readonly NodeView[]): number {
  const parts = views.flatMap(({ status }) => {
    const shards = status?.machine.shards ?? []
    return [status?.snapshot, ...shards.filter(({ phase }) => phase === 'awaited')]
  })
  return parts.reduce((sum, part) => sum + (part?.bytes ?? 0), 0)
}

/** Whether each of these nodes, leaders or not, has adopted configuration `num`. */
export function haveAdopted(views: readonly NodeView[], num: number): boolean {
  return views.every(({ status }) => (status?.machine.config ?? -1) >= num)
}

/**
 * Returns the shards in transit. A shard that is frozen because no group owns it (peer 0) has no
 * destination, and does not count.
 */
export function movingShards(shards: readonly HeldShard[]): readonly number[] {
  return shards
    .filter(held => held.phase === 'awaited' || isOutgoing(held))
    .map(({ shard }) => shard)
}

function text(value: string | number | null): string {
  return String(value ?? '-')
}

// What the overview's picture of the cluster shows: a row for each group, with its replicas and the
// shards that it holds or awaits. Of a large cluster it shows the groups and shards that matter
// most, so its size is bounded.

import type { ClusterReader } from './cluster-reader.ts'
import { isLoadByOwner, loadOf } from './group-load.ts'
import type { GroupView } from './groups.ts'
import type { TrackedHandoff } from './handoff-tracker.ts'
import type { HostedReplica, MachineSummary } from './machine-summary.ts'
import { movesOf } from './moves.ts'
import { wholeParam } from './params.ts'
import { type Cell, cellsOf, type Measure, type Peaks, peaksOf } from './shard-cells.ts'
import { readLoad, scrapedLoad, type Viewer } from './shard-load.ts'

export type PlacedReplica = HostedReplica & { readonly machine: string }

/** A shard in a row. During a handoff it is in two: at its source, and at its destination. */
export type Block = {
  readonly cell: Cell
  readonly isArriving: boolean
  /** What its width is proportional to. */
  readonly weight: number
  /** The handoff that data is flowing in; null while it waits or is stuck. */
  readonly copy: TrackedHandoff | null
}

export type Row = {
  readonly group: GroupView
  readonly replicas: readonly PlacedReplica[]
  readonly load: number | null
  readonly bytes: number | null
  readonly blocks: readonly Block[]
  /** The number of shards that are left out. */
  readonly folded: number
  /** The weight of all its shards. */
  readonly weight: number
}

export type Picture = {
  readonly by: Measure
  /** The group whose shards are unfolded. */
  readonly opened: number | null
  /** Whether each machine has a column. Otherwise machines and groups are tiles. */
  readonly hasLanes: boolean
  /** Whether a row's load is that of its shards. Otherwise it is what its nodes receive. */
  readonly isLoadByOwner: boolean
  readonly machines: readonly MachineSummary[]
  /** Machine → the operations per second of the groups that it leads. */
  readonly machineLoads: ReadonlyMap<string, number>
  readonly rows: readonly Row[]
  readonly foldedGroups: number
  readonly cells: readonly Cell[]
  readonly peaks: Peaks
}

const LANES_MAX = { machines: 8, groups: 13 }
const GROUPS_MAX = 40
/** Few tiles are wider, and share `tiles` among them. */
const BLOCKS_MAX = { lane: 64, tile: 4, tiles: 48, opened: 1_024 }
/** By how much a figure must change before the picture does. */
const TOLERANCE = { group: 0.05, shard: 0.2 }
/** An empty or idle shard is drawn at this share of the largest, so that it can be picked. */
const WEIGHT_MIN = 1 / 16

/** The query's `by=load` sizes shards by load, and `group=N` unfolds a group. */
export async function pictureOf(
  context: Viewer & { readonly query: URLSearchParams },
  groups: readonly GroupView[],
  machines: readonly MachineSummary[],
): Promise<Picture> {
  const { reader } = context.services
  const by = context.query.get('by') === 'load' ? 'load' : 'bytes'
  const opened = wholeParam(context.query.get('group'), 1, 2 ** 31)
  const load = by === 'load' ? await readLoad(context) : scrapedLoad(reader)
  const cells = steadied(cellsOf(reader.view.config?.shards ?? [], groups, load), reader)
  const peaks = peaksOf(cells)
  const blocks = blocksByGroup(cells, weigher(cells, by, peaks), reader)
  const placed = replicasByGroup(machines)
  const all = groups
    .filter(({ gid }) => placed.has(gid) || blocks.has(gid))
    .map(group => rowOf(group, placed.get(group.gid) ?? [], blocks.get(group.gid) ?? [], reader))
  const hasLanes = machines.length <= LANES_MAX.machines && all.length <= LANES_MAX.groups
  const perTile = Math.max(BLOCKS_MAX.tile, Math.floor(BLOCKS_MAX.tiles / all.length))
  const blocksMax = hasLanes ? BLOCKS_MAX.lane : perTile
  const rows = foremost(all, GROUPS_MAX, row => [urgencyOf(row, opened), row.weight]).map(row =>
    folded(row, row.group.gid === opened ? BLOCKS_MAX.opened : blocksMax),
  )
  return {
    by,
    opened,
    hasLanes,
    isLoadByOwner: isLoadByOwner(reader),
    machines,
    machineLoads: loadsByMachine(isLoadByOwner(reader) ? all : []),
    rows,
    foldedGroups: all.length - rows.length,
    cells,
    peaks,
  }
}

function steadied(cells: readonly Cell[], { steady, view }: ClusterReader): readonly Cell[] {
  const when = { at: view.at, tolerance: TOLERANCE.shard }
  return cells.map(cell => {
    const bytes = steady.of('shard bytes', cell.shard, cell.bytes, when)
    const load = steady.of('shard load', cell.shard, cell.load, when)
    return bytes === cell.bytes && load === cell.load ? cell : { ...cell, bytes, load }
  })
}

/** A shard of unknown size counts as an average one, so that a dead group does not shrink. */
function weigher(cells: readonly Cell[], by: Measure, peaks: Peaks): (cell: Cell) => number {
  if (peaks[by] === 0) return () => 1
  const sizes = cells.flatMap(({ bytes }) => bytes ?? [])
  const unknown = by === 'load' ? 0 : sizes.reduce((sum, size) => sum + size, 0) / sizes.length
  return cell => Math.max(WEIGHT_MIN, (cell[by] ?? unknown) / peaks[by])
}

function blocksByGroup(
  cells: readonly Cell[],
  weigh: (cell: Cell) => number,
  { handoffs, view }: ClusterReader,
): ReadonlyMap<number, readonly Block[]> {
  const flowing = movesOf(handoffs.list(), view).flatMap(move => (move.isStuck ? [] : move.open))
  const copies = new Map(
    flowing.filter(({ phase }) => phase === 'copying').map(one => [one.shard, one]),
  )
  const blocks = new Map<number, Block[]>()
  const add = (gid: number, cell: Cell, isArriving: boolean): void => {
    if (gid === 0) return
    if (!blocks.has(gid)) blocks.set(gid, [])
    const copy = copies.get(cell.shard) ?? null
    blocks.get(gid)?.push({ cell, isArriving, weight: weigh(cell), copy })
  }
  for (const cell of cells) {
    const isMoving = cell.from !== null && cell.from !== cell.gid
    if (isMoving) add(cell.from ?? 0, cell, false)
    add(cell.gid, cell, isMoving)
  }
  return blocks
}

function replicasByGroup(
  machines: readonly MachineSummary[],
): ReadonlyMap<number, readonly PlacedReplica[]> {
  const placed = new Map<number, PlacedReplica[]>()
  for (const { name: machine, replicas } of machines) {
    for (const one of replicas)
      placed.set(one.gid, [...(placed.get(one.gid) ?? []), { ...one, machine }])
  }
  return placed
}

/** The table below the picture shows the same figure. */
export function steadyLoadOf(group: GroupView, reader: ClusterReader): number | null {
  const when = { at: reader.view.at, tolerance: TOLERANCE.group }
  return reader.steady.of('group load', group.gid, loadOf(group, reader), when)
}

function rowOf(
  group: GroupView,
  replicas: readonly PlacedReplica[],
  blocks: readonly Block[],
  reader: ClusterReader,
): Row {
  const { gid } = group
  const when = { at: reader.view.at, tolerance: TOLERANCE.group }
  return {
    group,
    replicas,
    load: gid === 0 ? null : steadyLoadOf(group, reader),
    bytes: gid === 0 ? null : reader.steady.of('group bytes', gid, group.bytes, when),
    blocks,
    folded: 0,
    weight: blocks.reduce((sum, { weight }) => sum + weight, 0),
  }
}

function urgencyOf({ group, replicas, blocks }: Row, opened: number | null): number {
  if (group.gid === 0 || group.gid === opened) return 4
  if (group.leader === null) return 3
  if (replicas.some(({ state }) => state === 'down')) return 2
  return blocks.some(({ cell }) => cell.phase !== 'steady') ? 1 : 0
}

function folded(row: Row, max: number): Row {
  const blocks = foremost(row.blocks, max, ({ copy, cell, weight }) => [
    Number(copy !== null) + Number(cell.phase !== 'steady'),
    weight,
  ])
  return { ...row, blocks, folded: row.blocks.length - blocks.length }
}

/** The `max` items of the highest rank and then weight, in their given order. */
function foremost<Item>(
  items: readonly Item[],
  max: number,
  scoreOf: (item: Item) => readonly [rank: number, weight: number],
): readonly Item[] {
  if (items.length <= max) return items
  const scored = items.map(item => ({ item, score: scoreOf(item) }))
  scored.sort((one, other) => other.score[0] - one.score[0] || other.score[1] - one.score[1])
  const kept = new Set(scored.slice(0, max).map(({ item }) => item))
  return items.filter(item => kept.has(item))
}

function loadsByMachine(rows: readonly Row[]): ReadonlyMap<string, number> {
  const loads = new Map<string, number>()
  for (const { replicas, load } of rows) {
    const machine = replicas.find(({ state }) => state === 'leader')?.machine
    if (machine !== undefined && load) loads.set(machine, (loads.get(machine) ?? 0) + load)
  }
  return loads
}

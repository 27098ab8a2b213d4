// The dry run of a change: its moves, and warnings for the operator. It calls the same
// `applyChange` as the log does, so the preview matches what happens.

import { footprintOf, type Room } from '../balancer/disks.ts'
import type { Config } from '../config/config.ts'
import type { PendingHandoff } from '../config/schema.ts'
import { describeReplicaChange } from '../members/survival.ts'
import type { AnyChange, Plan, PlannedMove } from '../operation.ts'
import { type CancelChange, selectionOf } from './cancel.ts'
import {
  applyChange,
  type ChangeInputs,
  gidsOf,
  isPresent,
  pinnedOf,
  type Refusal,
} from './change.ts'
import { forecastOf } from './forecast.ts'
import { countMoves, countShards, rebalance } from './rebalance.ts'
import type { ReportedSizes } from './sizes.ts'
import { clientKeysOf } from './sizes.ts'

export type PlanInputs = Omit<ChangeInputs, 'actor' | 'reason' | 'at'> & {
  readonly sizes: Pick<ReportedSizes, 'of' | 'paceOf'>
  readonly pending?: readonly PendingHandoff[]
  readonly room?: Room
}

/** What `change` would do, or why it would be refused. */
export function planChange(latest: Config, change: AnyChange, inputs: PlanInputs): Plan | Refusal {
  const result = applyChange(latest, change, { ...inputs, actor: '', reason: '', at: latest.at })
  if (result.type === 'refused') return result
  const { shards, groups } = result.config
  const { sizes, pending = [] } = inputs
  const moves = movesBetween(latest.shards, shards, sizes)
  const forecast = forecastOf(moves, sizes)
  const fewest = rebalance(latest.shards, gidsOf(groups), pinnedOf(result.config))
  const rows = groupsBetween(latest, result.config)
  const diskWarning = warningOfRoom(moves, inputs)
  return {
    base: latest.num,
    change,
    shards,
    moves,
    groups: rows,
    movesMin: countMoves(latest.shards, fewest),
    ...(forecast === null ? {} : { forecast }),
    ...(diskWarning === null ? {} : { diskWarning }),
    warnings:
      change.op === 'address' && result.type === 'config'
        ? describeReplicaChange(latest, result.config, change.gid)
        : [
            ...(diskWarning === null ? [] : [diskWarning]),
            ...warningsOf(result.type === 'unchanged', { latest, change, moves, rows, pending }),
          ],
  }
}

function warningOfRoom(moves: readonly PlannedMove[], { room, sizes }: PlanInputs): string | null {
  const growths = new Map<number, number>()
  for (const move of moves) {
    const footprint = footprintOf(sizes.of(move.shard) ?? move)
    growths.set(move.to, (growths.get(move.to) ?? 0) + footprint)
  }
  const shortage = room?.shortage(growths) ?? null
  return shortage && `may fill a disk: ${shortage}, so the move may have to wait for space`
}

function movesBetween(
  before: readonly number[],
  after: readonly number[],
  sizes: PlanInputs['sizes'],
): PlannedMove[] {
  const moves: PlannedMove[] = []
  for (const [shard, to] of after.entries()) {
    const from = before[shard] ?? 0
    if (from === to) continue
    const size = sizes.of(shard)
    moves.push({ shard, from, to, keys: clientKeysOf(size), bytes: size?.bytes ?? null })
  }
  return moves
}

export function groupsBetween(before: Config, after: Config): Plan['groups'] {
  const counts = { before: countShards(before.shards), after: countShards(after.shards) }
  return gidsOf({ ...before.groups, ...after.groups }).map(gid => ({
    gid,
    before: counts.before.get(gid) ?? 0,
    after: counts.after.get(gid) ?? 0,
  }))
}

type WarningInputs = {
  readonly latest: Config
  readonly change: AnyChange
  readonly moves: readonly PlannedMove[]
  readonly rows: Plan['groups']
  readonly pending: readonly PendingHandoff[]
}

function warningsOf(isUnchanged: boolean, inputs: WarningInputs): string[] {
  if (isUnchanged) return [`nothing changes: ${whyUnchanged(inputs.change)}`]
  const { change, moves } = inputs
  if (change.op === 'cancel') return warningsOfCancel(change, inputs)
  const warnings: string[] = []
  if (change.op === 'leave') warnings.push(...warningsOfLeave(change.gid, inputs))
  if (change.op === 'move' || change.op === 'moves') warnings.push(...warningsOfMove(inputs))
  const fetched = moves.filter(move => move.from === 0 && inputs.latest.holders[move.shard] !== 0)
  if (fetched.length > 0) {
    const holders = new Set(fetched.map(move => inputs.latest.holders[move.shard] ?? 0))
    const gids = [...holders].sort((left, right) => left - right)
    warnings.push(`fetches ${shardsIn(fetched.length)} from groups that have left: ${listOf(gids)}`)
  }
  const moved = moves.filter(move => move.from !== 0 && move.to !== 0)
  if (moved.length > 0) warnings.push(describeMoves(moved))
  return warnings
}

function whyUnchanged(change: AnyChange): string {
  if (change.op === 'join') return `group ${change.gid} has already joined with these servers`
  if (change.op === 'leave') return `group ${change.gid} has left already`
  if (change.op === 'address') return 'these are its addresses already'
  if (change.op === 'move') return `group ${change.gid} owns shard ${change.shard} already`
  return 'these shards are there already'
}

function warningsOfCancel(change: CancelChange, { latest, pending }: WarningInputs): string[] {
  const names = selectionOf(change)
  const warnings = pending.flatMap(({ from, to, shards }) => {
    const { length } = shards.filter(shard => names(shard, to))
    if (length === 0) return []
    return isPresent(latest, from)
      ? `group ${from} keeps up to ${shardsIn(length)} that it has not handed over to group ${to}`
      : `group ${from} has left and cannot keep its ${shardsIn(length)}: let it join again instead`
  })
  if (!change.force)
    return warnings.length > 0 ? warnings : ['no such move is known to be in progress']
  return [
    ...warnings,
    `stop all replicas of group ${change.gid} first, and never start them on their data again`,
    `if group ${change.gid} had installed a frozen shard, its writes to it are lost; all watches are reset`,
  ]
}

function warningsOfLeave(gid: number, { moves, rows, pending }: WarningInputs): string[] {
  const awaited = pending.flatMap(({ to, shards }) => (to === gid ? shards : []))
  if (rows.length > 1 && awaited.length > 0 && awaited.length === moves.length) {
    return [
      `group ${gid} has received none of its shards: unless it responds, the moves to it are cancelled`,
    ]
  }
  if (rows.length > 1) {
    const keys = sumOf(moves, 'keys')
    if (keys === 0 || moves.length === 0) return []
    return [
      `group ${gid} holds ${keys === null ? 'data of unknown size' : `${keys} keys`}: keep it running until its shards have moved`,
    ]
  }
  const isUnknown = moves.some(move => move.keys === null)
  return [
    'no group would be left: nothing can be read or written until one joins',
    ...(isUnknown ? [`group ${gid} may hold data: not all of its shards were reported`] : []),
  ]
}

function warningsOfMove({ rows, change, moves }: WarningInputs): string[] {
  if (change.op === 'moves' && change.pin === true) return []
  const after = rows.map(row => row.after)
  const most = after.reduce((left, right) => Math.max(left, right), 0)
  const least = after.reduce((left, right) => Math.min(left, right), most)
  if (most - least <= 1) return []
  return [
    `leaves the groups uneven (${least} to ${most} shards): ` +
      `the next join or leave evens them out and may move ${moves.length === 1 ? 'this shard' : 'these shards'} again`,
  ]
}

function describeMoves(moved: readonly PlannedMove[]): string {
  const from = gidsIn(moved, 'from')
  const to = gidsIn(moved, 'to')
  const keys = sumOf(moved, 'keys')
  const bytes = sumOf(moved, 'bytes')
  const size =
    keys === null || bytes === null ? 'size not fully known' : `${keys} keys, ${bytes} bytes`
  const shards = shardsIn(moved.length)
  return `moves ${shards} (${size}) from ${describeGids(from)} to ${describeGids(to)}`
}

function gidsIn(moves: readonly PlannedMove[], side: 'from' | 'to'): number[] {
  return [...new Set(moves.map(move => move[side]))].sort((left, right) => left - right)
}

/** The total keys or bytes of the moves; null if any move's size is unknown. */
function sumOf(moves: readonly PlannedMove[], field: 'keys' | 'bytes'): number | null {
  let sum = 0
  for (const move of moves) {
    const value = move[field]
    if (value === null) return null
    sum += value
  }
  return sum
}

function shardsIn(count: number): string {
  return count === 1 ? '1 shard' : `${count} shards`
}

function describeGids(gids: readonly number[]): string {
  return gids.length === 1 ? `group ${listOf(gids)}` : `groups ${listOf(gids)}`
}

/** Lists the first eight gids, and counts the rest. */
function listOf(gids: readonly number[]): string {
  if (gids.length <= 8) return gids.join(', ')
  return `${gids.slice(0, 8).join(', ')} and ${gids.length - 8} more`
}

// Finds the change that reverses a configuration, or the reason why there is none. History is never
// rewritten: an undo is a new configuration, which is previewed and applied like any other.

import { type ConfigView, placesOf } from '../../server/client/clerk.ts'
import { isManaged } from '../../server/shardmaster/members/survival.ts'
import { plural } from '../views/format.ts'
import { MOVES_MAX, type PlannedChange } from './change-form.ts'
import { diffOf } from './config-diff.ts'
import { groupName } from './groups.ts'

/** `notes` say how the result differs from the state before the configuration. */
export type Undo = { readonly change: PlannedChange; readonly notes: readonly string[] }

type History = {
  readonly before: ConfigView
  readonly config: ConfigView
  readonly latest: ConfigView
  /** Whether the node at this URL responds. */
  readonly isRunning: (url: string) => boolean
}

const CANCELLATION = 'A cancellation moved no data. To move the shards after all, plan a new move.'
const RECOVERY = 'A recovery is final: the cluster has gone on from the data that was left.'
const FINAL = new Map([
  ['cancel', CANCELLATION],
  ['cancelled', CANCELLATION],
  ['recover', RECOVERY],
  ['abandon', RECOVERY],
  ['reopen', RECOVERY],
  ['rebuild', RECOVERY],
  ['rollback', 'Versions have jumped above those of the lost writes, and never fall.'],
  ['restore', 'A restore has loaded data, which no configuration takes back.'],
])

/** The undo of `config`, or a sentence on why it cannot be undone. */
export function undoOf(
  history: Omit<History, 'before'> & { readonly before: ConfigView | null },
): Undo | string {
  const { before, config } = history
  const { op, gid } = config.cause
  const final = FINAL.get(String(op))
  if (final !== undefined) return final
  if (before === null) return 'No configuration precedes it.'
  const known = { ...history, before }
  if (op === 'move' || op === 'moves') return undoMoves(known)
  if (op === 'join') return undoJoin(Number(gid), known)
  if (op === 'leave') return undoLeave(Number(gid), known)
  if (op === 'address') return undoMembers(Number(gid), known)
  return 'This dashboard does not know that kind of change.'
}

function undoMoves({ before, config, latest }: History): Undo | string {
  const pinnedBefore = new Set(before.pinned)
  const pinned = new Set(config.pinned)
  const isRepinned = (shard: number): boolean => pinned.has(shard) !== pinnedBefore.has(shard)
  const changed = before.shards.flatMap((gid, shard) =>
    gid !== config.shards[shard] || isRepinned(shard) ? { shard, gid } : [],
  )
  const unmoved = changed.filter(({ shard }) => latest.shards[shard] === config.shards[shard])
  const moves = unmoved.filter(({ gid }) => Object.hasOwn(latest.groups, gid))
  if (unmoved.length === 0) return 'Later configurations have moved its shards again.'
  if (moves.length === 0) return 'The groups that held its shards have left.'
  if (moves.length > MOVES_MAX)
    return `It moved more than ${plural(MOVES_MAX, 'shard')}, which is the most for one change here.`
  // One change pins all of its shards, or unpins all, or keeps their pins.
  const wanted = new Set(moves.map(({ shard }) => pinnedBefore.has(shard)))
  const hasRepinned = moves.some(({ shard }) => isRepinned(shard))
  const pin = hasRepinned && wanted.size === 1 ? wanted.has(true) : null
  const staying = (count: number, why: string) =>
    count > 0 && `${plural(count, 'shard stays', 'shards stay')} in place: ${why}.`
  const notes = [
    staying(changed.length - unmoved.length, 'moved again since'),
    staying(unmoved.length - moves.length, 'the former group has left'),
    hasRepinned && pin === null && 'Pins stay as they are, since only some shards had one before.',
  ]
  return { change: { op: 'moves', moves, pin }, notes: notes.filter(note => note !== false) }
}

function undoJoin(gid: number, { before, config, latest }: History): Undo | string {
  if (!Object.hasOwn(latest.groups, gid)) return `Group ${gid} has left since.`
  if (Object.keys(latest.groups).length === 1)
    return `Group ${gid} is the only group: without it, nothing could be read or written.`
  const hasMoved = diffOf(before, config).moved.length > 0
  const notes = [
    hasMoved &&
      'Its shards are spread evenly, and may not return to the groups that they came from.',
    isManaged(latest, gid) && 'The controller then deletes its replicas.',
  ]
  return { change: { op: 'leave', gid }, notes: notes.filter(note => note !== false) }
}

function undoLeave(gid: number, { before, latest, isRunning }: History): Undo | string {
  if (Object.hasOwn(latest.groups, gid)) return `Group ${gid} has joined again since.`
  if (isManaged(before, gid))
    return `The controller deletes the replicas of a group that has left. Add a new group instead.`
  const servers = placesOf(before, gid)?.filter(Boolean) ?? []
  // The preview of a join sends the user's token to these addresses, which may have new owners.
  if (!servers.every(isRunning))
    return `Not all replicas of group ${gid} are known to run. Start them, and plan their join.`
  const notes = ['It takes an even share of the shards, which may not be the ones that it had.']
  return { change: { op: 'join', gid, servers }, notes }
}

function undoMembers(gid: number, { before, config, latest }: History): Undo | string {
  const name = groupName(gid)
  if (isManaged(latest, gid))
    return `The controller places the replicas of ${name}. To move one, decommission its machine.`
  const former = placesOf(before, gid)
  const places = placesOf(config, gid) ?? []
  if (former === null) return `No configuration names the former replicas of ${name}.`
  if (placesOf(latest, gid)?.join() !== places.join())
    return `The replicas of ${name} have changed again since.`
  const length = Math.max(former.length, places.length)
  const servers = Array.from({ length }, (_, id) => former[id] ?? '')
  return { change: { op: 'address', gid, servers }, notes: [] }
}

// Parses a configuration change from a form or URL, and writes it back as text and form fields.

import { cancellationText } from '../../ops/cluster-state/change-details.ts'
import { shardsIn } from '../../ops/cluster-state/shard-list.ts'
import type { ShardmasterClient } from '../../server/client/clerk.ts'
import { plural, ranges } from '../views/format.ts'
import { groupName } from './groups.ts'

export type Change = Parameters<ShardmasterClient['change']>[0]
type Moves = Extract<Change, { readonly op: 'moves' }>

/** A change whose effect is fully specified, as it is previewed and applied. */
export type PlannedChange = Extract<
  Change,
  { readonly op: 'join' | 'leave' | 'moves' | 'address' | 'cancel' }
>
/** A form may also request `balance`, which the shardmasters turn into concrete moves. */
export type RequestedChange =
  PlannedChange | { readonly op: 'balance'; readonly by: 'load' | 'bytes'; readonly pin: boolean }

export const MOVES_MAX = 1_000

/** Returns the requested change, or an error message. */
export function parseChange(fields: URLSearchParams): RequestedChange | string {
  const op = fields.get('op')
  if (op === 'balance')
    return { op, by: fields.get('by') === 'bytes' ? 'bytes' : 'load', pin: pinOf(fields) === true }
  if (op === 'moves') return plannedMoves(fields)
  const text = fields.get('gid') ?? ''
  const gid = /^\d{1,10}$/.test(text.trim()) ? Number(text) : 0
  if (op === 'address') return { op, gid, servers: addressesIn(fields) }
  if (op === 'cancel') return cancelOf(fields)
  if (gid < 1) return 'Enter the number of a group, 1 or more.'
  if (op === 'leave') return { op, gid }
  if (op === 'join') {
    const servers = (fields.get('servers') ?? '').split(/[\s,]+/).filter(Boolean)
    if (servers.length === 0)
      return 'Enter the address of each replica of the group, in order of replica id.'
    return { op, gid, servers: servers.map(url => url.replace(/\/+$/, '')) }
  }
  if (op !== 'move') return 'Choose what to do: join, leave or move.'
  // Shards come from checkboxes (`shard`) and from a text field with ranges (`shards`).
  const shards = shardsIn([...fields.getAll('shard'), fields.get('shards') ?? ''], MOVES_MAX)
  if (typeof shards === 'string') return shards
  return { op: 'moves', moves: shards.map(shard => ({ shard, gid })), pin: pinOf(fields) }
}

/**
 * Parses the form that cancels moves. An empty field selects all moves, so an invalid field is an
 * error instead of being treated as empty.
 */
function cancelOf(fields: URLSearchParams): PlannedChange | string {
  const [gid = '', text = ''] = ['gid', 'shards'].map(name => (fields.get(name) ?? '').trim())
  if (!/^\d{0,10}$/.test(gid))
    return 'Enter the number of the destination group, or nothing for all.'
  const shards = text === '' ? [] : shardsIn([text], MOVES_MAX)
  if (typeof shards === 'string') return shards
  return { op: 'cancel', gid: Number(gid), shards, force: fields.get('force') === 'yes' }
}

/** Parses the replicas' base URLs, indexed by replica id. In the form, `-` marks an unused id. */
function addressesIn(fields: URLSearchParams): readonly string[] {
  const words = (fields.get('servers') ?? '').split(/[\s,]+/).filter(Boolean)
  return words.map(word => (word === '-' ? '' : word.replace(/\/+$/, '')))
}

export function addressesText(servers: readonly string[]): string {
  return servers.map(url => url || '-').join('\n')
}

function pinOf(fields: URLSearchParams): boolean | null {
  const pin = fields.get('pin')
  return pin === 'yes' ? true : pin === 'no' ? false : null
}

/** Parses the `shard:gid` pairs that `fieldsOf` writes. */
function plannedMoves(fields: URLSearchParams): Moves | string {
  const words = (fields.get('moves') ?? '').split(' ')
  const moves = words.flatMap(word => {
    const [, shard, gid] = /^(\d{1,7}):(\d{1,10})$/.exec(word) ?? []
    return shard === undefined || gid === undefined
      ? []
      : [{ shard: Number(shard), gid: Number(gid) }]
  })
  if (moves.length !== words.length) return 'The plan is not complete.'
  return { op: 'moves', moves, pin: pinOf(fields) }
}

/**
 * Converts a planned change to the request for the shardmasters. A single move without pinning is
 * sent as `move`.
 */
export function changeOf(change: PlannedChange): Change {
  if (change.op !== 'moves' || change.pin !== null) return change
  const [first, ...others] = change.moves
  return first === undefined || others.length > 0 ? change : { op: 'move', ...first }
}

export function changeText(change: PlannedChange): string {
  if (change.op === 'join') return `join group ${change.gid}`
  if (change.op === 'leave') return `remove group ${change.gid}`
  if (change.op === 'address') return `change the replicas of ${groupName(change.gid)}`
  if (change.op === 'cancel') return cancellationText(change) ?? ''
  const { moves, pin } = change
  if (moves.length === 0) return 'no moves'
  const shards = moves.map(({ shard }) => shard)
  const gids = new Set(moves.map(({ gid }) => gid))
  const names = `${shards.length === 1 ? 'shard' : 'shards'} ${ranges(shards)}`
  const where = gids.size === 1 ? `group ${[...gids][0]}` : plural(gids.size, 'group')
  return `move ${names} to ${where}${pin === true ? ', and pin' : pin === false ? ', and unpin' : ''}`
}

/** The text that the user must type to confirm a dangerous change. */
export function confirmationOf(change: PlannedChange): string {
  return change.op === 'moves' ? '' : `group ${change.gid}`
}

/** The hidden fields of the form that applies the change. */
export function fieldsOf(change: PlannedChange): readonly (readonly [string, string])[] {
  if (change.op === 'moves') {
    const moves = change.moves.map(({ shard, gid }) => `${shard}:${gid}`).join(' ')
    const pin = change.pin === null ? '' : change.pin ? 'yes' : 'no'
    return [
      ['op', change.op],
      ['moves', moves],
      ['pin', pin],
    ]
  }
  const fields: [string, string][] = [
    ['op', change.op],
    ['gid', String(change.gid)],
  ]
  if (change.op === 'join') fields.push(['servers', change.servers.join(' ')])
  if (change.op === 'address') fields.push(['servers', addressesText(change.servers)])
  if (change.op === 'cancel')
    fields.push(['shards', change.shards.join(' ')], ['force', change.force ? 'yes' : ''])
  return fields
}

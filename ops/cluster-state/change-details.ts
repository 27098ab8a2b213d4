// Describes cancellations and replica changes, for the configuration history in shardctl and the
// dashboard.

import { isRecord } from '../../server/base/json.ts'
import type { ConfigView } from '../../server/client/clerk.ts'
import { placesOf } from '../../server/shardmaster/config/config.ts'
import { ranges } from '../../server/telemetry/logs/move-lines.ts'
import type { Names } from './names.ts'

/**
 * Describes a configuration caused by a request to cancel moves (`cancel`) or by a group's
 * confirmation of it (`cancelled`). Returns null for any other cause.
 */
export function cancellationText({
  op,
  gid,
  shards,
  force,
  handoffs,
}: ConfigView['cause']): string | null {
  if (op === 'cancel') {
    const which = Array.isArray(shards) && shards.length > 0 ? movesText(shards) : 'all moves'
    return `cancel ${which}${gid === 0 ? '' : ` to group ${gid}`}${force === true ? ', forced' : ''}`
  }
  if (op !== 'cancelled' || !Array.isArray(handoffs)) return null
  const moves = handoffs.filter(isRecord)
  const destinations = [...new Set(moves.map(({ to }) => `group ${to}`))].join(' and ')
  return `cancelled ${movesText(moves.map(({ shard }) => Number(shard)))} from group ${gid} to ${destinations}`
}

function movesText(shards: readonly number[]): string {
  return `${shards.length === 1 ? 'the move of shard' : 'moves of shards'} ${ranges(shards)}`
}

/**
 * Describes an `address` change, with the previous addresses needed to undo it. Empty for any other
 * cause. Without `names`, replicas go by GROUP/REPLICA.
 */
export function replicaChanges(
  config: ConfigView,
  before: ConfigView | undefined,
  names?: Names,
): readonly string[] {
  if (config.cause.op !== 'address') return []
  const previous = before?.num === config.num - 1 ? before : null
  return replicaDifferences(Number(config.cause.gid), { before: previous, after: config }, names)
}

/** How a group's replicas differ between any two configurations. */
export function replicaDifferences(
  gid: number,
  { before, after }: { readonly before: ConfigView | null; readonly after: ConfigView },
  names?: Names,
): readonly string[] {
  const nameOf = (id: number, url: string): string => names?.inGroup(gid, url) ?? `${gid}/${id}`
  const urls = placesOf(after, gid) ?? []
  const old = before === null ? null : placesOf(before, gid)
  // No configuration names the shardmasters until their first change.
  if (old === null)
    return urls.flatMap((url, id) => (url === '' ? [] : `${nameOf(id, url)} at ${url}`))
  return [...Array(Math.max(urls.length, old.length)).keys()].flatMap(id => {
    const [from = '', to = ''] = [old[id], urls[id]]
    if (from === to) return []
    if (from === '') return `${nameOf(id, to)} added at ${to}`
    return to === ''
      ? `${nameOf(id, from)} removed from ${from}`
      : `${nameOf(id, from)} moved from ${from} to ${to}`
  })
}

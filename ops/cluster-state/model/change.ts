// Whether a join, a leave or a move is safe, given which nodes respond. The shardmasters' plan
// assumes that all do.

import { parseBaseUrl } from '../../../server/shardmaster/config/base-url.ts'
import { spareOf } from '../../../server/shardmaster/members/survival.ts'
import { plural } from '../format.ts'
import type { HeldShard, NodeStatus } from '../node-status.ts'
import { newestStatusOf } from './leader.ts'
import { type ObservedGroup, strengthOf } from './strength.ts'

/** Sentences without their full stops. A change with an obstacle cannot finish as things are. */
export type Risks = { readonly obstacles: readonly string[]; readonly warnings: readonly string[] }

/** `up`: it responds, but its status was not read. Null: it does not respond. */
export type Probed = NodeStatus | 'up' | null

export type Joining = {
  readonly gid: number
  readonly servers: readonly string[]
  /** By replica id. */
  readonly probed: readonly Probed[]
}

type Move = { readonly shard: number; readonly from: number; readonly to: number }

export function risksOf(
  groups: readonly ObservedGroup[],
  moves: readonly Move[],
  joining: Joining | null,
): Risks {
  const held = groups.flatMap(({ gid, replicas }) =>
    (newestStatusOf(gid, replicas)?.machine.shards ?? []).map(shard => ({ ...shard, gid })),
  )
  // A shard that never reached its owner is handed off by the group that still has it.
  const holders = new Map(held.filter(isOutgoing).map(({ shard, gid }) => [shard, gid]))
  const sources = new Set(moves.map(({ shard, from }) => holders.get(shard) ?? from))
  const destinations = new Set(moves.map(({ to }) => to))
  const stalled = groups.flatMap(group => {
    const { gid } = group
    if (gid === 0 || gid === joining?.gid || !(sources.has(gid) || destinations.has(gid))) return []
    const { healthy, size, majority } = strengthOf(group)
    if (healthy.length >= majority) return []
    return `group ${gid} would ${sources.has(gid) ? 'hand off' : 'receive'} shards but has no quorum: ${healthy.length} of ${size} replicas vote, and the move waits for a majority`
  })
  const join = joining === null ? { obstacles: [], warnings: [] } : joinRisks(joining, groups)
  const open = held.filter(({ phase }) => phase === 'awaited').length
  const warnings = [...join.warnings]
  if (open > 0 && moves.length > 0)
    warnings.push(
      `an earlier configuration has ${plural(open, 'shard')} still in transit; any that this change moves again must arrive first`,
    )
  return { obstacles: [...join.obstacles, ...stalled], warnings }
}

/** Whether the group is handing this shard off to another group. */
export function isOutgoing({ phase, peer }: HeldShard): boolean {
  return (phase === 'serving' || phase === 'leaving') && peer !== 0
}

function joinRisks(joining: Joining, groups: readonly ObservedGroup[]): Risks {
  const { servers, probed } = joining
  const obstacles = servers.flatMap((url, replica) => {
    const mismatch = mismatchOf(joining, replica, groups)
    return mismatch === null ? [] : `${url} ${mismatch}`
  })
  const silent = servers.filter((_, replica) => probed[replica] === null)
  const up = servers.length - silent.length
  if (spareOf(up, servers.length) < 0)
    obstacles.push(`only ${up} of ${servers.length} servers respond, but a majority is required`)
  return { obstacles, warnings: silent.map(url => `${url} does not respond`) }
}

/** Why the server at this position is not that replica of the joining group; null if it may be. */
function mismatchOf(
  { gid, servers, probed }: Joining,
  replica: number,
  groups: readonly ObservedGroup[],
): string | null {
  const identityOf = (url: string): string => parseBaseUrl(url)?.identity ?? url
  const identity = identityOf(servers[replica] ?? '')
  const found = probed[replica]
  const status = found === 'up' ? null : found
  const cluster = groups.flatMap(one => one.replicas).find(one => one.status)?.status?.cluster
  if (status && cluster !== undefined && status.cluster !== cluster)
    return `belongs to another cluster (${status.cluster})`
  const owner =
    status?.gid ?? groups.find(one => one.places.some(url => identityOf(url) === identity))?.gid
  if (owner === 0) return 'is a shardmaster, not a replica of a group'
  if (owner !== undefined && owner !== gid) return `belongs to group ${owner}, not to group ${gid}`
  if (!status || status.replica === replica) return null
  return `is replica ${status.replica}; its position in the list is ${replica}`
}

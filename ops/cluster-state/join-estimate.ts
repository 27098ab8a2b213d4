// Estimates what the join of a group will move. The shardmasters can plan a join only once the
// group's addresses are known, so this applies their rules to the sizes that the groups report.

import type { ConfigView } from '../../server/client/clerk.ts'
import { keysOf } from '../../server/shardkv/inventory.ts'
import { forecastOf } from '../../server/shardmaster/changes/forecast.ts'
import { rebalance } from '../../server/shardmaster/changes/rebalance.ts'
import type { HeldShard } from './node-status.ts'

export type JoinEstimate = {
  readonly shards: number
  /** Null if a group has not reported the size of a shard that moves. */
  readonly data: { readonly keys: number; readonly bytes: number } | null
  /** At the usual pace of a group with clients. Null if nothing is copied, or without `data`. */
  readonly forecast: ReturnType<typeof forecastOf>
}

/** `held` has the shards that all groups report. */
export function joinEstimateOf(
  gid: number,
  config: ConfigView,
  held: readonly HeldShard[],
): JoinEstimate {
  const { shards, groups, pinned } = config
  const gids = [...new Set([...Object.keys(groups).map(Number), gid])].sort((one, two) => one - two)
  const served = held.filter(({ phase }) => phase === 'serving')
  const sizes = new Map(served.map(one => [one.shard, one]))
  const moves = rebalance(shards, gids, pinned).flatMap((to, shard) => {
    const from = shards[shard] ?? 0
    const size = sizes.get(shard) ?? null
    const keys = size && keysOf(size)
    return from === to ? [] : { shard, from, to, keys, bytes: size?.bytes ?? null }
  })
  const total = (what: 'keys' | 'bytes') => moves.reduce((sum, move) => sum + (move[what] ?? 0), 0)
  const isKnown = moves.every(({ from, bytes }) => from === 0 || bytes !== null)
  return {
    shards: moves.length,
    data: isKnown ? { keys: total('keys'), bytes: total('bytes') } : null,
    forecast: forecastOf(moves, { paceOf: () => null }),
  }
}

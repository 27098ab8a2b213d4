// What holds of each configuration that follows another, and of each rebalancing. Checked only with
// strict assertions: the latest configuration comes from the store.

import { assert } from '../base/assert.ts'
import type { Config } from './config/config.ts'

export function assertSuccessor(before: Config, after: Config): void {
  const { num, shards, holders, pinned = [] } = after
  assert(holders.length === shards.length, 'every shard has an entry for its holder', num)
  const areHeld = shards.every((gid, shard) => gid === 0 || holders[shard] === gid)
  assert(areHeld, "a shard's owner is its holder", num)
  const isOrdered = pinned.every((shard, index) => shard > (pinned[index - 1] ?? -1))
  assert(isOrdered, 'pinned shards are listed once, in order', num)
  if (after.cause.op === 'rebuild') return
  assert(after.partitioner === before.partitioner, 'a key stays in its shard', num)
  assert(after.at >= before.at, 'the times of configurations never fall', num)
  assert((after.epoch ?? 0) >= (before.epoch ?? 0), 'the floor for versions never falls', num)
  const isRaised = (after.epoch ?? 0) > (before.epoch ?? 0)
  assert(isRaised || after.cause.op !== 'rollback', 'a loss raises the floor for versions', num)
  assert(!before.identity || after.identity !== undefined, 'a cluster keeps its identity', num)
}

type Rebalancing = {
  readonly before: readonly number[]
  readonly after: readonly number[]
  readonly gids: readonly number[]
  readonly pinned: readonly number[]
}

export function assertRebalanced({ before, after, gids, pinned }: Rebalancing): void {
  const counts = new Map(gids.map(gid => [gid, 0]))
  const sources = new Set<number | undefined>()
  const destinations = new Set<number>()
  for (const [shard, gid] of after.entries()) {
    const count = counts.get(gid)
    assert(count !== undefined, 'every shard goes to a present group', shard)
    counts.set(gid, count + 1)
    if (gid === before[shard]) continue
    sources.add(before[shard])
    destinations.add(gid)
  }
  for (const gid of destinations) assert(!sources.has(gid), 'no group both gives and takes', gid)
  for (const shard of pinned) assert(after[shard] === before[shard], 'a pinned shard stays', shard)
  const spread = Math.max(...counts.values()) - Math.min(...counts.values())
  assert(pinned.length > 0 || spread <= 1, 'shard counts differ by at most one', spread)
}

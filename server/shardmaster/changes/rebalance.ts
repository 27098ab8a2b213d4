// Assigns shards to groups after a join or leave. Shard counts differ by at most one, as few shards
// as possible move, and ties are broken by gid alone, so every replica gets the same result.
//
// First each group gets a quota. If the shards do not divide evenly, the larger quotas go first to
// groups that already hold that many, since each such group saves a move. Then every group keeps
// its shards up to its quota, and the remaining shards fill the open quotas in gid order.
//
// Pinned shards never move, and may make the result uneven. A group with a pinned shard does not
// grow while any group has none, since a shard is usually pinned to give it a group to itself.

import { assert, isStrict } from '../../base/assert.ts'
import { assertRebalanced } from '../invariants.ts'

/**
 * Returns each shard's new owner. `shards` has the current owners. `gids` lists the groups from now
 * on, ascending; if it is empty, all shards go to gid 0. `pinned` lists the shards that must not
 * move, all of which belong to groups in `gids`.
 */
export function rebalance(
  shards: readonly number[],
  gids: readonly number[],
  pinned: readonly number[] = [],
): number[] {
  const indexes = indexesOf(gids)
  const next = new Array<number>(shards.length).fill(0)
  if (gids.length === 0) return next
  const pins = countsOf(
    pinned.map(shard => shards[shard] ?? 0),
    indexes,
  )
  const left = quotasOf(countsOf(shards, indexes), pins, shards.length)
  const keep = (shard: number, gid: number): boolean => {
    const index = indexes.get(gid)
    if (index === undefined || left[index] === 0) return false
    left[index] = (left[index] ?? 0) - 1
    next[shard] = gid
    return true
  }
  for (const shard of pinned) keep(shard, shards[shard] ?? 0)
  const unassigned: number[] = []
  for (const [shard, gid] of shards.entries()) {
    if (next[shard] === 0 && !keep(shard, gid)) unassigned.push(shard)
  }
  assignRest(next, unassigned, { gids, left })
  if (isStrict) assertRebalanced({ before: shards, after: next, gids, pinned })
  return next
}

/** How many shards have another owner in `after` than in `before`. */
export function countMoves(before: readonly number[], after: readonly number[]): number {
  let moves = 0
  for (let shard = 0; shard < after.length; shard++) if (before[shard] !== after[shard]) moves += 1
  return moves
}

/** Gid → the number of shards that it owns. Includes gid 0 if that owns any. */
export function countShards(shards: readonly number[]): Map<number, number> {
  const counts = new Map<number, number>()
  for (const gid of shards) counts.set(gid, (counts.get(gid) ?? 0) + 1)
  return counts
}

/** Gid → its index in the list. */
function indexesOf(gids: readonly number[]): Map<number, number> {
  const indexes = new Map<number, number>()
  let last = 0
  for (const [index, gid] of gids.entries()) {
    assert(gid > last, 'gids are positive and ascending')
    indexes.set(gid, index)
    last = gid
  }
  return indexes
}

/** Shards per group, by index. Shards of groups that have left are not counted. */
function countsOf(shards: readonly number[], indexes: ReadonlyMap<number, number>): number[] {
  const counts = new Array<number>(indexes.size).fill(0)
  for (const gid of shards) {
    const index = indexes.get(gid)
    if (index !== undefined) counts[index] = (counts[index] ?? 0) + 1
  }
  return counts
}

/**
 * The quota of each group, by index. A binary search finds the highest common level at which the
 * quotas fit in `shardCount`. A quota is at least the group's pinned shards and, while some group
 * has no pins, a group with pins gets at most its current count. The remainder goes to groups above
 * their quota first, then to the lower gid.
 */
function quotasOf(
  counts: readonly number[],
  pins: readonly number[],
  shardCount: number,
): number[] {
  const hasUnpinnedGroup = pins.includes(0)
  const quotaAt = (level: number, index: number): number => {
    const least = pins[index] ?? 0
    const most = hasUnpinnedGroup && least > 0 ? (counts[index] ?? 0) : shardCount
    return Math.min(Math.max(level, least), most)
  }
  const quotasAt = (level: number) => counts.map((_, index) => quotaAt(level, index))
  const sumAt = (level: number) => quotasAt(level).reduce((sum, quota) => sum + quota, 0)
  let level = 0
  for (let above = shardCount + 1; above - level > 1;) {
    const middle = Math.floor((level + above) / 2)
    if (sumAt(middle) <= shardCount) level = middle
    else above = middle
  }
  const quotas = quotasAt(level)
  let extra = shardCount - sumAt(level)
  if (isStrict) assert(extra >= 0, 'the quotas fit the shards', extra)
  for (const isLarge of [true, false]) {
    for (const [index, count] of counts.entries()) {
      if (extra === 0) return quotas
      const quota = quotas[index] ?? 0
      if (count > quota !== isLarge || quotaAt(level + 1, index) === quota) continue
      quotas[index] = quota + 1
      extra -= 1
    }
  }
  return quotas
}

/** Gives each unassigned shard to the first group with quota left. */
function assignRest(
  next: number[],
  unassigned: readonly number[],
  open: { readonly gids: readonly number[]; readonly left: readonly number[] },
): void {
  let taken = 0
  for (const [index, gid] of open.gids.entries()) {
    for (let count = open.left[index] ?? 0; count > 0; count--) {
      const shard = unassigned[taken++]
      assert(shard !== undefined, 'shares add up to the number of shards')
      next[shard] = gid
    }
  }
  assert(taken === unassigned.length, 'every shard finds a group')
}

// Computes the differences between two configurations.

import { replicaDifferences } from '../../ops/cluster-state/change-details.ts'
import type { ConfigView } from '../../server/client/clerk.ts'
import { ranges } from '../views/format.ts'

export type ConfigDiff = {
  readonly from: number
  readonly to: number
  readonly moved: readonly { readonly shard: number; readonly from: number; readonly to: number }[]
  /** The ids of the groups that joined. */
  readonly joined: readonly number[]
  /** The ids of the groups that left. */
  readonly left: readonly number[]
  /** Each group's number of shards in the two configurations. */
  readonly counts: readonly {
    readonly gid: number
    readonly before: number
    readonly after: number
  }[]
  /** All other differences, one sentence each: replicas, pins, recoveries and restores. */
  readonly details: readonly string[]
}

export function diffOf(before: ConfigView, after: ConfigView): ConfigDiff {
  const moved = after.shards.flatMap((to, shard) => {
    const from = before.shards[shard] ?? 0
    return from === to ? [] : [{ shard, from, to }]
  })
  const had = gidsOf(before)
  const has = gidsOf(after)
  const counted = [...new Set([...had, ...has])].sort((one, other) => one - other)
  const [countBefore, countAfter] = [countsOf(before), countsOf(after)]
  return {
    from: before.num,
    to: after.num,
    moved,
    joined: has.filter(gid => !had.includes(gid)),
    left: had.filter(gid => !has.includes(gid)),
    counts: counted.map(gid => ({
      gid,
      before: countBefore.get(gid) ?? 0,
      after: countAfter.get(gid) ?? 0,
    })),
    details: [
      ...[0, ...has.filter(gid => had.includes(gid))]
        .flatMap(gid => replicaDifferences(gid, { before, after }))
        .map(change => `Replica ${change}`),
      ...pinDifferences(before, after),
      ...recoveryDifferences(before, after),
    ],
  }
}

function pinDifferences(before: ConfigView, after: ConfigView): readonly string[] {
  const [was, is] = [new Set(before.pinned), new Set(after.pinned)]
  const pinned = [...is.difference(was)]
  const unpinned = [...was.difference(is)]
  return [
    ...(pinned.length === 0 ? [] : [`Shards pinned: ${ranges(pinned)}`]),
    ...(unpinned.length === 0 ? [] : [`Shards unpinned: ${ranges(unpinned)}`]),
  ]
}

function recoveryDifferences(before: ConfigView, after: ConfigView): readonly string[] {
  const found = Object.entries(after.abandoned ?? {})
    .filter(([gid, num]) => before.abandoned?.[gid] !== num)
    .map(([gid]) => `Group ${gid} abandoned: no group waits for its shards`)
  const { restore, epoch } = after
  if (
    restore &&
    (restore.since !== before.restore?.since || restore.phase !== before.restore.phase)
  )
    found.push(`Restore begun in configuration ${restore.since}: ${restore.phase}`)
  if (epoch !== before.epoch) found.push('New epoch: key versions continue above all earlier ones')
  return found
}

function gidsOf(config: ConfigView): readonly number[] {
  return Object.keys(config.groups).map(Number)
}

function countsOf(config: ConfigView): ReadonlyMap<number, number> {
  const counts = new Map<number, number>()
  for (const gid of config.shards) counts.set(gid, (counts.get(gid) ?? 0) + 1)
  return counts
}

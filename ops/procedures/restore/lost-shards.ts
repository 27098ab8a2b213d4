// Restores shards that a forced recovery has marked as lost. They stay lost while they are loaded,
// so no client sees a part of one, and one configuration then reopens them all.

import type { ConfigView } from '../../../server/client/clerk.ts'
import { probe } from '../../../server/shardkv/restore/batch.ts'
import { isoOf } from '../backup/snapshot.ts'
import { confirmed, type Pace, replay, type Source, sendInOrder } from './replay.ts'
import { byGroup, checkVersion, RestoreError, settledStatus, type Target } from './target.ts'

/** The subset of `shards` that is lost. */
export async function lostAmong(
  target: Target,
  config: ConfigView,
  shards: readonly number[],
): Promise<ReadonlySet<number>> {
  const statuses = await byGroup(ownersOf(config, shards), gid => target.send(gid, () => probe(0)))
  const lost = new Set([...statuses.values()].flatMap(status => status.lost.map(one => one.shard)))
  return new Set(shards.filter(shard => lost.has(shard)))
}

export async function restoreLostShards(
  target: Target,
  source: Source,
  shards: ReadonlySet<number>,
  pace: Pace = {},
): Promise<void> {
  const config = await target.query()
  const owners = ownersOf(config, [...shards])
  await byGroup(owners, async gid =>
    checkVersion(source, gid, await target.send(gid, () => probe(0))),
  )
  const positions = await byGroup(owners, gid => cleared(target, gid, config, shards))
  const loaded = await replay(target, source, { ...pace, config, since: 0, positions, shards })
  const latest = await confirmed(target, 0, loaded)
  if (latest.num !== config.num) {
    throw new RestoreError('conflict', 'the configuration changed while lost shards were loaded')
  }
  const options = {
    ifConfig: config.num,
    reason: `restored from the backup of ${isoOf(source.cut.at)}`,
  }
  const { num } = await target.change({ op: 'reopen', shards: [...shards] }, options)
  await byGroup(owners, gid => settledStatus(target, gid, { config: num, since: 0 }))
}

/**
 * Deletes the keys that an interrupted restore, perhaps of another backup, has left in the lost
 * shards. Returns the group's position: the counter by which it orders restore batches.
 */
async function cleared(
  target: Target,
  gid: number,
  config: ConfigView,
  shards: ReadonlySet<number>,
): Promise<number> {
  let status = await settledStatus(target, gid, { config: config.num, since: 0 })
  const filled = () => status.lost.filter(({ shard, isEmpty }) => shards.has(shard) && !isEmpty)
  do {
    // Advancing the position to the clock invalidates an earlier run's batches still in flight.
    const upTo = Math.max(status.position + 1, 1000 * target.now())
    const batch = {
      ...probe(0),
      after: status.position,
      upTo,
      clear: filled().map(one => one.shard),
    }
    status = await sendInOrder(target, gid, () => batch)
  } while (filled().length > 0)
  return status.position
}

function ownersOf(config: ConfigView, shards: readonly number[]): readonly number[] {
  return shards.map(shard => config.shards[shard] ?? 0)
}

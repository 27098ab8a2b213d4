// Decides which replica the balancer defragments next.

import { bytesText } from '../../base/bytes-text.ts'
import { periodText } from '../../base/duration.ts'
import { nameAmong } from '../fleet/ports.ts'
import type { Room } from './disks.ts'
import { type DiskUsage, type GroupDisks, hasMargin } from './messages.ts'
import type { Proposal } from './move-planner.ts'
import type { OrderedDefrag } from './settings.ts'

/** A copy of the store pays off from this many free bytes, and this fraction of the file. */
const RECLAIMABLE_BYTES_MIN = 16 * 2 ** 20
const RECLAIMABLE_SHARE_MIN = 1 / 3
const DAY_MS = 86_400_000
/**
 * The pause after a replica's first, second and third defragmentation of a week; after more it is a
 * day. A store that keeps refilling its free pages, or keeps failing, is thus rarely copied.
 */
const PAUSES_MS = [60_000, 600_000, 3_600_000]

export type SparseStore = {
  readonly gid: number
  readonly replica: number
  readonly disk: DiskUsage
  readonly group: GroupDisks
}

/** The stores that are worth a defragmentation, the most rewarding first. */
export function sparseStores(
  groups: Iterable<readonly [number, GroupDisks]>,
): readonly SparseStore[] {
  const stores = [...groups].flatMap(([gid, group]) =>
    group.replicas.flatMap(({ replica, disk }) =>
      disk !== null && isSparse(disk) ? { gid, replica, disk, group } : [],
    ),
  )
  return stores.sort((one, other) => other.disk.reclaimableBytes - one.disk.reclaimableBytes)
}

export function planDefrag(
  { gid, replica, disk, group }: SparseStore,
  room: Room,
  ordered: readonly OrderedDefrag[],
  wallMs: number,
): Proposal {
  const { usedBytes, reclaimableBytes } = disk
  const cause = `${bytesText(reclaimableBytes)} of the ${bytesText(usedBytes + reclaimableBytes)} in the store of ${nameAmong(room.machines, { gid, replica })} are free`
  const blocked = (why: string): Proposal => ({
    state: 'blocked',
    reason: `${cause}, but ${why}: see shardctl defrag`,
  })
  if (!hasMargin(group)) return blocked('its group has no replica to spare')
  if (!room.fitsCopyOf(disk)) return blocked('its disk lacks room for a copy')
  const own = ordered.filter(
    one => one.gid === gid && one.replica === replica && one.at > wallMs - 7 * DAY_MS,
  )
  const last = own.at(-1)
  const waitMs = last === undefined ? 0 : last.at + (PAUSES_MS[own.length - 1] ?? DAY_MS) - wallMs
  if (waitMs > 0)
    return {
      state: 'waiting',
      reason: `${cause}, and its next defragmentation is due in ${periodText(waitMs)}`,
    }
  return {
    step: { op: 'defrag', gid, replica },
    purpose: 'clean-up',
    reason: `${cause}: defragmenting it`,
  }
}

function isSparse({ usedBytes, reclaimableBytes }: DiskUsage): boolean {
  const fileBytes = usedBytes + reclaimableBytes
  return reclaimableBytes >= Math.max(RECLAIMABLE_BYTES_MIN, RECLAIMABLE_SHARE_MIN * fileBytes)
}

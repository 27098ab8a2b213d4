// Decides how much log a replica retains for lagging peers (storage/retained/).

import type { Retention } from '../../storage/retained/retained-log.ts'

const MIB = 1024 * 1024
/** Beyond this share of the store, a copy of its file is cheaper than applying the log. */
const STORE_SHARE = 1 / 2
/** A smaller store retains nothing, since its snapshot takes a moment. */
const STORE_BYTES_MIN = 2 * MIB
/** The share of the spare space that one replica takes. Others on the same disk see the rest. */
const SPARE_SHARE = 1 / 4
/** Space is spare beyond this many reserves, so the log is gone before the disk counts as low. */
const RESERVES = 3
const RESERVE_BYTES_MIN = 32 * MIB
/** Bounds the list of files, which is kept in memory. */
const RETAINED_BYTES_MAX = 64 * 1024 * MIB

export function retentionFor(disk: {
  /** The bytes of the store that are in use. */
  readonly storeBytes: number
  /** The free space, counting the retained log as free. */
  readonly freeBytes: number
  readonly reserveBytes: number
  readonly isLow: boolean
}): Retention {
  const { storeBytes, freeBytes, reserveBytes, isLow } = disk
  const spareBytes = isLow ? 0 : freeBytes - RESERVES * Math.max(reserveBytes, RESERVE_BYTES_MIN)
  return {
    wantedBytes: storeBytes < STORE_BYTES_MIN ? 0 : STORE_SHARE * storeBytes,
    roomBytes: Math.min(RETAINED_BYTES_MAX, SPARE_SHARE * Math.max(0, spareBytes)),
  }
}

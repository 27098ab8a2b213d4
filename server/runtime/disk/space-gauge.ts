// Decides from measurements whether a replica's disk counts as full. Deleted data leaves free pages
// in the store's file rather than free space in the file system, so those pages count as available.

import type { StoreSpace } from '../../storage/lmdb/lmdb-store.ts'

export type Measurement = StoreSpace & {
  /** Free space in the file system, plus the sizes of the reserve file and the retained log. */
  readonly freeBytes: number
  /** The space that is kept back for elections and deletes; 0 keeps none. */
  readonly reserveBytes: number
  /** The log or the store cannot write. */
  readonly isBlocked: boolean
}

/** A change may take twice its size in the store's B-tree, where a split leaves half-full pages. */
const EXPANSION = 2
/** Writes resume with this share of the reserve to spare, so that the state does not flap. */
const HYSTERESIS = 1 / 8

export class SpaceGauge {
  isFull = false
  /** Whether less than a second reserve is left. That space is for clients, and not for moves. */
  isTight = false
  /** Whether the disk is full or nearly full, so that the store should compact eagerly. */
  isLow = false
  /** How much can be written before the disk counts as full. */
  availableBytes = 0
  /**
   * Free pages that have proved useless, for example because they are too scattered for large
   * values.
   */
  private uselessBytes = 0
  /** Size of the store's file when writes began to depend on its free pages. */
  private baselineBytes = Number.POSITIVE_INFINITY

  update(now: Measurement): void {
    const { freeBytes, tailBytes, layerBytes, runBytes, reserveBytes } = now
    const unusedBytes = freeBytes + tailBytes
    const owedBytes = EXPANSION * (layerBytes + runBytes)
    const spareBytes = unusedBytes + this.reusable(now, unusedBytes) - owedBytes - reserveBytes
    // A flush needs room for its worst case after the store's last page, even if it then uses only
    // free pages.
    const isFlushAtRisk = EXPANSION * layerBytes > unusedBytes
    const isShort = spareBytes < (this.isFull ? HYSTERESIS * reserveBytes : 0) || isFlushAtRisk
    this.isFull = now.isBlocked || (reserveBytes > 0 && isShort)
    const wantedBytes = (this.isTight ? 1 + HYSTERESIS : 1) * reserveBytes
    this.isTight = this.isFull || (reserveBytes > 0 && spareBytes < wantedBytes)
    this.isLow = this.isFull || unusedBytes < 2 * (reserveBytes + owedBytes)
    this.availableBytes = this.isFull ? 0 : Math.max(0, spareBytes)
  }

  /**
   * Returns the bytes of free pages that the store can reuse. If its file keeps growing into the
   * reserve although it has free pages, those pages are written off as useless.
   */
  private reusable({ fileBytes, usedBytes, reserveBytes }: Measurement, unused: number): number {
    const freePageBytes = Math.max(0, fileBytes - usedBytes)
    const isInReserve = unused < reserveBytes / 2
    const isWatched = isInReserve && !this.isFull
    this.baselineBytes = isWatched ? Math.min(this.baselineBytes, fileBytes) : fileBytes
    if (fileBytes - this.baselineBytes > unused / 4) this.uselessBytes = freePageBytes
    this.uselessBytes = isInReserve ? Math.min(this.uselessBytes, freePageBytes) : 0
    return freePageBytes - this.uselessBytes
  }
}

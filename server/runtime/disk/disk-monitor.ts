// Watches a replica's disk, tells the core when it is full, and spends the reserve so that the log
// and the store can still record elections and deletes.

import { statfsSync } from 'node:fs'
import type { DiskStatus } from '../../base/backend.ts'
import type { Message } from '../../base/contract.ts'
import { isCode } from '../../credentials/secrets.ts'
import type { Log } from '../../process/log.ts'
import type { LmdbStore } from '../../storage/lmdb/lmdb-store.ts'
import { isOutOfRoom } from '../../storage/log/files.ts'
import type { Wal } from '../../storage/log/log-writer.ts'
import { growReserve, reservedBytes, shrinkReserve } from '../../storage/reserve-file.ts'
import { SpaceGauge } from './space-gauge.ts'

const MIB = 1024 * 1024
/**
 * The default, or a quarter of a smaller file system. Covers what is in flight when writes stop.
 */
const RESERVE_BYTES = 256 * MIB
/**
 * Sizes of the reserve file: full, reduced to one log segment, and reduced to what restarts need.
 */
const FILE_BYTES = { whole: 48 * MIB, segment: 17 * MIB, restarts: MIB }
/**
 * With ample free space, the file is at most this many times the size of the log, which starts
 * small.
 */
const FILE_PER_LOG = 1.5
const GROW_BYTES = 2 * MIB
/** With less free space, the disk is measured often and the reserve file is written at once. */
const AMPLE_BYTES = 2048 * MIB
const INTERVAL_MS = { ample: 2_000, scarce: 100 }
/** The reserve file waits this long after a start on an ample disk, and after a failed write. */
const GROW_DELAY_MS = 60_000
/** Unflushed changes that a blocked store may hold in memory. */
const BACKLOG_BYTES = 64 * MIB
const REPLICATION: ReadonlySet<Message['type']> = new Set(['accept', 'entries', 'snapshotChunk'])

export type DiskMonitorOptions = {
  readonly dir: string
  /** Undefined for the default. */
  readonly reserveMib: number | undefined
  readonly store: LmdbStore
  readonly wal: Wal
  readonly log: Log
  readonly flushedSlot: () => number
  readonly onChange: (isFull: boolean) => void
}

export function hasAmpleSpace(dir: string): boolean {
  const { bavail, bsize } = statfsSync(dir)
  return bavail * bsize >= AMPLE_BYTES
}

export class DiskMonitor {
  private readonly options: DiskMonitorOptions
  private readonly gauge = new SpaceGauge()
  private readonly startedAt = performance.now()
  private timer: NodeJS.Timeout | undefined
  private reserveBytes = 0
  private reclaimableBytes = 0
  private walWrites = -1
  private isExhausted = false
  private isGrowing = false
  private growAt = 0

  constructor(options: DiskMonitorOptions) {
    this.options = options
  }

  /** Measures now, and then periodically. */
  start(): void {
    let intervalMs = INTERVAL_MS.ample
    try {
      intervalMs = this.check()
    } catch (error) {
      // Open files still work without free descriptors, or when their directory was renamed.
      if (!isOutOfRoom(error) && !isCode(error, 'ENOENT')) throw error
    }
    this.timer = setTimeout(() => this.start(), intervalMs).unref()
  }

  /**
   * A replica that cannot store what it is sent drops it, like a lossy network, to bound its
   * memory.
   */
  drops({ type }: Message): boolean {
    return this.isExhausted && REPLICATION.has(type)
  }

  status(): Omit<DiskStatus, 'defrag' | 'lostWrites'> {
    const { reserveBytes, reclaimableBytes } = this
    const { isFull, availableBytes } = this.gauge
    return { isFull, availableBytes, reserveBytes, reclaimableBytes }
  }

  /** Frees the space that a copy of this size needs. Returns how many bytes are still missing. */
  makeSpaceFor(bytes: number): number {
    const { dir } = this.options
    const { bavail, bsize } = statfsSync(dir)
    const missing = bytes - bavail * bsize
    const releasable = Math.max(0, reservedBytes(dir) - FILE_BYTES.segment)
    if (missing > releasable) return missing - releasable
    if (missing > 0) shrinkReserve(dir, FILE_BYTES.segment)
    return 0
  }

  stop(): void {
    clearTimeout(this.timer)
  }

  /** Returns the time until the next check. */
  private check(): number {
    const { dir, store, reserveMib } = this.options
    const { bavail, bsize, blocks } = statfsSync(dir)
    const freeBytes = bavail * bsize
    const byDefault = Math.min(RESERVE_BYTES, Math.floor((blocks * bsize) / 4))
    this.reserveBytes = reserveMib === undefined ? byDefault : reserveMib * MIB
    const isWalBlocked = this.checkWal()
    const isBlocked = isWalBlocked || store.isFull
    this.isExhausted = isWalBlocked || (store.isFull && store.unflushedBytes > BACKLOG_BYTES)
    const hasChanged = this.measure(freeBytes + reservedBytes(dir), isBlocked)
    const hasReleased = this.adjustReserve(freeBytes, isBlocked)
    if (hasChanged || hasReleased) store.setLowOnSpace(this.gauge.isLow)
    const isAmple = freeBytes >= AMPLE_BYTES && !this.gauge.isLow
    return isAmple ? INTERVAL_MS.ample : INTERVAL_MS.scarce
  }

  /** True if the log is blocked. */
  private checkWal(): boolean {
    const { wal, flushedSlot } = this.options
    const { isFull, waiting, writes } = wal.stats()
    // Without the slots that are kept for lagging peers, two segments are enough to continue.
    if (isFull) wal.trimBelow(flushedSlot() + 1)
    const isBlocked = isFull && waiting > 0 && writes === this.walWrites
    this.walWrites = waiting > 0 ? writes : -1
    return isBlocked
  }

  /** True if the gauge has changed its state. */
  private measure(freeBytes: number, isBlocked: boolean): boolean {
    const { gauge, reserveBytes } = this
    const { store, log, onChange } = this.options
    const { isFull, isLow } = gauge
    const space = store.space()
    this.reclaimableBytes = Math.max(0, space.fileBytes - space.usedBytes)
    gauge.update({ ...space, freeBytes, reserveBytes, isBlocked })
    if (gauge.isFull === isFull) return gauge.isLow !== isLow
    onChange(gauge.isFull)
    if (gauge.isFull) {
      const text = 'the disk is full, except for its reserve: delete keys or add space'
      log('warn', text, { event: 'diskReserveReached', freeBytes, reserveBytes })
    } else log('info', 'the disk has space for writes again', { event: 'diskReserveLeft' })
    return true
  }

  /** True if space was released. */
  private adjustReserve(freeBytes: number, isBlocked: boolean): boolean {
    const { dir, store, wal } = this.options
    const now = performance.now()
    if (isBlocked) this.growAt = now + GROW_DELAY_MS
    if (freeBytes < FILE_BYTES.segment && shrinkReserve(dir, FILE_BYTES.segment)) return true
    // The space is not earmarked: it goes to the log or the store, whichever retries first.
    if (isBlocked) shrinkReserve(dir, FILE_BYTES.restarts)
    const wanted = Math.min(FILE_BYTES.whole, this.reserveBytes)
    const isAmple = freeBytes >= AMPLE_BYTES
    const needed = isAmple ? Math.min(wanted, Math.floor(FILE_PER_LOG * wal.stats().bytes)) : wanted
    const missing = needed - reservedBytes(dir)
    if (missing <= 0) return shrinkReserve(dir, wanted)
    const isDue = !isAmple || now >= this.startedAt + GROW_DELAY_MS
    const isIdle = !this.isGrowing && store.defragmentedBytes === null && now >= this.growAt
    if (isDue && isIdle && freeBytes > 2 * FILE_BYTES.segment) {
      void this.grow(Math.min(missing, GROW_BYTES))
    }
    return false
  }

  private async grow(bytes: number): Promise<void> {
    this.isGrowing = true
    try {
      await growReserve(this.options.dir, bytes)
    } catch (error) {
      if (!isOutOfRoom(error)) throw error
      this.growAt = performance.now() + GROW_DELAY_MS
    }
    this.isGrowing = false
  }
}

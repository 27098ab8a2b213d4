// Watches a replica's disk and tells the core when it is full, which means that only the reserve is
// left. The reserve is space kept back so that the log and the store can still record elections and
// deletes. Part of it is held in a reserve file, which is shrunk when that space is needed.

import { statfsSync } from 'node:fs'
import { bytesText } from '../../base/bytes-text.ts'
import type { DiskLevel, Message } from '../../base/contract.ts'
import { MIB } from '../../base/size.ts'
import type { DiskStatus } from '../../base/status.ts'
import { isSystemError } from '../../credentials/secrets.ts'
import { every } from '../../process/aligned-timer.ts'
import { describe } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import type { LmdbStore } from '../../storage/lmdb/lmdb-store.ts'
import { isOutOfRoom } from '../../storage/log/files.ts'
import type { Wal } from '../../storage/log/log-writer.ts'
import { checkPinned } from '../../storage/pinned-folder.ts'
import { growReserve, reservedBytes, shrinkReserve } from '../../storage/reserve-file.ts'
import type { DiskRetainedLog } from '../../storage/retained/retained-log.ts'
import { retentionFor } from './retention.ts'
import { SpaceGauge } from './space-gauge.ts'

/**
 * The default reserve, which covers the writes in flight when new ones stop. On a small file system
 * the default is a quarter of its size instead.
 */
const RESERVE_BYTES = 256 * MIB
/**
 * Sizes of the reserve file: full, reduced to one log segment, and reduced to what restarts need.
 */
const FILE_BYTES = { whole: 48 * MIB, segment: 17 * MIB, restarts: MIB }
/**
 * While free space is ample, the reserve file grows only to this multiple of the log's size, so
 * that a new replica takes little space.
 */
const FILE_PER_LOG = 1.5
const GROW_BYTES = 2 * MIB
/**
 * Free space from this size on is ample. With less, the disk is measured often and the reserve file
 * is written at once.
 */
const AMPLE_BYTES = 2048 * MIB
const INTERVAL_MS = { ample: 2_000, scarce: 100 }
/**
 * How long growing the reserve file is delayed after a start with ample space, and after a failed
 * write.
 */
const GROW_DELAY_MS = 60_000
/** How many bytes of unflushed changes a store that cannot write may hold in memory. */
const BACKLOG_BYTES = 64 * MIB
const REPLICATION: ReadonlySet<Message['type']> = new Set(['accept', 'entries', 'snapshotChunk'])

export type DiskMonitorOptions = {
  readonly dir: string
  /** The size of the reserve from --disk-reserve; undefined for the default. */
  readonly reserveMib: number | undefined
  readonly store: LmdbStore
  readonly wal: Wal
  readonly retained: Pick<DiskRetainedLog, 'bytes' | 'limit' | 'clear'>
  readonly log: Log
  readonly flushedSlot: () => number
  readonly onChange: (level: DiskLevel) => void
}

export function hasAmpleSpace(dir: string): boolean {
  const { bavail, bsize } = statfsSync(dir)
  return bavail * bsize >= AMPLE_BYTES
}

/** Names a reserve that no deletion can satisfy. The replica still starts, and serves reads. */
export function checkReserve(dir: string, reserveMib: number | undefined, log: Log): void {
  if (reserveMib === undefined) return
  const { blocks, bsize } = statfsSync(dir)
  const [reserveBytes, diskBytes] = [reserveMib * MIB, blocks * bsize]
  if (reserveBytes < diskBytes) return
  const text =
    `the reserve (SHARDGLASS_DISK_RESERVE) is ${bytesText(reserveBytes)}, but the whole disk has ` +
    `${bytesText(diskBytes)}, so it counts as full: a number without a unit is in MiB`
  log('error', text, { event: 'diskReserveImpossible', reserveBytes, diskBytes })
}

export class DiskMonitor {
  private readonly options: DiskMonitorOptions
  private readonly gauge = new SpaceGauge()
  private readonly startedAt = performance.now()
  private checks: { readonly intervalMs: number; stop(): void } | null = null
  private reserveBytes = 0
  private reclaimableBytes = 0
  /** The log's write count at the last check, or -1 if no record was waiting then. */
  private walWrites = -1
  /** The replica can neither write nor buffer more, so it drops replication messages. */
  private isExhausted = false
  private isGrowing = false
  /** Whether the last check has failed. */
  private isFailing = false
  /** The earliest time at which the reserve file may grow again. */
  private growAt = 0

  constructor(options: DiskMonitorOptions) {
    this.options = options
  }

  /** Measures now, and then periodically. */
  start(): void {
    // A node that has started on a mount point ends, and its next start finds the volume.
    checkPinned(this.options.dir)
    let intervalMs = INTERVAL_MS.ample
    try {
      intervalMs = this.check()
      this.isFailing = false
    } catch (error) {
      // Open files still work without free descriptors, or when their directory was renamed. The
      // replica's own writes find a disk that has failed.
      if (!isSystemError(error) && !isOutOfRoom(error)) throw error
      if (!this.isFailing)
        this.options.log('warn', 'cannot check the free space', { error: describe(error) })
      this.isFailing = true
    }
    if (this.checks?.intervalMs === intervalMs) return
    this.stop()
    this.checks = { intervalMs, stop: every(intervalMs, () => this.start()) }
  }

  /**
   * Whether to drop an incoming message. A replica that cannot store replicated data drops it, as a
   * lossy network would, to bound its memory.
   */
  drops({ type }: Message): boolean {
    return this.isExhausted && REPLICATION.has(type)
  }

  status(): Omit<DiskStatus, 'defrag' | 'lostWrites'> {
    const { reserveBytes, reclaimableBytes } = this
    const { isFull, isTight, availableBytes } = this.gauge
    return { isFull, isTight, availableBytes, reserveBytes, reclaimableBytes }
  }

  /** Frees the space that a copy of this size needs. Returns how many bytes are still missing. */
  makeSpaceFor(bytes: number): number {
    const { dir, retained } = this.options
    const { bavail, bsize } = statfsSync(dir)
    const missing = bytes - bavail * bsize - retained.bytes
    const releasable = Math.max(0, reservedBytes(dir) - FILE_BYTES.segment)
    if (missing > releasable) return missing - releasable
    if (bytes > bavail * bsize) void retained.clear()
    if (missing > 0) shrinkReserve(dir, FILE_BYTES.segment)
    return 0
  }

  stop(): void {
    this.checks?.stop()
    this.checks = null
  }

  /** Returns the time until the next check. */
  private check(): number {
    const { dir, store, retained, reserveMib } = this.options
    const { bavail, bsize, blocks } = statfsSync(dir)
    const freeBytes = bavail * bsize
    const byDefault = Math.min(RESERVE_BYTES, Math.floor((blocks * bsize) / 4))
    this.reserveBytes = reserveMib === undefined ? byDefault : reserveMib * MIB
    const isWalBlocked = this.checkWal()
    const isBlocked = isWalBlocked || store.isFull
    this.isExhausted = isWalBlocked || (store.isFull && store.unflushedBytes > BACKLOG_BYTES)
    const hasChanged = this.measure(freeBytes + reservedBytes(dir) + retained.bytes, isBlocked)
    const hasReleased = this.adjustReserve(freeBytes, isBlocked)
    if (hasChanged || hasReleased) store.setLowOnSpace(this.gauge.isLow)
    const isAmple = freeBytes >= AMPLE_BYTES && !this.gauge.isLow
    return isAmple ? INTERVAL_MS.ample : INTERVAL_MS.scarce
  }

  /**
   * Trims the log if it is out of space. Returns whether the log is blocked: it has written nothing
   * since the last check although records are waiting.
   */
  private checkWal(): boolean {
    const { wal, flushedSlot } = this.options
    const { isFull, waiting, writes } = wal.stats()
    // Drop the slots that are kept only for lagging peers. Two segments then suffice to continue.
    if (isFull) wal.trimBelow(flushedSlot() + 1)
    const isBlocked = isFull && waiting > 0 && writes === this.walWrites
    this.walWrites = waiting > 0 ? writes : -1
    return isBlocked
  }

  /** Updates the gauge and the retention, and reports the level. Returns whether the gauge changed. */
  private measure(freeBytes: number, isBlocked: boolean): boolean {
    const { gauge, reserveBytes } = this
    const { store, retained, log, onChange } = this.options
    const { isFull, isTight, isLow } = gauge
    const space = store.space()
    this.reclaimableBytes = Math.max(0, space.fileBytes - space.usedBytes)
    gauge.update({ ...space, freeBytes, reserveBytes, isBlocked })
    const storeBytes = space.usedBytes
    retained.limit(retentionFor({ storeBytes, freeBytes, reserveBytes, isLow: gauge.isLow }))
    if (gauge.isFull !== isFull || gauge.isTight !== isTight)
      onChange({ isFull: gauge.isFull, isTight: gauge.isTight })
    if (gauge.isFull === isFull) return gauge.isLow !== isLow
    if (gauge.isFull) {
      const text = 'the disk is full, except for its reserve: delete keys or add space'
      log('warn', text, { event: 'diskReserveReached', freeBytes, reserveBytes })
    } else log('info', 'the disk has space for writes again', { event: 'diskReserveLeft' })
    return true
  }

  /** Shrinks or grows the reserve file. Returns true if it released space. */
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
      // The replica works without a reserve, and its own writes find a disk that has failed.
      if (!isOutOfRoom(error))
        this.options.log('warn', 'cannot grow the reserve file', { error: describe(error) })
      this.growAt = performance.now() + GROW_DELAY_MS
    }
    this.isGrowing = false
  }
}

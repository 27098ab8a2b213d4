// Counts the disk writes of the log and the store, in plain numbers.

import { statfsSync } from 'node:fs'
import type { Message } from '../../base/contract.ts'
import { Histogram, LATENCY_SECONDS } from '../../base/histogram.ts'
import type { WalWrite } from '../../storage/log/log-writer.ts'
import { RecentSyncs } from './recent-syncs.ts'

export type DiskSpace = { readonly freeBytes: number; readonly sizeBytes: number }

/** How long the disk's free space is cached, so that one scrape makes one system call. */
const SPACE_CACHE_MS = 500

export class StorageMetrics {
  /** The data directory; null with storage in memory. */
  folder: string | null = null
  /**
   * Returns when the newest diverged store in the data directory was set aside, in ms since 1970;
   * null if there is none.
   */
  quarantinedAt: () => number | null = () => null
  readonly syncs = new Histogram(LATENCY_SECONDS)
  readonly recentSyncs = new RecentSyncs()
  syncedBytes = 0
  syncedRecords = 0
  /** The durations of requested flushes, from the request until the store is durable. */
  readonly flushes = new Histogram(LATENCY_SECONDS)
  /** The durations of single store flushes (*rounds*), whatever triggered them. */
  readonly rounds = new Histogram(LATENCY_SECONDS)
  roundBytes = 0
  /** The store flushes that failed because the disk was full. */
  fullRounds = 0
  /** The retained log; null with storage in memory. */
  retained: { readonly bytes: number; readonly slots: number } | null = null
  /** The bytes that have arrived for catching up, whether or not they were used. */
  readonly fetchedBytes = { log: 0, snapshot: 0, copy: 0 }
  private held: { readonly space: DiskSpace; readonly untilMs: number } | null = null

  onWrite({ ms, records, bytes }: WalWrite): void {
    this.syncs.add(ms / 1000)
    this.recentSyncs.add(ms, performance.now())
    this.syncedRecords += records
    this.syncedBytes += bytes
  }

  onRound({ ms, bytes }: { readonly ms: number; readonly bytes: number }): void {
    this.rounds.add(ms / 1000)
    this.roundBytes += bytes
  }

  onMessage(message: Message): void {
    if (message.type === 'entries') {
      for (const { value } of message.entries) this.fetchedBytes.log += value.length
    } else if (message.type === 'snapshotChunk') {
      this.fetchedBytes.snapshot += message.packed?.length ?? 0
      for (const [key, value] of message.entries)
        this.fetchedBytes.snapshot += key.length + value.length
    }
  }

  readonly onCopied = (bytes: number): void => {
    this.fetchedBytes.copy += bytes
  }

  onFull(): void {
    this.fullRounds += 1
  }

  /** The space on the data directory's disk that is available to unprivileged processes. */
  space(): DiskSpace | null {
    if (this.folder === null) return null
    const nowMs = performance.now()
    if (this.held !== null && nowMs < this.held.untilMs) return this.held.space
    const { bsize, bavail, blocks } = statfsSync(this.folder)
    const space = { freeBytes: bavail * bsize, sizeBytes: blocks * bsize }
    this.held = { space, untilMs: nowMs + SPACE_CACHE_MS }
    return space
  }

  /** Runs the flush and records its duration. */
  async timed(flush: () => Promise<void>): Promise<void> {
    const startedMs = performance.now()
    await flush()
    this.flushes.add((performance.now() - startedMs) / 1000)
  }
}

// Continuous backup into a folder (folder.ts). A chain gets a file for each cut. From time to time a new chain begins
// with a full scan, and the old one goes on until that has its first cut, so no moment is left uncovered.

import { rmdir } from 'node:fs/promises'
import { Capture, type CaptureOptions, type TakenCut } from './capture/capture.ts'
import { CaptureError, type Port } from './capture/port.ts'
import type { Written } from './file-writer.ts'
import { ChainWriter, pruneFolder } from './folder.ts'
import type { Origin } from './records.ts'

/** Without changes, a cut only shows that the backup is alive. */
const IDLE_CUT_MS = 60_000
const PRUNE_EVERY_MS = 60_000
const RETRY_MS = 1_000

export type FinishedFile = {
  readonly cut: TakenCut
  readonly written: Written
  readonly isFull: boolean
}

export type ContinuousOptions = Omit<CaptureOptions, 'port' | 'write'> & {
  readonly folder: string
  readonly origin: Origin
  /** Public age keys to encrypt to. */
  readonly recipients?: readonly string[]
  readonly cutEveryMs: number
  readonly fullEveryMs: number
  readonly keepMs: number
  readonly signal: AbortSignal
  readonly portWith: (signal: AbortSignal) => Port
  readonly onScan: (capture: Capture) => void
  readonly onFile: (file: FinishedFile) => void
  /** The backup goes on trying. */
  readonly onObstacle: (error: CaptureError) => void
}

/** Runs until the signal. Rejects if files cannot be written, or if not even the first cut can be made. */
export async function backUpContinuously(options: ContinuousOptions): Promise<void> {
  const chains = new Chains(options)
  options.signal.addEventListener('abort', () => chains.stopAllBut(null), { once: true })
  await chains.run()
}

class Chains {
  private readonly options: ContinuousOptions
  private readonly running = new Map<AbortController, Promise<void>>()
  private readonly failures: unknown[] = []
  private hasCut = false
  private pruneAt = 0
  private pruning: Promise<void> | null = null

  constructor(options: ContinuousOptions) {
    this.options = options
  }

  async run(): Promise<void> {
    this.start()
    // The iterator also yields the chains that start meanwhile.
    for (const ended of this.running.values()) await ended
    await this.pruning
    if (this.failures.length > 0) throw this.failures[0]
  }

  stopAllBut(kept: AbortSignal | null): void {
    for (const stop of this.running.keys()) if (stop.signal !== kept) stop.abort()
  }

  private fail(error: unknown): void {
    this.failures.push(error)
    this.stopAllBut(null)
  }

  private start(): void {
    if (this.options.signal.aborted) return
    const stop = new AbortController()
    const ended = this.writeChain(stop.signal)
      .catch(error => (stop.signal.aborted ? undefined : this.fail(error)))
      .finally(() => this.running.delete(stop))
    this.running.set(stop, ended)
  }

  private async writeChain(signal: AbortSignal): Promise<void> {
    const { folder, origin, fullEveryMs, onScan, onFile } = this.options
    const port = this.options.portWith(signal)
    const chain = new ChainWriter(folder, origin, this.options.recipients)
    let successorAt = port.now() + fullEveryMs
    let isFull = true
    let file = await chain.next()
    const write: CaptureOptions['write'] = records => {
      if (isFull) onScan(capture)
      return file.write(records)
    }
    const capture: Capture = new Capture({ ...this.options, port, write })
    try {
      for (;;) {
        const cut = await this.nextCut(capture)
        onFile({ cut, written: await file.finish(cut), isFull })
        if (isFull) this.stopAllBut(signal)
        if (isFull || port.now() >= this.pruneAt) this.prune(port)
        isFull = false
        this.hasCut = true
        file = await chain.next()
        const idleCutAt = port.now() + IDLE_CUT_MS
        do await capture.follow(this.options.cutEveryMs)
        while (!capture.hasChanges && port.now() < Math.min(idleCutAt, successorAt))
        signal.throwIfAborted()
        if (port.now() < successorAt) continue
        successorAt = Number.POSITIVE_INFINITY
        this.start()
      }
    } finally {
      await file.abort()
      // Fails if a file was completed after all, which then stays.
      if (isFull) await Promise.allSettled([rmdir(chain.path)])
    }
  }

  private async nextCut(capture: Capture): Promise<TakenCut> {
    for (;;) {
      try {
        return await capture.cut()
      } catch (error) {
        if (!(error instanceof CaptureError && this.hasCut)) throw error
        this.options.onObstacle(error)
        await capture.follow(RETRY_MS)
      }
    }
  }

  /** Beside the cuts: a chain may have tens of thousands of files. */
  private prune(port: Port): void {
    const { folder, keepMs } = this.options
    this.pruneAt = port.now() + PRUNE_EVERY_MS
    this.pruning ??= pruneFolder(folder, port.wallMs() - keepMs).then(
      () => {
        this.pruning = null
      },
      error => this.fail(error),
    )
  }
}

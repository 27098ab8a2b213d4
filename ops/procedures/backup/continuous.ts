// Continuous backup into a folder (folder.ts). A chain gets a file for each cut. From time to time
// a new chain begins with a full scan, and the old chain continues until the new one has its first
// cut, so no moment is left uncovered. A chain belongs to one cluster: if another appears at the
// same addresses, the chain ends and that cluster gets its own.
//
// A failure ends as little as it can. A step that may succeed later is repeated, and the chain
// continues. A chain that cannot be written is replaced by a new one. If that fails too, and no
// other chain is left, the backup ends only before its first cut, or at a bucket's refusal.

import { NO_TOKENS, type TokenList } from '../../../server/base/tokens.ts'
import { isCode, isSystemError } from '../../../server/credentials/secrets.ts'
import { Capture, type CaptureOptions, type TakenCut } from './capture/capture.ts'
import { CaptureError, ClusterReplaced, type Port } from './capture/port.ts'
import { ChainWriter, chainsIn } from './folder.ts'
import type { SavedJob } from './frames.ts'
import { Housekeeping, type HousekeepingOptions, pauseMsAfter } from './housekeeping.ts'
import { inspectChains } from './inspection.ts'
import { clusterText, isStill } from './origin.ts'
import type { Origin } from './records.ts'
import { BucketError } from './s3/bucket-error.ts'
import { type Settings, storedKeep } from './settings.ts'
import type { Retry } from './sink.ts'
import { Contents, type Description, type FinishedFile, type SourceCluster } from './source.ts'
import { BackupVolume } from './storage/backup-volume.ts'
import { FILE_SYSTEM } from './storage/file-system.ts'
import { storageOf } from './storage/location.ts'
import type { Storage } from './storage/storage.ts'

/** The interval between cuts while nothing changes. Such cuts only show that the backup runs. */
const IDLE_CUT_MS = 60_000
const RETRY_MS = 1_000
/** The pause between chains that fail before their first cut doubles up to this. */
const RESTART_MS_MAX = 60_000
/** Far below the minute after which an unused journal is freed. */
const KEEP_JOURNALS_MS = 10_000
/** The last cut waits this long for the tokens: the shardmasters may have been stopped first. */
const LAST_TOKENS_MS = 2_000
/**
 * A warning is given if the folder's last cut is ahead of the cluster's clock by more than this.
 */
const AHEAD_MS = 60_000

export type ContinuousOptions = Omit<CaptureOptions, 'port' | 'write' | 'config'> &
  HousekeepingOptions &
  Settings & {
    readonly cluster: SourceCluster
    /** The jobs with a deadline, among them this one. Never rejects. */
    readonly savedJobs: (signal: AbortSignal) => Promise<readonly SavedJob[]>
    readonly cutEveryMs: number
    readonly fullEveryMs: number
    /** When aborted, the backup makes one more cut and then ends. */
    readonly finishing: AbortSignal
    readonly portWith: (signal: AbortSignal) => Port
    readonly onScan: (capture: Capture) => void
    /** `isHousekeepingFailing`: whether pruning or the next full backup failed at its last attempt. */
    readonly onFile: (file: FinishedFile, isHousekeepingFailing: boolean) => void
    /** Reports a temporary failure, after which the backup keeps trying. */
    readonly onObstacle: (error: Error) => void
  }

/**
 * Resolves to whether the newest cut was begun after `finishing`. Rejects if no chain can be
 * written, or if the cluster does not even allow the first scan to begin.
 */
export async function backUpContinuously(options: ContinuousOptions): Promise<boolean> {
  const chains = new Chains(options)
  options.signal.addEventListener('abort', () => chains.stopAllBut(null), { once: true })
  options.finishing.addEventListener('abort', () => chains.stopScans(), { once: true })
  return chains.run()
}

/** One chain that is being written. */
type Run = Description & {
  readonly port: Port
  readonly signal: AbortSignal
  readonly contents: Contents
  /** Whether its full backup is stored. */
  hasCut: boolean
  /** Whether its unfinished file could not be deleted. */
  hasStuckFile?: boolean
}

type LastCut = { readonly origin: Origin; readonly at: number; readonly tokens: TokenList }

class Chains {
  private readonly options: ContinuousOptions
  private readonly storage: Storage
  private readonly volume: BackupVolume | null
  private readonly running = new Map<AbortController, Promise<void>>()
  private readonly failures: unknown[] = []
  /** The abort signal, and thus the identity, of the chain with the newest finished full scan. */
  private scanned: AbortSignal | null = null
  /** That of the chain whose cuts can be restored, while there is one. */
  private current: AbortSignal | null = null
  private lastCut: LastCut | null = null
  /** Whether an exit would lose a chain or a scan. Until then, a cluster that is down ends the backup. */
  private hasProgress = false
  private hasFinalCut = false
  private readonly housekeeping: Housekeeping
  /** When the current chain starts its successor; infinite while that is scanning. */
  private successorAt = Number.POSITIVE_INFINITY
  /** The successors in a row that have failed. */
  private successorFailures = 0
  /** The chains in a row that have failed before their first cut, with no other chain left. */
  private restarts = 0

  constructor(options: ContinuousOptions) {
    this.options = options
    this.storage = storageOf(options.folder)
    this.volume = this.storage === FILE_SYSTEM ? new BackupVolume(options.folder) : null
    this.housekeeping = new Housekeeping(options)
  }

  async run(): Promise<boolean> {
    await this.housekeeping.prepareFolder()
    this.start()
    // The iterator also yields the chains that start meanwhile.
    for (const ended of this.running.values()) await ended
    await this.housekeeping.settle()
    if (this.failures.length > 0) throw this.failures[0]
    return this.hasFinalCut
  }

  stopAllBut(kept: AbortSignal | null): void {
    for (const stop of this.running.keys()) if (stop.signal !== kept) stop.abort()
  }

  /** Stops the chains that are still in their full scan, which could delay the exit by hours. */
  stopScans(): void {
    this.stopAllBut(this.scanned)
  }

  private fail(error: unknown): void {
    this.failures.push(error)
    this.stopAllBut(null)
  }

  private start(): void {
    const { signal, finishing } = this.options
    if (signal.aborted || finishing.aborted || this.failures.length > 0) return
    const stop = new AbortController()
    const ended = this.runChain(stop.signal)
      .catch(error => (stop.signal.aborted ? undefined : this.fail(error)))
      .finally(() => {
        stop.abort()
        this.running.delete(stop)
      })
    this.running.set(stop, ended)
  }

  private async runChain(signal: AbortSignal): Promise<void> {
    const port = this.options.portWith(signal)
    const description = await this.describe(port, signal)
    // Prune before the first write, because outdated chains may be what fills the disk.
    await this.housekeeping.prune(description.origin, port)
    const run = { ...description, port, signal, contents: new Contents(), hasCut: false }
    try {
      await this.writeChain(run)
    } catch (error) {
      if (signal.aborted) return
      const isReplaced = error instanceof ClusterReplaced
      if (!(isReplaced || isStorageError(error))) throw error
      if (!isReplaced && !run.hasCut) {
        const hasOlder = this.current !== null && !this.current.aborted
        return await (hasOlder ? this.postponeSuccessor(run, error) : this.restart(run, error))
      }
      if (this.current === signal) this.current = null
      this.options.onWarning(`${error.message}: a new chain begins, and the earlier ones stay`)
      await port.sleep(RETRY_MS)
      const isAlone = [...this.running.keys()].every(
        stop => stop.signal === signal || stop.signal.aborted,
      )
      if (isReplaced || isAlone) this.start()
    }
  }

  /** The only chain has failed before its first cut. Throws its error if a setting may be wrong. */
  private async restart({ port, hasStuckFile }: Run, error: Error): Promise<void> {
    // A file that was made immutable while it was written says nothing about the next one.
    const mayPass = this.lastCut !== null || (hasStuckFile && this.restarts === 0)
    if (!mayPass || !isSystemError(error)) throw error
    this.scanned = null
    // Without the path, which differs each time, the obstacle is reported once.
    const cause = error.message.replace(/ '.*'$/, '')
    this.options.onObstacle(new Error(`cannot write to ${this.options.folder}: ${cause}`))
    await port.sleep(Math.min(RESTART_MS_MAX, RETRY_MS * 2 ** this.restarts++))
    this.start()
  }

  /** A chain has failed before its first cut, and an older one continues. */
  private postponeSuccessor({ port }: Run, error: Error): void {
    this.scanned = this.current
    this.successorFailures += 1
    const pauseMs = Math.min(this.options.fullEveryMs, pauseMsAfter(this.successorFailures))
    this.successorAt = port.now() + pauseMs
    this.options.onWarning(`the next full backup has failed, but cuts continue: ${error.message}`)
  }

  /**
   * Repeats a step of the storage for as long as it takes. Until its first cut, a chain waits only
   * for an outage: it must not hide a wrong setting, or keep the room that the current chain needs.
   */
  private retrier(run: Run): Retry {
    const { origin, port, signal } = run
    return async step => {
      for (;;) {
        const unmounted = await this.volume?.outage()
        if (unmounted) {
          this.options.onObstacle(unmounted)
          await port.sleep(RETRY_MS)
          continue
        }
        try {
          return await step()
        } catch (error) {
          if (await this.volume?.outage()) continue
          const isOutage = isCode(error, 'bucket-unavailable')
          const mayWait = isOutage || (run.hasCut && this.storage.mayPass(error))
          if (!mayWait || signal.aborted || !(error instanceof Error)) throw error
          this.options.onObstacle(error)
          if (!isOutage) this.housekeeping.pruneIfDue(origin, port)
          await port.sleep(RETRY_MS)
        }
      }
    }
  }

  private async writeChain(run: Run): Promise<void> {
    const { origin, config, port, signal, contents } = run
    const { folder, recipients, keepMs, savedJobs, fullEveryMs, finishing, onScan, onFile } =
      this.options
    contents.addTokens(this.lastCutOf(origin)?.tokens ?? NO_TOKENS)
    const retry = this.retrier(run)
    // Each cut is dated after those before it, whatever the clocks do, or a restore would prefer an
    // older one.
    const inFolder = await this.housekeeping.attempt("the folder's last cut is unknown", () =>
      retry(() => this.lastCutInFolder(run)),
    )
    signal.throwIfAborted()
    let floor = Math.max(inFolder ?? 0, this.lastCutOf(origin)?.at ?? 0)
    const details = { recipients, keepMs: storedKeep(keepMs), jobs: await savedJobs(signal) }
    signal.throwIfAborted()
    const chain = new ChainWriter(folder, origin, { ...details, at: port.wallMs(), retry })
    const successorAt = port.now() + fullEveryMs
    let file = await chain.next()
    await this.volume?.remember(chain.path)
    const confirm = this.confirmation(run)
    const write: CaptureOptions['write'] = async records => {
      if (!run.hasCut) onScan(capture)
      this.hasProgress ||= capture.counts.scannedKeys > 0
      await Promise.all([contents.write(file, records), confirm(capture.restarts)])
    }
    const capture: Capture = new Capture({ ...this.options, config, port, write })
    const refreshTokens = this.tokenReader(run)
    void keepJournals(capture, port)
    try {
      for (;;) {
        const isFull = !run.hasCut
        const isFinal = finishing.aborted
        if (isFinal) await Promise.race([refreshTokens(true), port.sleep(LAST_TOKENS_MS)])
        const taken = await this.nextCut(capture)
        if (isFull && !signal.aborted) this.scanned = signal
        if (isFull) await refreshTokens(true)
        const cut = { ...taken, at: Math.max(taken.at, floor + 1) }
        const written = await contents.finish(file, cut)
        run.hasCut = true
        this.hasProgress = true
        if (isFull && !signal.aborted) this.takeOver(signal, successorAt)
        const isFailing = this.housekeeping.isPruningFailing || this.successorFailures > 0
        onFile({ origin, cut, written, isFull }, isFailing)
        floor = Math.max(cut.at, this.lastCutOf(origin)?.at ?? 0)
        this.lastCut = { origin, at: floor, tokens: contents.tokens }
        this.hasFinalCut ||= isFinal
        if (isFinal) return
        if (isFull) void this.housekeeping.prune(origin, port)
        else this.housekeeping.pruneIfDue(origin, port)
        await this.volume?.remember(chain.path)
        file = await chain.next()
        const idleUntil = port.now() + IDLE_CUT_MS
        const isIdle = () => !capture.hasChanges && !contents.hasNewTokens && !finishing.aborted
        do {
          void refreshTokens(false)
          await capture.follow(this.options.cutEveryMs, finishing)
        } while (isIdle() && port.now() < Math.min(idleUntil, this.successorAt))
        signal.throwIfAborted()
        await this.startSuccessorIfDue(chain, run)
      }
    } finally {
      const ended = await this.housekeeping.attempt('an unfinished file stays', () => file.abort())
      run.hasStuckFile = ended === null
      await chain.close()
    }
  }

  /** Makes this chain the only one, now that its full backup is stored. */
  private takeOver(signal: AbortSignal, successorAt: number): void {
    this.current = signal
    this.successorAt = successorAt
    this.successorFailures = 0
    this.restarts = 0
    this.stopAllBut(signal)
  }

  private async startSuccessorIfDue(chain: ChainWriter, { port, signal }: Run): Promise<void> {
    if (!Number.isFinite(this.successorAt)) return
    const isMissing = await this.housekeeping.attempt('the full backup cannot be checked', () =>
      chain.hasLostFullBackup(),
    )
    const isBroken = isMissing && !(await this.volume?.outage())
    signal.throwIfAborted()
    if (isBroken)
      this.options.onWarning(`the full backup of ${chain.path} is gone: a new chain begins`)
    else if (port.now() < this.successorAt) return
    this.successorAt = Number.POSITIVE_INFINITY
    // A chain without its full backup restores nothing, so it is no reason to outlive its successor.
    if (isBroken) this.current = null
    this.start()
  }

  private async nextCut(capture: Capture): Promise<TakenCut> {
    for (;;) {
      try {
        return await capture.cut()
      } catch (error) {
        if (!(error instanceof CaptureError && this.hasProgress)) throw error
        this.options.onObstacle(error)
        await capture.follow(RETRY_MS)
      }
    }
  }

  private async describe(port: Port, signal: AbortSignal): Promise<Description> {
    for (;;) {
      try {
        return await this.options.cluster.describe(signal)
      } catch (error) {
        if (!(error instanceof CaptureError && this.hasProgress)) throw error
        this.options.onObstacle(error)
        await port.sleep(RETRY_MS)
      }
    }
  }

  /**
   * Detects a replaced cluster. Another cluster's groups have other logs, so the capture restarts
   * on them. The returned function takes the count of those restarts, and rejects unless the
   * shardmasters have confirmed the cluster after the last one.
   */
  private confirmation({ origin, port, signal }: Run): (restarts: number) => Promise<void> {
    let latest = { restarts: 0, confirmed: Promise.resolve() }
    const confirm = async (): Promise<void> => {
      const { origin: now } = await this.describe(port, signal)
      if (!isStill(origin, now)) {
        throw new ClusterReplaced(
          `the cluster is now ${clusterText(now)}, not ${clusterText(origin)}`,
        )
      }
      if (now.restoredFrom !== origin.restoredFrom) {
        throw new ClusterReplaced(`the cluster was restored from ${now.restoredFrom}`)
      }
    }
    return restarts => {
      if (restarts !== latest.restarts) latest = { restarts, confirmed: confirm() }
      return latest.confirmed
    }
  }

  /**
   * Returns a function that refreshes the tokens. That function never rejects, so cuts continue
   * while the shardmasters are down. With `isFresh`, it does not reuse a request in flight.
   */
  private tokenReader({ origin, signal, contents }: Run): (isFresh: boolean) => Promise<void> {
    let pending: Promise<void> | null = null
    let isFailing = false
    const read = async (): Promise<void> => {
      try {
        contents.addTokens(await this.options.cluster.tokens(origin, signal))
        isFailing = false
      } catch (error) {
        const cause = error instanceof Error ? error.message : error
        if (!isFailing && !signal.aborted)
          this.options.onWarning(`changes of tokens are not backed up for now: ${cause}`)
        isFailing = true
      }
      pending = null
    }
    return isFresh => {
      if (isFresh || pending === null) pending = read()
      return pending
    }
  }

  /** The last cut that this process has written, if it belongs to this cluster. */
  private lastCutOf(origin: Origin): LastCut | null {
    const { lastCut } = this
    return lastCut !== null && isStill(lastCut.origin, origin) ? lastCut : null
  }

  /**
   * The time of the folder's last cut of this cluster, or of the one that it was restored from.
   * Ignores chains without an identity, whose times may come from a local clock.
   */
  private async lastCutInFolder({ origin, port }: Run): Promise<number> {
    const { folder, onWarning } = this.options
    const ids = [origin.identity?.id, origin.restoredFrom]
    const chains = (await this.storage.isFolder(folder))
      ? await inspectChains(await chainsIn(folder))
      : []
    const own = chains.filter(
      chain => chain.origin?.identity && ids.includes(chain.origin.identity.id),
    )
    const last = own.sort((one, other) => one.lastAt - other.lastAt).at(-1)
    if (last === undefined) return 0
    if (last.lastAt > port.wallMs() + AHEAD_MS) {
      const at = new Date(last.lastAt).toISOString()
      onWarning(
        `${last.path} ends at ${at}, ahead of the cluster's clock: new cuts are dated after it`,
      )
    }
    return last.lastAt
  }
}

/** Runs until the port's chain ends. A refused token is left for the chain's next request. */
async function keepJournals(capture: Capture, port: Port): Promise<void> {
  const keep = async (): Promise<never> => {
    for (;;) {
      await port.sleep(KEEP_JOURNALS_MS)
      await capture.keepJournals()
    }
  }
  await Promise.allSettled([keep()])
}

function isStorageError(error: unknown): error is Error {
  return error instanceof BucketError || isSystemError(error)
}

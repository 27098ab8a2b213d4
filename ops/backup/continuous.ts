// Continuous backup into a folder (folder.ts). A chain gets a file for each cut. From time to time
// a new chain begins with a full scan, and the old chain continues until the new one has its first
// cut, so no moment is left uncovered. A chain belongs to one cluster: if another appears at the
// same addresses, the chain ends and that cluster gets its own.

import { NO_TOKENS, type TokenList } from '../../server/base/tokens.ts'
import { isCode } from '../../server/credentials/secrets.ts'
import { Capture, type CaptureOptions, type TakenCut } from './capture/capture.ts'
import { CaptureError, ClusterReplaced, type Port } from './capture/port.ts'
import { ChainWriter, chainsIn } from './folder.ts'
import { inspectChains, isEncrypted, type KnownChain } from './inspection.ts'
import { clusterText, isStill } from './origin.ts'
import { isBeingWritten, pruneFolder, removeAbandonedFiles } from './pruning.ts'
import type { Origin } from './records.ts'
import { Contents, type Description, type FinishedFile, type SourceCluster } from './source.ts'
import { storageOf } from './storage/location.ts'
import type { Storage } from './storage/storage.ts'

/** The interval between cuts while nothing changes. Such cuts only show that the backup runs. */
const IDLE_CUT_MS = 60_000
const RETRY_MS = 1_000
/** The last cut waits this long for the tokens: the shardmasters may have been stopped first. */
const LAST_TOKENS_MS = 2_000
/**
 * A warning is given if the folder's last cut is ahead of the cluster's clock by more than this.
 */
const AHEAD_MS = 60_000

export type ContinuousOptions = Omit<CaptureOptions, 'port' | 'write' | 'config'> & {
  readonly folder: string
  readonly cluster: SourceCluster
  /** Public age keys to encrypt to. */
  readonly recipients?: readonly string[]
  readonly cutEveryMs: number
  readonly fullEveryMs: number
  readonly keepMs: number
  /** When aborted, the backup makes one more cut and then ends. */
  readonly finishing: AbortSignal
  /** Ends the backup at once. */
  readonly signal: AbortSignal
  readonly portWith: (signal: AbortSignal) => Port
  readonly onScan: (capture: Capture) => void
  readonly onFile: (file: FinishedFile) => void
  /** Reports a temporary failure, after which the backup keeps trying. */
  readonly onObstacle: (error: Error) => void
  readonly onWarning: (text: string) => void
  readonly onChainDeleted: (chain: KnownChain) => void
  readonly onPartialDeleted: (path: string) => void
}

/**
 * Resolves to whether the newest cut was begun after `finishing`. Rejects if files cannot be
 * written, or if not even the first cut can be made.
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
}

type LastCut = { readonly origin: Origin; readonly at: number; readonly tokens: TokenList }

class Chains {
  private readonly options: ContinuousOptions
  private readonly storage: Storage
  private readonly running = new Map<AbortController, Promise<void>>()
  private readonly failures: unknown[] = []
  /** The abort signal, and thus the identity, of the chain with the newest finished full scan. */
  private current: AbortSignal | null = null
  private lastCut: LastCut | null = null
  private hasFinalCut = false
  private readonly damaged = new Set<string>()
  private pruneAt = 0
  private pruning: Promise<void> | null = null

  constructor(options: ContinuousOptions) {
    this.options = options
    this.storage = storageOf(options.folder)
  }

  async run(): Promise<boolean> {
    if (await this.storage.isFolder(this.options.folder)) await this.inspectFolder()
    this.start()
    // The iterator also yields the chains that start meanwhile.
    for (const ended of this.running.values()) await ended
    await this.pruning
    if (this.failures.length > 0) throw this.failures[0]
    return this.hasFinalCut
  }

  /**
   * Removes abandoned files, and warns of problems in the folder. A second writer causes only a
   * warning, because after a reboot its pid may belong to an unrelated process.
   */
  private async inspectFolder(): Promise<void> {
    const { folder, recipients, onPartialDeleted, onWarning } = this.options
    for (const path of await removeAbandonedFiles(folder)) onPartialDeleted(path)
    const chains = await chainsIn(folder)
    const newest = chains.flatMap(({ files }) => files.slice(-1)).at(-1)
    if (!recipients?.length && newest !== undefined && (await isEncrypted(newest.path)))
      onWarning(`the earlier backups in ${folder} are encrypted, and the new ones are not`)
    for (const chain of chains) {
      if (!(await isBeingWritten(chain))) continue
      onWarning(
        `another process may be writing ${chain.path}: give each --follow its own folder, or the shortest --keep applies`,
      )
    }
  }

  stopAllBut(kept: AbortSignal | null): void {
    for (const stop of this.running.keys()) if (stop.signal !== kept) stop.abort()
  }

  /** Stops the chains that are still in their full scan, which could delay the exit by hours. */
  stopScans(): void {
    this.stopAllBut(this.current)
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
    await this.prune(description.origin, port)
    try {
      await this.writeChain({ ...description, port, signal, contents: new Contents() })
    } catch (error) {
      if (!(error instanceof ClusterReplaced)) throw error
      this.options.onWarning(`${error.message}: a new chain begins, and the earlier ones stay`)
      await port.sleep(RETRY_MS)
      this.start()
    }
  }

  private async writeChain(run: Run): Promise<void> {
    const { origin, config, port, signal, contents } = run
    const { folder, recipients, fullEveryMs, finishing, onScan, onFile, onWarning } = this.options
    contents.addTokens(this.lastCutOf(origin)?.tokens ?? NO_TOKENS)
    // Each cut is dated after those before it, whatever the clocks do, or a restore would prefer an
    // older one.
    let floor = Math.max(await this.lastCutInFolder(run), this.lastCutOf(origin)?.at ?? 0)
    const chain = new ChainWriter(folder, origin, { recipients, at: port.wallMs() })
    let successorAt = port.now() + fullEveryMs
    let isFull = true
    let file = await chain.next()
    const confirm = this.confirmation(run)
    const write: CaptureOptions['write'] = async records => {
      if (isFull) onScan(capture)
      await Promise.all([contents.write(file, records), confirm(capture.restarts)])
    }
    const capture: Capture = new Capture({ ...this.options, config, port, write })
    const refreshTokens = this.tokenReader(run)
    try {
      for (;;) {
        const isFinal = finishing.aborted
        if (isFinal) await Promise.race([refreshTokens(true), port.sleep(LAST_TOKENS_MS)])
        const taken = await this.nextCut(capture)
        if (isFull && !signal.aborted) this.current = signal
        if (isFull) await refreshTokens(true)
        const cut = { ...taken, at: Math.max(taken.at, floor + 1) }
        onFile({ origin, cut, written: await contents.finish(file, cut), isFull })
        floor = Math.max(cut.at, this.lastCutOf(origin)?.at ?? 0)
        this.lastCut = { origin, at: floor, tokens: contents.tokens }
        this.hasFinalCut ||= isFinal
        if (isFinal) return
        if (isFull && !signal.aborted) this.stopAllBut(signal)
        if (isFull || port.now() >= this.pruneAt) void this.prune(origin, port)
        isFull = false
        file = await chain.next()
        const dueAt = Math.min(port.now() + IDLE_CUT_MS, successorAt)
        const isIdle = () => !capture.hasChanges && !contents.hasNewTokens && !finishing.aborted
        do {
          void refreshTokens(false)
          await capture.follow(this.options.cutEveryMs, finishing)
        } while (isIdle() && port.now() < dueAt)
        signal.throwIfAborted()
        const isBroken = Number.isFinite(successorAt) && (await chain.hasLostFullBackup())
        if (isBroken) onWarning(`the full backup of ${chain.path} is gone: a new chain begins`)
        else if (port.now() < successorAt) continue
        successorAt = Number.POSITIVE_INFINITY
        this.start()
      }
    } finally {
      await file.abort()
      await chain.close()
    }
  }

  private async nextCut(capture: Capture): Promise<TakenCut> {
    for (;;) {
      try {
        return await capture.cut()
      } catch (error) {
        if (!(error instanceof CaptureError && this.lastCut !== null)) throw error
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
        if (!(error instanceof CaptureError && this.lastCut !== null)) throw error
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

  /**
   * Deletes outdated chains while the cuts continue, since a chain may have tens of thousands of
   * files. Never rejects.
   */
  private prune(origin: Origin, port: Port): Promise<void> {
    this.pruneAt = port.now() + this.storage.pruneEveryMs
    this.pruning ??= this.deleteOutdated(origin, port).then(
      () => {
        this.pruning = null
      },
      error => {
        if (this.options.signal.aborted) return
        if (!isCode(error, 'ENOENT')) return this.fail(error)
        // Another program is deleting files in the folder, which is no reason to stop the backup.
        this.options.onWarning(`pruning is postponed: ${error.message}`)
        this.pruning = null
      },
    )
    return this.pruning
  }

  private async deleteOutdated(origin: Origin, port: Port): Promise<void> {
    const { folder, keepMs, onChainDeleted: onDeleted } = this.options
    const { storage, damaged } = this
    if (!(await storage.isFolder(folder))) return
    // A chain must be outdated by the clocks of the cluster, this machine and the storage: any of
    // them may be ahead.
    const keepFromMs = Math.min(port.wallMs(), Date.now(), storage.now()) - keepMs
    const onDamaged = ({ path }: KnownChain, { message }: Error): void => {
      damaged.add(path)
      this.options.onWarning(`${message}; older chains stay until a later one can replace them`)
    }
    await pruneFolder(folder, { origin, keepFromMs, onDeleted, onDamaged, damaged })
  }
}

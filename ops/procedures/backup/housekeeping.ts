// What a continuous backup does in its folder besides writing cuts: it looks for problems, and
// deletes outdated chains and abandoned files. Cuts need none of this, so a failure here is a
// warning and never ends the backup.

import { isCode } from '../../../server/credentials/secrets.ts'
import type { Port } from './capture/port.ts'
import { chainsIn } from './folder.ts'
import { inspectChains, type KnownChain } from './inspection.ts'
import { isBeingWritten, pruneFolder, removeAbandonedFiles } from './pruning.ts'
import type { Origin } from './records.ts'
import { DEFAULT_KEEP_MS, keepMsOf, type Settings } from './settings.ts'
import { storageOf } from './storage/location.ts'
import type { Storage } from './storage/storage.ts'

/** The pause after a failure. It doubles, since each attempt may read or write a full backup. */
const AGAIN_MS_MIN = 60_000
const AGAIN_MS_MAX = 86_400_000

export type HousekeepingOptions = Pick<Settings, 'keepMs'> & {
  readonly folder: string
  /** Ends the backup at once. */
  readonly signal: AbortSignal
  readonly onWarning: (text: string) => void
  readonly onChainDeleted: (chain: KnownChain) => void
  readonly onPartialDeleted: (path: string) => void
}

/** How long to wait after this many failures in a row, from 1. */
export function pauseMsAfter(failures: number): number {
  return Math.min(AGAIN_MS_MAX, AGAIN_MS_MIN * 2 ** (failures - 1))
}

export class Housekeeping {
  private readonly options: HousekeepingOptions
  private readonly storage: Storage
  private readonly damaged = new Set<string>()
  /** The consequences of the tasks whose last attempt has failed. */
  private readonly failing = new Set<string>()
  /** Chain → its number of files when this process started. */
  private readonly filesAtStart = new Map<string, number>()
  private pruneAt = 0
  private pruneFailures = 0
  private pruning: Promise<void> | null = null

  constructor(options: HousekeepingOptions) {
    this.options = options
    this.storage = storageOf(options.folder)
  }

  get isPruningFailing(): boolean {
    return this.pruneFailures > 0
  }

  /** Resolves to null if the task fails. Warns of the first failure in a row. */
  async attempt<T>(consequence: string, task: () => Promise<T>): Promise<T | null> {
    try {
      const result = await task()
      this.failing.delete(consequence)
      return result
    } catch (error) {
      if (this.options.signal.aborted || this.failing.has(consequence)) return null
      this.failing.add(consequence)
      this.options.onWarning(`${consequence}: ${error instanceof Error ? error.message : error}`)
      return null
    }
  }

  /** Removes abandoned files, and warns of problems in the folder. Call it before any write. */
  async prepareFolder(): Promise<void> {
    const { folder, onPartialDeleted } = this.options
    if (!(await this.storage.isFolder(folder))) return
    await this.attempt('unfinished files stay', async () => {
      for (const path of await removeAbandonedFiles(folder)) onPartialDeleted(path)
    })
    await this.attempt('the earlier chains are not inspected', () => this.inspectChains())
  }

  /**
   * Deletes outdated chains while the cuts continue, since a chain may have tens of thousands of
   * files. Never rejects.
   */
  prune(origin: Origin, port: Port): Promise<void> {
    this.pruning ??= this.attempt('outdated chains are not deleted, but cuts continue', () =>
      this.deleteOutdated(origin, port),
    ).then(result => {
      this.pruneFailures = result === null ? this.pruneFailures + 1 : 0
      const pauseMs = result === null ? pauseMsAfter(this.pruneFailures) : this.storage.pruneEveryMs
      this.pruneAt = port.now() + pauseMs
      this.pruning = null
    })
    return this.pruning
  }

  pruneIfDue(origin: Origin, port: Port): void {
    if (port.now() >= this.pruneAt) void this.prune(origin, port)
  }

  /** Waits for the pruning in progress, if any. */
  async settle(): Promise<void> {
    await this.pruning
  }

  /** A second writer causes only a warning: after a reboot, its pid may be another process's. */
  private async inspectChains(): Promise<void> {
    const { folder, keepMs, onWarning } = this.options
    const chains = await chainsIn(folder)
    for (const { path, files } of chains) this.filesAtStart.set(path, files.length)
    for (const chain of chains) {
      if (await isBeingWritten(chain))
        onWarning(`another process may be writing ${chain.path}: the longer --keep applies`)
    }
    if (keepMs !== undefined) return
    if ((await inspectChains(chains)).some(({ origin }) => origin && origin.keepMs === undefined))
      onWarning(`the chains of earlier releases stay in ${folder} until you give --keep`)
  }

  /**
   * The longest `--keep` of the jobs that share the folder. A job that has written since this one
   * started still counts when it is gone, since it may only be restarting.
   */
  private async longestKeepMs(chains: readonly KnownChain[]): Promise<number> {
    let longest = this.options.keepMs ?? DEFAULT_KEEP_MS
    for (const chain of chains) {
      const keepMs = keepMsOf(chain.origin) ?? DEFAULT_KEEP_MS
      if (keepMs <= longest) continue
      const hasGrown = chain.files.length > (this.filesAtStart.get(chain.path) ?? 0)
      if (hasGrown || (await isBeingWritten(chain))) longest = keepMs
    }
    return longest
  }

  private async deleteOutdated(origin: Origin, port: Port): Promise<void> {
    const { folder, keepMs, onChainDeleted: onDeleted, onWarning } = this.options
    const { storage, damaged } = this
    if (keepMs === Number.POSITIVE_INFINITY || !(await storage.isFolder(folder))) return
    const onDamaged = ({ path }: KnownChain, { message }: Error): void => {
      damaged.add(path)
      onWarning(`${message}; older chains stay until a later one can replace them`)
    }
    try {
      const chains = await inspectChains(await chainsIn(folder))
      // A chain must be outdated by the clocks of the cluster, this machine and the storage: any of
      // them may be ahead.
      const nowMs = Math.min(port.wallMs(), Date.now(), storage.now())
      await pruneFolder(folder, {
        origin,
        chains,
        keepFromMs: nowMs - (await this.longestKeepMs(chains)),
        sparesUnrecorded: keepMs === undefined,
        onDeleted,
        onDamaged,
        damaged,
      })
    } catch (error) {
      if (!isCode(error, 'ENOENT') || !(error instanceof Error)) throw error
      // Another program is deleting files in the folder, and needs no operator.
      onWarning(`pruning is postponed: ${error.message}`)
    }
  }
}

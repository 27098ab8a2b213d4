// The I/O behind a running replica's catch-up (base/catch-up-io.ts): reads of its retained log for
// lagging peers, and the copy of a peer's store when it lags too far itself.

import type { CatchUpIo } from '../../base/catch-up-io.ts'
import type { CopiedStore, LogRead, StoreCopied, StoreCopy } from '../../base/contract.ts'
import { COPY_BYTES_MIN } from '../../base/limits.ts'
import type { HostPacer } from '../../node/host-pacer.ts'
import { decodeRecord } from '../../paxos/record.ts'
import { readApplied } from '../../replica/store-meta.ts'
import type { LmdbStore, StagedFile } from '../../storage/lmdb/lmdb-store.ts'
import type { DiskRetainedLog } from '../../storage/retained/retained-log.ts'
import { type CopierOptions, fetchStore, type Progress } from './copier.ts'

export type DiskCatchUpOptions = {
  readonly store: Pick<LmdbStore, 'stageFile' | 'usage'>
  readonly retained: DiskRetainedLog
  readonly pacer: Pick<HostPacer, 'pace'>
  /** Called for each copy, since the group's addresses may change. */
  readonly copier: () => Omit<CopierOptions, 'signal' | 'onProgress'>
  readonly complete: (input: LogRead | StoreCopied) => void
  readonly onFatal: (error: unknown) => void
}

type Copy = { progress: Progress | null; readonly signal: AbortSignal; abort(): void }

/** A replica with a large store waits this long for a donor, since a snapshot would take longer. */
const DONOR_WAIT_MS = 10_000

export class DiskCatchUp implements CatchUpIo {
  readonly retained: DiskRetainedLog
  private readonly options: DiskCatchUpOptions
  private copy: Copy | null = null
  /** Resolves when the last copy has ended. Copies take turns, since they share a file name. */
  private copying: Promise<void> = Promise.resolve()

  constructor(options: DiskCatchUpOptions) {
    this.options = options
    this.retained = options.retained
  }

  read({ replica, from, bytes }: Parameters<CatchUpIo['read']>[0]): void {
    const { pacer, complete, onFatal } = this.options
    const deliver = async (values: readonly Uint8Array[]): Promise<void> => {
      const readBytes = values.reduce((sum, value) => sum + value.length, 0)
      await pacer.pace('repair', { bytes: readBytes, keys: values.length })
      complete({ type: 'logRead', replica, from, values })
    }
    this.retained.read(from, bytes).then(deliver).catch(onFatal)
  }

  copyStore(logId: string): StoreCopy {
    const { complete, onFatal } = this.options
    const aborter = new AbortController()
    const copy: Copy = { progress: null, signal: aborter.signal, abort: () => aborter.abort() }
    this.copy = copy
    this.copying = this.copying
      .then(() => this.fetch(copy, logId))
      .then(store => complete({ type: 'storeCopied', copy, store }))
      .catch(onFatal)
    return copy
  }

  /** Aborts a copy in progress. Call it after the core's last step, before the last flush. */
  async close(): Promise<void> {
    this.copy?.abort()
    await this.copying
  }

  private async fetch(copy: Copy, logId: string): Promise<CopiedStore | null> {
    const { store, copier } = this.options
    const { signal } = copy
    const onProgress = (progress: Progress): void => {
      copy.progress = progress
    }
    const isLarge = store.usage().usedBytes >= COPY_BYTES_MIN
    let rules = 0
    let staged: StagedFile | undefined
    const copied = await fetchStore(
      { ...copier(), signal, onProgress, donorWaitMs: isLarge ? DONOR_WAIT_MS : 0 },
      {
        prepare: records => {
          rules = markedVersion(records, logId)
          // The new store will not continue the retained log, and may need its space.
          return this.retained.clear()
        },
        install: async part => {
          staged = await store.stageFile(part.path, signal)
        },
      },
    )
    if (copied === null || staged === undefined || signal.aborted) return null
    return { ...copied, rules, slot: readApplied(staged.state), commit: staged.commit }
  }
}

/** The cluster version in a donor's records. Throws if the donor follows another log. */
function markedVersion(encoded: readonly Uint8Array[], logId: string): number {
  const records = encoded.map(decodeRecord)
  if (!records.some(record => record.type === 'formed' && record.formation.id === logId))
    throw new Error('its store belongs to another log')
  return Math.max(...records.map(record => (record.type === 'marked' ? record.rules : 0)))
}

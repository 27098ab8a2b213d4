// Saves the kept copy of a shard before the shard comes back (shardkv/handoff/kept-copies.ts). The
// result is a data directory with that shard alone, among those that may hold lost writes
// (quarantine.ts): it raises their alert, `shardctl backup --dir` saves it, and only an operator
// removes it.

import fs from 'node:fs'
import { join } from 'node:path'
import { costOf, STEP_COST_MAX } from '../../base/pacer.ts'
import type { StoreEntry, StoreReader } from '../../base/store.ts'
import { describe } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import type { KeptCopies, KeptCopy } from '../../shardkv/handoff/kept-copies.ts'
import {
  CONFIG_KEY,
  relativeKey,
  shardRangeAfter,
  shardRecordKey,
  TIME_KEY,
} from '../../shardkv/layout.ts'
import { replaceDataFile } from '../../storage/atomic-file.ts'
import { type LmdbStore, openLmdbStore } from '../../storage/lmdb/lmdb-store.ts'
import { syncDirectory } from '../../storage/log/files.ts'
import { checkPinned } from '../../storage/pinned-folder.ts'
import { keptCopyPath } from '../quarantine.ts'

/** The directory is renamed from this once it is whole. */
const DRAFT = 'saving-shard'
const IDENTITY_FILE = 'identity.json'
/** A store takes about this much disk for each byte of keys and values. */
const SPACE_FACTOR = 2

export type KeptCopySaverOptions = {
  readonly dir: string
  readonly store: StoreReader
  readonly copies: KeptCopies
  /** The free space beyond the reserve. */
  readonly spareBytes: () => number
  readonly log: Log
  readonly onSaved: (path: string) => void
}

export class KeptCopySaver {
  private readonly options: KeptCopySaverOptions
  private saving: Promise<void> | null = null
  /** The store that is being filled. */
  private target: LmdbStore | null = null
  private isStopped = false

  constructor(options: KeptCopySaverOptions) {
    this.options = options
  }

  /** Call it periodically, which also retries a failure. Resolves when no copy is being saved. */
  tick(): Promise<void> {
    this.saving ??= this.saveAll().finally(() => {
      this.saving = null
    })
    return this.saving
  }

  /** Call it before the replica's store closes. Resolves once nothing more is written. */
  async stop(): Promise<void> {
    this.isStopped = true
    this.target?.halt()
    await this.saving
  }

  private async saveAll(): Promise<void> {
    const { copies, log } = this.options
    for (const copy of copies.unsaved) {
      try {
        if (this.mayRead(copy)) await this.save(copy)
      } catch (error) {
        if (!this.mayRead(copy)) continue
        const text = 'cannot save the kept copy of a shard, whose move back waits for that'
        log('error', text, { event: 'keptCopyUnsaved', shard: copy.shard, reason: describe(error) })
      }
    }
  }

  private async save(copy: KeptCopy): Promise<void> {
    const { dir, copies, onSaved } = this.options
    const path = keptCopyPath(dir, copy)
    if (!fs.existsSync(path)) {
      const draft = join(dir, DRAFT)
      try {
        await this.write(copy, draft)
        checkPinned(dir)
        fs.renameSync(draft, path)
      } finally {
        await removeDraft(draft)
      }
      onSaved(path)
    }
    await syncDirectory(dir)
    copies.onSaved(copy)
  }

  private async write(copy: KeptCopy, draft: string): Promise<void> {
    const { dir, spareBytes } = this.options
    const needed = SPACE_FACTOR * copy.bytes
    if (spareBytes() < needed) throw new Error(`it needs ${needed} bytes beyond the reserve`)
    await removeDraft(draft)
    fs.mkdirSync(join(draft, 'log'), { recursive: true, mode: 0o700 })
    // A failure also rejects the flush. On a full disk the store would retry for ever.
    const halt = (): void => this.target?.halt()
    const target = await openLmdbStore(join(draft, 'store'), { onFailure: halt, onFull: halt })
    this.target = target
    try {
      for (const entries of this.slicesOf(copy)) {
        target.transact(transaction => {
          for (const [key, value] of entries) transaction.put(key, value)
        })
        await target.flush()
      }
    } finally {
      this.target = null
      await target.close()
    }
    replaceDataFile(draft, IDENTITY_FILE, fs.readFileSync(join(dir, IDENTITY_FILE), 'utf8'))
  }

  /** The shard's entries, and then what a reader needs to interpret them. */
  private *slicesOf(copy: KeptCopy): Generator<readonly StoreEntry[]> {
    const { store } = this.options
    for (let after = ''; ;) {
      if (!this.mayRead(copy)) throw new Error('the copy is gone')
      const entries = firstSlice(store.range(shardRangeAfter(copy.shard, after)))
      const [lastKey] = entries.at(-1) ?? []
      if (lastKey === undefined) break
      after = relativeKey(lastKey)
      yield entries
    }
    yield [CONFIG_KEY, TIME_KEY, shardRecordKey(copy.shard)].flatMap(key => {
      const value = store.get(key)
      return value === undefined ? [] : [[key, Buffer.from(value)] as const]
    })
  }

  /** Another leader may have saved the copy and brought the shard back meanwhile. */
  private mayRead(copy: KeptCopy): boolean {
    return !this.isStopped && this.options.copies.isIntact(copy)
  }
}

async function removeDraft(draft: string): Promise<void> {
  checkPinned(draft)
  await fs.promises.rm(draft, { recursive: true, force: true })
}

function firstSlice(range: Iterable<StoreEntry>): readonly StoreEntry[] {
  const entries: StoreEntry[] = []
  let cost = 0
  for (const [key, value] of range) {
    entries.push([key, Buffer.from(value)])
    cost += costOf({ bytes: key.length + value.length, keys: 1 })
    if (cost >= STEP_COST_MAX) break
  }
  return entries
}

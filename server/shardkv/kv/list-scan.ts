// Scans a list's range in several shards at once, and merges their keys and folders in order.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { isHiddenEntry } from '../../base/lock-entries.ts'
import {
  precedes,
  prefixRange,
  type StoreEntry,
  type StoreRange,
  type StoreReader,
} from '../../base/store.ts'
import { dataKey } from '../keyspace.ts'
import { folderOf, type ListRange, listedAfter } from './list-order.ts'

/** A shard's next key with its stored value, or its next folder with null. */
export type Scanned = {
  readonly shard: number
  readonly key: ByteString
  readonly stored: Uint8Array | null
}

/** After a value of this size, further shards are scanned for keys alone. */
const LARGE_BYTES = 64 * 1024

export class ListScan {
  /** How often the scan has sought past a folder. */
  seeks = 0
  /** The size of the stored values that the scan has read. */
  bytes = 0
  /** Whether values are read only when taken, since most shards add nothing to a short page. */
  private isLazy = false
  private readonly store: StoreReader
  private readonly range: ListRange
  private readonly sources: { readonly rest: Iterator<Scanned, undefined>; head: Scanned }[] = []

  constructor(shards: readonly number[], range: ListRange, store: StoreReader) {
    this.range = range
    this.store = store
    for (const shard of shards) {
      const rest = this.scan(shard)
      const first = rest.next()
      if (first.done !== true) this.sources.push({ rest, head: first.value })
    }
  }

  /** The next key or folder, or null at the end. A folder comes once for each shard that has it. */
  take(): Scanned | null {
    let [first] = this.sources
    if (first === undefined) return null
    for (const source of this.sources) {
      if (precedes(this.range, source.head.key, first.head.key)) first = source
    }
    const { head } = first
    const next = first.rest.next()
    if (next.done === true) this.sources.splice(this.sources.indexOf(first), 1)
    else first.head = next.value
    if (head.stored?.length !== 0) return head
    const stored = this.store.get(dataKey(head.shard, head.key))
    assert(stored !== undefined, 'the store does not change during a scan')
    this.bytes += stored.length
    return { ...head, stored }
  }

  close(): void {
    for (const { rest } of this.sources) rest.return?.()
  }

  private *scan(shard: number): Generator<Scanned, undefined> {
    for (let { range } = this; ; this.seeks += 1) {
      const folder = yield* scanToSeek(shard, range, keys => this.read(keys))
      if (folder === null) return
      range = listedAfter(range, folder)
    }
  }

  private *read(range: StoreRange): Generator<StoreEntry> {
    for (const entry of this.store.range({ ...range, isForKeys: this.isLazy })) {
      this.bytes += entry[1].length
      this.isLazy ||= entry[1].length >= LARGE_BYTES
      yield entry
    }
  }
}

/**
 * Scans a shard up to the second key of a folder, and returns that folder; null at the end of the
 * range. A small folder often has one key in a shard, and a step costs less than a seek.
 */
function* scanToSeek(
  shard: number,
  range: ListRange,
  read: StoreReader['range'],
): Generator<Scanned, ByteString | null> {
  const { from, to, isReverse = false, folders } = range
  const start = dataKey(shard, '')
  const end = to === '' ? prefixRange(start).to : start + to
  let lastFolder: ByteString | null = null
  for (const [at, stored] of read({ from: start + from, to: end, isReverse })) {
    const key = at.slice(start.length)
    const folder = folderOf(key, range)
    if (folder === null) yield { shard, key, stored }
    else if (folder === lastFolder) return folder
    // The waiters of a lock are hidden, and must not make a folder appear.
    else if (!isHiddenEntry(key, folders?.prefix ?? '')) {
      lastFolder = folder
      yield { shard, key: folder, stored: null }
    }
  }
  return null
}

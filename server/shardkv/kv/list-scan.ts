// Scans a list's range in several shards at once, and merges their keys and folders in order.

import type { ByteString } from '../../base/bytes.ts'
import { isHiddenEntry } from '../../base/lock-entries.ts'
import { precedes, type StoreEntry, type StoreRange, type StoreReader } from '../../base/store.ts'
import { dataKey, nativeRange, type Versioned } from '../layout.ts'
import { folderOf, type ListRange, listedAfter } from './list-order.ts'
import type { ListRequest } from './operation.ts'
import type { ValueScan } from './value-scan.ts'

/** A shard's next key with its stored value, or its next folder with null. */
export type Scanned<Value = Versioned> = {
  readonly shard: number
  readonly key: ByteString
  readonly stored: Value | null
}

/** Its value is read when it is taken, since most shards add nothing to a short page. */
type Pending = Scanned<Uint8Array>

type PacedRange = ListRange & Pick<ListRequest, 'pacedAs'>

export class ListScan {
  /** How often the scan has sought past a folder. */
  seeks = 0
  /** The size of the stored values that the scan has read. */
  bytes = 0
  private readonly values: ValueScan
  private readonly range: PacedRange
  private readonly sources: { readonly rest: Iterator<Pending, undefined>; head: Pending }[] = []

  constructor(shards: readonly number[], range: PacedRange, values: ValueScan) {
    this.range = range
    this.values = values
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
    if (head.stored === null) return { ...head, stored: null }
    const stored = this.values.load(dataKey(head.shard, head.key), head.stored)
    // Bulk work counts whole values: it goes on to delete them, at replicas that must load them.
    const isPaced = this.range.pacedAs !== undefined
    if (head.stored.length === 0) this.bytes += isPaced ? stored.length : stored.loadedBytes
    return { ...head, stored }
  }

  close(): void {
    for (const { rest } of this.sources) rest.return?.()
  }

  private *scan(shard: number): Generator<Pending, undefined> {
    for (let { range } = this; ; this.seeks += 1) {
      const folder = yield* scanToSeek(shard, range, keys => this.read(keys))
      if (folder === null) return
      range = listedAfter(range, folder)
    }
  }

  private *read(range: StoreRange): Generator<StoreEntry> {
    for (const entry of this.values.range(range)) {
      this.bytes += entry[1].length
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
): Generator<Pending, ByteString | null> {
  const { from, to, isReverse = false, folders } = range
  const start = dataKey(shard, '')
  let lastFolder: ByteString | null = null
  for (const [at, stored] of read({ ...nativeRange(shard, from, to), isReverse })) {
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

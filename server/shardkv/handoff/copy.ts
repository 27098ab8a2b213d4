// Reads one chunk of a live copy, that is, of a shard that is still being served. A chunk holds the
// changes to keys already sent, oldest first, and then the keys after the cursor. It is read from
// the current store, so no snapshot stays open.

import type { ByteString } from '../../base/bytes.ts'
import { type BulkWork, KEY_COST } from '../../base/pacer.ts'
import type { Store, StoreEntry } from '../../base/store.ts'
import { isData, relativeKey, shardPrefix, shardRangeAfter } from '../layout.ts'
import { COPY_END, type CopyPosition } from '../wire/message.ts'
import type { ChangeTracker } from './changes.ts'

export type CopyChunk = {
  readonly next: CopyPosition
  readonly entries: readonly StoreEntry[]
  readonly deleted: readonly ByteString[]
  readonly bytes: number
  readonly cost: number
  /** Whether some changes did not fit into this chunk. */
  readonly isBehind: boolean
}

/** A chunk is full at this cost (base/pacer.ts), or at these bytes. */
type ChunkLimits = { readonly cost: number; readonly bytes: number }

/** The approximate overhead of an entry in a message. */
const ENTRY_BYTES = 16

/**
 * Reads the chunk that follows position `at` in copy number `copy`. Its size is about `max`,
 * or more for large values. Even a chunk that is full of changes gets half of `max` in new
 * keys; otherwise a shard that changes faster than it is sent would never arrive.
 */
export function readCopyChunk(
  request: { readonly shard: number; readonly copy: number; readonly at: CopyPosition },
  inputs: { readonly store: Store; readonly changes: ChangeTracker },
  max: ChunkLimits,
): CopyChunk {
  const { shard, copy, at } = request
  const { store, changes } = inputs
  // Open the range before the reads below, because that makes the store apply its deferred writes.
  const unsent = store.range(shardRangeAfter(shard, at.cursor))[Symbol.iterator]()
  const chunk = new ChunkBuilder(max)
  let { upTo } = at
  for (const [key, change] of changes.after(shard, at.upTo)) {
    if (key > at.cursor) continue // not sent yet: the cursor will reach it
    chunk.isBehind = chunk.fill >= 1
    if (chunk.isBehind) break
    chunk.add(key, store.get(shardPrefix(shard) + key) ?? null)
    upTo = change
  }
  if (!chunk.isBehind) upTo = changes.countOf(shard, copy) ?? upTo
  if (at.cursor === COPY_END) return chunk.endingAt({ cursor: COPY_END, upTo })
  let { cursor } = at
  const enough = Math.max(1, chunk.fill + 1 / 2)
  do {
    const entry = unsent.next()
    if (entry.done === true) return chunk.endingAt({ cursor: COPY_END, upTo })
    cursor = relativeKey(entry.value[0])
    chunk.add(cursor, entry.value[1])
  } while (chunk.fill < enough)
  unsent.return?.()
  return chunk.endingAt({ cursor, upTo })
}

/**
 * The part of a chunk that is bulk work: the keys after the cursor. Changes are not paced, because
 * a backlog of them would have to be sent while the shard is frozen.
 */
export function bulkOf(entries: readonly StoreEntry[], { cursor }: CopyPosition): BulkWork {
  const work = { bytes: 0, keys: 0 }
  for (const [key, value] of entries) {
    if (key <= cursor) continue
    work.bytes += key.length + value.length
    work.keys += 1
  }
  return work
}

class ChunkBuilder {
  bytes = 0
  isBehind = false
  private readonly entries: StoreEntry[] = []
  private readonly deleted: ByteString[] = []
  private readonly max: ChunkLimits

  constructor(max: ChunkLimits) {
    this.max = max
  }

  /** How full the chunk is: 1 at a limit. */
  get fill(): number {
    return Math.max(this.cost / this.max.cost, this.bytes / this.max.bytes)
  }

  get cost(): number {
    return this.bytes + KEY_COST * (this.entries.length + this.deleted.length)
  }

  /** A null value means that the key was deleted. */
  add(key: ByteString, value: Uint8Array | null): void {
    this.bytes += ENTRY_BYTES + key.length + (value?.length ?? 0)
    if (value === null) this.deleted.push(key)
    else this.entries.push([key, value])
  }

  endingAt(next: CopyPosition): CopyChunk {
    const { entries, deleted, bytes, cost, isBehind } = this
    return { next, entries, deleted, bytes, cost, isBehind }
  }
}

/** The clients' keys that a chunk writes or deletes. Sessions and transactions are not among them. */
export function keysIn(
  entries: readonly (readonly [ByteString, unknown])[],
  deleted: readonly ByteString[] = [],
): number {
  return entries.filter(([key]) => isData(key)).length + deleted.filter(isData).length
}

// One part of a shard that is copied while it is served: first what was changed behind the copy's cursor,
// oldest first, then the keys that follow it. Read from the store as it is now: no view of it is held.

import type { ByteString } from '../../base/bytes.ts'
import type { Store, StoreEntry } from '../../base/store.ts'
import { relativeKey, shardPrefix, shardRangeAfter } from '../keyspace.ts'
import { COPY_END, type CopyPosition } from '../wire/message.ts'
import type { Changes } from './changes.ts'

export type CopyPart = {
  readonly next: CopyPosition
  readonly entries: readonly StoreEntry[]
  readonly deleted: readonly ByteString[]
  readonly bytes: number
  /** Changes are left for the next part. */
  readonly isBehind: boolean
}

/** Of an entry in a message beside key and value, about. */
const ENTRY_BYTES = 16

/**
 * What follows `at` in the copy that was begun at slot `copy`: about `bytesMax`, or large values. However much was
 * changed, half as much of the keys that follow comes with it: else a shard that changes faster than it is sent would
 * never arrive.
 */
export function readCopyPart(
  of: { readonly shard: number; readonly copy: number; readonly at: CopyPosition },
  from: { readonly store: Store; readonly changes: Changes },
  bytesMax: number,
): CopyPart {
  const { shard, copy, at } = of
  const { store, changes } = from
  // Begun first: with it the store is given all that is held back.
  const rest = store.range(shardRangeAfter(shard, at.cursor))[Symbol.iterator]()
  const part = new Part()
  let { upTo } = at
  for (const [key, change] of changes.after(shard, at.upTo)) {
    if (key > at.cursor) continue // it comes with the keys that follow
    part.isBehind = part.bytes >= bytesMax
    if (part.isBehind) break
    part.add(key, store.get(shardPrefix(shard) + key) ?? null)
    upTo = change
  }
  if (!part.isBehind) upTo = changes.countOf(shard, copy) ?? upTo
  if (at.cursor === COPY_END) return part.endingAt({ cursor: COPY_END, upTo })
  let { cursor } = at
  const enough = Math.max(bytesMax, part.bytes + bytesMax / 2)
  do {
    const entry = rest.next()
    if (entry.done === true) return part.endingAt({ cursor: COPY_END, upTo })
    cursor = relativeKey(entry.value[0])
    part.add(cursor, entry.value[1])
  } while (part.bytes < enough)
  rest.return?.()
  return part.endingAt({ cursor, upTo })
}

class Part {
  bytes = 0
  isBehind = false
  private readonly entries: StoreEntry[] = []
  private readonly deleted: ByteString[] = []

  /** Null: the key is gone. */
  add(key: ByteString, value: Uint8Array | null): void {
    this.bytes += ENTRY_BYTES + key.length + (value?.length ?? 0)
    if (value === null) this.deleted.push(key)
    else this.entries.push([key, value])
  }

  endingAt(next: CopyPosition): CopyPart {
    const { entries, deleted, bytes, isBehind } = this
    return { next, entries, deleted, bytes, isBehind }
  }
}

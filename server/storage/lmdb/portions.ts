// Splits the flush of an incoming snapshot into several LMDB transactions. Such a flush reaches 32
// MB if the network is faster than the disk, and as one transaction it would delay the log's syncs
// by up to a second. Splitting is safe because a snapshot fills a separate B-tree, which becomes
// the current state only when it is complete.

import { type PackedChanges, unpacked } from './piece.ts'

const PORTION = { changes: 4_096, bytes: 2 * 1024 * 1024 }

/** Yields all changes in order, as portions of bounded size. */
export function* portionsOf(changes: PackedChanges): Generator<PackedChanges, undefined> {
  const { keys, lengthAt } = unpacked(changes)
  for (let end = 0; end < keys.length;) {
    const start = end
    const last = Math.min(keys.length, start + PORTION.changes)
    for (let bytes = 0; end < last && bytes < PORTION.bytes; end++) {
      bytes += (keys[end]?.length ?? 0) + lengthAt(end)
    }
    yield { ...changes, keys: keys.slice(start, end), offsets: changes.offsets.slice(start, end) }
  }
}

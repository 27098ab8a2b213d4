// A tree that a snapshot fills is not the state yet, so a crash may find any part of a round in it. Its rounds are
// written in portions: they grow to 32 MB where the network is quicker than the disk, and as one transaction such a
// round keeps the disk from every log on it for up to a second, with the room that is made for it (reserve-space.ts).

import { type PackedChanges, unpacked } from './piece.ts'

const PORTION = { changes: 4_096, bytes: 2 * 1024 * 1024 }

/** All of the changes, in their order. */
export function* portionsOf(changes: PackedChanges): Generator<PackedChanges, undefined> {
  const { keys, lengthAt } = unpacked(changes)
  for (let end = 0; end < keys.length; ) {
    const start = end
    const last = Math.min(keys.length, start + PORTION.changes)
    for (let bytes = 0; end < last && bytes < PORTION.bytes; end++) {
      bytes += (keys[end]?.length ?? 0) + lengthAt(end)
    }
    yield { ...changes, keys: keys.slice(start, end), places: changes.places.slice(start, end) }
  }
}

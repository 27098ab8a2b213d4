// The two encodings of a snapshot chunk. Every release understands a list of entries. The packed
// encoding costs a third less CPU on both sides, because it avoids JSON and is checksummed four
// bytes at a time. A packed entry is: key length, key, value length, value.

import { ByteReader, ByteWriter, DecodeError, fnv1a, fnv1aBytes } from '../base/bytes.ts'
import { STORE_KEY_BYTES_MAX } from '../base/limits.ts'
import type { StoreEntry } from '../base/store.ts'
import type { PaxosMessage } from './message.ts'

type Chunk = Extract<PaxosMessage, { type: 'snapshotChunk' }>
export type ChunkContent = Pick<Chunk, 'entries' | 'packed' | 'checksum'>

const SEED = 0x811c9dc5
/** Upper bound on the size of an entry's two length prefixes. */
const LENGTHS_BYTES = 8

export function encodeChunk(entries: readonly StoreEntry[], isPacked: boolean): ChunkContent {
  if (!isPacked) return { entries, checksum: listChecksum(entries) }
  let capacity = LENGTHS_BYTES
  for (const [key, value] of entries) capacity += LENGTHS_BYTES + key.length + value.length
  const writer = new ByteWriter(capacity)
  for (const [key, value] of entries) writer.byteString(key).bytes(value)
  const packed = writer.done()
  return { entries: [], packed, checksum: packedChecksum(packed) }
}

/** Returns null if the chunk was corrupted in transit. */
export function decodeChunk({
  entries,
  packed,
  checksum,
}: ChunkContent): readonly StoreEntry[] | null {
  if (packed === undefined) return listChecksum(entries) === checksum ? entries : null
  if (packedChecksum(packed) !== checksum) return null
  try {
    return unpack(new ByteReader(packed))
  } catch (error) {
    if (error instanceof DecodeError) return null
    throw error
  }
}

function unpack(reader: ByteReader): readonly StoreEntry[] {
  const entries: StoreEntry[] = []
  while (reader.remaining > 0) {
    const key = reader.byteString()
    if (key.length > STORE_KEY_BYTES_MAX) throw new DecodeError('not a key')
    entries.push([key, reader.bytes()])
  }
  return entries
}

function listChecksum(entries: readonly StoreEntry[]): number {
  let hash = SEED
  for (const [key, value] of entries) hash = fnv1aBytes(value, fnv1a(key, hash))
  return hash
}

/**
 * Hashes 32-bit words. Multiplication spreads a flipped bit only upwards, so without the rotation
 * two flips of the top bit would cancel out.
 */
export function packedChecksum(bytes: Uint8Array, seed = SEED): number {
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const end = bytes.length - (bytes.length % 4)
  let hash = seed | 0
  for (let at = 0; at < end; at += 4) {
    const mixed = hash ^ words.getInt32(at, true)
    hash = Math.imul((mixed << 13) | (mixed >>> 19), 0x9e3779b1)
  }
  return fnv1aBytes(bytes, hash, end)
}

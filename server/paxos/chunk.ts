// The two forms in which a snapshot's entries travel. Every release knows a list of them. Packed into one stretch of
// bytes they cost a third less on both sides: no JSON, and a checksum that takes four bytes at a time.
// For each: length of the key, the key, length of the value, the value.

import { ByteReader, ByteWriter, DecodeError, fnv1a, fnv1aBytes } from '../base/bytes.ts'
import { STORE_KEY_BYTES_MAX } from '../base/limits.ts'
import type { StoreEntry } from '../base/store.ts'
import type { PaxosMessage } from './message.ts'

type Chunk = Extract<PaxosMessage, { type: 'snapshotChunk' }>
export type ChunkContent = Pick<Chunk, 'entries' | 'packed' | 'checksum'>

const SEED = 0x811c9dc5
/** Both lengths of an entry take no more. */
const LENGTHS_BYTES = 8

export function contentOf(entries: readonly StoreEntry[], isPacked: boolean): ChunkContent {
  if (!isPacked) return { entries, checksum: sumOfList(entries) }
  let room = LENGTHS_BYTES
  for (const [key, value] of entries) room += LENGTHS_BYTES + key.length + value.length
  const writer = new ByteWriter(room)
  for (const [key, value] of entries) writer.byteString(key).bytes(value)
  const packed = writer.done()
  return { entries: [], packed, checksum: sumOfWords(packed) }
}

/** Null: it was damaged on its way. */
export function entriesIn({
  entries,
  packed,
  checksum,
}: ChunkContent): readonly StoreEntry[] | null {
  if (packed === undefined) return sumOfList(entries) === checksum ? entries : null
  if (sumOfWords(packed) !== checksum) return null
  try {
    return unpacked(new ByteReader(packed))
  } catch (error) {
    if (error instanceof DecodeError) return null
    throw error
  }
}

function unpacked(reader: ByteReader): readonly StoreEntry[] {
  const entries: StoreEntry[] = []
  while (reader.remaining > 0) {
    const key = reader.byteString()
    if (key.length > STORE_KEY_BYTES_MAX) throw new DecodeError('not a key')
    entries.push([key, reader.bytes()])
  }
  return entries
}

function sumOfList(entries: readonly StoreEntry[]): number {
  let hash = SEED
  for (const [key, value] of entries) hash = fnv1aBytes(value, fnv1a(key, hash))
  return hash
}

/** A product carries a changed bit upwards alone: without the rotation, two in the highest place would cancel out. */
function sumOfWords(bytes: Uint8Array): number {
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const end = bytes.length - (bytes.length % 4)
  let hash = SEED | 0
  for (let at = 0; at < end; at += 4) {
    const mixed = hash ^ words.getInt32(at, true)
    hash = Math.imul((mixed << 13) | (mixed >>> 19), 0x9e3779b1)
  }
  return fnv1aBytes(bytes, hash, end)
}

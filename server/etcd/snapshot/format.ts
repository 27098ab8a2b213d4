// The file of etcd 3.2 to 3.7: a bbolt database, which a snapshot follows with its SHA-256.
//
// The database is made of pages, and its numbers are little-endian. Pages 0 and 1 are meta pages, and
// name the root of a B+ tree of buckets. Each bucket is such a tree too. A node takes one page or more:
//
//   header    page id u64, type u16, number of elements u16, further pages u32
//   branch    for each element: offset u32, key size u32, child's page id u64
//   leaf      for each element: flags u32, offset u32, key size u32, value size u32
//
// An offset leads from its element to the key, which the value follows. A bucket's value is its root's
// page id and a sequence number. With the id 0, its only leaf follows in the value.

import { message } from '../wire/descriptor.ts'

export const HEADER_BYTES = 16
export const ELEMENT_BYTES = 16
export const BUCKET_BYTES = 16
export const PAGE_TYPES = { branch: 1, leaf: 2, meta: 4 } as const
/** The flag of a leaf's element whose value is a bucket. */
export const IS_BUCKET = 1

export const MAGIC = 0xed0cdaed
export const FORMAT_VERSION = 2
/** The offsets of a meta page's fields. `pages` is the number of pages that are in use or free. */
export const META = {
  magic: 16,
  version: 20,
  pageBytes: 24,
  root: 32,
  freelist: 48,
  pages: 56,
  transaction: 64,
  checksum: 72,
  end: 80,
} as const
export const DIGEST_BYTES = 32

/** In the bucket `meta`. etcd's revision is the highest of these and of its last change. */
export const COMPACTION_KEYS = ['finishedCompactRev', 'scheduledCompactRev'] as const
/** A value of the bucket `lease`. The values of the bucket `key` are KEY_VALUE. */
export const STORED_LEASE = message({ ID: [1, 'id'], TTL: [2, 'int'] })

const REVISION_BYTES = 17
const SEPARATOR = '_'.charCodeAt(0)
const DELETION_MARK = 't'.charCodeAt(0)

/** FNV-1a with 64 bits. */
export function metaChecksum(page: Buffer): bigint {
  let hash = 0xcbf29ce484222325n
  for (const byte of page.subarray(META.magic, META.checksum))
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n)
  return hash
}

/** The key of a change in the bucket `key`. Unlike bbolt, etcd writes big-endian numbers. */
export function revisionKey(revision: number, sub = 0, isDeletion = false): Buffer {
  const key = Buffer.allocUnsafe(REVISION_BYTES + Number(isDeletion))
  key.writeBigUInt64BE(BigInt(revision))
  key[8] = SEPARATOR
  key.writeBigUInt64BE(BigInt(sub), 9)
  if (isDeletion) key[REVISION_BYTES] = DELETION_MARK
  return key
}

/** Null unless `revisionKey` could have made the key. */
export function revisionIn(
  key: Buffer,
): { readonly revision: number; readonly isDeletion: boolean } | null {
  const isDeletion = key[REVISION_BYTES] === DELETION_MARK
  if (key.length !== REVISION_BYTES + Number(isDeletion) || key[8] !== SEPARATOR) return null
  return { revision: Number(key.readBigUInt64BE()), isDeletion }
}

export function beginsAsBolt(start: Buffer): boolean {
  return start.length >= META.version && start.readUInt32LE(META.magic) === MAGIC
}

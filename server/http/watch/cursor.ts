// A cursor is a position in the changes of a cluster: the version of each watched shard, as opaque
// text.
//
//   b<cluster>.<epoch>.<first shard>.<versions>[.<last listed key>]
//   a<version>.<version>…  the old format, which clients may have stored

import { createHash } from 'node:crypto'
import { constants, deflateRawSync, inflateRawSync } from 'node:zlib'
import { ByteReader, type ByteString, ByteWriter } from '../../base/bytes.ts'
import { KEY_BYTES_MAX, WATCH_SHARDS_MAX } from '../../base/limits.ts'
import type { ClusterIdentity } from '../../shardmaster/config/identity.ts'

/** The history that versions belong to. Versions of different origins cannot be compared. */
export type Origin = {
  /** The cluster's tag: see `clusterTag`. */
  readonly cluster: string
  /** Rises with each recovery and restore of the cluster. */
  readonly epoch: number
}

export type Cursor = {
  /** Null for a cursor in the old format, which does not record its origin. */
  readonly origin: Origin | null
  readonly vector: VersionVector
  /** The last key of an unfinished listing; null once the listing is complete. */
  readonly listedTo: ByteString | null
}

/** The event id of a `reset` event. A client that resumes with it starts over. */
export const START = 'start'
/** The version of a shard that no group has reported yet. */
export const UNKNOWN = -1
/** An upper bound on a cursor's length, for any versions and key. */
export const CURSOR_BYTES_MAX = 64 * 1024

const OLD_FORMAT = /^a[0-9a-z]{1,11}(\.[0-9a-z]{1,11})*$/
const FORMAT = /^b([\w-]{8})\.(\d{1,16})\.(\d{1,7})\.([pz][\w-]+)(?:\.([\w-]+))?$/
/** Shorter lists of versions are not worth a call into zlib. */
const COMPRESS_BYTES_MIN = 1_024

/** The versions of consecutive shards. Many watches share a vector, so it caches its encodings. */
export class VersionVector {
  readonly first: number
  readonly versions: readonly number[]
  private packed: string | null = null

  constructor(versions: readonly number[], first = 0) {
    this.first = first
    this.versions = versions
  }

  /** Returns the shard's version, or null if the vector does not cover the shard. */
  versionOf(shard: number): number | null {
    return this.versions[shard - this.first] ?? null
  }

  cursor({ cluster, epoch }: Origin, listedTo: ByteString | null = null): string {
    this.packed ??= pack(this.versions)
    const key = listedTo === null ? '' : `.${Buffer.from(listedTo, 'latin1').toString('base64url')}`
    return `b${cluster}.${epoch}.${this.first}.${this.packed}${key}`
  }
}

/**
 * A short stand-in for the cluster's identity, which would otherwise be repeated in every event. A
 * cluster that got its identity in an upgrade keeps the tag of its name, so that its cursors stay
 * valid.
 */
export function clusterTag(name: string, identity?: ClusterIdentity): string {
  const id = identity?.bornAt ? identity.id : name
  return createHash('sha256').update(id).digest('base64url').slice(0, 8)
}

/** Null if the text is not a cursor. */
export function parseCursor(text: string): Cursor | null {
  if (OLD_FORMAT.test(text)) {
    const digits = text.slice(1).split('.')
    const versions = digits.map(version => Number.parseInt(version, 36))
    if (!versions.every(Number.isSafeInteger)) return null
    return { origin: null, vector: new VersionVector(versions), listedTo: null }
  }
  const [, cluster, epoch, first, packed, key] = FORMAT.exec(text) ?? []
  if (cluster === undefined || packed === undefined) return null
  const versions = unpack(packed)
  const listedTo = key === undefined ? null : Buffer.from(key, 'base64url').toString('latin1')
  if (versions === null || (listedTo?.length ?? 0) > KEY_BYTES_MAX) return null
  const origin = { cluster, epoch: Number(epoch) }
  return { origin, vector: new VersionVector(versions, Number(first)), listedTo }
}

/**
 * Encodes versions as text. With hash partitioning all shards have similar versions, so each is
 * stored as its distance from the lowest.
 */
function pack(versions: readonly number[]): string {
  const lowest = Math.min(...versions)
  const writer = new ByteWriter()
  writer.uint(versions.length)
  writer.uint(lowest - UNKNOWN)
  for (const version of versions) writer.uint(version - lowest)
  const bytes = writer.done()
  if (bytes.length < COMPRESS_BYTES_MIN) return `p${bytes.toString('base64url')}`
  return `z${deflateRawSync(bytes, { strategy: constants.Z_RLE }).toString('base64url')}`
}

function unpack(text: string): readonly number[] | null {
  try {
    const bytes = Buffer.from(text.slice(1), 'base64url')
    const limit = { maxOutputLength: CURSOR_BYTES_MAX }
    const reader = new ByteReader(text.startsWith('z') ? inflateRawSync(bytes, limit) : bytes)
    const length = reader.uint()
    if (length === 0 || length > WATCH_SHARDS_MAX) return null
    const lowest = reader.uint() + UNKNOWN
    const versions = Array.from({ length }, () => lowest + reader.uint())
    return versions.every(Number.isSafeInteger) ? versions : null
  } catch {
    return null // truncated or mistyped: the route responds with 400
  }
}

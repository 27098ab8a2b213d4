// The results of a transaction's writes: new versions, and the sums of adds. Each shard stores the
// results of its own writes in the client's session, so they move with the shard and a retry finds
// them unchanged.

import { ByteReader, ByteWriter } from '../../base/bytes.ts'

export type WriteResult = {
  /** The item's `resultIndex`, or the index of its get. */
  readonly index: number
  /** The version that the write took, or that a touch kept; 0 for a delete of an absent key. */
  readonly version: number
  /** The value after an add, in digits, or the value that a get found; empty for other writes. */
  readonly sum: Uint8Array
  /** After an add or a get on a key that expires: the remaining TTL. From cluster version 4 on. */
  readonly ttlMs?: number
}

const NONE = new Uint8Array(0)

/**
 * Encodes the results. An empty list takes no bytes, so that a reply without results is the same as
 * at cluster version 2.
 */
export function encodeResults(results: readonly WriteResult[]): Uint8Array {
  if (results.length === 0) return NONE
  const writer = new ByteWriter().uint(results.length)
  for (const { index, version, sum } of results) writer.uint(index).uint(version).bytes(sum)
  // TTLs follow the list, where an older release does not read. 0 means none.
  if (results.some(({ ttlMs }) => ttlMs !== undefined)) {
    for (const { ttlMs } of results) writer.uint(ttlMs === undefined ? 0 : ttlMs + 1)
  }
  // Copy the bytes, so that a session does not keep the writer's whole buffer alive.
  return new Uint8Array(writer.done())
}

export function decodeResults(bytes: Uint8Array): readonly WriteResult[] {
  if (bytes.length === 0) return []
  const reader = new ByteReader(bytes)
  const results = Array.from({ length: reader.uint() }, () => ({
    index: reader.uint(),
    version: reader.uint(),
    sum: reader.bytes(),
  }))
  if (reader.remaining === 0) return results
  return results.map(result => {
    const ttlMs = reader.uint() - 1
    return ttlMs < 0 ? result : { ...result, ttlMs }
  })
}

// The new versions and sums of a transaction's writes. Each shard stores those that it applied as the value of the
// reply in the client's session, so they move with the shard and a retry finds them unchanged.

import { ByteReader, ByteWriter } from '../../base/bytes.ts'

export type WriteResult = {
  /** The item's `resultIndex`. */
  readonly index: number
  /** The version that the write took; 0 for a delete of an absent key. */
  readonly version: number
  /** Of an add, in digits; otherwise empty. */
  readonly sum: Uint8Array
}

const NONE = new Uint8Array(0)

/** No results take no bytes: the reply of a transaction that requests none is that of cluster version 2. */
export function encodeResults(results: readonly WriteResult[]): Uint8Array {
  if (results.length === 0) return NONE
  const writer = new ByteWriter().uint(results.length)
  for (const { index, version, sum } of results) writer.uint(index).uint(version).bytes(sum)
  // A copy: a session must not keep the writer's buffer alive.
  return new Uint8Array(writer.done())
}

export function decodeResults(bytes: Uint8Array): readonly WriteResult[] {
  if (bytes.length === 0) return []
  const reader = new ByteReader(bytes)
  return Array.from({ length: reader.uint() }, () => ({
    index: reader.uint(),
    version: reader.uint(),
    sum: reader.bytes(),
  }))
}

// The first bytes of each block's first key, as a number: 8 bytes for a block of 4 KiB. They are as many as name a
// shard and a kind of its entries, so that most ranges of such a kind find their block in a run without reading any.
// A new leader begins one in each shard, and its clients wait for that.

import type { ByteString } from '../../base/bytes.ts'
import type { Run } from './runs.ts'

/** A number holds no more. */
const HEAD_BYTES = 6

/** Of two keys, the one with the lower head comes first. Equal heads say nothing. */
export function headOf(key: ByteString): number {
  let head = 0
  for (let at = 0; at < HEAD_BYTES; at++) {
    head = 256 * head + (at < key.length ? key.charCodeAt(at) : 0)
  }
  return head
}

/** The blocks of a run that have the head of this key, and the one before them. `heads`: of all its blocks. */
export function blocksAround(run: Run, heads: Float64Array, key: ByteString): Run {
  const head = headOf(key)
  const first = run.first + Math.max(0, countBelow(heads, head) - 1)
  const end = run.first + Math.max(1, countBelow(heads, head + 1))
  return { first, end, changes: run.changes }
}

function countBelow(heads: Float64Array, head: number): number {
  let low = 0
  let high = heads.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((heads[middle] ?? 0) < head) low = middle + 1
    else high = middle
  }
  return low
}

// Finds a key's block in a sorted run (runs.ts) without reading blocks. A key's *head* is its first
// six bytes as a number, and the index keeps the head of each block's first key (8 bytes per 4
// KiB). Six bytes cover the shard and the kind of entry, which locates the start of most ranges.
// Speed matters because a new leader starts one range scan per shard while its clients wait.

import type { ByteString } from '../../base/bytes.ts'
import type { Run } from './runs.ts'

/** The most bytes that a JavaScript number holds exactly. */
const HEAD_BYTES = 6

/** Computes a key's head. A lower head means a lower key; equal heads say nothing about order. */
export function headOf(key: ByteString): number {
  let head = 0
  for (let at = 0; at < HEAD_BYTES; at++) {
    head = 256 * head + (at < key.length ? key.charCodeAt(at) : 0)
  }
  return head
}

/**
 * Narrows a run to the blocks whose head equals the key's, plus the block before them. `heads` has
 * one entry per block.
 */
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

// Chooses where to cut the sorted keys of one shard. Other shards may hold a small folder between
// any two of these keys, but most likely where the names change: between folders, and between keys
// with a short common prefix.

import { type ByteString, fnv1a } from '../../base/bytes.ts'
import { KEY_BYTES_MAX } from '../../base/limits.ts'
import { folderOf, type ListOrder } from './list-order.ts'

/** Adjacent keys of a shard, from `first` to `last` inclusive. */
export type KeySpan = { readonly first: ByteString; readonly last: ByteString }

/** A cut inside a folder finds no other folder. A few are made to find an unusual subfolder. */
const INNER_CUTS_MAX = 8
const INNER_RANK = KEY_BYTES_MAX + 1

/** Ranks the cut between two spans; lower is better. */
export function rankOfCut({ last }: KeySpan, { first }: KeySpan, order: ListOrder): number {
  let common = 0
  while (common < last.length && last.charCodeAt(common) === first.charCodeAt(common)) common += 1
  const folder = folderOf(last, order)
  const isInner = folder !== null && folder.length <= common
  return (isInner ? INNER_RANK : 0) + common + tieBreakOf(first)
}

/** A fraction that orders equals without favouring a part of the alphabet. */
export function tieBreakOf(key: ByteString): number {
  return (Math.imul(fnv1a(key), 0x9e3779b1) >>> 0) / 2 ** 32
}

/** Groups adjacent spans, which are in key order, so that at most `cutsMax` cuts remain. */
export function groupByCuts<Span extends KeySpan>(
  spans: readonly Span[],
  order: ListOrder,
  cutsMax: number,
): readonly (readonly [Span, ...Span[]])[] {
  const ranks = spans.map((span, index) => {
    const before = index === 0 ? undefined : spans[index - 1]
    return before === undefined ? Number.POSITIVE_INFINITY : rankOfCut(before, span, order)
  })
  const sorted = new Float64Array(ranks).sort()
  const outerCuts = sorted.findIndex(rank => rank >= INNER_RANK)
  const bound = sorted[Math.min(cutsMax, outerCuts + INNER_CUTS_MAX)] ?? Number.POSITIVE_INFINITY
  const groups: [Span, ...Span[]][] = []
  for (const [index, span] of spans.entries()) {
    const group = groups.at(-1)
    if (group === undefined || (ranks[index] ?? 0) < bound) groups.push([span])
    else group.push(span)
  }
  return groups
}

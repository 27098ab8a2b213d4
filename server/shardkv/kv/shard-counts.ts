// Counts the keys and bytes of a shard. An exact count makes each put read the value that it
// replaces, which is a quarter of a put's cost among millions of keys. So a large shard counts only
// a sample of its keys, and extrapolates. The counts depend on the log alone, and are equal on all
// replicas.

import { type ByteString, fnv1aKey } from '../../base/bytes.ts'
import type { ShardTotal } from '../wire/message.ts'

/** One key in this many is sampled. In a large store a read costs ten times as much as a write. */
const SAMPLE = 64
/** The sampling rate of older records, which do not store one. */
export const LEGACY_SAMPLE = 16

/**
 * Which keys are counted. `all`: every key, in a record from before sampling. `both`: every key,
 * and the sample separately. `sample`: only the sample.
 */
export const COUNTINGS = ['all', 'both', 'sample'] as const

export type ShardCounts = {
  /** The number of keys; an estimate if only the sample is counted. */
  keys: number
  /** The total size of keys and values; an estimate if only the sample is counted. */
  bytes: number
  /** The exact number of keys in the sample. */
  sampledKeys: number
  /** The exact size of the sample's keys and values. */
  sampledBytes: number
  counting: (typeof COUNTINGS)[number]
  /** One key in this many is sampled. */
  sample: number
}

export const NONE_COUNTED: Readonly<ShardCounts> = {
  keys: 0,
  bytes: 0,
  sampledKeys: 0,
  sampledBytes: 0,
  counting: 'both',
  sample: SAMPLE,
}

/** Whether the key is sampled. Uses bits of the hash that do not determine the key's shard. */
export function isInSample(key: ByteString, sample: number): boolean {
  return (fnv1aKey(key) >>> 24) % sample === 0
}

/** Counts a change of one key. `before` and `after` are value lengths, or null for no value. */
export function countChange(
  counts: ShardCounts,
  key: ByteString,
  before: number | null,
  after: number | null,
): void {
  if (before === after) return
  const keys = (after === null ? 0 : 1) - (before === null ? 0 : 1)
  const bytes = keys * key.length + (after ?? 0) - (before ?? 0)
  if (counts.counting !== 'sample') {
    counts.keys += keys
    counts.bytes += bytes
  }
  if (counts.counting === 'all' || !isInSample(key, counts.sample)) return
  counts.sampledKeys += keys
  counts.sampledBytes += bytes
  if (counts.counting === 'sample') estimate(counts)
}

function estimate(counts: ShardCounts): void {
  counts.keys = counts.sample * counts.sampledKeys
  counts.bytes = counts.sample * counts.sampledBytes
}

/**
 * Switches to sampling at `exactKeys` keys, and back to exact counts below half of that. `recount`
 * must count the whole shard into its argument.
 */
export function chooseCounting(
  counts: ShardCounts,
  exactKeys: number,
  recount: (fresh: ShardCounts) => void,
): void {
  const { keys, sampledKeys, counting, sample } = counts
  // Keep exact counts if the sample has missed most of the shard's keys.
  const isRepresentative = 2 * sample * sampledKeys >= keys
  if (counting === 'both' && keys >= exactKeys && isRepresentative) {
    counts.counting = 'sample'
    estimate(counts)
  } else if (counting === 'sample' && 2 * keys < exactKeys) {
    Object.assign(counts, NONE_COUNTED)
    recount(counts)
  }
}

/** Whether the exact counts of a received shard match the totals that its source reports. */
export function matchesTotal(
  counts: ShardCounts,
  { keys, bytes, sample }: Omit<ShardTotal, 'version'>,
): boolean {
  if (sample === 1) return counts.keys === keys && counts.bytes === bytes
  // Accept counts that cannot be compared: the transfer began before sampling existed, or the
  // source samples at another rate.
  if (counts.counting === 'all' || counts.sample !== sample) return true
  const here = { ...counts }
  estimate(here)
  return here.keys === keys && here.bytes === bytes
}

// How much a shard holds. To count all of it, each put has to find out what it replaces; among millions
// of keys that is a fourth of what a put costs. So a large shard counts the keys of a sample, and
// takes them for all. What is counted depends on the log alone: it is the same on all replicas.

import { type ByteString, fnv1a } from '../../base/bytes.ts'
import type { ShardTotal } from '../wire/message.ts'

/** One key in so many. A read of one of many keys is ten times a put's other work in the store. */
const SAMPLE = 64
/** Of records that do not say. */
export const LEGACY_SAMPLE = 16

/** `all`: the record is older than samples. `both`: all, and the sample. */
export const COUNTINGS = ['all', 'both', 'sample'] as const

export type ShardCounts = {
  /** Bytes are those of keys and values. Estimates where the sample alone is counted. */
  keys: number
  bytes: number
  /** Exactly, always. */
  sampledKeys: number
  sampledBytes: number
  counting: (typeof COUNTINGS)[number]
  /** One key in so many. */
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

/** By bits of the hash that do not choose its shard. */
export function isInSample(key: ByteString, sample: number): boolean {
  return (fnv1a(key) >>> 24) % sample === 0
}

/** Bytes of the value before and after; null: the key did not, or does not, exist. */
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
 * Changes from one way of counting to the other. `exactKeys`: so many are always counted one by one.
 * `recount`: counts the shard anew, into what it is given.
 */
export function chooseCounting(
  counts: ShardCounts,
  exactKeys: number,
  recount: (fresh: ShardCounts) => void,
): void {
  const { keys, sampledKeys, counting, sample } = counts
  // Not for a shard whose keys the sample has missed.
  const isRepresentative = 2 * sample * sampledKeys >= keys
  if (counting === 'both' && keys >= exactKeys && isRepresentative) {
    counts.counting = 'sample'
    estimate(counts)
  } else if (counting === 'sample' && 2 * keys < exactKeys) {
    Object.assign(counts, NONE_COUNTED)
    recount(counts)
  }
}

/** Whether what came in is as much as its giver says; every key of it was counted. */
export function matchesTotal(
  counts: ShardCounts,
  { keys, bytes, sample }: Omit<ShardTotal, 'version'>,
): boolean {
  if (sample === 1) return counts.keys === keys && counts.bytes === bytes
  // It began to come in before there were samples, or its giver has another one.
  if (counts.counting === 'all' || counts.sample !== sample) return true
  const here = { ...counts }
  estimate(here)
  return here.keys === keys && here.bytes === bytes
}

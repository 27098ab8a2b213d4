// Reads one page of keys for a backup. A page is read in a single step, so no store snapshot stays
// open between pages.

import { ByteReader, type ByteString, ByteWriter } from '../../base/bytes.ts'
import { type BulkWork, costOf } from '../../base/pacer.ts'
import { prefixRange, type StoreReader } from '../../base/store.ts'
import { dataKey, decodeVersioned } from '../layout.ts'
import { isWhole } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { ReadStep, ScannedPart } from './protocol.ts'

/** Keeps a page to a few milliseconds. Opening a range is slow after a large import. */
const PAGE_RANGES = 16
/** The most bytes of an entry beside its key and value. */
const ENTRY_HEAD_BYTES = 16

const EMPTY = { entries: new Uint8Array(0), next: null } as const

/** What a page has read so far, and its limits. */
type Budget = {
  bytes: number
  keys: number
  ranges: number
  readonly bytesMax: number
  readonly costMax: number
}

export type ScannedEntry = {
  readonly key: ByteString
  readonly dueAt: number
  readonly value: Uint8Array
}

/** `costMax` is the pacer's step. */
export function scanPage(
  { scan, scanBytes }: ReadStep,
  costMax: number,
  state: GroupState,
  store: StoreReader,
): { readonly parts: ScannedPart[]; readonly missing: number[]; readonly work: BulkWork } {
  const parts: ScannedPart[] = []
  const missing: number[] = []
  const budget = { bytes: 0, keys: 0, ranges: 0, bytesMax: scanBytes, costMax }
  for (const [shard, from] of scan) {
    if (isSpent(budget) || budget.ranges === PAGE_RANGES) break
    const record = state.shard(shard)
    if (!isWhole(record)) {
      missing.push(shard)
      continue
    }
    const { installed, version, phase, config, keys, counting } = record
    const isEmpty = keys === 0 && counting !== 'sample'
    const found = isEmpty ? EMPTY : scanShard(shard, from, store, budget)
    parts.push({ shard, installed, version, frozenFor: phase === 'leaving' ? config : 0, ...found })
  }
  return { parts, missing, work: budget }
}

function isSpent(budget: Budget): boolean {
  return budget.bytes >= budget.bytesMax || costOf(budget) >= budget.costMax
}

function scanShard(
  shard: number,
  from: ByteString,
  store: StoreReader,
  budget: Budget,
): Pick<ScannedPart, 'entries' | 'next'> {
  const prefix = dataKey(shard, '')
  const found: ScannedEntry[] = []
  budget.ranges += 1
  for (const [at, stored] of store.range({ from: prefix + from, to: prefixRange(prefix).to })) {
    const key = at.slice(prefix.length)
    if (isSpent(budget)) return { entries: encoded(found), next: key }
    const { dueAt, value } = decodeVersioned(stored)
    found.push({ key, dueAt, value })
    budget.keys += 1
    budget.bytes += key.length + value.length
  }
  return { entries: encoded(found), next: null }
}

/** Allocates once, since a buffer that doubles would leave three times its content as garbage. */
function encoded(entries: readonly ScannedEntry[]): Uint8Array {
  let size = ENTRY_HEAD_BYTES
  for (const { key, value } of entries) size += ENTRY_HEAD_BYTES + key.length + value.length
  const writer = new ByteWriter(size)
  for (const { key, dueAt, value } of entries) writer.byteString(key).uint(dueAt).bytes(value)
  return writer.done()
}

export function* scannedEntries(entries: Uint8Array): Generator<ScannedEntry> {
  const reader = new ByteReader(entries)
  while (reader.remaining > 0) {
    const key = reader.byteString()
    yield { key, dueAt: reader.uint(), value: reader.bytes() }
  }
}

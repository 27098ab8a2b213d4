// Reads one page of keys for a backup. A page is read in a single step, so no store snapshot stays
// open between pages.

import { ByteReader, type ByteString, ByteWriter } from '../../base/bytes.ts'
import { prefixRange, type StoreReader } from '../../base/store.ts'
import { dataKey, decodeVersioned } from '../keyspace.ts'
import { isWhole } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { ReadStep, ScannedPart } from './protocol.ts'

/** These limits keep a page to a few milliseconds. Opening a range is slow after a large import. */
const PAGE_KEYS = 2_000
const PAGE_RANGES = 16

const EMPTY = { entries: new Uint8Array(0), next: null } as const

type Budget = { bytes: number; keys: number; ranges: number }

export type ScannedEntry = {
  readonly key: ByteString
  readonly dueAt: number
  readonly value: Uint8Array
}

export function scanPage(
  { scan, scanBytes }: ReadStep,
  state: GroupState,
  store: StoreReader,
): { readonly parts: ScannedPart[]; readonly missing: number[] } {
  const parts: ScannedPart[] = []
  const missing: number[] = []
  const budget = { bytes: scanBytes, keys: PAGE_KEYS, ranges: PAGE_RANGES }
  for (const [shard, from] of scan) {
    if (isSpent(budget) || budget.ranges === 0) break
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
  return { parts, missing }
}

function isSpent({ bytes, keys }: Budget): boolean {
  return bytes <= 0 || keys === 0
}

function scanShard(
  shard: number,
  from: ByteString,
  store: StoreReader,
  budget: Budget,
): Pick<ScannedPart, 'entries' | 'next'> {
  const prefix = dataKey(shard, '')
  const writer = new ByteWriter()
  budget.ranges -= 1
  for (const [at, stored] of store.range({ from: prefix + from, to: prefixRange(prefix).to })) {
    const key = at.slice(prefix.length)
    if (isSpent(budget)) return { entries: writer.done(), next: key }
    const { dueAt, value } = decodeVersioned(stored)
    writer.byteString(key).uint(dueAt).bytes(value)
    budget.keys -= 1
    budget.bytes -= key.length + value.length
  }
  return { entries: writer.done(), next: null }
}

export function* scannedEntries(entries: Uint8Array): Generator<ScannedEntry> {
  const reader = new ByteReader(entries)
  while (reader.remaining > 0) {
    const key = reader.byteString()
    yield { key, dueAt: reader.uint(), value: reader.bytes() }
  }
}

// A list page that returns the sizes of folders in place of keys. It reads key ranges of one shard,
// up to a bounded cost. http/sizes/ decides which ranges and shards are read.

import type { ByteString } from '../../base/bytes.ts'
import { isHiddenEntry } from '../../base/lock-entries.ts'
import type { MachineContext } from '../../base/machine.ts'
import { dataKey, nativeRange } from '../layout.ts'
import { groupByCuts, type KeySpan } from './list-cuts.ts'
import { type Folders, folderOf } from './list-order.ts'
import type { ShardCounts } from './shard-counts.ts'
import { ValueScan } from './value-scan.ts'

/** The keys from `from` up to but excluding `to` ('': no end). */
export type KeyRange = { readonly from: ByteString; readonly to: ByteString }

export type SizesQuery = {
  readonly folders: Folders
  readonly ranges: readonly KeyRange[]
  /** How often the keys of a range may be cut into spans (list-cuts.ts). */
  readonly cuts: number
}

/** `bytes` is the length of keys and values. The name '' stands for the keys in no folder. */
export type FolderCount = { readonly name: ByteString; keys: number; bytes: number }

export type SizedSpan = KeySpan & {
  /** An index into the query's ranges. */
  readonly range: number
  readonly folders: readonly FolderCount[]
  /** The sum of each key's squared size, from which an estimate's error follows. */
  readonly squares: number
}

/** The first key that was not read, and the index of its range. */
export type SizesCursor = { readonly range: number; readonly from: ByteString }

export type SizesPage = {
  readonly spans: readonly SizedSpan[]
  readonly next: SizesCursor | null
  /** The work done, where reading a small key costs about 1. */
  readonly cost: number
}

/** `timeMs` is the shard's clock. */
type Source = { readonly shard: number; readonly timeMs: number; readonly counts?: ShardCounts }
type SizedKey = KeySpan & { readonly bytes: number }

/** The most that a page costs, apart from its last key: about 10 ms. */
export const PAGE_COST_MAX = 4_096
/** A seek searches each of the store's sorted runs, which takes up to 0.7 ms after an import. */
export const SEEK_COST = 256
export const PAGE_RANGES_MAX = PAGE_COST_MAX / SEEK_COST
export const PAGE_CUTS_MAX = 64
export const VALUE_BYTES_PER_COST = 1_024
/** Names are compared and may be sent, so they cost more than values. */
const KEY_BYTES_PER_COST = 128
/** The pacer's unit is a byte that is sent and logged. A scan does neither. */
export const PACED_BYTES_PER_COST = 32

/** Reads one page, which is smaller while the host's pacer is slow. */
export function sizesIn(
  source: Source,
  query: SizesQuery,
  { store, pacer, now }: Pick<MachineContext<never>, 'store' | 'pacer' | 'now'>,
): SizesPage {
  const costMax = Math.min(PAGE_COST_MAX, pacer.stepCost('scan', now.micros) / PACED_BYTES_PER_COST)
  const scan = new ValueScan(store, false, source.counts && [source.counts])
  const spans: SizedSpan[] = []
  let cost = 0
  let next: SizesCursor | null = null
  for (const [range, bounds] of query.ranges.entries()) {
    const read = readKeys({ ...source, ...bounds, ...query.folders }, scan, costMax - cost)
    cost += read.cost
    for (const keys of cut(read.keys, query)) spans.push({ range, ...sumOf(keys, query) })
    if (read.unread === null) continue
    next = { range, from: read.unread }
    break
  }
  return { spans, next, cost }
}

/** Leaves out the waiters of locks, as a list does, and keys whose TTL has run out. */
function readKeys(
  { shard, timeMs, from, to, prefix }: Source & KeyRange & Folders,
  scan: ValueScan,
  costMax: number,
): { keys: readonly SizedKey[]; cost: number; unread: ByteString | null } {
  const keys: SizedKey[] = []
  if (costMax <= 0) return { keys, cost: 0, unread: from }
  const start = dataKey(shard, '')
  let cost = SEEK_COST
  for (const [at, stored] of scan.range(nativeRange(shard, from, to))) {
    const key = at.slice(start.length)
    const { size, dueAt, loadedBytes } = scan.load(at, stored)
    const isCounted = (dueAt === 0 || dueAt > timeMs) && !isHiddenEntry(key, prefix)
    if (isCounted) keys.push({ first: key, last: key, bytes: key.length + size })
    cost += 1 + key.length / KEY_BYTES_PER_COST + Math.min(size, loadedBytes) / VALUE_BYTES_PER_COST
    if (cost >= costMax) return { keys, cost: Math.ceil(cost), unread: `${key}\0` }
  }
  return { keys, cost: Math.ceil(cost), unread: null }
}

function cut(keys: readonly SizedKey[], query: SizesQuery): readonly (readonly SizedKey[])[] {
  if (keys.length === 0) return []
  return query.cuts === 0 ? [keys] : groupByCuts(keys, query, query.cuts)
}

function sumOf(keys: readonly SizedKey[], query: SizesQuery): Omit<SizedSpan, 'range'> {
  const folders: FolderCount[] = []
  let squares = 0
  for (const { first, bytes } of keys) {
    const name = folderOf(first, query) ?? ''
    const folder = folders.at(-1)
    if (folder?.name === name) {
      folder.keys += 1
      folder.bytes += bytes
    } else folders.push({ name, keys: 1, bytes })
    squares += bytes * bytes
  }
  return { first: keys[0]?.first ?? '', last: keys.at(-1)?.last ?? '', folders, squares }
}

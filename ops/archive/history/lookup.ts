// Builds one page of a key's history from the runs of its shard.

import type {
  ArchivedHistory,
  HistoryRange,
  HistoryWrite,
} from '../../../server/telemetry/history/history-model.ts'
import { gapsIn } from './gaps.ts'
import { type PlacedWrite, type Run, writesIn } from './runs.ts'

export type HistoryQuery = HistoryRange & {
  /** Secret id → the key's hash under that secret, in hex. */
  readonly hashes: Readonly<Record<number, string>>
}

type Entries = ArchivedHistory['entries']

/** A page ends after this many gaps. */
const GAPS_MAX = 100

export function lookUp(
  all: readonly Run[],
  query: HistoryQuery,
  isTimeUp: () => boolean,
): Pick<ArchivedHistory, 'entries' | 'next'> {
  const isSearchable = (run: Run): boolean => run.secretId in query.hashes
  const runs = all.filter(isSearchable).sort((one, other) => other.last - one.last)
  const foreign = all.filter(run => !isSearchable(run))
  const before = query.before ?? Number.POSITIVE_INFINITY
  // Writes may have arrived since the head was read.
  const head = query.head === null ? null : Math.max(query.head, runs[0]?.last ?? 0)
  const gaps = gapsIn(runs, foreign, { ...query, head }).filter(gap => gap.base + 1 < before)
  const found = search(runs, { ...query, before }, isTimeUp)
  const floor = Math.max(found.floor, (gaps[GAPS_MAX]?.position ?? -1) + 1)
  const placed = [...found.writes, ...gaps].filter(({ position }) => position >= floor)
  placed
    .reverse()
    .sort((one, other) => other.position - one.position || timeOf(other) - timeOf(one))
  return { entries: foldTouches(placed.map(({ entry }) => entry)), next: floor > 1 ? floor : null }
}

function timeOf({ entry }: { readonly entry: Entries[number] }): number {
  return entry.type === 'write' ? entry.atMs : 0
}

/** Searches from the newest run back. The result has all writes from version `floor` on. */
function search(
  runs: readonly Run[],
  { hashes, before, limit }: HistoryQuery & { readonly before: number },
  isTimeUp: () => boolean,
): { readonly writes: Iterable<PlacedWrite>; readonly floor: number } {
  const writes = new Map<string, PlacedWrite>()
  const versions = new Set<number>()
  let floor = 0
  for (const run of runs.filter(({ base }) => base < before)) {
    if (run.last + 1 < before && isTimeUp()) floor = Math.max(floor, run.last + 1)
    if (run.last < floor) break
    const found = writesIn(run, Buffer.from(hashes[run.secretId] ?? '', 'hex')).filter(
      ({ position }) => position < before,
    )
    merge(found, writes)
    for (const { entry } of found) if (entry.version !== null) versions.add(entry.version)
    if (versions.size > limit)
      floor = [...versions].sort((one, other) => other - one)[limit - 1] ?? 0
  }
  return { writes: writes.values(), floor }
}

/** Adds one run's writes. Several replicas may report a write; the one that knows its token wins. */
function merge(found: readonly PlacedWrite[], into: Map<string, PlacedWrite>): void {
  let previous = ''
  let repeats = 0
  for (const write of found) {
    const { gid, slot, token } = write.entry
    const place = `${write.position}/${gid}/${slot}`
    // One slot may touch a key more than once.
    repeats = place === previous ? repeats + 1 : 0
    previous = place
    const id = `${place}/${repeats}`
    if (token !== null || !into.has(id)) into.set(id, write)
  }
}

/** Folds each token's successive touches into the newest, or a lock's renewals would fill the page. */
function foldTouches(entries: Entries): Entries {
  const newest = new Map<string | null, HistoryWrite>()
  const folded: Entries = []
  for (const entry of entries) {
    const isTouch = entry.type === 'write' && entry.op === 'touch'
    const later = isTouch ? newest.get(entry.token) : undefined
    if (later === undefined) folded.push(entry)
    else later.count += 1
    if (isTouch) newest.set(entry.token, later ?? entry)
    else newest.clear()
  }
  return folded
}

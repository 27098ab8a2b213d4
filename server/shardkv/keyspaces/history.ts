// Reads a keyspace as of a revision, and the changes from a position on. The index names each key's
// newest change, and each change the one before, so a read of the past follows that chain.

import type { ByteString } from '../../base/bytes.ts'
import type { Rules } from '../../base/rules.ts'
import { Budget, SCAN_COST } from './budget.ts'
import {
  type ChangesCall,
  type Filter,
  type FolderCall,
  isInSpan,
  overlap,
  type Position,
  type Scan,
  scanOf,
  spanOfPrefix,
} from './calls.ts'
import { ChangeCursor } from './change-cursor.ts'
import { failed, type Header } from './header.ts'
import type { Change, Entry, FolderEntry, Page, Result } from './results.ts'
import {
  CHANGE,
  type ChangeRow,
  changeStateForm,
  historyForm,
  INDEX,
  type IndexHead,
  type IndexRow,
  indexForm,
  indexHeadForm,
  NO_VALUE,
  positionIn,
  positionKey,
  type Rows,
} from './rows.ts'
import { deletionOf } from './tombstones.ts'

const SEEK_COST = 4
/** Gives the `Pass` of an unlogged read 480 rows. */
const PASSES_PER_STEP = 25
/** Gives a logged one 120. The log depends on this from cluster version 7 on. */
const LOGGED_PASSES_PER_STEP = 100
/** After this many steps back through a key's changes, a read first tries `changeBefore`. */
const HOPS_MAX = 16
/** Passing this many changes costs about as much as asking whether a span is quiet. */
const PASSED_CHANGES_MIN = 16

/** A key's newest change, which may be a deletion or precede a tombstone; null if it has none. */
export function indexOf(rows: Rows, key: ByteString): IndexRow | null {
  return rows.getAt(rows.indexKey(key), indexForm)
}

export function isLive(rows: Rows, key: ByteString, index: IndexHead): boolean {
  return index.version > 0 && deletionOf(rows.tombstones, key, index) === null
}

/** Null unless the key exists. */
export function liveIndexOf(rows: Rows, key: ByteString): IndexRow | null {
  const index = indexOf(rows, key)
  return index !== null && isLive(rows, key, index) ? index : null
}

/** The key as of a change that its index row or a later change names; null if that is swept. */
export function changeAt(rows: Rows, position: Position): Omit<ChangeRow, 'key'> | null {
  return rows.getAt(rows.changeKey(position), changeStateForm)
}

/** A read sees the changes up to `revision`, but none from `end` on. */
type AsOf = { readonly revision: number; readonly end: Position | undefined }

/** Ends a page early, and records what it has seen. */
export type Pass = {
  /** The most rows of the page. An unlogged one does not count those that it returns. */
  readonly rowsMax: number
  /** The greatest revision in the index rows that the page has examined. */
  newest: number
}

export function passOf({ keyspaceWork }: Rules): Pass {
  return { rowsMax: Math.ceil(keyspaceWork / PASSES_PER_STEP), newest: 0 }
}

export function loggedPassOf({ keyspaceWork }: Rules): Pass {
  return { rowsMax: Math.ceil(keyspaceWork / LOGGED_PASSES_PER_STEP), newest: 0 }
}

/** Reads one page at `revision`, which must not be swept. */
export function scanAt(
  rows: Rows,
  scan: Scan,
  revision: number,
  budget: Budget,
  pass?: Pass,
): Page {
  const { cursor, to, take, filter } = scan
  const entries: Entry[] = []
  let count = 0
  const end = cursor?.end
  const asOf = { revision, end }
  const pageUpTo = (key: ByteString, hop: Position | null): Page => {
    return { revision, entries, count, next: { key, hop, ...(end && { end }) } }
  }
  const rowCost = budget.isUnlogged ? SCAN_COST : 1
  const span = { from: cursor?.key ?? scan.from, to }
  const tombstones = rows.tombstones.filter(tombstone => overlap(tombstone, span))
  const row = rows.cursor(INDEX, span)
  for (let hop = cursor?.hop, seen = 0; row.next(); hop = null, seen++) {
    const passed = budget.isUnlogged ? seen - entries.length : seen
    if (passed === pass?.rowsMax) return pageUpTo(row.name, null)
    const index = row.read(indexHeadForm)
    const deletedAt = tombstones.length === 0 ? null : deletionOf(tombstones, row.name, index)
    if (pass) pass.newest = Math.max(pass.newest, (deletedAt ?? index.position).revision)
    let position: Position | null = (hop && row.name === cursor?.key && hop) || index.position
    if (deletedAt !== null && !isUnseen(deletedAt, asOf)) {
      if (budget.isSpent) return pageUpTo(row.name, null)
      position = null
    }
    // A key that is only counted needs no past state if it has lived since before the revision.
    const isCounted = budget.isUnlogged && entries.length === take && end === undefined
    const isKnown = isCounted && index.version > 0 && index.createRevision <= revision
    if (position !== null && !isKnown && isUnseen(position, asOf)) {
      const start: Position =
        position === index.position ? skipBack(row.read(indexForm), asOf) : position
      position = walkBack(rows, row.name, start, asOf, budget)
    }
    if (budget.isSpent && position !== null) return pageUpTo(row.name, position)
    budget.charge(rowCost, row.nameLength)
    if (position === null) continue
    // A missing change is a deletion that was swept.
    const past = !isKnown && isUnseen(index.position, asOf) ? changeAt(rows, position) : undefined
    if (past) budget.charge(0, past.value.length)
    const state = past === undefined ? index : past
    if (state === null || state.version === 0) continue
    count += 1
    if (entries.length === take || !passes(filter, state.createRevision, position.revision))
      continue
    const loaded = scan.hasValues ? (past ?? changeAt(rows, position)) : null
    if (loaded !== null && past === undefined) budget.charge(1, loaded.value.length)
    else if (budget.isUnlogged) budget.charge(2 * SCAN_COST)
    entries.push(entryOf(row.name, loaded?.value ?? NO_VALUE, state, position.revision))
    if (entries.length === take && !scan.counts) break
  }
  return { revision, entries, count, next: null }
}

/**
 * The key's last change up to the revision, which may be a deletion. If the budget ends the search,
 * this is a later change, from which it can go on as `hop`.
 */
export function lastChangeAt(
  rows: Rows,
  key: ByteString,
  { revision, hop }: { readonly revision: number; readonly hop: Position | null },
  budget: Budget,
): Position | null {
  const asOf = { revision, end: undefined }
  const index = indexOf(rows, key)
  const deletedAt = index && deletionOf(rows.tombstones, key, index)
  if (index === null || (deletedAt !== null && !isUnseen(deletedAt, asOf))) return null
  if (!isUnseen(index.position, asOf)) return index.position
  return walkBack(rows, key, hop ?? skipBack(index, asOf), asOf, budget)
}

function isUnseen(at: Position, { revision, end }: AsOf): boolean {
  return at.revision > revision || (at.revision === end?.revision && at.sub >= end.sub)
}

/** The last change that the read sees, or else the oldest one that the index row names. */
function skipBack({ position, hints }: IndexRow, asOf: AsOf): Position {
  const earlier = hints?.earlier ?? []
  return earlier.find(one => !isUnseen(one, asOf)) ?? earlier.at(-1) ?? position
}

/** Follows a key's changes back to the last one that the read sees, or until the budget is spent. */
function walkBack(
  rows: Rows,
  key: ByteString,
  start: Position,
  asOf: AsOf,
  budget: Budget,
): Position | null {
  const maySearch = budget.isUnlogged && asOf.end === undefined
  let position: Position | null = start
  let searchAt = HOPS_MAX
  for (let hops = 1; position !== null && isUnseen(position, asOf) && !budget.isSpent; hops++) {
    const isSearched = maySearch && hops === searchAt
    if (isSearched) searchAt *= 4
    const found = isSearched ? changeBefore(rows, key, asOf.revision + 1, hops, budget) : null
    position = found ?? stepBack(rows, position, asOf, budget)
    budget.charge(1)
  }
  return position
}

/** Null if the read sees no earlier change, or a tombstone after it. */
function stepBack(rows: Rows, position: Position, asOf: AsOf, budget: Budget): Position | null {
  const before = rows.before(position, budget)
  const isDeleted = before?.deletedAt !== undefined && !isUnseen(before.deletedAt, asOf)
  return before === null || isDeleted ? null : before.previous
}

/**
 * Searches the history backwards for the key's last change before `revision`, up to `costMax`.
 * A key that has changed often since then has probably changed shortly before too.
 */
function changeBefore(
  rows: Rows,
  key: ByteString,
  revision: number,
  costMax: number,
  total: Budget,
): Position | null {
  const budget = new Budget(Math.min(total.left / 2, costMax))
  const row = rows.cursor(CHANGE, { from: '', to: positionKey({ revision, sub: 0 }) }, true)
  let found: Position | null = null
  while (found === null && !budget.isSpent && row.next()) {
    budget.chargePassed(2 * SCAN_COST, row.size)
    const stored = row.read(historyForm)
    // The list may have the key, and the chain is the quicker way to find out.
    if ('keys' in stored) break
    if (stored.key === key) found = positionIn(row.name)
  }
  total.charge(SEEK_COST + budget.spent)
  return found
}

function passes(filter: Filter | null, create: number, mod: number): boolean {
  if (filter === null) return true
  const { modMin, modMax, createMin, createMax } = filter
  const isWithin = (value: number, min: number, max: number): boolean =>
    value >= min && (max === 0 || value <= max)
  return isWithin(mod, modMin, modMax) && isWithin(create, createMin, createMax)
}

export function entryOf(
  key: ByteString,
  value: Uint8Array,
  { createRevision, version, lease }: Omit<IndexHead, 'position'>,
  modRevision: number,
): Entry {
  return { key, value, createRevision, modRevision, version, lease }
}

/**
 * Reads one page of changes. It reaches back to the sweep, not only to the compaction: a watcher
 * that is a moment behind then survives a compaction of the newest revision, as it does in etcd.
 * If the page begins with other keys' changes, `isQuietFrom` may spare it the rest.
 */
export function changesFrom(
  { rows, header }: { readonly rows: Rows; readonly header: Header },
  call: ChangesCall,
  budget: Budget,
  isQuietFrom: (revision: number) => boolean,
): Result {
  const { revision, sweptTo, resumed } = header
  const { start } = call
  if (header.load !== null && start.revision <= revision) return failed(header, 'compacted')
  if (start.revision < Math.max(sweptTo, resumed)) return failed(header, 'compacted')
  const changes: Change[] = []
  if (start.revision > revision) return { type: 'changes', revision, changes, next: start }
  // The slices of an unfinished delete lie beyond the end.
  const end = { revision: revision + 1, sub: 0 }
  let passed = 0
  for (const cursor = new ChangeCursor(rows, start, revision); cursor.next();) {
    if (budget.isSpent) return { type: 'changes', revision, changes, next: cursor.position }
    budget.charge(1, cursor.size)
    const { change } = cursor
    if (!isInSpan(change.key, call)) {
      const isDue = ++passed === PASSED_CHANGES_MIN && changes.length === 0
      if (isDue && isQuietFrom(cursor.position.revision)) break
      continue
    }
    const { position } = cursor
    const isCreation = change.createRevision === position.revision
    const hasPrevious = call.wantsPrevious && !isCreation && position.revision > sweptTo
    changes.push({
      entry: entryOf(change.key, change.value, change, position.revision),
      previous: hasPrevious ? entryBefore(rows, change, position.revision, budget) : null,
    })
  }
  return { type: 'changes', revision, changes, next: end }
}

/** A lone delete numbers its changes from 0 without a gap, so the last one tells how many they are. */
export function countDeleted(rows: Rows, revision: number): number {
  const span = {
    from: positionKey({ revision, sub: 0 }),
    to: positionKey({ revision: revision + 1, sub: 0 }),
  }
  const last = rows.cursor(CHANGE, span, true)
  return last.next() ? positionIn(last.name).sub + 1 : 0
}

/** Seeks past each subfolder, so the cost depends on the names and not on the keys below them. */
export function folderOf(rows: Rows, header: Header, call: FolderCall, budget: Budget): Result {
  const { prefix, take } = call
  const span = spanOfPrefix(prefix)
  const names: FolderEntry[] = []
  for (let from = call.from > prefix ? call.from : prefix; ;) {
    const scan = { ...scanOf({ ...span, from }), take: 1, hasValues: false, counts: false }
    const { entries, next } = scanAt(rows, scan, header.revision, budget)
    const [first] = entries
    if (first === undefined) return { type: 'folder', names, next: next?.key ?? null }
    const folder = first.key.slice(0, first.key.indexOf('/', prefix.length) + 1)
    if (names.length === take) return { type: 'folder', names, next: folder || first.key }
    names.push({ key: folder || first.key, revision: folder === '' ? first.modRevision : null })
    from = folder === '' ? `${first.key}\0` : spanOfPrefix(folder).to
    budget.charge(SEEK_COST)
  }
}

/** The key as it was before the revision, in which it may have changed more than once. */
function entryBefore(
  rows: Rows,
  change: ChangeRow,
  revision: number,
  budget: Budget,
): Entry | null {
  let position = change.previous
  while (position?.revision === revision) position = rows.before(position, budget)?.previous ?? null
  const before = position && changeAt(rows, position)
  budget.charge(1, before?.value.length)
  if (position === null || before === null || before.version === 0) return null
  return entryOf(change.key, before.value, before, position.revision)
}

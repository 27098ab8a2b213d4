// The rows of a keyspace. They are ordinary keys of its shard (base/keyspace-rows.ts), so moves,
// repairs and backups carry them like any others. Numbers in keys are big-endian.
//
//   h                      the header (header.ts)
//   i KEY                  the index: the position of the key's newest change, and its metadata
//   r REVISION SUB         a change: key, value, metadata, and the position of the change before;
//                          or a list of a tombstone's deletions, of which this is the last
//   l LEASE                a lease, with its expiry
//   t FLOOR DUE_AT LEASE   the same expiry, in the order of time
//   a LEASE KEY            a key whose index row has this lease
//   x                      the tombstones (tombstones.ts), last so that a wipe has them to its end

import { assert, isStrict } from '../../base/assert.ts'
import {
  ByteReader,
  type ByteString,
  DecodeError,
  type Slice,
  uintLength,
} from '../../base/bytes.ts'
import { ROW_PREFIX_LENGTH, rowPrefix } from '../../base/keyspace-rows.ts'
import type { Rules } from '../../base/rules.ts'
import {
  asBytes,
  cursorOver,
  prefixRange,
  type StoreCursor,
  type StoreTransaction,
} from '../../base/store.ts'
import { type Replaced, replace, type WriteTarget } from '../kv/value.ts'
import type { WriteFeed } from '../kv/write-feed.ts'
import { dataKey, findVersioned, uint32Key, Versioned, valueStart } from '../layout.ts'
import type { ShardState } from '../shard.ts'
import type { Budget } from './budget.ts'
import { boundForm, type LoadPurpose, type Position, positionForm, type Span } from './calls.ts'
import * as form from './form.ts'
import { type Header, headerForm } from './header.ts'
import { Packer, wholeOf } from './packer.ts'
import { type Tombstone, tombstonesForm } from './tombstones.ts'

type Metadata = {
  /** 0: the change is a deletion. */
  readonly version: number
  readonly createRevision: number
  readonly lease: bigint
}
export type IndexHead = Metadata & { readonly position: Position }
/** What saves look-ups of a live key's changes. */
type Hints = {
  /** The size of the value of the newest change's row. */
  readonly size: number
  /** The changes before that one, newest first, and no further back than the key's creation. */
  readonly earlier: readonly Position[]
}
/** A key has `hints` if it was put at cluster version 7 or later. */
export type IndexRow = IndexHead & { readonly hints?: Hints | undefined }
export type ChangeRow = Metadata & {
  readonly previous: Position | null
  readonly key: ByteString
  readonly value: Uint8Array
  /** Set if the tombstone at this position has deleted the key between `previous` and this change. */
  readonly deletedAt?: Position | undefined
  /** The size of the value of the row at `previous`. Only a put on a key with hints has it. */
  readonly previousSize?: number | undefined
}
/** The keys that a tombstone has deleted at consecutive positions, and the last change of each. */
export type DeletionList = {
  readonly keys: readonly ByteString[]
  readonly previous: readonly Position[]
}
/** `dueAt` is in ms of the shard's clock, and means nothing once the header has another `floor`. */
export type LeaseRow = {
  readonly seconds: number
  readonly floor: number
  readonly dueAt: number
  /** Set if its TTL exceeds a grace period, and renewals that are not logged may follow. */
  readonly mayDefer?: boolean | undefined
}

const metadata = { version: form.uint, createRevision: form.uint, lease: form.int64 }
const previous = form.nullable(positionForm)
/** Reads the beginning of an index row. */
export const indexHeadForm = form.struct<IndexHead>({ position: positionForm, ...metadata })
export const indexForm = form.struct<IndexRow>({
  position: positionForm,
  ...metadata,
  hints: form.added(0, form.struct<Hints>({ size: form.uint, earlier: form.list(positionForm) })),
})
/** `previous` comes first, so that the store's cache of the heads of large values has it. */
export const changeForm = form.struct<ChangeRow>({
  previous,
  ...metadata,
  key: boundForm,
  value: form.bytes,
  deletedAt: form.added(0, positionForm),
  previousSize: form.added(1, form.uint),
})
/** Reads a change whose key is known, and makes no string of that. */
export const changeStateForm = form.struct<
  Omit<ChangeRow, 'key' | 'deletedAt' | 'previousSize'> & { key: null }
>({
  previous,
  ...metadata,
  key: form.skippedBytes,
  value: form.bytes,
})
const changeHeadForm = form.struct<Pick<ChangeRow, 'previous' | 'version'>>({
  previous,
  version: form.uint,
})
/** The first byte of a list. That of a change is 0 or 1. */
const LIST_MARK = 2
const listForm = form.struct<DeletionList>({
  keys: form.list(boundForm),
  previous: form.list(positionForm),
})
/** Either kind of row in the history. */
export const historyForm: form.Form<ChangeRow | DeletionList> = {
  write(writer, row) {
    if ('keys' in row) listForm.write(writer.u8(LIST_MARK), row)
    else changeForm.write(writer, row)
  },
  read: (reader, depth) => (reader.skipIf(LIST_MARK) ? listForm : changeForm).read(reader, depth),
}
export const leaseForm = form.struct<LeaseRow>({
  seconds: form.uint,
  floor: form.uint,
  dueAt: form.uint,
  mayDefer: form.added(0, form.flag),
})

export const HEADER = 'h'
export const INDEX = 'i'
export const CHANGE = 'r'
export const LEASE = 'l'
export const TIMER = 't'
export const ATTACHED = 'a'
export const TOMBSTONES = 'x'
export const NO_VALUE = new Uint8Array(0)
export const EVERYTHING: Span = { from: '', to: '' }
const NUMBER_BYTES = 7
const SUB_BYTES = 4
export const LEASE_BYTES = 8
const leaseWord = new DataView(new ArrayBuffer(LEASE_BYTES))
/** Room for a change's fields beside its key and value. */
export const CHANGE_HEAD_BYTES = 64
const INDEX_BYTES_MAX = 160
const USUAL_KINDS = { set: 'put', gone: 'delete' } as const
const LOAD_KINDS = {
  importing: { set: 'import', gone: 'delete' },
  restoring: { set: 'restore', gone: 'restore-delete' },
} as const

/** What a row counts against the quota, if its value has this size. */
export function rowBytes(row: ByteString, size: number): number {
  return ROW_PREFIX_LENGTH + row.length + size
}

/** What a row of the history counts against the quota, if its value has this size. */
export function changeBytes(size: number): number {
  return ROW_PREFIX_LENGTH + CHANGE.length + NUMBER_BYTES + SUB_BYTES + size
}

/** Whether the row is a tombstone's, or has a field that cluster version 6 lacks. */
export function hasVersion7Form(row: ByteString, value: Uint8Array): boolean {
  try {
    if (row.startsWith(INDEX)) return form.decode(indexForm, value).hints !== undefined
    if (row.startsWith(LEASE)) return form.decode(leaseForm, value).mayDefer !== undefined
    if (!row.startsWith(CHANGE)) return row === TOMBSTONES
    const stored = form.decode(historyForm, value)
    return 'keys' in stored || (stored.deletedAt ?? stored.previousSize) !== undefined
  } catch (error) {
    if (error instanceof DecodeError) return false
    throw error
  }
}

export function positionKey({ revision, sub }: Position): ByteString {
  const high = Math.floor(revision / 2 ** 32)
  // biome-ignore format: a line for each number
  return String.fromCharCode(
    high >>> 16, (high >>> 8) & 255, high & 255,
    revision >>> 24, (revision >>> 16) & 255, (revision >>> 8) & 255, revision & 255,
    sub >>> 24, (sub >>> 16) & 255, (sub >>> 8) & 255, sub & 255,
  )
}

export function positionIn(key: ByteString): Position {
  return { revision: numberIn(key, 0), sub: numberIn(key, NUMBER_BYTES) }
}

/** The size of an index row's value. */
export function indexSize({ position, version, createRevision, lease, hints }: IndexRow): number {
  let size = positionSize(position) + uintLength(version) + uintLength(createRevision)
  size += lease === 0n ? 1 : 9
  if (hints === undefined) return size
  for (const one of hints.earlier) size += positionSize(one)
  return size + 1 + uintLength(hints.size) + uintLength(hints.earlier.length)
}

function positionSize({ revision, sub }: Position): number {
  return uintLength(revision) + uintLength(sub)
}

export function isSamePosition(one: Position, other: Position | null | undefined): boolean {
  return one.revision === other?.revision && one.sub === other.sub
}

export function leaseKey(lease: bigint): ByteString {
  leaseWord.setBigInt64(0, lease)
  return uint32Key(leaseWord.getUint32(0)) + uint32Key(leaseWord.getUint32(4))
}

export function leaseIn(key: ByteString): bigint {
  return Buffer.from(key, 'latin1').readBigInt64BE()
}

/** The prefix of the rows of a lease's keys. */
export function attached(lease: bigint): ByteString {
  return ATTACHED + leaseKey(lease)
}

export function timerRow(lease: bigint, { floor, dueAt }: LeaseRow): ByteString {
  return TIMER + numberKey(floor) + numberKey(dueAt) + leaseKey(lease)
}

export function timerIn(key: ByteString): Omit<LeaseRow, 'seconds'> & { readonly lease: bigint } {
  return {
    floor: numberIn(key, 0),
    dueAt: numberIn(key, NUMBER_BYTES),
    lease: leaseIn(key.slice(2 * NUMBER_BYTES)),
  }
}

function numberKey(value: number): ByteString {
  const high = Math.floor(value / 2 ** 32)
  return String.fromCharCode(high >>> 16, (high >>> 8) & 255, high & 255) + uint32Key(value >>> 0)
}

/** The number at `start`, which is shorter if the key ends. */
function numberIn(key: ByteString, start: number): number {
  const end = Math.min(key.length, start + NUMBER_BYTES)
  let value = 0
  for (let at = start; at < end; at++) value = value * 256 + key.charCodeAt(at)
  return value
}

type Source = Pick<StoreTransaction, 'find' | 'findHead' | 'cursor'>

/** Scans the rows of one kind. No row may be written while it is in use. */
export class RowCursor {
  /** The size of the current row's value. */
  size = 0
  private readonly entries: StoreCursor
  /** The length of what precedes a row's name in its store key. */
  private readonly prefixLength: number

  constructor(entries: StoreCursor, prefixLength: number) {
    this.entries = entries
    this.prefixLength = prefixLength
  }

  /** Moves to the next row, which at first is the first one. Returns false at the end. */
  next(): boolean {
    const { entries } = this
    if (!entries.next()) return false
    this.size = entries.end - valueStart(entries.source, entries.start)
    return true
  }

  /** The row's name, without its kind. */
  get name(): ByteString {
    return this.entries.key.slice(this.prefixLength)
  }

  get nameLength(): number {
    return this.entries.key.length - this.prefixLength
  }

  read<T>(rowForm: form.Form<T>): T {
    const { source, end } = this.entries
    return rowForm.read(new ByteReader(source, end - this.size, end), 0)
  }

  get value(): Uint8Array {
    const { source, end } = this.entries
    return source.subarray(end - this.size, end)
  }
}

/**
 * `indexKey` and `changeKey` give a row's key in the store, and the methods that end in `At` take one.
 * V8 copies a concatenated string when it is first read, so the steps of a put share one.
 */
export class Rows {
  private readonly store: Source
  /** What precedes a row's name in the store. */
  protected readonly prefix: ByteString
  private readonly changePrefix: ByteString
  private lastIndex: { readonly key: ByteString; readonly at: ByteString } | null = null
  /** Null until they are needed. */
  protected knownTombstones: readonly Tombstone[] | null = null

  constructor(shard: number, id: number, store: Source) {
    this.store = store
    this.prefix = dataKey(shard, rowPrefix(id))
    this.changePrefix = this.prefix + CHANGE
  }

  indexKey(key: ByteString): ByteString {
    if (this.lastIndex?.key !== key) this.lastIndex = { key, at: this.prefix + INDEX + key }
    return this.lastIndex.at
  }

  changeKey(position: Position): ByteString {
    return this.changePrefix + positionKey(position)
  }

  header(): Header | null {
    return this.get(HEADER, headerForm)
  }

  /** They are read once, so an object serves one request or command. */
  get tombstones(): readonly Tombstone[] {
    this.knownTombstones ??= this.get(TOMBSTONES, tombstonesForm) ?? []
    return this.knownTombstones
  }

  get<T>(row: ByteString, rowForm: form.Form<T>): T | null {
    return this.getAt(this.prefix + row, rowForm)
  }

  getAt<T>(at: ByteString, rowForm: form.Form<T>): T | null {
    const found = findVersioned(this.store, at, true)
    return found && rowForm.read(new ByteReader(found.source, found.start, found.end), 0)
  }

  /** The shard's version at which the row was written; 0 if there is no such row. */
  versionOf(row: ByteString): number {
    return this.find(row, false)?.version ?? 0
  }

  /** What the row counts against the quota; 0 if there is no such row. */
  sizeOf(row: ByteString): number {
    const found = this.find(row, false)
    return found === null ? 0 : rowBytes(row, found.size)
  }

  /** What came before this change; null if it is swept. Most changes are not loaded whole. */
  before(position: Position, budget: Budget): Pick<ChangeRow, 'previous' | 'deletedAt'> | null {
    const row = CHANGE + positionKey(position)
    const found = this.find(row, false)
    budget.chargePassed(0, found?.size ?? 0)
    const head = found && changeHeadForm.read(new ByteReader(found.source, found.start), 0)
    return head?.version === 1 && head.previous !== null ? this.get(row, changeForm) : head
  }

  /** The rows that begin with `kind` and go on within the span. */
  cursor(kind: ByteString, { from, to }: Span, isReverse = false): RowCursor {
    const start = this.prefix + kind
    const end = to === '' ? prefixRange(start).to : start + to
    const isOneRow = to.length === from.length + 1 && to === `${from}\0`
    if (!isOneRow)
      return new RowCursor(
        this.store.cursor({ from: start + from, to: end, isReverse }),
        start.length,
      )
    // A look-up costs much less than a scan.
    const key = start + from
    const found = this.store.find(key)
    return new RowCursor(cursorOver(found ? [[key, asBytes(found)]] : []), start.length)
  }

  /** The same rows, by the rest of their names. */
  *range(kind: ByteString, span: Span): Generator<readonly [ByteString, Uint8Array]> {
    for (const row = this.cursor(kind, span); row.next();) yield [row.name, row.value]
  }

  protected find(row: ByteString, needsValue: boolean): Versioned | null {
    return findVersioned(this.store, this.prefix + row, needsValue)
  }
}

type RowTarget = WriteTarget & { readonly applied: { readonly rules: Rules } }

export class RowWriter extends Rows {
  /** By how much the rows have grown since this was last set to 0, without the header. */
  growth = 0
  private readonly target: RowTarget
  private readonly record: ShardState
  private readonly keyPrefix: ByteString
  private readonly feed: WriteFeed
  private readonly packer = new Packer()
  /** The shard's version up to which the feed has been told. */
  private reported: number

  constructor(id: number, target: RowTarget, record: ShardState, feed: WriteFeed) {
    super(target.shard, id, target.transaction)
    this.target = target
    this.record = record
    this.keyPrefix = rowPrefix(id)
    this.feed = feed
    this.reported = record.version
  }

  /**
   * Writes a change, and reports it to the history of keys under the name of the key's index row.
   * The report has the version of the change's row, by which a revision leads to its writer.
   * Returns the size of the row's value.
   */
  addChange(position: Position, change: ChangeRow, load: LoadPurpose | null = null): number {
    const { key, value, version } = change
    const isJoined = this.record.version === this.reported + 1 && load === null
    if (!isJoined || !this.target.applied.rules.joinsRowReports) this.reportRest()
    const size = CHANGE_HEAD_BYTES + key.length + value.length
    const encoded = this.packer.pack(changeForm, change, size)
    this.overwriteAt(this.changeKey(position), null, encoded)
    this.reportKey(key, version === 0, load)
    return encoded.end - encoded.start
  }

  /** `before` is the key's index row now. */
  setIndex(key: ByteString, before: IndexRow | null, next: IndexRow): void {
    const encoded = this.packer.pack(indexForm, next, INDEX_BYTES_MAX)
    this.overwriteAt(this.indexKey(key), before && indexSize(before), encoded)
  }

  /**
   * Writes deletions as one row, at the position of the last. Each takes a version of the shard, as
   * its own row would, and is reported with it. Returns the size of the row's value.
   */
  addDeletions(last: Position, list: DeletionList): number {
    const encoded = form.encode(historyForm, list)
    this.reportRest()
    for (const [at, key] of list.keys.entries()) {
      if (at === list.keys.length - 1) this.add(CHANGE + positionKey(last), encoded)
      else this.takeVersion()
      this.reportKey(key, true, null)
    }
    return encoded.length
  }

  /** Backups and watches expect a change for each version, and get the deletion of a row that none has. */
  private takeVersion(): void {
    const { shard, recent } = this.target
    const version = ++this.record.version
    recent?.add({ shard, key: this.keyPrefix, version, next: null, isExpired: false })
  }

  setTombstones(tombstones: readonly Tombstone[]): void {
    this.knownTombstones = tombstones
    if (tombstones.length === 0) this.delete(TOMBSTONES)
    else this.put(TOMBSTONES, form.encode(tombstonesForm, tombstones))
  }

  /** Removes a live key's index row without a change, and reports that to the history of keys. */
  removeKey(key: ByteString, load: LoadPurpose | null): void {
    this.reportRest()
    this.delete(INDEX + key)
    this.reportKey(key, true, load)
  }

  private reportKey(key: ByteString, isGone: boolean, load: LoadPurpose | null): void {
    const { shard } = this.target
    const span = this.record.version - this.reported
    assert(span === 1 || (span === 2 && load === null), "a key's report has one version", shard)
    const kinds = load === null ? USUAL_KINDS : LOAD_KINDS[load]
    this.feed.add(isGone ? kinds.gone : kinds.set, shard, this.dataKeyAt(this.indexKey(key)), span)
    this.reported = this.record.version
  }

  /** Reports the versions of the other rows, which the history of native keys would take for a gap. */
  reportRest(): void {
    const { version } = this.record
    if (version > this.reported)
      this.feed.add('rows', this.target.shard, '', version - this.reported)
    this.reported = version
  }

  /** Writes a row that does not exist, which saves a look-up. */
  add(row: ByteString, value: Uint8Array): void {
    this.overwrite(row, null, wholeOf(value))
  }

  put(row: ByteString, value: Uint8Array): void {
    this.writeAt(this.prefix + row, this.find(row, false), wholeOf(value))
  }

  /** Returns the size of the deleted value; 0 if there was no such row. */
  delete(row: ByteString): number {
    const current = row === HEADER ? null : this.find(row, false)
    if (current !== null) this.writeAt(this.prefix + row, current, null)
    return current?.size ?? 0
  }

  /** Writes or deletes a row whose value is known to have `size` (null: no row), without a look-up. */
  overwrite(row: ByteString, size: number | null, value: Slice | null): void {
    this.overwriteAt(this.prefix + row, size, value)
  }

  private overwriteAt(at: ByteString, size: number | null, value: Slice | null): void {
    const { transaction, shard } = this.target
    if (isStrict)
      assert(
        (findVersioned(transaction, at, false)?.size ?? null) === size,
        'a row is as known',
        shard,
      )
    this.writeAt(at, size === null ? null : { size, version: 0, dueAt: 0 }, value)
  }

  /** Writes the header, unless it is stored like this already. */
  putHeader(header: Header): void {
    const current = this.find(HEADER, true)
    const value = form.encode(headerForm, header)
    if (current !== null && value.equals(current.value)) return
    const { growth } = this
    this.writeAt(this.prefix + HEADER, current, wholeOf(value))
    this.growth = growth
  }

  private dataKeyAt(at: ByteString): ByteString {
    return at.slice(this.prefix.length - ROW_PREFIX_LENGTH)
  }

  private writeAt(storeKey: ByteString, current: Replaced | null, value: Slice | null): void {
    const key = this.dataKeyAt(storeKey)
    const version = this.record.version + 1
    const next = value && new Versioned(version, value.source, value.start, value.end)
    replace(this.target, this.record, key, { current, next, version, storeKey })
    if (current !== null) this.growth -= key.length + current.size
    if (next !== null) this.growth += key.length + next.size
  }
}

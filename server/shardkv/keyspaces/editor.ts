// Changes one keyspace while a command is applied. Changes collect in the next revision, which
// readers do not see until `commit`.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { Rules } from '../../base/rules.ts'
import type { Position, Span } from './calls.ts'
import { encode } from './form.ts'
import type { Header, QueuedDelete } from './header.ts'
import { indexOf, isLive, liveIndexOf } from './history.ts'
import { DELETED_KEY_BYTES } from './long-history.ts'
import type { Renewals } from './renewals.ts'
import {
  ATTACHED,
  attached,
  CHANGE,
  changeBytes,
  INDEX,
  type IndexHead,
  type IndexRow,
  indexSize,
  LEASE,
  LEASE_BYTES,
  type LeaseRow,
  leaseForm,
  leaseKey,
  NO_VALUE,
  positionKey,
  type Rows,
  type RowWriter,
  rowBytes,
  timerRow,
} from './rows.ts'
import type { Segments } from './segments.ts'
import { deletionOf } from './tombstones.ts'

/** What reading a keyspace takes. `time` is the shard's clock, in ms. */
export type View = {
  readonly rows: Rows
  readonly header: Header
  readonly rules: Rules
  readonly time: number
  /** Only for reads that are not logged. */
  readonly segments?: Segments | undefined
  readonly renewals?: Renewals | undefined
}

/** An index row names at most this many earlier changes. */
const EARLIER_MAX = 8
const NO_POSITIONS: readonly Position[] = []

export class Editor implements View {
  readonly rows: RowWriter
  readonly header: Header
  readonly rules: Rules
  readonly time: number
  /** The number of changes in the next revision so far, with those reserved for queued deletes. */
  changes = 0
  /** Whether the next revision has a change. */
  hasChanged = false
  /** The earliest expiry that was set, in ms of the shard's clock. */
  dueAt = Number.POSITIVE_INFINITY

  constructor({ rows, header, rules, time }: View & { readonly rows: RowWriter }) {
    this.rows = rows
    this.header = header
    this.rules = rules
    this.time = time
  }

  /** The revision that includes the uncommitted changes. */
  get revision(): number {
    return this.header.revision + Number(this.hasChanged)
  }

  /** Null keeps the key's lease. */
  put(key: ByteString, value: Uint8Array, lease: bigint | null): void {
    const index = indexOf(this.rows, key)
    const live = index !== null && isLive(this.rows, key, index) ? index : null
    if (live === null) this.header.keys += 1
    this.append(key, value, index, {
      version: (live?.version ?? 0) + 1,
      createRevision: live?.createRevision ?? this.header.revision + 1,
      lease: lease ?? live?.lease ?? 0n,
    })
  }

  /** Returns whether the key existed. `index` is its index row if it is live. */
  delete(key: ByteString, index = liveIndexOf(this.rows, key)): boolean {
    if (index === null) return false
    this.header.keys -= 1
    this.append(key, NO_VALUE, index, { version: 0, createRevision: 0, lease: 0n })
    return true
  }

  private append(
    key: ByteString,
    value: Uint8Array,
    index: IndexRow | null,
    { version, createRevision, lease }: Omit<IndexHead, 'position'>,
  ): void {
    const { rows } = this
    assert(this.header.load === null, 'only the loader writes during a load')
    const position = { revision: this.header.revision + 1, sub: this.changes++ }
    this.hasChanged = true
    const previous = index?.position ?? null
    const isCreation = version === 1
    const deletedAt = (isCreation && index && deletionOf(rows.tombstones, key, index)) || undefined
    const { history } = this.header
    if (history && index)
      history.bytes += isCreation ? -deletedKeyBytes(key, index) : this.newestBytes(index)
    const previousSize = version > 1 ? index?.hints?.size : undefined
    const change = { previous, version, createRevision, lease, key, value, deletedAt, previousSize }
    const size = rows.addChange(position, change)
    const earlier = isCreation ? NO_POSITIONS : earlierOf(index)
    const hints = this.rules.hasIndexHints && version > 0 ? { size, earlier } : undefined
    const next = { position, version, createRevision, lease, hints }
    rows.setIndex(key, index, next)
    if (history && version === 0) history.bytes += changeBytes(size) + deletedKeyBytes(key, next)
    const before = index?.lease ?? 0n
    if (before === lease) return
    if (before !== 0n) rows.delete(attached(before) + key)
    if (lease !== 0n) rows.add(attached(lease) + key, NO_VALUE)
  }

  /** Deletes live keys with one row of the history. The caller writes their tombstone. */
  listDeletions(keys: readonly ByteString[], indexes: readonly IndexRow[]): void {
    const { header } = this
    header.keys -= keys.length
    this.changes += keys.length
    this.hasChanged = true
    const last = { revision: header.revision + 1, sub: this.changes - 1 }
    const previous = indexes.map(({ position }) => position)
    const size = this.rows.addDeletions(last, { keys, previous })
    if (header.history === undefined) return
    header.history.bytes += changeBytes(size)
    for (const [at, index] of indexes.entries())
      header.history.bytes += this.newestBytes(index) + deletedKeyBytes(keys[at] ?? '', index)
  }

  /** What a live key's newest change counts against the quota. */
  private newestBytes({ position, hints }: IndexRow): number {
    return hints ? changeBytes(hints.size) : this.rows.sizeOf(CHANGE + positionKey(position))
  }

  /** Issues the next revision if anything has changed. */
  commit(): void {
    this.header.revision = this.revision
    this.pause()
  }

  /** Ends this command's part of the next revision. */
  pause(): void {
    this.changes = 0
    this.hasChanged = false
    this.countBytes()
  }

  /** Reserves `count` changes for a later delete, so that events keep the order of operations. */
  reserve({ from, to }: Span, count: number): QueuedDelete {
    const sub = this.changes
    this.changes += count
    return { from, to, sub }
  }

  /** Leaves the next revision open until `deleteSlice` has done these. `keys` is as of the last one. */
  suspend([first, ...deletes]: readonly QueuedDelete[], keys: number): void {
    assert(first !== undefined && this.rules.slicesTxns, 'only a large delete suspends a revision')
    this.header.deletion = { ...first, lease: 0n }
    this.header.suspended = { deletes, keys, hasChanged: this.hasChanged }
    this.pause()
  }

  countBytes(): void {
    const { header } = this
    // The counts are too low in a shard that was reopened after an interrupted restore.
    header.bytes = Math.max(0, header.bytes + this.rows.growth)
    header.keys = Math.max(0, header.keys)
    header.leases = Math.max(0, header.leases)
    if (header.history) header.history.bytes = Math.max(0, header.history.bytes)
    this.rows.growth = 0
  }

  /** Replaces a lease and its timer. Null stands for no lease. */
  setLease(lease: bigint, before: LeaseRow | null, after: LeaseRow | null): void {
    const { rows } = this
    this.header.leases += Number(before === null) - Number(after === null)
    if (before !== null) rows.delete(timerRow(lease, before))
    if (after === null) return void rows.delete(LEASE + leaseKey(lease))
    rows.put(LEASE + leaseKey(lease), encode(leaseForm, after))
    rows.add(timerRow(lease, after), NO_VALUE)
    this.dueAt = Math.min(this.dueAt, after.dueAt)
  }
}

/** The earlier changes of the one that replaces this. */
function earlierOf(index: IndexRow | null): readonly Position[] {
  if (index === null) return NO_POSITIONS
  return [index.position, ...(index.hints?.earlier.slice(0, EARLIER_MAX - 1) ?? NO_POSITIONS)]
}

/** What a deleted key counts in the size of the history. Under a tombstone it keeps its lease's row. */
function deletedKeyBytes(key: ByteString, index: IndexRow): number {
  const attachedBytes = index.lease === 0n ? 0 : rowBytes(ATTACHED, LEASE_BYTES + key.length)
  return rowBytes(INDEX, key.length + indexSize(index)) + attachedBytes + DELETED_KEY_BYTES
}

export function leaseOf(rows: Rows, lease: bigint): LeaseRow | null {
  return rows.get(LEASE + leaseKey(lease), leaseForm)
}

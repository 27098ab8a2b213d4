// Changes one keyspace while a command is applied. Changes collect in the next revision, which
// readers do not see until `commit`.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { Rules } from '../../base/rules.ts'
import { type Budget, WRITE_COST } from './budget.ts'
import type { Position, Span } from './calls.ts'
import { encode } from './form.ts'
import type { Deletion, Header, QueuedDelete } from './header.ts'
import { indexOf, isLive, liveIndexOf } from './history.ts'
import { DELETED_KEY_BYTES } from './long-history.ts'
import {
  ATTACHED,
  attached,
  CHANGE,
  changeBytes,
  INDEX,
  type IndexHead,
  type IndexRow,
  indexForm,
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
import { covers, deletionOf, getsTombstone, type Tombstone } from './tombstones.ts'

/** What reading a keyspace takes. `time` is the shard's clock, in ms. */
export type View = {
  readonly rows: Rows
  readonly header: Header
  readonly rules: Rules
  readonly time: number
  /** Only for reads that are not logged. */
  readonly segments?: Segments | undefined
}

type FoundKeys = {
  readonly keys: readonly ByteString[]
  readonly indexes: readonly IndexRow[]
  readonly next: ByteString | null
}

/** An index row names at most this many earlier changes. */
const EARLIER_MAX = 8
/** The deletions in one row of the history. */
const LIST_KEYS_MAX = 128
const NO_POSITIONS: readonly Position[] = []

export class Editor implements View {
  readonly rows: RowWriter
  readonly header: Header
  readonly rules: Rules
  readonly time: number
  /** The number of changes in the next revision so far, with those reserved for queued deletes. */
  changes = 0
  private hasChanged = false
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
    const change = { previous, version, createRevision, lease, key, value, deletedAt }
    const size = rows.addChange(position, change)
    const earlier = isCreation ? NO_POSITIONS : earlierOf(index)
    const hints = this.rules.hasIndexHints && version > 0 ? { size, earlier } : undefined
    const next = { position, version, createRevision, lease, hints }
    rows.overwrite(INDEX + key, index && indexSize(index), encode(indexForm, next))
    if (history && version === 0) history.bytes += changeBytes(size) + deletedKeyBytes(key, next)
    const before = index?.lease ?? 0n
    if (before === lease) return
    if (before !== 0n) rows.delete(attached(before) + key)
    if (lease !== 0n) rows.add(attached(lease) + key, NO_VALUE)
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
  private pause(): void {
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

  /** Writes the next slice of the header's deletions. The last slice commits their revision. */
  deleteSlice(budget: Budget): void {
    const { header } = this
    assert(header.deletion !== null && this.changes === 0, 'a large delete has its own commands')
    this.hasChanged = header.suspended?.hasChanged ?? header.deletion.sub > 0
    do header.deletion = this.deleteSome(header.deletion, budget) ?? this.nextDeletion()
    while (header.deletion !== null && !budget.isSpent)
    if (header.deletion === null) {
      header.suspended = undefined
      this.commit()
    } else {
      header.suspended &&= { ...header.suspended, hasChanged: this.hasChanged }
      this.pause()
    }
  }

  /** Returns what is left of the deletion. */
  private deleteSome(deletion: Deletion, budget: Budget): Deletion | null {
    const { rows } = this
    const { lease } = deletion
    const begun = this.tombstoneOf(deletion)
    const found = keysIn(rows, deletion, lease, budget, begun ? Number(lease !== 0n) : WRITE_COST)
    const { keys, indexes, next } = found
    this.changes = deletion.sub
    if (begun || getsTombstone(keys.length, rows.tombstones, this.rules))
      this.deleteByTombstone(deletion, begun, found)
    else for (const [at, key] of keys.entries()) this.delete(key, indexes[at])
    if (next !== null) return { ...deletion, from: next, sub: this.changes }
    if (lease !== 0n) this.setLease(lease, leaseOf(rows, lease), null)
    return null
  }

  /** The tombstone that earlier slices of the deletion have begun. Other deletes begin at another `sub`. */
  private tombstoneOf({ sub }: Deletion): Tombstone | null {
    const last = this.rows.tombstones.at(-1)
    return last?.position.revision === this.header.revision + 1 && last.end === sub ? last : null
  }

  private deleteByTombstone(deletion: Deletion, begun: Tombstone | null, found: FoundKeys): void {
    const { rows, header } = this
    const { lease } = deletion
    const revision = header.revision + 1
    assert(begun === null || begun.to === deletion.from, 'a tombstone grows without a gap')
    const { from, position } = begun ?? {
      from: deletion.from,
      position: { revision, sub: this.changes },
    }
    for (let first = 0; first < found.keys.length; first += LIST_KEYS_MAX) {
      const end = first + LIST_KEYS_MAX
      this.listDeletions(found.keys.slice(first, end), found.indexes.slice(first, end))
    }
    const tombstone = { from, to: found.next ?? deletion.to, lease, position, end: this.changes }
    rows.setTombstones([...rows.tombstones.filter(other => other !== begun), tombstone])
  }

  private listDeletions(keys: readonly ByteString[], indexes: readonly IndexRow[]): void {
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

  private nextDeletion(): Deletion | null {
    const { suspended } = this.header
    const [first, ...deletes] = suspended?.deletes ?? []
    if (suspended === undefined || first === undefined) return null
    assert(this.changes <= first.sub, 'a delete stays within its reserved changes')
    this.header.suspended = { ...suspended, deletes }
    return { ...first, lease: 0n }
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

/** Whether a key that has a row under the lease is still there. */
export function isAttached(rows: Rows, lease: bigint, key: ByteString): boolean {
  const isCovered = rows.tombstones.some(tombstone => covers(tombstone, key, lease))
  return !isCovered || liveIndexOf(rows, key) !== null
}

export function leaseOf(rows: Rows, lease: bigint): LeaseRow | null {
  return rows.get(LEASE + leaseKey(lease), leaseForm)
}

/**
 * The span's live keys, or those attached to a lease that is not 0, as far as the budget pays
 * `deleteCost` for each. `indexes` has their index rows, and `next` is where to go on.
 */
export function keysIn(
  rows: Rows,
  span: Span,
  lease: bigint,
  budget: Budget,
  deleteCost = WRITE_COST,
): FoundKeys {
  const keys: ByteString[] = []
  const indexes: IndexRow[] = []
  for (const row = rows.cursor(lease === 0n ? INDEX : attached(lease), span); row.next();) {
    const key = row.name
    if (budget.isSpent) return { keys, indexes, next: key }
    const index = lease === 0n ? row.read(indexForm) : indexOf(rows, key)
    const isFound = index !== null && isLive(rows, key, index)
    budget.charge(isFound || lease !== 0n ? 1 + deleteCost : 1, key.length)
    if (!isFound) continue
    keys.push(key)
    indexes.push(index)
  }
  return { keys, indexes, next: null }
}

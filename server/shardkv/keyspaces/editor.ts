// Changes one keyspace while a command is applied. Changes collect in the next revision, which
// readers do not see until `commit`.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { Rules } from '../../base/rules.ts'
import { type Budget, WRITE_COST } from './budget.ts'
import type { Span } from './calls.ts'
import { encode } from './form.ts'
import type { Deletion, Header, QueuedDelete } from './header.ts'
import { indexOf, NO_VALUE } from './history.ts'
import { DELETED_KEY_BYTES } from './long-history.ts'
import {
  attached,
  CHANGE,
  INDEX,
  type IndexRow,
  indexForm,
  indexSize,
  LEASE,
  type LeaseRow,
  leaseForm,
  leaseKey,
  positionKey,
  type Rows,
  type RowWriter,
  rowBytes,
  timerRow,
} from './rows.ts'
import type { Segments } from './segments.ts'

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
    const live = index?.version ? index : null
    if (live === null) this.header.keys += 1
    this.append(key, value, index, {
      version: (live?.version ?? 0) + 1,
      createRevision: live?.createRevision ?? this.header.revision + 1,
      lease: lease ?? live?.lease ?? 0n,
    })
  }

  /** Returns whether the key existed. `index` is its current index row. */
  delete(key: ByteString, index = indexOf(this.rows, key)): boolean {
    if (!index?.version) return false
    this.header.keys -= 1
    this.append(key, NO_VALUE, index, { version: 0, createRevision: 0, lease: 0n })
    return true
  }

  private append(
    key: ByteString,
    value: Uint8Array,
    index: IndexRow | null,
    { version, createRevision, lease }: Omit<IndexRow, 'position'>,
  ): void {
    const { rows } = this
    assert(this.header.load === null, 'only the loader writes during a load')
    const position = { revision: this.header.revision + 1, sub: this.changes++ }
    this.hasChanged = true
    const previous = index?.position ?? null
    const row = INDEX + key
    const size = index && indexSize(index)
    const { history } = this.header
    if (history && index?.version)
      history.bytes += rows.sizeOf(CHANGE + positionKey(index.position))
    else if (history && size !== null) history.bytes -= deletedKeyBytes(row, size)
    const added = rows.addChange(position, { previous, version, createRevision, lease, key, value })
    const indexed = encode(indexForm, { position, version, createRevision, lease })
    rows.overwrite(row, size, indexed)
    if (history && version === 0) history.bytes += added + deletedKeyBytes(row, indexed.length)
    const before = index?.lease ?? 0n
    if (before === lease) return
    if (before !== 0n) rows.delete(attached(before) + key)
    if (lease !== 0n) rows.add(attached(lease) + key, NO_VALUE)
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
    const { lease } = deletion
    const { keys, indexes, next } = keysIn(this.rows, deletion, lease, budget)
    this.changes = deletion.sub
    for (const [at, key] of keys.entries()) this.delete(key, indexes[at])
    if (next !== null) return { ...deletion, from: next, sub: this.changes }
    if (lease !== 0n) this.setLease(lease, leaseOf(this.rows, lease), null)
    return null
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

/** What the index row of a deleted key counts in the size of the history. */
function deletedKeyBytes(row: ByteString, size: number): number {
  return rowBytes(row, size) + DELETED_KEY_BYTES
}

export function leaseOf(rows: Rows, lease: bigint): LeaseRow | null {
  return rows.get(LEASE + leaseKey(lease), leaseForm)
}

/**
 * The span's keys, or those attached to a lease that is not 0, as far as the budget pays for
 * deleting them. `indexes` has the index rows of a span's keys, and `next` is where to go on.
 */
export function keysIn(rows: Rows, span: Span, lease: bigint, budget: Budget): FoundKeys {
  const keys: ByteString[] = []
  const indexes: IndexRow[] = []
  for (const row = rows.cursor(lease === 0n ? INDEX : attached(lease), span); row.next();) {
    if (budget.isSpent) return { keys, indexes, next: row.name }
    const index = lease === 0n ? row.read(indexForm) : null
    const isLive = index === null || index.version > 0
    budget.charge(isLive ? 1 + WRITE_COST : 1, row.nameLength)
    if (isLive) keys.push(row.name)
    if (isLive && index !== null) indexes.push(index)
  }
  return { keys, indexes, next: null }
}

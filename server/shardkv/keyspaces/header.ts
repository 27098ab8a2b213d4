// A keyspace's header: its revision, the history that it keeps, and its unfinished work.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { CATALOG_ID, DEFAULT_KEYSPACE } from '../../base/keyspace-rows.ts'
import type { Rules } from '../../base/rules.ts'
import {
  boundForm,
  LOAD_PURPOSES,
  type LoadPurpose,
  nameForm,
  type Position,
  positionForm,
  raisedLimitFields,
  type Span,
} from './calls.ts'
import * as form from './form.ts'
import { limitsWith } from './limits.ts'
import type { Failure, ResultOf, Status } from './results.ts'

/**
 * A delete that is written in slices, at the revision after the header's. It deletes the span's
 * keys, or with a `lease` that lease and its keys within the span. Its next change takes `sub`.
 */
export type Deletion = Span & { readonly lease: bigint; readonly sub: number }

/** A delete that is yet to begin. The changes from `sub` on are reserved for it. */
export type QueuedDelete = Span & { readonly sub: number }

/** A transaction that has written all but its large deletes, of which `deletion` is the first. */
type Suspended = {
  readonly deletes: readonly QueuedDelete[]
  /** The number of keys at the header's revision. */
  readonly keys: number
  /** Whether the next revision has a change yet. */
  readonly hasChanged: boolean
}

/** No change up to `revision` was made after `until`, in ms of the shard's clock. */
type Mark = { readonly until: number; readonly revision: number }

/**
 * An unfinished load (load.ts). `loader` is 0 if none may write. `sub` keys have been written, of
 * which none has a revision above `highest`. `asOf` is that of its last `beginLoad`.
 */
export type Load = {
  readonly purpose: LoadPurpose
  readonly asOf: number
  loader: number
  sub: number
  highest: number
}

type Loaded = { readonly purpose: LoadPurpose; readonly revision: number }

/** The state of the default compaction (long-history.ts). */
type LongHistory = {
  /** The size of the replaced changes and of the rows of deleted keys, plus DELETED_KEY_BYTES each. */
  bytes: number
  /** The history before this revision has had its retention. */
  expiredTo: number
}

export type Header = {
  revision: number
  exists: boolean
  /** Reads below this revision fail; −1 if nothing was compacted. */
  compacted: number
  /** The epoch (shardmaster/config/epoch.ts) that the revision was last raised for. */
  floor: number
  /** The revisions between these two may have been issued and lost. Both are 0 if none was. */
  lastKept: number
  resumed: number
  /** History before this revision is deleted, or is being deleted. */
  sweptTo: number
  /** The next change that the sweep examines; null if it has ended. */
  sweepAt: Position | null
  deletion: Deletion | null
  /** The next row of a dropped or replaced keyspace to delete; null if none is left. */
  wipeFrom: ByteString | null
  load: Load | null
  /** The last finished load. It wrote all changes below its `revision`. */
  loaded: Loaded | null
  marks: readonly Mark[]
  keys: number
  leases: number
  bytes: number
  quota: number
  retentionMs: number
  /** '' if it was given none. */
  name: string
  /** Its raised limits. Like all optional fields, they are absent below cluster version 7. */
  txnOps?: number | undefined
  requestBytes?: number | undefined
  /** Absent if the history is compacted as soon as its retention has passed. */
  history?: LongHistory | undefined
  suspended?: Suspended | undefined
}

const { uint, nullable } = form

export const headerForm = form.struct<Header>({
  revision: uint,
  exists: form.flag,
  compacted: form.int,
  floor: uint,
  lastKept: uint,
  resumed: uint,
  sweptTo: uint,
  sweepAt: nullable(positionForm),
  deletion: nullable(
    form.struct<Deletion>({ from: boundForm, to: boundForm, lease: form.int64, sub: uint }),
  ),
  wipeFrom: nullable(form.byteString(Number.POSITIVE_INFINITY)),
  load: nullable(
    form.struct<Load>({
      purpose: form.oneOf(...LOAD_PURPOSES),
      asOf: uint,
      loader: uint,
      sub: uint,
      highest: uint,
    }),
  ),
  loaded: nullable(form.struct<Loaded>({ purpose: form.oneOf(...LOAD_PURPOSES), revision: uint })),
  marks: form.list(form.struct<Mark>({ until: uint, revision: uint })),
  keys: uint,
  leases: uint,
  bytes: uint,
  quota: uint,
  retentionMs: uint,
  name: nameForm,
  ...raisedLimitFields,
  history: form.added(2, form.struct<LongHistory>({ bytes: uint, expiredTo: uint })),
  suspended: form.added(
    3,
    form.struct<Suspended>({
      deletes: form.list(form.struct<QueuedDelete>({ from: boundForm, to: boundForm, sub: uint })),
      keys: uint,
      hasChanged: form.flag,
    }),
  ),
})

/** Keeps a raised revision to 14 digits, which is all that some JSON encoders write exactly. */
const EPOCHS_PER_REVISION = 32
/** History outlives its retention by at most this fraction of it. */
const MARKS = 10
/** The share of the quota up to which history is kept beyond the default retention. */
const HISTORY_SHARE = 0.1

/** The header of a keyspace that has no row. As in etcd, the first write takes revision 2. */
export function initialHeader(id: number, rules: Rules): Header {
  return {
    revision: 1,
    exists: id <= DEFAULT_KEYSPACE.id,
    compacted: -1,
    floor: 0,
    lastKept: 0,
    resumed: 0,
    sweptTo: 0,
    sweepAt: null,
    deletion: null,
    wipeFrom: null,
    load: null,
    loaded: null,
    marks: [],
    keys: 0,
    leases: 0,
    bytes: 0,
    quota: rules.keyspaceQuota,
    retentionMs: rules.keyspaceRetentionMs,
    name: '',
    txnOps: undefined,
    requestBytes: undefined,
    history: id === CATALOG_ID ? undefined : initialHistory(rules),
  }
}

export function initialHistory({ keepsLongHistory }: Rules): LongHistory | undefined {
  return keepsLongHistory ? { bytes: 0, expiredTo: 0 } : undefined
}

/** Whether the header has a field that cluster version 6 lacks. */
export function hasAddedFields({ txnOps, requestBytes, history, suspended }: Header): boolean {
  return (txnOps ?? requestBytes ?? history ?? suspended) !== undefined
}

export function historyBytesMax({ quota }: Header): number {
  return Math.floor(HISTORY_SHARE * quota)
}

/** No keyspace's own name has parentheses. */
export function nameOf(id: number, { name }: Header): string {
  if (id === DEFAULT_KEYSPACE.id) return DEFAULT_KEYSPACE.name
  return name || `(${id === CATALOG_ID ? 'catalog' : id})`
}

/**
 * Lifts the revision above all that a recovery or a restore may have lost. The result depends on
 * replicated state alone, so a read applies it to its own copy and needs no log command.
 */
export function raiseFloor(header: Header, epoch: number): void {
  if (epoch <= header.floor) return
  assert(header.deletion === null, 'a delete ends before the revision is raised')
  header.floor = epoch
  if (header.load !== null) header.load.loader = 0
  // The marks are times of a clock that a restore does not bring back.
  header.marks = []
  skipTo(header, revisionAt(epoch))
}

export function revisionAt(epoch: number): number {
  return Math.floor(epoch / EPOCHS_PER_REVISION)
}

/** Leaves a gap in the revisions, which ends every watch. The history before it stays readable. */
export function skipTo(header: Header, revision: number): void {
  if (header.resumed !== header.revision) {
    // One gap is remembered, so what precedes the last one is compacted.
    if (header.resumed > 0) header.compacted = Math.max(header.compacted, header.resumed)
    header.lastKept = header.revision
  }
  header.revision = Math.max(header.revision + 2, revision)
  header.resumed = header.revision
}

/** Why the revision cannot be read or compacted, if `oldest` is the first that can. */
export function revisionFailure(header: Header, revision: number, oldest: number): Failure | null {
  if (revision > header.revision) return 'future'
  const isLost = revision > header.lastKept && revision < header.resumed
  return revision < oldest || isLost ? 'compacted' : null
}

/** Records that the current revision exists at `time`, from which its retention counts. */
export function mark(header: Header, time: number): void {
  const { marks, revision, retentionMs } = header
  const last = marks.at(-1)
  const marked = Math.max(last?.revision ?? 1, header.compacted, header.history?.expiredTo ?? 0)
  if (retentionMs === 0 || revision <= marked) return
  header.marks =
    last !== undefined && (time <= last.until || marks.length > 2 * MARKS)
      ? [...marks.slice(0, -1), { until: Math.max(time, last.until), revision }]
      : [...marks, { until: time + Math.ceil(retentionMs / MARKS), revision }]
}

/** A mark may lie a tenth of the former retention ahead, which would delay the new one. */
export function setRetention(header: Header, retentionMs: number, time: number): void {
  const until = time + Math.ceil(retentionMs / MARKS)
  const marks = header.marks.map(one => ({ ...one, until: Math.min(one.until, until) }))
  header.retentionMs = retentionMs
  header.marks = retentionMs === 0 ? [] : marks
  // Expired history has no mark left, and goes with the next mark's.
  header.history = undefined
}

/** When the oldest history has had its retention, in ms of the shard's clock. */
export function retainedUntil({ marks: [oldest], retentionMs }: Header): number {
  return oldest === undefined ? Number.POSITIVE_INFINITY : oldest.until + retentionMs
}

export function compactExpired(header: Header, time: number): void {
  while (retainedUntil(header) <= time) {
    const revision = header.marks[0]?.revision ?? 0
    if (header.history === undefined) header.compacted = Math.max(header.compacted, revision)
    else header.history.expiredTo = revision
    header.marks = header.marks.slice(1)
  }
}

export function isSweeping({ sweepAt, sweptTo, compacted, wipeFrom }: Header): boolean {
  return sweepAt !== null || wipeFrom !== null || sweptTo < compacted
}

export function statusOf(header: Header, rules: Rules): Status {
  const { revision, keys, leases, bytes, quota, retentionMs } = header
  const work = { isDeleting: header.deletion !== null, isSweeping: isSweeping(header) }
  const compacted = firstWatchable(header)
  const loading = header.load?.purpose ?? null
  const settings = {
    quota,
    retentionMs,
    limits: rules.raisesKeyspaceLimits ? limitsWith(header) : undefined,
    historyBytesMax: header.history && historyBytesMax(header),
  }
  return { revision, compacted, keys, leases, bytes, loading, ...settings, ...work }
}

export function failed(header: Header, failure: Failure): ResultOf<'failed'> {
  return { type: 'failed', failure, compacted: firstWatchable(header) }
}

function firstWatchable({ compacted, resumed }: Header): number {
  return resumed > 0 ? Math.max(compacted, resumed) : compacted
}

// The calls on a keyspace, and their encoding in requests and in the log. They have etcd's meaning,
// but each does a bounded amount of work: the front (server/etcd/) pages, sorts and counts.

import { type ByteString, DecodeError } from '../../base/bytes.ts'
import { isRecord } from '../../base/json.ts'
import {
  KEYSPACE_CALLS_MAX,
  KEYSPACE_KEY_BYTES_MAX,
  LEASE_SECONDS_MAX,
  TTL_MS_MAX,
  TXN_OPS_MAX,
} from '../../base/limits.ts'
import type { Rules } from '../../base/rules.ts'
import { prefixRange } from '../../base/store.ts'
import { KEYSPACE_NAME } from '../../base/tokens.ts'
import type { RequestId } from '../../replica/session.ts'
import * as form from './form.ts'
import { GREATEST_LIMITS, LEAST_LIMITS, type RaisedLimits } from './limits.ts'

/** The keys from `from` up to `to` (exclusive; '' for no end). */
export type Span = { readonly from: ByteString; readonly to: ByteString }

/** The place of a change in the history: its revision, and its index within that revision. */
export type Position = { readonly revision: number; readonly sub: number }

/** Where a scan goes on. `hop` is the change of that key up to which its history was followed. */
export type Cursor = {
  readonly key: ByteString
  readonly hop: Position | null
  /** A read amid a transaction's writes does not see the changes from this one on. */
  readonly end?: Position | undefined
}

/** Bounds on a key's revisions, inclusive. 0: no bound. */
export type Filter = {
  readonly modMin: number
  readonly modMax: number
  readonly createMin: number
  readonly createMax: number
}

export type Scan = Span & {
  /** The revision to read; 0 or less for the current one. */
  readonly revision: number
  /** The most keys to return. */
  readonly take: number
  readonly hasValues: boolean
  /** Whether to go on counting after `take` keys. */
  readonly counts: boolean
  readonly filter: Filter | null
  /** Continues an earlier page, which may outlast a compaction until its sweep begins. */
  readonly cursor: Cursor | null
}

/** Holds if all keys of the span compare so. `number` or `value` is the operand. */
export type Compare = Span & {
  readonly target: 'version' | 'create' | 'mod' | 'value' | 'lease'
  readonly relation: 'equal' | 'greater' | 'less' | 'unequal' | 'any'
  readonly number: bigint
  readonly value: Uint8Array
}

export type Put = {
  readonly type: 'put'
  readonly key: ByteString
  /** Null keeps the key's value, and so needs the key to exist. */
  readonly value: Uint8Array | null
  /** 0: none. Null keeps the key's lease. */
  readonly lease: bigint | null
  readonly wantsPrevious: boolean
}

export type Delete = Span & { readonly type: 'delete'; readonly wantsPrevious: boolean }

export type Txn = {
  readonly type: 'txn'
  readonly compares: readonly Compare[]
  readonly success: readonly Op[]
  readonly failure: readonly Op[]
}

/**
 * The search of a comparison's span for one kind of key (compares.ts). No key before `next` is of
 * that kind; null stands for the span's end. With `isFound`, `next` itself is.
 */
export type Search = {
  readonly id: number
  next: ByteString | null
  isFound: boolean
}

/** How far a transaction's comparisons have come. It holds for keys unchanged from `position` on. */
export type Progress = { readonly position: Position; readonly searches: readonly Search[] }

export type Op = (Scan & { readonly type: 'scan' }) | Put | Delete | Txn

export type ChangesCall = Span & {
  readonly type: 'changes'
  readonly start: Position
  readonly wantsPrevious: boolean
  /** How long to wait if the keyspace has no change from `start` on. */
  readonly waitMs: number
}

/** Reads one key's changes, newest first. Unlike a scan, it finds deletions and what preceded them. */
export type PastCall = {
  readonly type: 'past'
  readonly key: ByteString
  /** The first change to return; null for the newest. */
  readonly start: Position | null
  readonly take: number
  readonly hasValues: boolean
}

/** Reads up to `take` of the keys and subfolders directly below `prefix`, from `from` on. */
export type FolderCall = {
  readonly type: 'folder'
  readonly prefix: ByteString
  readonly from: ByteString
  readonly take: number
}

/** Reads a page of the keys at `revision`, in the order of their changes (snapshot.ts). */
export type SnapshotCall = {
  readonly type: 'snapshot'
  readonly revision: number
  readonly start: Position
  /** As in a `Cursor`, for the key of the change at `start`. */
  readonly hop: Position | null
  readonly hasValues: boolean
}

/** A key with the revisions that it has elsewhere. Version 0 deletes it. */
export type LoadedKey = {
  readonly key: ByteString
  readonly value: Uint8Array
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  readonly lease: bigint
}
/** 0 seconds remove the lease. */
export type LoadedLease = { readonly lease: bigint; readonly seconds: number }

export const LOAD_PURPOSES = ['importing', 'restoring'] as const
export type LoadPurpose = (typeof LOAD_PURPOSES)[number]

/** The steps of an import or a restore (load.ts). `loader` is a random number, and never 0. */
export type LoadCall = { readonly loader: number } & (
  | {
      readonly type: 'beginLoad'
      readonly purpose: LoadPurpose
      readonly replaces: boolean
      /** The time of a restore's backup, in ms; 0 for an import. */
      readonly asOf: number
    }
  | {
      readonly type: 'load'
      readonly keys: readonly LoadedKey[]
      readonly leases: readonly LoadedLease[]
    }
  /** The keyspace goes on above `revision`, and above its own. */
  | { readonly type: 'endLoad'; readonly revision: number }
)

/** The call fails if a lease that it names has a key in these spans (lease-guard.ts). */
type Guard = { readonly unwritable?: readonly Span[] | undefined }

export type Call =
  | (Txn & Guard & { readonly progress?: Progress | undefined })
  | ChangesCall
  | PastCall
  | FolderCall
  | SnapshotCall
  | LoadCall
  /** These two read a page of all keys or leases, also during a load. */
  | { readonly type: 'allKeys'; readonly cursor: Cursor | null }
  | { readonly type: 'allLeases'; readonly from: bigint | null }
  /** From cluster version 7 on, `deletedAt` also asks how many keys that revision's lone delete had. */
  | { readonly type: 'status'; readonly deletedAt?: number | undefined }
  | { readonly type: 'compact'; readonly revision: number }
  | { readonly type: 'grant'; readonly lease: bigint; readonly seconds: number }
  | { readonly type: 'renew'; readonly lease: bigint }
  | (Guard & { readonly type: 'revoke'; readonly lease: bigint })
  /** Reads a lease, and a page of its keys from `keysFrom` on unless that is null. */
  | { readonly type: 'lease'; readonly lease: bigint; readonly keysFrom: ByteString | null }
  /** `hasSeconds` needs cluster version 7, as a `snapshot` does. */
  | {
      readonly type: 'leases'
      readonly from: bigint | null
      readonly hasSeconds?: boolean | undefined
    }
  /** Changes the settings that are given. With `creates`, the keyspace need not exist. */
  | (RaisedLimits & {
      readonly type: 'configure'
      readonly creates: boolean
      /** Only metrics and `top` use it. Without one, the name stays. */
      readonly name?: string
      readonly quota: number | null
      readonly retentionMs: number | null
    })
  /** Deletes the keyspace. Its revision stays, for the next one with this id. */
  | { readonly type: 'drop' }

/**
 * How a batch of calls runs. `read` waits for a confirmation of the leader, and `write` and `renew`
 * are logged. Only renewals pass a large delete. `poll` reads decided history, unconfirmed.
 */
export const CALL_KINDS = ['read', 'write', 'renew', 'poll'] as const
export type CallKind = (typeof CALL_KINDS)[number]

/** A batch of calls of one kind. Its reply is `ok`, with the encoded results as the value. */
export type KeyspaceRequest = {
  readonly type: 'keyspace'
  readonly id: number
  readonly kind: CallKind
  readonly calls: Uint8Array
  readonly count: number
  /** Whether a full disk refuses the batch. */
  readonly addsData: boolean
  /** Set if the batch is logged. */
  readonly session?: RequestId
}

/** A bound may be longer than a key, to name a position between two keys of the greatest length. */
export const BOUND_BYTES_MAX = KEYSPACE_KEY_BYTES_MAX + 2
/** One sub takes 4 bytes in a row's key. */
const SUB_MAX = 2 ** 32 - 1
const WAIT_MS_MAX = 60_000
/** The most keys in one `load`, and the most leases. */
export const LOAD_ITEMS_MAX = 200
/** A loaded revision or version leaves this many more among the safe integers. */
export const LOADED_NUMBER_MAX = 2 ** 52

export const boundForm = form.byteString(BOUND_BYTES_MAX)
export const nameForm = form.checked(
  form.byteString(Number.POSITIVE_INFINITY),
  name => name === '' || KEYSPACE_NAME.test(name),
)
export const positionForm = form.struct<Position>({
  revision: form.uint,
  sub: form.uintUpTo(SUB_MAX),
})
/** One byte says which positions follow, so a cursor without `end` is as in cluster version 6. */
export const cursorForm: form.Form<Cursor> = {
  write(writer, { key, hop, end }) {
    boundForm.write(writer, key)
    writer.u8(Number(hop !== null) + 2 * Number(end !== undefined))
    for (const position of [hop, end]) if (position) positionForm.write(writer, position)
  },
  read(reader, depth) {
    const key = boundForm.read(reader, depth)
    const present = reader.u8()
    const hop = present & 1 ? positionForm.read(reader, depth) : null
    return present & 2 ? { key, hop, end: positionForm.read(reader, depth) } : { key, hop }
  },
}
const searchForm = form.struct<Search>({
  id: form.uint,
  next: form.nullable(boundForm),
  isFound: form.flag,
})
export const progressForm = form.added(
  0,
  form.struct<Progress>({ position: positionForm, searches: form.list(searchForm) }),
)

export const raisedLimitFields = {
  txnOps: form.added(0, limitForm('txnOps')),
  requestBytes: form.added(1, limitForm('requestBytes')),
}

function limitForm(name: keyof RaisedLimits): form.Form<number> {
  return form.checked(form.uintUpTo(GREATEST_LIMITS[name]), limit => limit >= LEAST_LIMITS[name])
}

/** The parts in which the calls of cluster versions differ. */
type Parts = {
  readonly key: form.Form<ByteString>
  readonly bound: form.Form<ByteString>
  readonly value: form.Form<Uint8Array>
  readonly cursor: form.Form<Cursor | null>
  readonly limits: typeof raisedLimitFields
  readonly progress: typeof progressForm
  readonly unwritable: form.Form<readonly Span[] | undefined>
}

const VERSION_6_BOUND = form.byteString(LEAST_LIMITS.keyBytes + 2)
const VERSION_6_PARTS: Parts = {
  key: form.byteString(LEAST_LIMITS.keyBytes),
  bound: VERSION_6_BOUND,
  value: form.checked(form.bytes, ({ length }) => length <= LEAST_LIMITS.requestBytes),
  cursor: form.nullable(
    form.struct<Cursor>({
      key: VERSION_6_BOUND,
      hop: form.nullable(positionForm),
      end: form.absent,
    }),
  ),
  limits: { txnOps: form.absent, requestBytes: form.absent },
  progress: form.absent,
  unwritable: form.absent,
}
const NEWEST_PARTS: Parts = {
  key: form.byteString(GREATEST_LIMITS.keyBytes),
  bound: boundForm,
  value: form.checked(form.bytes, ({ length }) => length <= GREATEST_LIMITS.requestBytes),
  cursor: form.nullable(cursorForm),
  limits: raisedLimitFields,
  progress: progressForm,
  unwritable: form.added(1, form.list(form.struct<Span>({ from: boundForm, to: boundForm }))),
}

const lease = form.int64
const newLease = form.checked(lease, id => id !== 0n)
const seconds = form.uintUpTo(LEASE_SECONDS_MAX)
const filter = form.struct<Filter>({
  modMin: form.int,
  modMax: form.int,
  createMin: form.int,
  createMax: form.int,
})

function txnFields({ key, bound, value, cursor }: Parts): form.FieldsOf<Txn> {
  const span = { from: bound, to: bound }
  const ops: form.Form<readonly Op[]> = form.recursive(() => opList, TXN_OPS_MAX + 2)
  const compare = form.struct<Compare>({
    ...span,
    target: form.oneOf('version', 'create', 'mod', 'value', 'lease'),
    relation: form.oneOf('equal', 'greater', 'less', 'unequal', 'any'),
    number: form.int64,
    value: form.bytes,
  })
  const txn = { compares: form.list(compare), success: ops, failure: ops }
  const opList = form.list(
    form.union<Op>({
      scan: {
        ...span,
        revision: form.int,
        take: form.uint,
        hasValues: form.flag,
        counts: form.flag,
        filter: form.nullable(filter),
        cursor,
      },
      put: {
        key,
        value: form.nullable(value),
        lease: form.nullable(lease),
        wantsPrevious: form.flag,
      },
      delete: { ...span, wantsPrevious: form.flag },
      txn,
    }),
  )
  return txn
}

const loader = form.checked(form.uint, number => number > 0)
const loadedNumber = form.uintUpTo(LOADED_NUMBER_MAX)
const loadedList = <T>(item: form.Form<T>): form.Form<readonly T[]> =>
  form.checked(form.list(item), ({ length }) => length <= LOAD_ITEMS_MAX)

function loadFields({ key, value }: Parts): form.FieldsOf<Extract<Call, { type: 'load' }>> {
  const loadedKey = form.struct<LoadedKey>({
    key,
    value,
    createRevision: loadedNumber,
    modRevision: loadedNumber,
    version: loadedNumber,
    lease,
  })
  const loadedLease = form.struct<LoadedLease>({ lease: newLease, seconds })
  return { loader, keys: loadedList(loadedKey), leases: loadedList(loadedLease) }
}

function callFormOf(parts: Parts): form.Form<Call> {
  const { bound, unwritable } = parts
  return form.union<Call>({
    txn: { ...txnFields(parts), progress: parts.progress, unwritable },
    changes: {
      from: bound,
      to: bound,
      start: positionForm,
      wantsPrevious: form.flag,
      waitMs: form.uintUpTo(WAIT_MS_MAX),
    },
    status: { deletedAt: form.added(0, form.uint) },
    compact: { revision: form.int },
    grant: { lease: newLease, seconds },
    renew: { lease },
    revoke: { lease, unwritable },
    lease: { lease, keysFrom: form.nullable(bound) },
    leases: { from: form.nullable(lease), hasSeconds: form.added(0, form.flag) },
    configure: {
      creates: form.flag,
      name: { ...nameForm, write: (writer, name = '') => nameForm.write(writer, name) },
      quota: form.nullable(form.uint),
      retentionMs: form.nullable(form.uintUpTo(TTL_MS_MAX)),
      ...parts.limits,
    },
    drop: {},
    past: { key: bound, start: form.nullable(positionForm), take: form.uint, hasValues: form.flag },
    beginLoad: {
      loader,
      purpose: form.oneOf(...LOAD_PURPOSES),
      replaces: form.flag,
      asOf: form.uint,
    },
    load: loadFields(parts),
    endLoad: { loader, revision: loadedNumber },
    allKeys: { cursor: parts.cursor },
    allLeases: { from: form.nullable(lease) },
    folder: { prefix: bound, from: bound, take: form.uint },
    snapshot: {
      revision: form.uint,
      start: positionForm,
      hop: form.nullable(positionForm),
      hasValues: form.flag,
    },
  })
}

export const callForm = callFormOf(NEWEST_PARTS)
export const callsForm = form.list(callForm)
const VERSION_6_CALLS = form.list(callFormOf(VERSION_6_PARTS))

/**
 * Null unless the bytes are a batch of calls of one kind. A poll is always alone. A logged batch
 * needs the `rules` of its slot, so that replicas of all releases refuse the same calls.
 */
export function decodeCalls(bytes: Uint8Array, rules?: Rules): readonly [Call, ...Call[]] | null {
  try {
    const batchForm = rules?.raisesKeyspaceLimits === false ? VERSION_6_CALLS : callsForm
    const [first, ...rest] = form.decode(batchForm, bytes)
    if (first === undefined) return null
    const kind = kindOf(first)
    const countMax = kind === 'poll' ? 1 : KEYSPACE_CALLS_MAX
    return rest.length < countMax && rest.every(call => kindOf(call) === kind)
      ? [first, ...rest]
      : null
  } catch (error) {
    if (error instanceof DecodeError) return null
    throw error
  }
}

export function kindOf(call: Call): CallKind {
  switch (call.type) {
    case 'txn':
      return hasOp(call, ({ type }) => type === 'put' || type === 'delete') ? 'write' : 'read'
    case 'changes':
      return 'poll'
    case 'renew':
      return 'renew'
    case 'status':
    case 'lease':
    case 'leases':
    case 'past':
    case 'folder':
    case 'snapshot':
    case 'allKeys':
    case 'allLeases':
      return 'read'
    default:
      return 'write'
  }
}

/**
 * The revision at which the call goes on with an earlier read; null if it does anything else. No
 * revision is issued twice, so any replica that has that one returns the same keys.
 */
export function continuedRevisionOf(call: Call): number | null {
  if (call.type === 'snapshot') return call.revision
  if (call.type !== 'txn' || call.compares.length > 0) return null
  const [only, second] = call.success
  const isPage = only?.type === 'scan' && only.cursor !== null && second === undefined
  return isPage && only.revision > 0 ? only.revision : null
}

export function isKeyspaceRequest(request: unknown): request is KeyspaceRequest {
  return isRecord(request) && request.type === 'keyspace'
}

export function isLogged(kind: CallKind): boolean {
  return kind === 'write' || kind === 'renew'
}

/** Whether a full quota or disk refuses the call. As in etcd, either branch of a txn counts. */
export function addsData(call: Call): boolean {
  if (call.type === 'load') return call.keys.some(({ version }) => version > 0)
  return call.type === 'grant' || (call.type === 'txn' && hasOp(call, ({ type }) => type === 'put'))
}

function hasOp({ success, failure }: Txn, matches: (op: Op) => boolean): boolean {
  const isFound = (op: Op): boolean => (op.type === 'txn' ? hasOp(op, matches) : matches(op))
  return success.some(isFound) || failure.some(isFound)
}

/** The key that stands for a call in `top` and in spans: the first that it names. */
export function keyOf(call: Call | Op): ByteString | null {
  if (call.type === 'put') return call.key
  if (call.type === 'scan' || call.type === 'delete') return call.from
  if (call.type !== 'txn') return null
  const first = call.success[0] ?? call.failure[0]
  return call.compares[0]?.from ?? (first === undefined ? null : keyOf(first))
}

/** A transaction of these operations, without a condition. */
export function txnOf(...success: readonly Op[]): Txn {
  return { type: 'txn', compares: [], success, failure: [] }
}

/** A scan that returns all current keys of the span, with their values. */
export function scanOf({ from, to }: Span): Scan & { readonly type: 'scan' } {
  const take = Number.MAX_SAFE_INTEGER
  const options = { hasValues: true, counts: true, filter: null, cursor: null }
  return { type: 'scan', from, to, revision: 0, take, ...options }
}

export function spanOfPrefix(prefix: ByteString): Span {
  return /^\xff*$/.test(prefix) ? { from: prefix, to: '' } : prefixRange(prefix)
}

export function spanOfKey(key: ByteString): Span {
  return { from: key, to: `${key}\0` }
}

export function isInSpan(key: ByteString, { from, to }: Span): boolean {
  return key >= from && (to === '' || key < to)
}

export function overlap(one: Span, other: Span): boolean {
  return (one.to === '' || other.from < one.to) && (other.to === '' || one.from < other.to)
}

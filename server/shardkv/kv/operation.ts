// The requests that clients make of a group, and the encoding of writes in the group's log.

import {
  type ByteReader,
  type ByteString,
  type ByteWriter,
  DecodeError,
  fnv1a,
  fnv1aBytes,
} from '../../base/bytes.ts'
import type { Voucher } from '../../base/contract.ts'
import {
  type NameWith,
  namesByCode,
  OPERATIONS,
  type TransactionalName,
  type WriteName,
} from '../../base/operations.ts'
import type { RequestId } from '../../replica/session.ts'
import type { BackupRequest } from '../backup/protocol.ts'
import type { KeyspaceRequest } from '../keyspaces/calls.ts'
import type { RestoreRequest } from '../restore/batch.ts'
import type { SnapshotRequest } from '../snapshot/protocol.ts'
import type { ListOrder } from './list-order.ts'
import type { SizesQuery } from './list-sizes.ts'

const EMPTY = new Uint8Array(0)

/** What must hold of the key for a write to happen. Versions are those of `ETag`. */
export type Condition =
  | { readonly type: 'none' }
  | { readonly type: 'ifVersion'; readonly version: number }
  | { readonly type: 'ifAbsent' }
  /** `If-Match: *`: the key exists, whatever its version. */
  | { readonly type: 'ifPresent' }

/** The expiry of a put. At most one field is set; a put with neither removes the key's expiry. */
export type Expiry = { readonly ttlMs?: number; readonly keepTtl?: boolean }

/** A write has the fields that its row in base/operations.ts calls for. */
export type Write = { [Name in WriteName]: WriteOf<Name> }[WriteName]

type WriteOf<Name extends WriteName> = { readonly op: Name } & FieldIf<
  Name,
  { operand: 'bytes' | 'integer' },
  { value: Uint8Array }
> &
  FieldIf<Name, { ttl: 'required' }, { ttlMs: number }> &
  FieldIf<Name, { ttl: 'optional' }, { ttlMs?: number }> &
  FieldIf<Name, { takesKeepTtl: true }, { keepTtl?: boolean }> &
  (Name extends 'touch' ? Extension : unknown)

/**
 * Makes a touch the renewal of a lease. From cluster version 5 on, the key then lasts `extendMs`
 * from now or until its present expiry, whichever is later. Below that, and at a peer that skips
 * the field, the touch sets its `ttlMs`. So a sender need not know the group's version.
 */
type Extension = { readonly extendMs?: number }

type FieldIf<Name, Columns, Field> = Name extends NameWith<Columns> ? Readonly<Field> : unknown

export function ttlOf(write: Write): number {
  return 'ttlMs' in write ? (write.ttlMs ?? 0) : 0
}

/** Whether an expiry that the key already has overrides the write's own. */
export function keepsTtl(write: Write): boolean {
  return write.op === 'add' ? ttlOf(write) > 0 : 'keepTtl' in write && write.keepTtl === true
}

function extendMsOf(write: Write): number | undefined {
  return write.op === 'touch' ? write.extendMs : undefined
}

export function bytesOf(write: Write): Uint8Array {
  return 'value' in write ? write.value : EMPTY
}

/** The kinds of bulk work that consist of ordinary lists and writes. */
export const PACED_KINDS = ['delete', 'restore'] as const
export type PacedKind = (typeof PACED_KINDS)[number]

/** A request on one key. */
export type KeyRequest =
  /** `key` has one character per UTF-8 byte, here and everywhere in the core. */
  | {
      readonly type: 'get'
      readonly key: ByteString
      readonly consistency: 'linearizable' | 'stale'
      /** Added by the replica that forwards the get, never by a client. */
      readonly voucher?: Voucher
    }
  | {
      readonly type: 'write'
      readonly key: ByteString
      readonly write: Write
      readonly condition: Condition
      readonly session: RequestId
      /** Makes the request bulk work (paced-requests.ts). It is not logged. */
      readonly pacedAs?: PacedKind
    }

export type WriteRequest = Extract<KeyRequest, { type: 'write' }>

/** Requests on several distinct keys. Each has the outcome that it would have on its own. */
export type MultiKeyRequest =
  /** Linearizable gets. */
  | { readonly type: 'gets'; readonly keys: readonly ByteString[]; readonly voucher?: Voucher }
  /** Writes of one client, which has received the responses up to number `acked`. */
  | {
      readonly type: 'writes'
      readonly client: string
      /** The session's label (replica/session-label.ts). */
      readonly label?: string
      readonly acked: number
      readonly writes: readonly NumberedWrite[]
      readonly pacedAs?: PacedKind
    }

/** A linearizable listing of the first keys in a range, in shards `first` to `end` (exclusive). */
export type ListRequest = ListOrder & {
  readonly type: 'list'
  readonly gid: number
  readonly first: number
  readonly end: number
  /** The start of the key range, inclusive. */
  readonly from: ByteString
  /** The end of the key range, exclusive; '' for no end. */
  readonly to: ByteString
  readonly limit: number
  readonly hasValues: boolean
  /**
   * The slot after which locks are ignored. A retry sets it to the `lockedAsOf` of this group's
   * last response, so that new transactions cannot starve the listing.
   */
  readonly asOf?: number
  readonly pacedAs?: PacedKind
  /** Asks for sizes in shard `first`, in place of keys. */
  readonly sizes?: SizesQuery
}

/** Requests the changes after the given versions, for a watch. */
export type ChangesRequest = {
  readonly type: 'changes'
  readonly gid: number
  /** Pairs of shard and version. */
  readonly after: readonly (readonly [number, number])[]
  /** Whether this is a long poll, whose response may wait until there is a change. */
  readonly isPatient: boolean
}

type Content = Pick<WriteRequest, 'key' | 'write' | 'condition'>
export type NumberedWrite = Content & { readonly number: number }

/** A transaction on distinct keys: all items take effect at once, or none does. See atomic/. */
export type AtomicRequest = {
  readonly type: 'atomic'
  readonly session: RequestId
  readonly items: readonly Item[]
}

/** One key of a transaction. If `write` is null, the condition is only checked. */
export type Item = {
  readonly key: ByteString
  readonly condition: Condition
  readonly write: Extract<Write, { readonly op: TransactionalName }> | null
  /** If set, the response includes the write's result under this index: atomic/results.ts. */
  readonly resultIndex?: number
  readonly get?: ItemGet
}

/**
 * Returns the key as it was before the transaction's write, as the result `index`. A value of more
 * than `bytesMax` fails like a check.
 */
export type ItemGet = { readonly index: number; readonly bytesMax: number }

export function hasGet({ get }: Item): boolean {
  return get !== undefined
}

export function isTouch({ write }: Item): boolean {
  return write?.op === 'touch'
}

export type ShardkvRequest =
  | KeyRequest
  | MultiKeyRequest
  | ListRequest
  | ChangesRequest
  | AtomicRequest
  | RestoreRequest
  | BackupRequest
  | SnapshotRequest
  | KeyspaceRequest

/** Whether the request measures folders, which is bulk work and not a client's load. */
export function asksForSizes(request: ShardkvRequest): boolean {
  return request.type === 'list' && request.sizes !== undefined
}

/** One single-key request for each key. */
export function splitByKey(many: MultiKeyRequest): readonly KeyRequest[] {
  if (many.type === 'gets') {
    return many.keys.map(key => ({ type: 'get', key, consistency: 'linearizable' }))
  }
  const { client, acked } = many
  return many.writes.map(({ number, ...content }) => {
    return { type: 'write', ...content, session: { client, number, acked } }
  })
}

/** The requests that wait until a quorum has confirmed the leader. */
export type ReadRequest = Extract<ShardkvRequest, { type: 'get' | 'gets' | 'list' }>

export function isRead(request: unknown): request is ReadRequest {
  const isTyped = typeof request === 'object' && request !== null && 'type' in request
  return isTyped && ['get', 'gets', 'list'].includes(String(request.type))
}

const OPS = namesByCode('logCode')
/** A flag on the operation's code: the write has a TTL. */
const HAS_TTL = 16
/**
 * A flag on the operation's code, set where `keepsTtl` holds. An older release fails to decode such
 * a write, and so cannot apply it differently.
 */
const KEEPS_TTL = 8
/** A flag on the code of a touch: the logged TTL is its `extendMs`. */
const ONLY_EXTENDS = 32
export const CONDITIONS = ['none', 'ifVersion', 'ifAbsent', 'ifPresent'] as const
const ALWAYS: Condition = { type: 'none' }

/** Log code → the fingerprint's initial hash for an unconditional write, the usual case. */
const PLAIN_HEADS = OPS.map(op => fnv1a(`${op} none 0 `))

/**
 * A hash of a write's content, which detects a request number that is reused for another write. It
 * omits `extendMs`, so that a retry matches across an upgrade.
 */
export function fingerprintOf({ key, write, condition }: Content): number {
  const ttlMs = ttlOf(write)
  const plain = headOf(write, condition)
  const start = keepsTtl(write) ? fnv1a('keep ', plain) : plain
  const head = fnv1a(key, ttlMs === 0 ? start : fnv1a(`${ttlMs} `, start))
  return fnv1aBytes(bytesOf(write), head)
}

function headOf({ op }: Write, condition: Condition): number {
  const plain = condition.type === 'none' ? PLAIN_HEADS[OPERATIONS[op].logCode] : undefined
  if (plain !== undefined) return plain
  const version = condition.type === 'ifVersion' ? condition.version : 0
  return fnv1a(`${op} ${condition.type} ${version} `)
}

/**
 * A write as it is decoded from the log and applied. It is one flat object, which includes its
 * request id, because every replica allocates one per write.
 */
export type LoggedWrite = RequestId & {
  readonly type: 'write'
  readonly op: Write['op']
  readonly condition: Condition
  readonly key: ByteString
  readonly fingerprint: number
  /** The value lies in these bytes of the log, from `start` to `end`. */
  readonly source: Uint8Array
  readonly start: number
  readonly end: number
  /** 0: the key does not expire. */
  readonly ttlMs: number
  readonly keepsTtl: boolean
  /** A touch that keeps the key's expiry if that is the later one. */
  readonly onlyExtends: boolean
  /**
   * With a TTL: the group's time when the leader proposed the write (group-time.ts). Otherwise 0.
   */
  readonly time: number
}

/** Encodes a write for the log. The group's `time` is included only if the write has a TTL. */
export function writeWriteRequest(writer: ByteWriter, request: WriteRequest, time = 0): ByteWriter {
  const { write, session } = request
  return writeTtl(writeContent(writer, request, session.number, session), write, time)
}

export function readWriteRequest(reader: ByteReader): LoggedWrite {
  return readWrite(reader, reader.u32(), null)
}

type Writes = Extract<MultiKeyRequest, { type: 'writes' }>

/** An upper estimate of the encoded size of the writes, in bytes. */
export function sizeOf({ writes }: Writes): number {
  let size = CLIENT_BYTES_MAX
  for (const { key, write } of writes) {
    size += WRITE_OVERHEAD_BYTES_MAX + key.length + bytesOf(write).length
  }
  return size
}

/** The most bytes that a write takes beside its key and value: the fingerprint, and numbers. */
const WRITE_OVERHEAD_BYTES_MAX = 48
const CLIENT_BYTES_MAX = 96

/** Encodes a batch for the log. The client's name and `acked` appear once, before the writes. */
export function writeWrites(
  writer: ByteWriter,
  { client, acked, writes }: Writes,
  time = 0,
): ByteWriter {
  writer.byteString(client).uint(acked).uint(writes.length)
  for (const one of writes) {
    writeTtl(writeContent(writer, one, one.number, null), one.write, time)
  }
  return writer
}

export function readWrites(reader: ByteReader): readonly LoggedWrite[] {
  const shared = { client: reader.byteString(), acked: reader.uint() }
  const writes: LoggedWrite[] = []
  for (let left = reader.uint(); left > 0; left--) {
    writes.push(readWrite(reader, reader.u32(), shared))
  }
  return writes
}

type ClientFields = Pick<RequestId, 'client' | 'acked'>

/**
 * Encodes one write, without its TTL. The fingerprint is logged, so that only the leader has to
 * hash the value. `ownClient` is null if the client's fields precede a whole batch.
 */
function writeContent(
  writer: ByteWriter,
  content: Content,
  number: number,
  ownClient: ClientFields | null,
): ByteWriter {
  const { key, write, condition } = content
  writer.u32(fingerprintOf(content))
  const flags =
    (ttlOf(write) === 0 ? 0 : HAS_TTL) +
    (keepsTtl(write) ? KEEPS_TTL : 0) +
    (extendMsOf(write) === undefined ? 0 : ONLY_EXTENDS)
  writer.u8(OPERATIONS[write.op].logCode + flags)
  writer.u8(CONDITIONS.indexOf(condition.type))
  writer.uint(condition.type === 'ifVersion' ? condition.version : 0)
  if (ownClient !== null) writer.byteString(ownClient.client)
  writer.uint(number)
  if (ownClient !== null) writer.uint(ownClient.acked)
  return writer.byteString(key).bytes(bytesOf(write))
}

function writeTtl(writer: ByteWriter, write: Write, time: number): ByteWriter {
  const ttlMs = ttlOf(write)
  return ttlMs === 0 ? writer : writer.uint(extendMsOf(write) ?? ttlMs).uint(time)
}

/** Decodes the oldest form of a write, which has no fingerprint. */
export function readPlainWrite(reader: ByteReader): LoggedWrite {
  const logged = readWrite(reader, 0, null)
  const { op, condition, key, source, start, end } = logged
  if (op !== 'put' && op !== 'puthash' && op !== 'delete') throw new DecodeError('write request')
  const write: Write = op === 'delete' ? { op } : { op, value: source.subarray(start, end) }
  const request: WriteRequest = { type: 'write', key, write, condition, session: logged }
  return { ...logged, fingerprint: fingerprintOf(request) }
}

/**
 * The client of the last decoded write. Reusing the string saves an allocation in a run of writes.
 */
let latestClient: ByteString = ''

/** Decodes one write. `shared` holds the client's fields if they preceded a whole batch. */
function readWrite(
  reader: ByteReader,
  fingerprint: number,
  shared: ClientFields | null,
): LoggedWrite {
  const kind = reader.u8()
  const op = OPS[kind % KEEPS_TTL]
  const conditionType = CONDITIONS[reader.u8()]
  const version = reader.uint()
  if (op === undefined || conditionType === undefined) throw new DecodeError('write request')
  const client = shared === null ? reader.byteStringLike(latestClient) : shared.client
  latestClient = client
  const number = reader.uint()
  const acked = shared === null ? reader.uint() : shared.acked
  const key = reader.byteString()
  const length = reader.uint()
  const start = reader.skip(length)
  const { source } = reader
  const condition = conditionOf(conditionType, version)
  const end = start + length
  const hasTtl = kind >= HAS_TTL
  return {
    type: 'write',
    client,
    number,
    acked,
    op,
    condition,
    key,
    fingerprint,
    source,
    start,
    end,
    ttlMs: hasTtl ? reader.uint() : 0,
    keepsTtl: kind % HAS_TTL >= KEEPS_TTL,
    onlyExtends: kind >= ONLY_EXTENDS,
    time: hasTtl ? reader.uint() : 0,
  }
}

export function conditionOf(type: Condition['type'], version: number): Condition {
  if (type === 'none') return ALWAYS
  return type === 'ifVersion' ? { type, version } : { type }
}

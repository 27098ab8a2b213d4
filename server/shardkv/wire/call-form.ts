// The binary encoding of a forwarded get, put or delete, and of the usual replies. Their JSON
// (calls.ts) would cost more than running the request. Decoding is as strict as the JSON schema.
// All other calls use JSON.

import { type ByteReader, type ByteWriter, DecodeError } from '../../base/bytes.ts'
import { KEY_BYTES_MAX } from '../../base/limits.ts'
import type { CallForm, Reading, Schema } from '../../base/schema.ts'
import { client, label, number } from '../../shardmaster/calls.ts'
import {
  CONDITIONS,
  conditionOf,
  type ShardkvRequest,
  type Write,
  type WriteRequest,
} from '../kv/operation.ts'
import type { ShardkvReply } from './reply.ts'
import { readVoucher, writeVoucher } from './voucher.ts'

/** The first byte of a request. */
const [GET, PUT, EXPIRING_PUT, DELETE, VOUCHED_GET] = [0, 1, 2, 3, 4]
/** The first byte of a reply. */
const [OK, EXPIRING_OK, NO_SUCH_KEY] = [0, 1, 2]

const EMPTY = Buffer.alloc(0)
const PLAIN: Reading = { bytes: () => EMPTY, isStrict: true, further: 0 }

export const shardkvCallForm: CallForm<ShardkvRequest, ShardkvReply> = {
  request: { has: hasRequest, write: writeRequest, read: readRequest },
  reply: { has: hasReply, write: writeReply, read: readReply },
}

function hasRequest(request: ShardkvRequest): boolean {
  if (request.type === 'get') return request.consistency === 'linearizable'
  if (request.type !== 'write' || request.pacedAs !== undefined) return false
  const { write } = request
  return write.op === 'delete' || (write.op === 'put' && write.keepTtl === undefined)
}

function writeRequest(writer: ByteWriter, request: ShardkvRequest): void {
  if (request.type === 'get') {
    writer.u8(request.voucher ? VOUCHED_GET : GET).byteString(request.key)
    if (request.voucher) writeVoucher(writer, request.voucher)
  }
  if (request.type !== 'write') return
  const { key, write, condition, session } = request
  if (write.op !== 'put') writer.u8(DELETE).byteString(key)
  else if (write.ttlMs === undefined) writer.u8(PUT).byteString(key).bytes(write.value)
  else writer.u8(EXPIRING_PUT).byteString(key).bytes(write.value).uint(write.ttlMs)
  writer.u8(CONDITIONS.indexOf(condition.type))
  writer.uint(condition.type === 'ifVersion' ? condition.version : 0)
  writer.byteString(session.client).uint(session.number).uint(session.acked)
  writer.byteString(session.label ?? '')
}

function readRequest(reader: ByteReader): ShardkvRequest {
  const kind = reader.u8()
  const key = reader.byteString()
  if (key.length > KEY_BYTES_MAX) throw new DecodeError('key: too long')
  if (kind === GET) return { type: 'get', key, consistency: 'linearizable' }
  if (kind === VOUCHED_GET)
    return { type: 'get', key, consistency: 'linearizable', voucher: readVoucher(reader) }
  const write = readWrite(reader, kind)
  const type = CONDITIONS[reader.u8()]
  if (type === undefined) throw new DecodeError('condition')
  const condition = conditionOf(type, reader.uint())
  return { type: 'write', key, write, condition, session: readSession(reader) }
}

function readWrite(reader: ByteReader, kind: number): Write {
  if (kind === DELETE) return { op: 'delete' }
  if (kind === PUT) return { op: 'put', value: readValue(reader) }
  if (kind === EXPIRING_PUT) return { op: 'put', value: readValue(reader), ttlMs: reader.uint() }
  throw new DecodeError(`a request of an unknown kind ${kind}`)
}

function readSession(reader: ByteReader): WriteRequest['session'] {
  const session = {
    client: checked(client, reader.byteString()),
    number: checked(number, reader.uint()),
    acked: reader.uint(),
  }
  const text = reader.byteString()
  return text === '' ? session : { ...session, label: checked(label, text) }
}

function hasReply(reply: ShardkvReply): boolean {
  if (reply.type !== 'ok' && reply.type !== 'noSuchKey') return false
  return reply.staleMicros === undefined && reply.isReplayed === undefined
}

function writeReply(writer: ByteWriter, reply: ShardkvReply): void {
  if (reply.type === 'noSuchKey') writer.u8(NO_SUCH_KEY).uint(reply.slot)
  if (reply.type !== 'ok') return
  const { slot, version, value, ttlMs } = reply
  writer.u8(ttlMs === undefined ? OK : EXPIRING_OK)
  writer.uint(slot).uint(version).bytes(value)
  if (ttlMs !== undefined) writer.uint(ttlMs)
}

function readReply(reader: ByteReader): ShardkvReply {
  const kind = reader.u8()
  const slot = reader.uint()
  if (kind === NO_SUCH_KEY) return { type: 'noSuchKey', slot }
  const version = reader.uint()
  const value = readValue(reader)
  if (kind === OK) return { type: 'ok', version, value, slot }
  if (kind === EXPIRING_OK) return { type: 'ok', version, value, slot, ttlMs: reader.uint() }
  throw new DecodeError(`a reply of an unknown kind ${kind}`)
}

/** Copies the value, because the next read from any socket overwrites the frame's buffer. */
function readValue(reader: ByteReader): Buffer {
  return Buffer.from(reader.bytes())
}

function checked<T>(schema: Schema<T>, value: unknown): T {
  return schema.decode(value, PLAIN)
}

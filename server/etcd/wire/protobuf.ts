// Protobuf's binary encoding of described messages, on protobufjs's reader and writer. Its generated
// decoders would not count items, and would pass over a known field of the wrong wire type.

import protobuf, { type Long, type Reader, type Writer } from 'protobufjs/minimal.js'
import {
  type Bounds,
  clamped,
  type Descriptor,
  descriptorOf,
  type Field,
  type Fields,
  isDefault,
  type Kind,
  type Sent,
  setField,
  Tally,
  WireError,
} from './descriptor.ts'

const VARINT = 0
const DELIMITED = 2

/** The encodings of shared messages. */
const encodings = new WeakMap<object, Buffer>()

/** Throws a WireError. Values of the kind `bytes` are views of the input. */
export function decodeProtobuf<T>(descriptor: Descriptor<T>, input: Buffer, bounds: Bounds): T {
  try {
    return readMessage(protobuf.Reader.create(input), descriptor, new Tally(bounds), 0) as T
  } catch (error) {
    if (error instanceof WireError || !(error instanceof Error)) throw error
    throw new WireError(error instanceof RangeError ? 'a field is cut short' : error.message)
  }
}

export function encodeProtobuf<T>(descriptor: Descriptor<T>, value: Sent<T>): Buffer {
  const writer = protobuf.Writer.create()
  writeMessage(writer, descriptor, value as Fields)
  return writer.finish() as Buffer
}

/** Reads up to `reader.len`. */
function readMessage(
  reader: Reader,
  descriptor: Descriptor<unknown>,
  tally: Tally,
  depth: number,
): Fields {
  const result = descriptor.create() as Fields
  while (reader.pos < reader.len) {
    const tag = reader.uint32()
    if (tag < 8) throw new WireError('a field has no valid number')
    const wire = tag & 7
    const field = descriptor.byNumber[tag >>> 3]
    // Protobuf ignores unknown fields, which newer clients send.
    if (field === undefined) reader.skipType(wire)
    else if (wire === wireOf(field.kind))
      setField(result, field, readValue(reader, field, tally, depth))
    else if (wire === DELIMITED && field.isRepeated) {
      const outerEnd = enter(reader) // a packed list
      while (reader.pos < reader.len)
        setField(result, field, readValue(reader, field, tally, depth))
      reader.len = outerEnd
    } else throw new WireError(`the field ${field.name} has the wrong wire type`)
  }
  return result
}

function readValue(reader: Reader, field: Field, tally: Tally, depth: number): unknown {
  const { kind } = field
  if (field.isRepeated || typeof kind !== 'string') tally.count(depth)
  if (kind === 'bytes') return reader.bytes()
  // `reader.string` would accept a string that is cut short.
  if (kind === 'key' || kind === 'string')
    return (reader.bytes() as Buffer).toString(kind === 'key' ? 'latin1' : 'utf8')
  const descriptor = descriptorOf(kind)
  if (descriptor === null) {
    const { low, high } = reader.int64()
    if (kind === 'bool') return (low | high) !== 0
    if (kind !== 'id') return clamped(high * 2 ** 32 + (low >>> 0))
    return (BigInt(high) << 32n) | BigInt(low >>> 0)
  }
  const outerEnd = enter(reader)
  const message = readMessage(reader, descriptor, tally, depth + 1)
  reader.len = outerEnd
  return message
}

/** Confines the reader to the delimited value that starts here, and returns its former end. */
function enter(reader: Reader): number {
  const { len } = reader
  const size = reader.uint32()
  if (size > len - reader.pos) throw new WireError('a field is cut short')
  reader.len = reader.pos + size
  return len
}

function wireOf(kind: Kind): number {
  if (typeof kind !== 'string') return 'names' in kind ? VARINT : DELIMITED
  return kind === 'int' || kind === 'id' || kind === 'bool' ? VARINT : DELIMITED
}

function writeMessage(writer: Writer, descriptor: Descriptor<unknown>, value: Fields): void {
  for (const field of descriptor.fields) {
    const given = value[field.name]
    if (isDefault(given)) continue
    if (!field.isRepeated) writeValue(writer, field, given)
    else for (const item of given as unknown[]) writeValue(writer, field, item)
  }
}

function writeValue(writer: Writer, { number, kind }: Field, value: unknown): void {
  writer.uint32(number * 8 + wireOf(kind))
  const descriptor = descriptorOf(kind)
  if (descriptor?.isShared) writer.bytes(sharedEncoding(descriptor, value as Fields))
  else if (descriptor !== null) {
    writeMessage(writer.fork(), descriptor, value as Fields)
    writer.ldelim()
  } else if (kind === 'string') writer.string(value as string)
  else if (kind === 'bytes') writer.bytes(value as Uint8Array)
  else if (kind === 'key') writer.bytes(Buffer.from(value as string, 'latin1'))
  else writer.int64(typeof value === 'bigint' ? longOf(value) : Number(value))
}

function longOf(value: bigint): Long {
  return { low: Number(BigInt.asIntN(32, value)), high: Number(value >> 32n), unsigned: false }
}

function sharedEncoding(descriptor: Descriptor<unknown>, value: Fields): Buffer {
  const known = encodings.get(value)
  if (known !== undefined) return known
  const bytes = encodeProtobuf(descriptor, value as never)
  encodings.set(value, bytes)
  return bytes
}

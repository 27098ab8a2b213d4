// Protobuf's binary encoding of described messages. It is read with protobufjs's reader: the library's
// generated decoders would not count items, and would pass over a known field of the wrong wire type.

import protobuf, { type Reader } from 'protobufjs/minimal.js'
import { BackwardWriter } from './backward-writer.ts'
import {
  type Bounds,
  clamped,
  type Descriptor,
  descriptorOf,
  type Field,
  type Fields,
  type Kind,
  type Sent,
  setField,
  Tally,
  WireError,
} from './descriptor.ts'

const VARINT = 0
const DELIMITED = 2

/** Writes one field's tag and value, or all of its items. */
type FieldWriter = (writer: BackwardWriter, value: never) => void
/** The fields of a message, the last first. */
type Plan = readonly { readonly name: string; readonly write: FieldWriter }[]

const plans = new Map<Descriptor<unknown>, Plan>()
const mainWriter = new BackwardWriter()
/** Writes a shared message while `mainWriter` is within the one around it. */
const sharedWriter = new BackwardWriter()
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
  return encodeWith(mainWriter, planOf(descriptor), value as Fields)
}

/** The message with gRPC's prefix. Its large values are among the pieces, and are not copied. */
export function encodeGrpcMessage<T>(descriptor: Descriptor<T>, value: Sent<T>): Uint8Array[] {
  mainWriter.begin()
  writeMessage(mainWriter, planOf(descriptor), value as Fields)
  mainWriter.grpcPrefix()
  return mainWriter.finish()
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

function encodeWith(writer: BackwardWriter, plan: Plan, value: Fields): Buffer {
  writer.begin()
  writeMessage(writer, plan, value)
  return Buffer.concat(writer.finish())
}

function writeMessage(writer: BackwardWriter, plan: Plan, value: Fields): void {
  for (const { name, write } of plan) {
    const given = value[name]
    if (given) write(writer, given as never)
  }
}

function planOf(descriptor: Descriptor<unknown>): Plan {
  return plans.getOrInsertComputed(descriptor, () =>
    descriptor.fields.map(field => ({ name: field.name, write: fieldWriterOf(field) })).reverse(),
  )
}

function fieldWriterOf({ number, kind, isRepeated }: Field): FieldWriter {
  const write = valueWriterOf(kind, number * 8 + wireOf(kind))
  if (isRepeated)
    return (writer, items: readonly never[]) => {
      for (let at = items.length - 1; at >= 0; at--) write(writer, items[at] as never)
    }
  if (kind !== 'bytes') return write
  return (writer, bytes: Uint8Array) => bytes.length > 0 && write(writer, bytes as never)
}

function valueWriterOf(kind: Kind, tag: number): FieldWriter {
  const writeBytes = (writer: BackwardWriter, bytes: Uint8Array): void => {
    writer.raw(bytes)
    writer.int(bytes.length)
    writer.int(tag)
  }
  if (kind === 'bytes') return writeBytes
  if (kind === 'string') return (writer, text: string) => writeBytes(writer, Buffer.from(text))
  if (kind === 'key')
    return (writer, key: string) => {
      writer.latin1(key)
      writer.int(key.length)
      writer.int(tag)
    }
  const descriptor = descriptorOf(kind)
  if (descriptor === null)
    return (writer, value: bigint | number | boolean) => {
      if (typeof value === 'bigint') writer.bigint(value)
      else writer.int(Number(value))
      writer.int(tag)
    }
  if (descriptor.isShared)
    return (writer, value: Fields) => writeBytes(writer, sharedEncoding(descriptor, value))
  // A transaction contains itself, so its plan is not complete yet.
  let plan: Plan | undefined
  return (writer, value: Fields) => {
    plan ??= planOf(descriptor)
    const after = writer.length
    writeMessage(writer, plan, value)
    writer.int(writer.length - after)
    writer.int(tag)
  }
}

function sharedEncoding(descriptor: Descriptor<unknown>, value: Fields): Buffer {
  const known = encodings.get(value)
  if (known !== undefined) return known
  const bytes = encodeWith(sharedWriter, planOf(descriptor), value)
  encodings.set(value, bytes)
  return bytes
}

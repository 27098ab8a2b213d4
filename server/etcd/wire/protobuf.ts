// Protobuf's binary encoding of described messages. It is read with protobufjs's reader: the library's
// generated decoders would not count items, and would pass over a known field of the wrong wire type.
//
// Each message gets a generated reader and writer, as in shardkv/keyspaces/form.ts. In a loop that all
// messages share, V8 could predict no property. The code is made from descriptors, never from data.

import protobuf, { type Reader } from 'protobufjs/minimal.js'
import { BackwardWriter } from './backward-writer.ts'
import {
  appended,
  type Bounds,
  clamped,
  type Descriptor,
  descriptorOf,
  type Fields,
  hasLists,
  type Kind,
  type Sent,
  Tally,
  WireError,
} from './descriptor.ts'

const VARINT = 0
const DELIMITED = 2
/** The items of a list that are encoded in one go. */
export const SLICE_ITEMS = 2_000

/** Reads a value that lies within `depth` messages. */
type Read<T = unknown> = (reader: Reader, tally: Tally, depth: number) => T
type Write = (writer: BackwardWriter, value: never) => void

const readers = new Map<Descriptor<unknown>, Read<Fields>>()
const writers = new Map<Descriptor<unknown>, Write>()
const mainWriter = new BackwardWriter()
/** Writes a shared message while `mainWriter` is within the one around it. */
const sharedWriter = new BackwardWriter()
/** The encodings of shared messages. */
const encodings = new WeakMap<object, Buffer>()

/** Throws a WireError. Values of the kind `bytes` are views of the input. */
export function decodeProtobuf<T>(descriptor: Descriptor<T>, input: Buffer, bounds: Bounds): T {
  try {
    return readerOf(descriptor)(protobuf.Reader.create(input), new Tally(bounds), 0) as T
  } catch (error) {
    if (error instanceof WireError || !(error instanceof Error)) throw error
    throw new WireError(error instanceof RangeError ? 'a field is cut short' : error.message)
  }
}

export function encodeProtobuf<T>(descriptor: Descriptor<T>, value: Sent<T>): Buffer {
  return encodeWith(mainWriter, descriptor, value as Fields)
}

/** The message with gRPC's prefix. Its large values are among the pieces, and are not copied. */
export function encodeGrpcMessage<T>(descriptor: Descriptor<T>, value: Sent<T>): Uint8Array[] {
  mainWriter.begin()
  writerOf(descriptor)(mainWriter, value as never)
  mainWriter.grpcPrefix()
  return mainWriter.finish()
}

/** As `encodeGrpcMessage`, but pauses after each slice of a long list. */
export function* encodeInSlices<T>(
  descriptor: Descriptor<T>,
  value: Sent<T>,
): Generator<void, Uint8Array[]> {
  const pieces = yield* slicedPieces(descriptor, value as Fields)
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(lengthOf(pieces), 1)
  return [prefix].concat(pieces as Buffer<ArrayBuffer>[])
}

/** A message may be written as several, each with some of its fields or of a list's items. */
function* slicedPieces(
  descriptor: Descriptor<unknown>,
  value: Fields,
): Generator<void, Uint8Array[]> {
  const parts: Uint8Array[][] = []
  const add = (write: () => void): void => {
    mainWriter.begin()
    write()
    parts.push(mainWriter.finish())
  }
  const addFields = (some: Fields): void =>
    add(() => writerOf(descriptor)(mainWriter, some as never))
  for (const { name, number, kind, isRepeated } of descriptor.fields) {
    const given = value[name]
    const inner = descriptorOf(kind)
    if (!given) continue
    if (inner !== null && hasLists(inner))
      for (const item of (isRepeated ? given : [given]) as readonly Fields[]) {
        const pieces = yield* slicedPieces(inner, item)
        add(() => {
          mainWriter.int(lengthOf(pieces))
          mainWriter.int(tagOf(number, kind))
        })
        parts.push(pieces)
      }
    else if (!Array.isArray(given)) addFields({ [name]: given })
    else
      for (let at = 0; at < given.length; at += SLICE_ITEMS) {
        addFields({ [name]: given.slice(at, at + SLICE_ITEMS) })
        yield
      }
  }
  return parts.flat()
}

function lengthOf(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((sum, piece) => sum + piece.length, 0)
}

/** The function reads up to `reader.len`. */
function readerOf(descriptor: Descriptor<unknown>): Read<Fields> {
  return readers.getOrInsertComputed(descriptor, compileReader)
}

function compileReader(descriptor: Descriptor<unknown>): Read<Fields> {
  const { fields } = descriptor
  const cases = fields.map(({ name, number, kind, isRepeated }) => {
    const value = `read${number}(reader, tally, depth)`
    const count = isRepeated || typeof kind !== 'string' ? 'tally.count(depth);' : ''
    const stored = isRepeated ? `appended(message.${name}, ${value})` : value
    const store = `${count} message.${name} = ${stored}`
    const single = `case ${tagOf(number, kind)}: ${store}; break`
    if (!isRepeated || wireOf(kind) === DELIMITED) return single
    return `${single}
      case ${number * 8 + DELIMITED}: { // a packed list
        const outerEnd = enter(reader)
        while (reader.pos < reader.len) { ${store} }
        reader.len = outerEnd
        break
      }`
  })
  const code = `(reader, tally, depth) => {
    const message = { ${fields.map(({ name }) => `${name}: defaults.${name}`).join(', ')} }
    while (reader.pos < reader.len) {
      const tag = reader.uint32()
      switch (tag) {
        ${cases.join('\n')}
        default: skipUnknown(reader, descriptor, tag)
      }
    }
    return message
  }`
  const reads = fields.map(({ number, kind }) => [`read${number}`, valueReaderOf(kind)])
  const shared = { descriptor, defaults: descriptor.create(), appended, enter, skipUnknown }
  return evaluate(code, { ...shared, ...Object.fromEntries(reads) })
}

/** Protobuf ignores unknown fields, which newer clients send. */
function skipUnknown(reader: Reader, { fields }: Descriptor<unknown>, tag: number): void {
  if (tag < 8) throw new WireError('a field has no valid number')
  const field = fields.find(({ number }) => number === tag >>> 3)
  if (field !== undefined) throw new WireError(`the field ${field.name} has the wrong wire type`)
  reader.skipType(tag & 7)
}

function valueReaderOf(kind: Kind): Read {
  if (kind === 'bytes') return reader => reader.bytes()
  if (kind === 'key') return reader => readText(reader, 'latin1')
  if (kind === 'string') return reader => readText(reader, 'utf8')
  const descriptor = descriptorOf(kind)
  if (descriptor === null)
    return reader => {
      const { low, high } = reader.int64()
      if (kind === 'bool') return (low | high) !== 0
      if (kind !== 'id') return clamped(high * 2 ** 32 + (low >>> 0))
      return (BigInt(high) << 32n) | BigInt(low >>> 0)
    }
  // A transaction contains itself, so its reader does not exist yet.
  let read: Read | undefined
  return (reader, tally, depth) => {
    read ??= readerOf(descriptor)
    const outerEnd = enter(reader)
    const message = read(reader, tally, depth + 1)
    reader.len = outerEnd
    return message
  }
}

/** `reader.string` would accept a string that is cut short. */
function readText(reader: Reader, encoding: BufferEncoding): string {
  const outerEnd = enter(reader)
  const text = (reader.buf as Buffer).toString(encoding, reader.pos, reader.len)
  reader.pos = reader.len
  reader.len = outerEnd
  return text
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

function tagOf(number: number, kind: Kind): number {
  return number * 8 + wireOf(kind)
}

function encodeWith(
  writer: BackwardWriter,
  descriptor: Descriptor<unknown>,
  value: Fields,
): Buffer {
  writer.begin()
  writerOf(descriptor)(writer, value as never)
  return Buffer.concat(writer.finish())
}

function writerOf(descriptor: Descriptor<unknown>): Write {
  return writers.getOrInsertComputed(descriptor, compileWriter)
}

/** The last field is written first, and each value before its tag. */
function compileWriter({ fields }: Descriptor<unknown>): Write {
  const lines = fields.toReversed().map(({ name, number, kind, isRepeated }) => {
    const given = `message.${name}`
    const write = (value: string): string =>
      `{ write${number}(writer, ${value}); writer.int(${tagOf(number, kind)}) }`
    if (!isRepeated) return `if (${given}${kind === 'bytes' ? '?.length' : ''}) ${write(given)}`
    return `for (let at = ${given}?.length ?? 0; at-- > 0;) ${write(`${given}[at]`)}`
  })
  const writes = fields.map(({ number, kind }) => [`write${number}`, valueWriterOf(kind)])
  return evaluate(`(writer, message) => { ${lines.join('\n')} }`, Object.fromEntries(writes))
}

function valueWriterOf(kind: Kind): Write {
  if (kind === 'bytes') return writeBytes
  if (kind === 'string') return (writer, text: string) => writeBytes(writer, Buffer.from(text))
  if (kind === 'key')
    return (writer, key: string) => {
      writer.latin1(key)
      writer.int(key.length)
    }
  const descriptor = descriptorOf(kind)
  if (descriptor === null)
    return (writer, value: bigint | number | boolean) =>
      typeof value === 'bigint' ? writer.bigint(value) : writer.int(Number(value))
  if (descriptor.isShared)
    return (writer, value: Fields) => writeBytes(writer, sharedEncoding(descriptor, value))
  let write: Write | undefined
  return (writer, value) => {
    write ??= writerOf(descriptor)
    const after = writer.length
    write(writer, value)
    writer.int(writer.length - after)
  }
}

function writeBytes(writer: BackwardWriter, bytes: Uint8Array): void {
  writer.raw(bytes)
  writer.int(bytes.length)
}

function sharedEncoding(descriptor: Descriptor<unknown>, value: Fields): Buffer {
  const known = encodings.get(value)
  if (known !== undefined) return known
  const bytes = encodeWith(sharedWriter, descriptor, value)
  encodings.set(value, bytes)
  return bytes
}

/** The value of an expression that sees these names. */
function evaluate<T>(code: string, names: Readonly<Record<string, unknown>>): T {
  return new Function(...Object.keys(names), `return ${code}`)(...Object.values(names))
}

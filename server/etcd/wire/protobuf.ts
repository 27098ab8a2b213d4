// Protobuf's binary encoding of described messages. Unknown fields are skipped.

import { writeByteString } from '../../base/bytes.ts'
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
const FIXED_64 = 1
const DELIMITED = 2
const FIXED_32 = 5
/** A varint of this many bytes fits into a number. */
const EXACT_BYTES = 7
const VARINT_BYTES_MAX = 10

/** The encodings of shared messages. */
const encodings = new WeakMap<object, Buffer>()
/** The encodings of recent ids. Every response has two, and arithmetic on bigints is slow. */
const longVarints = new Map<bigint, readonly number[]>()
const LONG_VARINTS_MAX = 1_000

/** Throws a WireError. Values of the kind `bytes` are views of the input. */
export function decodeProtobuf<T>(descriptor: Descriptor<T>, input: Buffer, bounds: Bounds): T {
  return new Reader(input, bounds).message(descriptor, input.length, 0) as T
}

export function encodeProtobuf<T>(descriptor: Descriptor<T>, value: Sent<T>): Buffer {
  return encoded(descriptor, value as Fields)
}

class Reader {
  private readonly input: Buffer
  private readonly tally: Tally
  private at = 0

  constructor(input: Buffer, bounds: Bounds) {
    this.input = input
    this.tally = new Tally(bounds)
  }

  message(descriptor: Descriptor<unknown>, end: number, depth: number): Fields {
    const result = descriptor.create() as Fields
    while (this.at < end) {
      const tag = Number(this.varint(end))
      if (tag < 8) throw new WireError('a field has no valid number')
      const field = descriptor.byNumber[Math.floor(tag / 8)]
      // Protobuf ignores unknown fields, which newer clients send.
      if (field === undefined) this.skip(tag % 8, end)
      else this.field(result, field, tag % 8, end, depth)
    }
    return result
  }

  private field(result: Fields, field: Field, wire: number, end: number, depth: number): void {
    const { kind } = field
    const isPacked = wire === DELIMITED && field.isRepeated && wireOf(kind) === VARINT
    if (!isPacked && wire !== wireOf(kind))
      throw new WireError(`the field ${field.name} has the wrong wire type`)
    const stop = wire === DELIMITED ? this.endOfField(end) : end
    if (isPacked && this.at === stop) return
    do {
      if (field.isRepeated || typeof kind !== 'string') this.tally.count(depth)
      setField(result, field, this.value(kind, stop, depth))
    } while (isPacked && this.at < stop)
  }

  private value(kind: Kind, end: number, depth: number): unknown {
    const descriptor = descriptorOf(kind)
    if (descriptor !== null) return this.message(descriptor, end, depth + 1)
    if (wireOf(kind) === VARINT) {
      const value = this.varint(end)
      if (kind === 'id') return BigInt(value)
      const number = typeof value === 'bigint' ? clamped(value) : value
      return kind === 'bool' ? number !== 0 : number
    }
    const { input, at } = this
    this.at = end
    if (kind === 'bytes') return input.subarray(at, end)
    return input.toString(kind === 'key' ? 'latin1' : 'utf8', at, end)
  }

  private skip(wire: number, end: number): void {
    if (wire === VARINT) this.varint(end)
    else if (wire === DELIMITED) this.at = this.endOfField(end)
    else if (wire === FIXED_64 || wire === FIXED_32) this.at += wire === FIXED_64 ? 8 : 4
    else throw new WireError(`a field has the wire type ${wire}`)
    if (this.at > end) throw new WireError('a field is cut short')
  }

  private endOfField(end: number): number {
    const length = Number(this.varint(end))
    if (length < 0 || length > end - this.at) throw new WireError('a field is cut short')
    return this.at + length
  }

  /** A long one is returned as a signed bigint. */
  private varint(end: number): number | bigint {
    const { input, at: start } = this
    let value = 0
    for (let scale = 1; ; scale *= 128) {
      if (this.at >= end) throw new WireError('a number is cut short')
      if (this.at - start === VARINT_BYTES_MAX) throw new WireError('a number is too long')
      const byte = input[this.at++] ?? 0
      value += (byte & 127) * scale
      if (byte < 128) break
    }
    if (this.at - start <= EXACT_BYTES) return value
    let exact = 0n
    for (let at = this.at - 1; at >= start; at--)
      exact = (exact << 7n) | BigInt((input[at] ?? 0) & 127)
    return BigInt.asIntN(64, exact)
  }
}

function wireOf(kind: Kind): number {
  if (typeof kind !== 'string') return 'names' in kind ? VARINT : DELIMITED
  return kind === 'int' || kind === 'id' || kind === 'bool' ? VARINT : DELIMITED
}

/** Measures first, so that a large response is allocated once. */
function encoded(descriptor: Descriptor<unknown>, value: Fields): Buffer {
  const lengths: number[] = []
  const writer = new Writer(sizeOf(descriptor, value, lengths), lengths)
  writer.message(descriptor, value)
  return writer.output
}

function sharedEncoding(descriptor: Descriptor<unknown>, value: Fields): Buffer {
  const known = encodings.get(value)
  if (known !== undefined) return known
  const bytes = encoded(descriptor, value)
  encodings.set(value, bytes)
  return bytes
}

/** `lengths` collects those of the delimited values, in the order in which they are written. */
function sizeOf(descriptor: Descriptor<unknown>, value: Fields, lengths: number[]): number {
  let size = 0
  for (const { name, number, kind, isRepeated } of descriptor.fields) {
    const given = value[name]
    if (isDefault(given)) continue
    const tagSize = number < 16 ? 1 : 2
    if (!isRepeated) size += tagSize + sizeOfValue(kind, given, lengths)
    else for (const item of given as unknown[]) size += tagSize + sizeOfValue(kind, item, lengths)
  }
  return size
}

function sizeOfValue(kind: Kind, value: unknown, lengths: number[]): number {
  if (wireOf(kind) === VARINT) return varintSize(value as number | bigint | boolean)
  const descriptor = descriptorOf(kind)
  const index = lengths.push(0) - 1
  let length: number
  if (descriptor?.isShared) length = sharedEncoding(descriptor, value as Fields).length
  else if (descriptor !== null) length = sizeOf(descriptor, value as Fields, lengths)
  else length = kind === 'string' ? Buffer.byteLength(String(value)) : (value as string).length
  lengths[index] = length
  return varintSize(length) + length
}

function varintSize(value: number | bigint | boolean): number {
  if (typeof value === 'boolean') return 1
  if (typeof value === 'bigint' || value < 0) return longVarint(BigInt(value)).length
  let size = 1
  for (let rest = value; rest >= 128; rest = Math.floor(rest / 128)) size += 1
  return size
}

function longVarint(value: bigint): readonly number[] {
  const known = longVarints.get(value)
  if (known !== undefined) return known
  const bytes: number[] = []
  let rest = BigInt.asUintN(64, value)
  for (; rest >= 128n; rest >>= 7n) bytes.push(Number(rest & 127n) + 128)
  bytes.push(Number(rest))
  if (longVarints.size >= LONG_VARINTS_MAX) longVarints.clear()
  longVarints.set(value, bytes)
  return bytes
}

class Writer {
  readonly output: Buffer
  private readonly lengths: readonly number[]
  private at = 0
  private nextLength = 0

  constructor(size: number, lengths: readonly number[]) {
    this.output = Buffer.allocUnsafe(size)
    this.lengths = lengths
  }

  message(descriptor: Descriptor<unknown>, value: Fields): void {
    for (const field of descriptor.fields) {
      const given = value[field.name]
      if (isDefault(given)) continue
      if (!field.isRepeated) this.value(field, given)
      else for (const item of given as unknown[]) this.value(field, item)
    }
  }

  private value({ number, kind }: Field, value: unknown): void {
    const wire = wireOf(kind)
    this.varint(number * 8 + wire)
    if (wire === VARINT) return this.varint(typeof value === 'bigint' ? value : Number(value))
    const length = this.lengths[this.nextLength++] ?? 0
    const descriptor = descriptorOf(kind)
    this.varint(length)
    if (descriptor !== null && !descriptor.isShared)
      return this.message(descriptor, value as Fields)
    const { output, at } = this
    if (descriptor !== null) output.set(sharedEncoding(descriptor, value as Fields), at)
    else if (kind === 'key') writeByteString(output, at, value as string)
    else if (kind === 'string') output.write(value as string, at)
    else output.set(value as Uint8Array, at)
    this.at += length
  }

  private varint(value: number | bigint): void {
    const { output } = this
    if (typeof value === 'bigint' || value < 0) {
      for (const byte of longVarint(BigInt(value))) output[this.at++] = byte
      return
    }
    let rest = value
    for (; rest >= 128; rest = Math.floor(rest / 128)) output[this.at++] = (rest % 128) + 128
    output[this.at++] = rest
  }
}

// A minimal protobuf writer for batches of spans. It writes forward into one buffer, without
// objects for messages. A nested message's length is padded to four bytes, which protobuf allows,
// so it can be filled in afterwards. Encoded attribute names are cached.

import type { AttributeValue } from '../traces/span.ts'

const WIRE = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const
const KEY_VALUE = { key: 1, value: 2 } as const
const ANY = { text: 1, bool: 2, int: 3, double: 4, array: 5 } as const
const VALUES = { values: 1 } as const

/** An upper bound on the bytes of a tag, a length and a number together. */
const FIELD_BYTES_MAX = 32
/** The most attribute names that are cached, since nothing else bounds their number. */
const KEYS_MAX = 256
const LENGTH_BYTES = 4

export class ProtobufWriter {
  private bytes: Buffer
  private at = 0
  private readonly keys = new Map<string, Buffer>()

  constructor(bytesFirst: number) {
    this.bytes = Buffer.allocUnsafeSlow(bytesFirst)
  }

  /** Returns the written bytes and starts a new buffer. */
  take(): Buffer {
    const written = this.bytes.subarray(0, this.at)
    this.bytes = Buffer.allocUnsafeSlow(Math.max(1024, this.at + (this.at >> 2)))
    this.at = 0
    return written
  }

  /** Begins a nested message. Pass the result to `close`. */
  open(field: number): number {
    this.reserve(FIELD_BYTES_MAX)
    this.tag(field, WIRE.bytes)
    this.at += LENGTH_BYTES
    return this.at
  }

  close(start: number): void {
    const { bytes } = this
    const length = this.at - start
    bytes[start - 4] = (length & 0x7f) | 0x80
    bytes[start - 3] = ((length >>> 7) & 0x7f) | 0x80
    bytes[start - 2] = ((length >>> 14) & 0x7f) | 0x80
    bytes[start - 1] = (length >>> 21) & 0x7f
  }

  unsigned(field: number, value: number): void {
    this.reserve(FIELD_BYTES_MAX)
    this.tag(field, WIRE.varint)
    this.varint(value)
  }

  fixed32(field: number, value: number): void {
    this.reserve(FIELD_BYTES_MAX)
    this.tag(field, WIRE.fixed32)
    this.at = this.bytes.writeUInt32LE(value, this.at)
  }

  /**
   * Writes a time in µs as a fixed64 of ns. It is computed in two 32-bit halves, since the ns
   * exceed a double's precision.
   */
  nanos(field: number, micros: number): void {
    this.reserve(FIELD_BYTES_MAX)
    this.tag(field, WIRE.fixed64)
    // 2^29 µs are 125 × 2^32 ns.
    const steps = Math.floor(micros / 2 ** 29)
    const rest = (micros - steps * 2 ** 29) * 1_000
    const high = Math.floor(rest / 2 ** 32)
    this.at = this.bytes.writeUInt32LE(rest - high * 2 ** 32, this.at)
    this.at = this.bytes.writeUInt32LE(steps * 125 + high, this.at)
  }

  hex(field: number, digits: string): void {
    this.reserve(FIELD_BYTES_MAX + digits.length)
    this.tag(field, WIRE.bytes)
    this.bytes[this.at++] = digits.length / 2
    this.at += this.bytes.write(digits, this.at, 'hex')
  }

  text(field: number, value: string): void {
    const length = lengthOf(value)
    this.reserve(FIELD_BYTES_MAX + length)
    this.tag(field, WIRE.bytes)
    this.varint(length)
    this.characters(value, length)
  }

  /** Writes a KeyValue. Its lengths are computed first, so they need no padding. */
  attribute(field: number, name: string, value: AttributeValue): void {
    const key = this.key(name)
    const isText = typeof value === 'string'
    const textLength = isText ? lengthOf(value) : 0
    const valueLength = isText ? 1 + sizeOf(textLength) + textLength : scalarSize(value)
    this.reserve(2 * FIELD_BYTES_MAX + key.length + valueLength)
    this.tag(field, WIRE.bytes)
    this.varint(key.length + 1 + sizeOf(valueLength) + valueLength)
    this.bytes.set(key, this.at)
    this.at += key.length
    this.tag(KEY_VALUE.value, WIRE.bytes)
    this.varint(valueLength)
    if (!isText) return this.scalar(value)
    this.tag(ANY.text, WIRE.bytes)
    this.varint(textLength)
    this.characters(value, textLength)
  }

  /** Writes a KeyValue whose value is a list of non-negative integers. */
  numbers(field: number, name: string, values: readonly number[]): void {
    const key = this.key(name)
    const start = this.open(field)
    this.reserve(4 * FIELD_BYTES_MAX + key.length + values.length * FIELD_BYTES_MAX)
    this.bytes.set(key, this.at)
    this.at += key.length
    const value = this.open(KEY_VALUE.value)
    const array = this.open(ANY.array)
    for (const number of values) {
      this.tag(VALUES.values, WIRE.bytes)
      this.bytes[this.at++] = 1 + sizeOf(number)
      this.tag(ANY.int, WIRE.varint)
      this.varint(number)
    }
    this.close(array)
    this.close(value)
    this.close(start)
  }

  private scalar(value: number | boolean): void {
    if (typeof value === 'boolean') {
      this.tag(ANY.bool, WIRE.varint)
      this.bytes[this.at++] = value ? 1 : 0
    } else if (isNatural(value)) {
      this.tag(ANY.int, WIRE.varint)
      this.varint(value)
    } else if (Number.isSafeInteger(value)) {
      this.tag(ANY.int, WIRE.varint)
      this.negative(value)
    } else {
      this.tag(ANY.double, WIRE.fixed64)
      this.at = this.bytes.writeDoubleLE(value, this.at)
    }
  }

  private tag(field: number, wire: number): void {
    this.varint(field * 8 + wire)
  }

  private varint(value: number): void {
    const { bytes } = this
    let rest = value
    while (rest >= 2 ** 31) {
      bytes[this.at++] = (rest % 128) | 0x80
      rest = Math.floor(rest / 128)
    }
    while (rest >= 128) {
      bytes[this.at++] = (rest & 0x7f) | 0x80
      rest >>>= 7
    }
    bytes[this.at++] = rest
  }

  /** Writes a negative int64 as its two's complement, in ten bytes. */
  private negative(value: number): void {
    let rest = BigInt.asUintN(64, BigInt(value))
    for (; rest >= 128n; rest >>= 7n) this.bytes[this.at++] = Number(rest & 0x7fn) | 0x80
    this.bytes[this.at++] = Number(rest)
  }

  /** Copies short ASCII text in a loop, which is faster than a call into Node. */
  private characters(value: string, length: number): void {
    const { bytes } = this
    if (length !== value.length || length > SHORT_TEXT_LENGTH) {
      this.at += bytes.write(value, this.at, 'utf8')
      return
    }
    for (let index = 0; index < length; index++) bytes[this.at++] = value.charCodeAt(index)
  }

  /** The encoded key field of a KeyValue. */
  private key(name: string): Buffer {
    const known = this.keys.get(name)
    if (known !== undefined) return known
    const text = Buffer.from(name)
    const inner = new ProtobufWriter(text.length + FIELD_BYTES_MAX)
    inner.text(KEY_VALUE.key, name)
    const key = inner.take()
    if (this.keys.size < KEYS_MAX) this.keys.set(name, key)
    return key
  }

  private reserve(count: number): void {
    if (this.at + count <= this.bytes.length) return
    const larger = Buffer.allocUnsafeSlow(2 * this.bytes.length + count)
    larger.set(this.bytes.subarray(0, this.at))
    this.bytes = larger
  }
}

const SHORT_TEXT_LENGTH = 32

function lengthOf(text: string): number {
  if (text.length > SHORT_TEXT_LENGTH) return Buffer.byteLength(text)
  for (let index = 0; index < text.length; index++) {
    if (text.charCodeAt(index) > 0x7f) return Buffer.byteLength(text)
  }
  return text.length
}

function isNatural(value: number): boolean {
  return value >= 0 && Number.isSafeInteger(value) && !Object.is(value, -0)
}

/** The encoded size of an AnyValue with this value. */
function scalarSize(value: number | boolean): number {
  if (typeof value === 'boolean') return 2
  if (isNatural(value)) return 1 + sizeOf(value)
  return Number.isSafeInteger(value) ? 11 : 9
}

/** The encoded size of a varint. */
function sizeOf(value: number): number {
  let size = 1
  for (let rest = value; rest >= 128; rest = Math.floor(rest / 128)) size += 1
  return size
}

// The binary encoding of records, commands and store values: a growing writer and a checking
// reader. A byte string is a JavaScript string with one character (0–255) per byte, which makes a
// cheap map key that compares in byte order. Nothing here does I/O.

import { assert } from './assert.ts'

/** A string whose every character is one byte (0–255); compares and sorts in byte order. */
export type ByteString = string

/** The bytes were not written by a `ByteWriter` in the expected shape. */
export class DecodeError extends Error {
  override readonly name = 'DecodeError'
}

/** The exclusive upper bound of the numbers that `uint` encodes. */
const UINT_END = 2 ** 53

/** The number of bytes that `ByteWriter.uint` writes for the value. */
export function uintLength(value: number): number {
  let length = 1
  for (let rest = value; rest >= 128; rest = Math.floor(rest / 128)) length += 1
  return length
}

/**
 * Scratch buffers that finished writers leave to the next ones. A writer then allocates only its
 * result, and not each size that it grows through. There are several, since writers nest.
 */
const spares: Buffer[] = []
const SPARES_MAX = 3
export const SPARE_BYTES = 4096
/** A scratch buffer that has grown beyond this size becomes the result. */
const SPARE_BYTES_MAX = 2 * 1024 * 1024
/** Up to this many bytes, a loop is faster than a call into Node's native code. */
const LOOP_BYTES_MAX = 32
/** The same for a string, whose characters are slower to read. */
const LOOP_CHARACTERS_MAX = 20

/**
 * Writes the string at offset `at` and returns the offset after it. The target must be large
 * enough.
 */
export function writeByteString(target: Buffer, at: number, value: ByteString): number {
  const { length } = value
  if (length > LOOP_CHARACTERS_MAX) target.write(value, at, 'latin1')
  else for (let index = 0; index < length; index++) target[at + index] = value.charCodeAt(index)
  return at + length
}

/**
 * Writes an unsigned 32-bit number, little-endian, and returns the offset after it. Buffer's own
 * method spends six calls on the same checks.
 */
export function writeU32(target: Uint8Array, at: number, value: number): number {
  if (value >>> 0 !== value || target[at] === undefined || at + 4 > target.length)
    throw new RangeError(`cannot write ${value} as 4 bytes at offset ${at} of ${target.length}`)
  target[at] = value
  target[at + 1] = value >>> 8
  target[at + 2] = value >>> 16
  target[at + 3] = value >>> 24
  return at + 4
}

/** The bytes `[start, end)` of a buffer. */
export type Slice = { readonly source: Uint8Array; readonly start: number; readonly end: number }

/**
 * The bytes `[start, end)`, which must lie within `source`, without a copy. Cheaper than `subarray`
 * where no Buffer is needed.
 */
export function viewOf(source: Uint8Array, start: number, end: number): Uint8Array {
  if (start < 0 || end > source.length) throw new RangeError('a view exceeds its source')
  return new Uint8Array(source.buffer, source.byteOffset + start, end - start)
}

/** The same bytes as a Buffer, without a copy. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return bytes instanceof Buffer ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** It takes any Uint8Array, and unlike `set` needs no view on its source. */
const copyBytes: Buffer['copy'] = Buffer.prototype.copy

/** Copies the slice to offset `at`. The target must be large enough. */
export function writeSlice(target: Uint8Array, at: number, { source, start, end }: Slice): void {
  if (end - start <= LOOP_BYTES_MAX)
    for (let from = start; from < end; from++) target[at + from - start] = source[from] ?? 0
  else if (copyBytes.call(source, target, at, start, end) < end - start)
    throw new RangeError('a slice exceeds its source or its target')
}

let scratch = Buffer.alloc(SPARE_BYTES)
let scratchView = new DataView(scratch.buffer)

/**
 * A view that begins with the string's bytes and four zeros, valid until the next call. Hashes read
 * it several times as fast as the string, whose representation V8 checks for each character.
 */
export function wordsOf(value: ByteString): DataView {
  if (value.length + 4 > scratch.length) {
    scratch = Buffer.alloc(2 * value.length)
    scratchView = new DataView(scratch.buffer)
  }
  scratchView.setInt32(writeByteString(scratch, 0, value), 0)
  return scratchView
}

export class ByteWriter {
  private buffer: Buffer
  private length = 0
  private readonly isScratch: boolean

  /** `capacity` is the expected size. A large one saves a copy of the result. */
  constructor(capacity = 0) {
    this.isScratch = capacity <= SPARE_BYTES
    this.buffer = this.isScratch ? takeSpare() : Buffer.allocUnsafeSlow(capacity)
  }

  u8(value: number): this {
    this.reserve(1)
    this.buffer[this.length++] = value
    return this
  }

  u32(value: number): this {
    this.reserve(4)
    this.length = writeU32(this.buffer, this.length, value)
    return this
  }

  /** Writes a whole number from 0 to 2^53 − 1 as a varint: seven bits per byte, low bits first. */
  uint(value: number): this {
    // A number that cannot be decoded must never reach a log.
    assert(value >= 0 && value < UINT_END, 'written numbers are from 0 to 2^53 − 1', value)
    this.reserve(8)
    let rest = value
    while (rest >= 128) {
      this.buffer[this.length++] = rest | 128
      rest = Math.floor(rest / 128)
    }
    this.buffer[this.length++] = rest
    return this
  }

  /** Writes the length, then the bytes. */
  bytes(value: Uint8Array): this {
    this.uint(value.length)
    return this.raw(value)
  }

  raw(value: Uint8Array): this {
    this.reserve(value.length)
    this.buffer.set(value, this.length)
    this.length += value.length
    return this
  }

  byteString(value: ByteString): this {
    this.uint(value.length)
    this.reserve(value.length)
    this.length = writeByteString(this.buffer, this.length, value)
    return this
  }

  /** Writes any text as UTF-8, after its length in bytes. */
  text(value: string): this {
    const length = Buffer.byteLength(value)
    this.uint(length)
    this.reserve(length)
    this.length += this.buffer.write(value, this.length, 'utf8')
    return this
  }

  json(value: unknown): this {
    return this.text(JSON.stringify(value))
  }

  /** Returns the bytes written. The writer must not be used afterwards. */
  done(): Buffer {
    return this.finish(Buffer.allocUnsafe)
  }

  /**
   * Like `done`, for long-lived results. Node cuts small buffers from shared slabs, and one
   * retained buffer would keep its whole slab alive.
   */
  doneUnpooled(): Buffer {
    return this.finish(Buffer.allocUnsafeSlow)
  }

  get size(): number {
    return this.length
  }

  /** The bytes from `start` on, without a copy. The writer must have a large `capacity`. */
  sliceFrom(start: number): Slice {
    assert(!this.isScratch, 'no slice refers to a scratch buffer')
    return { source: this.buffer, start, end: this.length }
  }

  private finish(allocate: (size: number) => Buffer): Buffer {
    const { buffer, length } = this
    if (!this.isScratch || buffer.length > SPARE_BYTES_MAX) return buffer.subarray(0, length)
    if (spares.length < SPARES_MAX) spares.push(buffer)
    const bytes = allocate(length)
    writeSlice(bytes, 0, { source: buffer, start: 0, end: length })
    return bytes
  }

  private reserve(more: number): void {
    const needed = this.length + more
    if (needed <= this.buffer.length) return
    const grown = Buffer.allocUnsafeSlow(Math.max(needed, this.buffer.length * 2))
    this.buffer.copy(grown, 0, 0, this.length)
    this.buffer = grown
  }
}

function takeSpare(): Buffer {
  return spares.pop() ?? Buffer.allocUnsafeSlow(SPARE_BYTES)
}

/** Reads what a `ByteWriter` wrote; anything else is a `DecodeError`. */
export class ByteReader {
  readonly source: Buffer
  private at: number
  /** The offset at which reading must end: the end of `source`, or of the field after `enter`. */
  private stop: number

  /** Reads the bytes `[start, end)`. */
  constructor(bytes: Uint8Array, start = 0, end = bytes.length) {
    this.source = asBuffer(bytes)
    this.at = start
    this.stop = end
  }

  get remaining(): number {
    return this.stop - this.at
  }

  u8(): number {
    if (this.at >= this.stop) throw tooFewBytes()
    return this.source[this.at++] ?? 0
  }

  /** Passes the next byte if it has this value, and returns whether it had. */
  skipIf(byte: number): boolean {
    const isNext = this.at < this.stop && this.source[this.at] === byte
    if (isNext) this.at += 1
    return isNext
  }

  u32(): number {
    this.need(4)
    const value = this.source.readUInt32LE(this.at)
    this.at += 4
    return value
  }

  uint(): number {
    let value = 0
    let scale = 1
    for (let index = 0; index < 8; index++) {
      if (this.at >= this.stop) throw tooFewBytes()
      const byte = this.source[this.at++] ?? 0
      value += (byte & 127) * scale
      if (byte < 128) {
        if (value >= UINT_END) throw new DecodeError('number out of range')
        return value
      }
      scale *= 128
    }
    throw new DecodeError('number too long')
  }

  /** Reads length-prefixed bytes. Returns a view on the underlying buffer, not a copy. */
  bytes(): Buffer {
    return this.raw(this.uint())
  }

  raw(length: number): Buffer {
    this.need(length)
    const value = this.source.subarray(this.at, this.at + length)
    this.at += length
    return value
  }

  /** Skips `length` bytes and returns their offset in `source`, without creating a view. */
  skip(length: number): number {
    this.need(length)
    const start = this.at
    this.at += length
    return start
  }

  /** All remaining bytes. */
  rest(): Buffer {
    return this.raw(this.remaining)
  }

  /** Limits the reader to the next length-prefixed field, until `leave`. */
  enter(): void {
    const length = this.uint()
    this.need(length)
    this.stop = this.at + length
  }

  /** Lifts the limit of `enter`. The field must have been read completely. */
  leave(): void {
    this.end()
    this.stop = this.source.length
  }

  byteString(): ByteString {
    return this.characters(this.uint())
  }

  /**
   * Like `byteString`, but returns `before` if it is equal, which saves an allocation and a hash.
   */
  byteStringLike(before: ByteString): ByteString {
    const length = this.uint()
    if (length !== before.length) return this.characters(length)
    this.need(length)
    for (let index = 0; index < length; index++) {
      const isSame = this.source[this.at + index] === before.charCodeAt(index)
      if (!isSame) return this.characters(length)
    }
    this.at += length
    return before
  }

  text(): string {
    return this.bytes().toString('utf8')
  }

  json(): unknown {
    try {
      return JSON.parse(this.text())
    } catch (cause) {
      throw new DecodeError('not JSON', { cause })
    }
  }

  end(): void {
    if (this.remaining !== 0) throw new DecodeError('trailing bytes')
  }

  private characters(length: number): ByteString {
    this.need(length)
    const value = this.source.toString('latin1', this.at, this.at + length)
    this.at += length
    return value
  }

  private need(length: number): void {
    if (this.stop - this.at < length) throw tooFewBytes()
  }
}

function tooFewBytes(): DecodeError {
  return new DecodeError('too few bytes')
}

/** Encodes text as UTF-8. */
export function bytesOf(text: string): ByteString {
  return Buffer.from(text).toString('latin1')
}

/** Decodes a byte string as UTF-8. */
export function textOf(bytes: ByteString): string {
  return Buffer.from(bytes, 'latin1').toString('utf8')
}

/** The unsigned 32-bit FNV-1a hash of a byte string. It also assigns keys to shards. */
export function fnv1a(text: ByteString, seed = 0x811c9dc5): number {
  let hash = seed
  for (let index = 0; index < text.length; index++) {
    hash = Math.imul(hash ^ text.charCodeAt(index), 0x01000193)
  }
  return hash >>> 0
}

/** `fnv1a` of a key, which is faster if that is long. It must have no character above 255. */
export function fnv1aKey(key: ByteString, seed?: number): number {
  if (key.length <= LOOP_BYTES_MAX) return fnv1a(key, seed)
  wordsOf(key)
  return fnv1aBytes(scratch, seed, 0, key.length)
}

/** FNV-1a 32 over bytes from `start` to `end`, unsigned; `seed` continues an earlier hash. */
export function fnv1aBytes(
  bytes: Uint8Array,
  seed = 0x811c9dc5,
  start = 0,
  end = bytes.length,
): number {
  let hash = seed | 0 // V8's loop is 50 % slower unless the hash is signed from the start
  for (let index = start; index < end; index++) {
    hash = Math.imul(hash ^ (bytes[index] ?? 0), 0x01000193)
  }
  return hash >>> 0
}

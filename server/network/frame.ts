// Encodes and decodes the messages between replicas. On a channel (a long-lived connection), a
// message is a frame with little-endian numbers:
//
//   u32 length of the rest | u32 header length | JSON header | byte strings
//
// In the header, each byte string is replaced by its length. The byte strings of fields from a
// later release come last. A header length of 0 marks the compact encoding (see FORMS). In a POST,
// a message is JSON with {"base64": …} for bytes. Every incoming message is checked against its
// schema.

import { ByteReader, ByteWriter, DecodeError } from '../base/bytes.ts'
import type { Message } from '../base/contract.ts'
import { isRecord } from '../base/json.ts'
import { FRAME_COPIED_BYTES_MAX, MESSAGE_BYTES_MAX } from '../base/limits.ts'
import { type Reading, type Schema, UnknownError } from '../base/schema.ts'

/** Called with the type of a later release's message that was skipped, wholly or partly. */
export type OnSkipped = (type: string) => void

const PREFIX = 4

/** Encodes a message as a frame. The same bytes can be sent to all its receivers. */
export function encodeFrame<T extends { readonly type: string }>(
  schema: Schema<T>,
  message: T,
): Buffer {
  return encodeCompact(message) ?? encodeFrameOf(schema, message)
}

/**
 * Decodes a frame without its length prefix, as `FrameReader` yields it. An unknown field or
 * message type throws, unless `onSkipped` is given: then an unknown field is skipped, and an
 * unknown message decodes to null.
 */
export function decodeFrame<T>(
  schema: Schema<T>,
  frame: Buffer,
  onSkipped: OnSkipped | null,
): T | Message | null {
  const isCompact = frame.length > PREFIX && frame.readUInt32LE(0) === 0
  return isCompact ? decodeCompact(frame, onSkipped) : decodeFrameOf(schema, frame, onSkipped)
}

export function encodeFrameOf<T>(schema: Schema<T>, value: T): Buffer {
  const attached: Uint8Array[] = []
  let length = 0
  const json = schema.encode(value, bytes => {
    attached.push(bytes)
    length += bytes.length
    return bytes.length
  })
  const header = JSON.stringify(json)
  const headerLength = Buffer.byteLength(header)
  const frame = Buffer.allocUnsafe(2 * PREFIX + headerLength + length)
  frame.writeUInt32LE(PREFIX + headerLength + length, 0)
  frame.writeUInt32LE(headerLength, PREFIX)
  let at = 2 * PREFIX + frame.write(header, 2 * PREFIX)
  for (const bytes of attached) {
    frame.set(bytes, at)
    at += bytes.length
  }
  return frame
}

export function decodeFrameOf<T>(
  schema: Schema<T>,
  frame: Buffer,
  onSkipped: OnSkipped | null = null,
): T | null {
  if (frame.length < PREFIX) throw new DecodeError('frame without a header')
  const start = PREFIX + frame.readUInt32LE(0)
  if (start > frame.length) throw new DecodeError('header longer than its frame')
  const raw = parseJson(frame.toString('utf8', PREFIX, start))
  const attached = ownBytes(frame.subarray(start))
  let at = 0
  const take = (placeholder: unknown): Uint8Array => {
    if (typeof placeholder !== 'number' || !Number.isInteger(placeholder) || placeholder < 0) {
      throw new DecodeError('not the length of an attachment')
    }
    const end = at + placeholder
    if (end > attached.length) throw new DecodeError('attachment longer than its frame')
    const bytes = attached.subarray(at, end)
    at = end
    return bytes
  }
  const reading = { bytes: take, isStrict: onSkipped === null, further: 0 }
  const value = read(schema, raw, reading, onSkipped)
  const isWhole = at === attached.length || value === null || reading.further > 0
  if (!isWhole) throw new DecodeError('bytes after the last attachment')
  return value
}

function read<T>(
  schema: Schema<T>,
  raw: unknown,
  reading: Reading,
  onSkipped: OnSkipped | null,
): T | null {
  const type = isRecord(raw) ? String(raw.type) : ''
  try {
    const value = schema.decode(raw, reading)
    if (reading.further > 0) onSkipped?.(type)
    return value
  } catch (error) {
    if (onSkipped === null || !(error instanceof UnknownError)) throw error
    onSkipped(type)
    return null
  }
}

/**
 * Copies a small frame's bytes, so that its values do not keep the whole read buffer alive
 * (FRAME_COPIED_BYTES_MAX).
 */
function ownBytes(part: Buffer): Buffer {
  if (part.length === 0 || part.length > FRAME_COPIED_BYTES_MAX) return part
  const copy = Buffer.allocUnsafeSlow(part.length)
  part.copy(copy)
  return copy
}

/** Encodes a value as JSON for a POST, with bytes as `{"base64": …}`. */
export function encodeJson<T>(schema: Schema<T>, value: T): string {
  return JSON.stringify(schema.encode(value, toBase64))
}

/** Decodes the JSON of a POST. Bytes may also be given as a string, which is taken as UTF-8. */
export function decodeJson<T>(
  schema: Schema<T>,
  json: string,
  onSkipped: OnSkipped | null = null,
): T | null {
  const reading = { bytes: fromBase64, isStrict: onSkipped === null, further: 0 }
  return read(schema, parseJson(json), reading, onSkipped)
}

function toBase64(bytes: Uint8Array): { readonly base64: string } {
  const { buffer, byteOffset, byteLength } = bytes
  return { base64: Buffer.from(buffer, byteOffset, byteLength).toString('base64') }
}

function fromBase64(raw: unknown): Uint8Array {
  if (typeof raw === 'string') return Buffer.from(raw, 'utf8')
  if (typeof raw === 'object' && raw !== null && 'base64' in raw) {
    const { base64 } = raw
    if (typeof base64 === 'string' && Object.keys(raw).length === 1) {
      const bytes = Buffer.from(base64, 'base64')
      if (bytes.toString('base64') === base64) return bytes
    }
  }
  throw new DecodeError('neither a text nor {"base64": …}')
}

export function parseJson(json: string): unknown {
  try {
    return JSON.parse(json)
  } catch (cause) {
    throw new DecodeError('not JSON', { cause })
  }
}

/**
 * The four most frequent Paxos messages, with their numeric fields. They have a compact binary
 * encoding, because JSON and schema checks would be most of their cost. ByteWriter writes:
 *
 *   u32 length of the rest | u32 0 | u8 kind | ballot | the listed fields | an accept's value
 *
 * Decoding is as strict as the schema. The kinds are numbered from 1, in the order of this list.
 */
const FORMS = [
  ['accept', ['slot', 'decided', 'confirm', 'sentAt']],
  ['accepted', ['slot', 'confirm', 'sentAt', 'applied', 'durableMicros', 'answeredMicros']],
  ['heartbeat', ['decided', 'confirm', 'sentAt']],
  ['heartbeatReply', ['confirm', 'sentAt', 'decided', 'applied']],
] as const
const COMPACT_TYPES: readonly string[] = FORMS.map(([type]) => type)

type Compact = Extract<Message, { readonly type: (typeof FORMS)[number][0] }>

/** An upper bound on the size of all fields except the value. */
const FIELDS_BYTES_MAX = 160
const INCARNATION = /^[0-9a-f]{0,64}$/

/** Encodes a frame in the compact form. Returns null for a message that has none. */
export function encodeCompact(message: { readonly type: string }): Buffer | null {
  const index = COMPACT_TYPES.indexOf(message.type)
  const form = FORMS[index]
  if (form === undefined || 'machine' in message) return null
  const compact = message as Compact
  const { round, replica, incarnation } = compact.ballot
  const value = compact.type === 'accept' ? compact.value : null
  const writer = new ByteWriter(FIELDS_BYTES_MAX + (value?.length ?? 0)).u32(0).u32(0)
  writer
    .u8(index + 1)
    .uint(round)
    .uint(replica)
    .byteString(incarnation)
  const numbers = message as unknown as Readonly<Record<string, number>>
  for (const name of form[1]) writer.uint(numbers[name] ?? 0)
  if (value !== null) writer.bytes(value)
  const frame = writer.done()
  frame.writeUInt32LE(frame.length - PREFIX, 0)
  return frame
}

/**
 * Decodes a compact frame. Throws DecodeError on anything that `encodeCompact` cannot write, except
 * additions of a later release.
 */
function decodeCompact(frame: Buffer, onSkipped: OnSkipped | null): Message | null {
  const reader = new ByteReader(frame)
  reader.u32()
  const kind = reader.u8()
  const form = FORMS[kind - 1]
  if (form === undefined) {
    if (onSkipped === null) throw new DecodeError(`a frame of an unknown kind ${kind}`)
    onSkipped(`kind ${kind}`)
    return null
  }
  const [type, names] = form
  const ballot = { round: reader.uint(), replica: reader.uint(), incarnation: reader.byteString() }
  if (!INCARNATION.test(ballot.incarnation)) throw new DecodeError('incarnation')
  const message: Record<string, unknown> = { type, ballot }
  for (const name of names) message[name] = reader.uint()
  if (type === 'accept') message.value = ownBytes(reader.bytes())
  if (onSkipped === null) reader.end()
  else if (reader.remaining > 0) onSkipped(type)
  return message as unknown as Compact
}

/** Splits a byte stream into frames, regardless of its chunk boundaries. */
export class FrameReader {
  /** The buffer for an incomplete frame or length prefix. `length` bytes of it are filled. */
  private partial: Buffer | null = null
  private length = 0

  /**
   * Calls `onFrame` with each complete frame, without its length prefix. The caller may reuse
   * `arrived` afterwards.
   */
  push(arrived: Buffer, onFrame: (frame: Buffer) => void): void {
    let at = 0
    while (at < arrived.length) {
      if (this.partial === null) {
        const size = arrived.length - at < PREFIX ? PREFIX : PREFIX + frameLength(arrived, at)
        if (at + size <= arrived.length) {
          onFrame(arrived.subarray(at + PREFIX, at + size))
          at += size
          continue
        }
        this.partial = Buffer.allocUnsafe(size)
        this.length = 0
      }
      const copied = arrived.copy(this.partial, this.length, at)
      at += copied
      this.length += copied
      if (this.length === this.partial.length) this.onFilled(this.partial, onFrame)
    }
  }

  private onFilled(whole: Buffer, onFrame: (frame: Buffer) => void): void {
    if (whole.length > PREFIX) {
      this.partial = null
      return onFrame(whole.subarray(PREFIX))
    }
    this.partial = Buffer.allocUnsafe(PREFIX + frameLength(whole, 0))
    whole.copy(this.partial)
  }
}

function frameLength(chunk: Buffer, at: number): number {
  const length = chunk.readUInt32LE(at)
  if (length < PREFIX || length > MESSAGE_BYTES_MAX) throw new DecodeError('length of a frame')
  return length
}

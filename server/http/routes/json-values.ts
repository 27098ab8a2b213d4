// Stored values in JSON responses. JSON writes a control byte as six characters, so a large value
// is escaped only while it is sent. Encoding megabytes in one go would multiply their memory, and
// delay the node's heartbeats enough to cause an election.

import { isUtf8 } from 'node:buffer'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { HttpResponse } from '../exchange.ts'
import { CHUNK_BYTES, type LazyPiece, type Piece, textBody } from '../responses/body.ts'
import { jsonResponse } from '../route.ts'

type JsonValue = string | { readonly base64: string }
/** An item of a response. If it has a stored value, that is its member `value`. */
export type JsonItem = { readonly value?: unknown; readonly [member: string]: unknown }

/** The event loop runs after the item that brings a slice to this length. */
const SLICE_LENGTH = 256 * 1024
/** A value up to this size is encoded at once. */
const EAGER_BYTES_MAX = 1024
/** How many characters JSON adds to each byte of UTF-8. */
const GROWTH = Uint8Array.from(
  { length: 256 },
  (_, byte) => JSON.stringify(String.fromCharCode(byte)).length - '"x"'.length,
)

/** Renders a value as text if it is valid UTF-8, and otherwise as base64. */
export function shownValue(bytes: Uint8Array): JsonValue {
  const buffer = bufferOf(bytes)
  return isUtf8(buffer) ? buffer.toString('utf8') : { base64: buffer.toString('base64') }
}

/** Like `shownValue`, for the items of `slicedResponse` and `jsonLines`. */
export function itemValue(bytes: Uint8Array): JsonValue | LazyValue {
  if (bytes.length <= EAGER_BYTES_MAX) return shownValue(bytes)
  return new LazyValue(bytes, isUtf8(bytes) ? growthOf(bytes) : null)
}

/**
 * Like `itemValue`, but also uses base64 if escaping would more than double the value. Quotes,
 * backslashes and line breaks never do, so ordinary text stays text.
 */
export function compactValue(bytes: Uint8Array): JsonValue | LazyValue {
  const growth = growthOf(bytes)
  const isText = growth <= bytes.length && isUtf8(bytes)
  if (bytes.length > EAGER_BYTES_MAX) return new LazyValue(bytes, isText ? growth : null)
  return isText ? shownValue(bytes) : { base64: bufferOf(bytes).toString('base64') }
}

/** Responds with `envelope`, whose first `[]` is filled with the items. */
export async function slicedResponse<T>(
  envelope: object,
  items: readonly T[],
  jsonOf: (item: T, index: number) => JsonItem,
  headers: readonly string[] = [],
): Promise<HttpResponse> {
  const text = JSON.stringify(envelope)
  const at = text.indexOf('[]') + 1
  const pieces = [text.slice(0, at), ...(await piecesOf(items, jsonOf, ',')), text.slice(at)]
  return { ...jsonResponse(null, headers), body: textBody(pieces) }
}

/** Encodes each item as one line of JSON. */
export async function jsonLines<T>(
  items: readonly T[],
  jsonOf: (item: T) => JsonItem,
): Promise<ReturnType<typeof textBody>> {
  return items.length === 0 ? '' : textBody([...(await piecesOf(items, jsonOf, '\n')), '\n'])
}

async function piecesOf<T>(
  items: readonly T[],
  jsonOf: (item: T, index: number) => JsonItem,
  separator: string,
): Promise<Piece[]> {
  const pieces: Piece[] = []
  let text = ''
  let sliceLength = 0
  for (const [index, item] of items.entries()) {
    if (sliceLength >= SLICE_LENGTH) {
      sliceLength = 0
      await nextTurn()
    }
    if (index > 0) text += separator
    const json = jsonOf(item, index)
    const lazy = json.value instanceof LazyValue ? json.value : null
    const own = JSON.stringify(lazy === null ? json : { ...json, value: 0 })
    sliceLength += own.length + (lazy?.source.length ?? 0)
    if (lazy === null) text += own
    else {
      // Quotes within a string are escaped, so this can only be the member.
      const at = own.indexOf('"value":0') + '"value":'.length
      pieces.push(text + own.slice(0, at), ...lazy.pieces())
      text = own.slice(at + 1)
    }
    if (text.length < CHUNK_BYTES) continue
    pieces.push(Buffer.from(text))
    text = ''
  }
  return [...pieces, text]
}

/** The JSON of a large value. As a piece, it is the part between the quotes. */
class LazyValue implements LazyPiece {
  readonly source: Buffer
  readonly size: number
  /** The characters that escaping adds; null for base64. */
  private readonly growth: number | null

  constructor(bytes: Uint8Array, growth: number | null) {
    this.source = bufferOf(bytes)
    this.growth = growth
    this.size = growth === null ? 4 * Math.ceil(bytes.length / 3) : bytes.length + growth
  }

  pieces(): readonly Piece[] {
    if (this.growth === null) return ['{"base64":"', this, '"}']
    return ['"', this.growth === 0 ? this.source : this, '"']
  }

  *chunks(): Generator<Uint8Array> {
    const { source, growth } = this
    const step = growth === null ? (CHUNK_BYTES / 4) * 3 : CHUNK_BYTES / 8
    for (let at = 0; at < source.length; at += step) {
      // As Latin-1, the bytes of UTF-8 pass unchanged, even where a chunk splits a character.
      const text = source.toString(growth === null ? 'base64' : 'latin1', at, at + step)
      yield Buffer.from(growth === null ? text : JSON.stringify(text).slice(1, -1), 'latin1')
    }
  }
}

function growthOf(bytes: Uint8Array): number {
  let growth = 0
  for (let at = 0; at < bytes.length; at++) growth += GROWTH[bytes[at] ?? 0] ?? 0
  return growth
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

// Stored values in JSON responses. JSON writes a control byte as six characters, and encoding
// megabytes of them in one go would delay the node's heartbeats enough to cause an election.

import { isUtf8 } from 'node:buffer'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { HttpResponse } from '../exchange.ts'
import { jsonResponse } from '../route.ts'

type JsonValue = string | { readonly base64: string }

/** A slice ends with the item that brings its text to this length. */
const SLICE_LENGTH = 256 * 1024
/** How many characters JSON adds to each byte of UTF-8. */
const GROWTH = Uint8Array.from(
  { length: 256 },
  (_, byte) => JSON.stringify(String.fromCharCode(byte)).length - '"x"'.length,
)

/** Renders a value as text if it is valid UTF-8, and otherwise as base64. */
export function shownValue(bytes: Uint8Array): JsonValue {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  return isUtf8(buffer) ? buffer.toString('utf8') : { base64: buffer.toString('base64') }
}

/**
 * Like `shownValue`, but also uses base64 if escaping would more than double the value. Quotes,
 * backslashes and line breaks never do, so ordinary text stays text.
 */
export function compactValue(bytes: Uint8Array): JsonValue {
  let spare = bytes.length
  for (let at = 0; at < bytes.length && spare >= 0; at++) spare -= GROWTH[bytes[at] ?? 0] ?? 0
  return spare >= 0 ? shownValue(bytes) : { base64: Buffer.from(bytes).toString('base64') }
}

/** Yields the joined texts of the items in slices, and lets the event loop run between them. */
export async function* inSlices<T>(
  items: readonly T[],
  textOf: (item: T, index: number) => string,
): AsyncGenerator<string> {
  let slice = ''
  for (const [index, item] of items.entries()) {
    if (slice.length >= SLICE_LENGTH) {
      yield slice
      slice = ''
      await nextTurn()
    }
    slice += textOf(item, index)
  }
  yield slice
}

/** Responds with `envelope`, whose first `[]` is filled with the items, encoded in slices. */
export async function slicedResponse<T>(
  envelope: object,
  items: readonly T[],
  jsonOf: (item: T, index: number) => unknown,
  headers: readonly string[] = [],
): Promise<HttpResponse> {
  const text = JSON.stringify(envelope)
  const at = text.indexOf('[]') + 1
  const parts = [Buffer.from(text.slice(0, at))]
  const textOf = (item: T, index: number): string =>
    (index === 0 ? '' : ',') + JSON.stringify(jsonOf(item, index))
  for await (const slice of inSlices(items, textOf)) parts.push(Buffer.from(slice))
  parts.push(Buffer.from(text.slice(at)))
  return { ...jsonResponse(null, headers), body: Buffer.concat(parts) }
}

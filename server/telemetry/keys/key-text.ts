// Shows a keyspace's key, which may be any bytes, as text. No two keys look alike.

import { isUtf8 } from 'node:buffer'
import { type ByteString, textOf } from '../../base/bytes.ts'

/** A backslash that would read as an escape of ours, or of the terminal's or a page's text. */
const LIKE_AN_ESCAPE = /\\(?=x[\da-f]{2}|u[\da-f]{4}|u\{)/g

export function keyText(key: ByteString): string {
  if (!isUtf8(Buffer.from(key, 'latin1'))) return escapedBytes(key)
  return textOf(key).replace(LIKE_AN_ESCAPE, escapedBytes)
}

/** Printable ASCII stays, and every other byte and the backslash become `\xNN`. */
export function escapedBytes(bytes: ByteString): string {
  return bytes.replace(/[^ -[\]-~]/g, byte => `\\x${Buffer.from(byte, 'latin1').toString('hex')}`)
}

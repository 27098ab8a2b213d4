// Protobuf's JSON encoding of described messages, as etcd's gateway has it: integers are strings,
// bytes are base64, and defaults are left out. Unknown members are skipped.

import { isRecord } from '../../base/json.ts'
import {
  type Bounds,
  clamped,
  type Descriptor,
  descriptorOf,
  type Enum,
  type Field,
  type Fields,
  isDefault,
  type Kind,
  type Sent,
  setField,
  Tally,
  WireError,
} from './descriptor.ts'

/** Matches a string, so as to pass over it, or an integer that a double would round. */
const STRING_OR_LONG_INTEGER = /"[^"\\]*(?:\\.[^"\\]*)*"?|(?<![\d.eE+-])-?\d{16,19}(?![\d.eE])/gs
const HAS_LONG_INTEGER = /[:,[]\s*-?\d{16}/
const BASE64 = /^[\w+/-]*={0,2}$/
const INTEGER = /^-?\d{1,20}$/

/** Throws a WireError. An empty text is an empty message. */
export function decodeJson<T>(descriptor: Descriptor<T>, text: string, bounds: Bounds): T {
  let value: unknown
  try {
    // A string of millions of escapes overflows the pattern's stack. No valid request has one.
    const exact = HAS_LONG_INTEGER.test(text)
      ? text.replace(STRING_OR_LONG_INTEGER, found =>
          found.startsWith('"') ? found : `"${found}"`,
        )
      : text
    value = exact.trim() === '' ? {} : JSON.parse(exact)
  } catch {
    throw new WireError('the body is not JSON')
  }
  return messageFrom(descriptor, value, new Tally(bounds), 0) as T
}

function messageFrom(
  descriptor: Descriptor<unknown>,
  json: unknown,
  tally: Tally,
  depth: number,
): Fields {
  if (!isRecord(json)) throw new WireError('a message must be a JSON object')
  const result = descriptor.create() as Fields
  for (const field of descriptor.fields) {
    const { name, isRepeated } = field
    const given = json[name] ?? json[name.replace(/_(.)/g, (_, next) => next.toUpperCase())] ?? null
    if (given === null) continue
    if (isRepeated !== Array.isArray(given))
      throw new WireError(`${name} must ${isRepeated ? '' : 'not '}be a list`)
    for (const item of Array.isArray(given) ? given : [given]) {
      const inner = descriptorOf(field.kind)
      if (isRepeated || inner !== null) tally.count(depth)
      const value = inner ? messageFrom(inner, item, tally, depth + 1) : scalarFrom(field, item)
      setField(result, field, value)
    }
  }
  return result
}

function scalarFrom({ name, kind }: Field, json: unknown): unknown {
  const invalid = (what: string): never => {
    throw new WireError(`${name} must be ${what}`)
  }
  if (kind === 'bool') return typeof json === 'boolean' ? json : invalid('true or false')
  if (kind === 'string') return typeof json === 'string' ? json : invalid('a string')
  if (kind === 'bytes' || kind === 'key') {
    const isValid = typeof json === 'string' && isWholeBase64(json)
    const bytes = isValid ? Buffer.from(json, 'base64') : invalid('base64')
    return kind === 'key' ? bytes.toString('latin1') : bytes
  }
  if (typeof kind !== 'string') {
    const { names } = kind as Enum
    const number = typeof json === 'string' ? names.indexOf(json) : json
    const isValid = typeof number === 'number' && number === (number | 0) && number >= 0
    return isValid ? number : invalid(`one of ${names.join(', ')}`)
  }
  const text = typeof json === 'number' || typeof json === 'string' ? String(json) : ''
  const value = INTEGER.test(text) ? BigInt(text) : invalid('a whole number')
  if (value !== BigInt.asIntN(64, value)) invalid('a whole number of 64 bits')
  return kind === 'id' ? value : clamped(value)
}

/** Without its padding, a plain word would pass for base64 and be stored as other bytes. */
function isWholeBase64(text: string): boolean {
  const joined = text.replace(/[\r\n]+/g, '')
  return joined.length % 4 === 0 && BASE64.test(joined)
}

/** The text in pieces, since a large response exceeds the longest string. */
export function* encodeJson<T>(descriptor: Descriptor<T>, value: Sent<T>): Generator<string> {
  let separator = '{'
  for (const { name, kind, isRepeated } of descriptor.fields) {
    const given = (value as Fields)[name]
    if (isDefault(given) || (isRepeated && (given as unknown[]).length === 0)) continue
    yield `${separator}"${name}":${isRepeated ? '[' : ''}`
    separator = ','
    const inner = descriptorOf(kind)
    for (const [index, item] of (isRepeated ? (given as unknown[]) : [given]).entries()) {
      if (index > 0) yield ','
      if (inner === null) yield scalarText(kind, item)
      else yield* encodeJson(inner, item as never)
    }
    if (isRepeated) yield ']'
  }
  yield separator === '{' ? '{}' : '}'
}

function scalarText(kind: Kind, value: unknown): string {
  if (kind === 'int' || kind === 'id') return `"${value}"`
  if (kind === 'key') return `"${Buffer.from(value as string, 'latin1').toString('base64')}"`
  if (kind === 'bytes') {
    const { buffer, byteOffset, length } = value as Uint8Array
    return `"${Buffer.from(buffer, byteOffset, length).toString('base64')}"`
  }
  return JSON.stringify(
    typeof kind === 'string' ? value : ((kind as Enum).names[Number(value)] ?? value),
  )
}

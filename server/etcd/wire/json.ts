// Protobuf's JSON encoding of described messages, as etcd's gateway has it: integers are strings,
// bytes are base64, and defaults are left out. Unknown members are skipped.

import { isRecord } from '../../base/json.ts'
import {
  appended,
  type Bounds,
  clamped,
  type Descriptor,
  descriptorOf,
  type Enum,
  type Field,
  type Fields,
  hasLists,
  isDefault,
  type Kind,
  type Sent,
  Tally,
  WireError,
} from './descriptor.ts'

/** Matches a string, so as to pass over it, or an integer that a double would round. */
const STRING_OR_LONG_INTEGER = /"[^"\\]*(?:\\.[^"\\]*)*"?|(?<![\d.eE+-])-?\d{16,19}(?![\d.eE])/gs
const HAS_LONG_INTEGER = /[:,[]\s*-?\d{16}/
const BASE64 = /^[\w+/-]*={0,2}$/
const INTEGER = /^-?\d{1,20}$/
const NON_ASCII = /[\u0080-\uffff]/g
/** A piece of encoded text ends once it has this length. */
export const PIECE_CHARS = 64 * 1024

/** How one field is written. `inner` is its message if that has lists, and so may be of any size. */
type Member = {
  readonly name: string
  /** Its name in quotes, the colon, and the bracket of a list. */
  readonly label: string
  readonly isRepeated: boolean
  readonly inner: Descriptor<unknown> | null
  print(value: never): string
}

const members = new Map<Descriptor<unknown>, readonly Member[]>()
/** The texts of shared messages. */
const texts = new WeakMap<object, string>()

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
    const { name, camelName, isRepeated } = field
    const given = json[name] ?? json[camelName] ?? null
    if (given === null) continue
    if (isRepeated !== Array.isArray(given))
      throw new WireError(`${name} must ${isRepeated ? '' : 'not '}be a list`)
    for (const item of Array.isArray(given) ? given : [given]) {
      const inner = descriptorOf(field.kind)
      if (isRepeated || inner !== null) tally.count(depth)
      const value = inner ? messageFrom(inner, item, tally, depth + 1) : scalarFrom(field, item)
      result[name] = isRepeated ? appended(result[name], value) : value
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
    const bytes = (typeof json === 'string' && bytesFrom(json)) || invalid('base64')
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

/** Null unless it is whole base64. Without padding, a plain word would be stored as other bytes. */
function bytesFrom(text: string): Buffer | null {
  const bytes = Buffer.from(text, 'base64')
  // Encoding it again is several times quicker than the pattern, and settles nearly all cases.
  if (bytes.toBase64() === text) return bytes
  const joined = text.replace(/[\r\n]+/g, '')
  return joined.length % 4 === 0 && BASE64.test(joined) ? bytes : null
}

/**
 * The text in pieces, since a large response exceeds the longest string. Only the last piece is
 * shorter than PIECE_CHARS. The text is ASCII, so its length is also its size.
 */
export function* encodeJson<T>(descriptor: Descriptor<T>, value: Sent<T>): Generator<string> {
  const rest = yield* append('', descriptor, value as Fields)
  yield rest
}

/** Adds a message to `before`. Yields the pieces that fill up, and returns the text after them. */
function* append(
  before: string,
  descriptor: Descriptor<unknown>,
  value: Fields,
): Generator<string, string> {
  let text = before
  let isEmpty = true
  for (const { name, label, isRepeated, inner, print } of membersOf(descriptor)) {
    const given = value[name]
    if (isDefault(given) || (isRepeated && (given as never[]).length === 0)) continue
    let separator = (isEmpty ? '{' : ',') + label
    isEmpty = false
    for (const item of (isRepeated ? given : [given]) as never[]) {
      text += separator
      text = inner === null ? text + print(item) : yield* append(text, inner, item)
      separator = ','
      if (text.length < PIECE_CHARS) continue
      yield text
      text = ''
    }
    if (isRepeated) text += ']'
  }
  return text + (isEmpty ? '{}' : '}')
}

function membersOf(descriptor: Descriptor<unknown>): readonly Member[] {
  return members.getOrInsertComputed(descriptor, () => descriptor.fields.map(memberOf))
}

function memberOf({ name, kind, isRepeated }: Field): Member {
  const label = `"${name}":${isRepeated ? '[' : ''}`
  const descriptor = descriptorOf(kind)
  const inner = descriptor !== null && hasLists(descriptor) ? descriptor : null
  return { name, label, isRepeated, inner, print: printerOf(kind) }
}

function printerOf(kind: Kind): Member['print'] {
  if (kind === 'int' || kind === 'id') return (value: number | bigint) => `"${value}"`
  if (kind === 'key') return (key: string) => `"${btoa(key)}"`
  if (kind === 'bytes') return (bytes: Uint8Array) => `"${bytes.toBase64()}"`
  if (kind === 'bool') return String
  if (kind === 'string') return (text: string) => JSON.stringify(text).replace(NON_ASCII, escaped)
  if ('names' in kind) return (value: number) => JSON.stringify(kind.names[value] ?? value)
  const descriptor = typeof kind === 'function' ? kind() : kind
  const print = (value: Fields): string => printFlat(descriptor, value)
  return descriptor.isShared
    ? (value: Fields) => texts.getOrInsertComputed(value, () => print(value))
    : print
}

/** A message without lists has at most two values, and so needs no pieces. */
function printFlat(descriptor: Descriptor<unknown>, value: Fields): string {
  let text = ''
  for (const { name, label, print } of membersOf(descriptor)) {
    const given = value[name]
    if (!isDefault(given)) text += (text === '' ? '{' : ',') + label + print(given as never)
  }
  return text === '' ? '{}' : `${text}}`
}

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
}

// Schemas that validate messages from peers and locate the byte strings in them. The two encodings
// of a message, frames and readable JSON, differ only in where those bytes go. Invalid input throws
// a DecodeError. Unknown fields from a later release are skipped, unless decoding is strict.

import { type ByteReader, type ByteString, type ByteWriter, DecodeError } from './bytes.ts'
import { isRecord } from './json.ts'

/** Extracts bytes from a message, and returns their placeholder in the JSON. */
export type BytesOut = (bytes: Uint8Array) => unknown
/** The options and state of decoding one message. */
export type Reading = {
  /** Resolves a placeholder in the JSON to its bytes. */
  readonly bytes: (placeholder: unknown) => Uint8Array
  /** Rejects unknown fields instead of skipping them. */
  readonly isStrict: boolean
  /** Counts the unknown parts that were skipped. */
  further: number
}

/** An unknown type, kind or enum value, which may come from a later release. */
export class UnknownError extends DecodeError {}

export type Schema<T> = {
  /** True if the value has no bytes inside, and so is its own JSON. */
  readonly isPlain: boolean
  readonly isOptional?: true
  /** The JSON of a value; its bytes go to `out` in the order of the schema. */
  encode(value: T, out: BytesOut): unknown
  /** Validates freshly parsed JSON, which may be modified and returned as the value. */
  decode(raw: unknown, from: Reading): T
}

type Fields<T> = { readonly [K in keyof T]-?: Schema<T[K]> }
type Tag = 'type' | 'op'
type VariantsOf<T extends Record<K, string>, K extends Tag> = {
  readonly [V in T[K]]: Schema<Omit<Extract<T, Record<K, V>>, K>>
}

const identity = (value: unknown): unknown => value

function plain<T>(decode: (raw: unknown, from: Reading) => T): Schema<T> {
  return { isPlain: true, encode: identity, decode }
}

/** A whole number from `min` to `max`. */
export function integer(min: number, max: number): Schema<number> {
  return plain(raw => {
    if (typeof raw === 'number' && Number.isInteger(raw) && raw >= min && raw <= max) return raw
    throw new DecodeError(`not a whole number from ${min} to ${max}`)
  })
}

export const uint = integer(0, Number.MAX_SAFE_INTEGER)
export const uint32 = integer(0, 2 ** 32 - 1)
/** A configuration's number, or −1 if there is no configuration yet. */
export const uintOrBefore = integer(-1, Number.MAX_SAFE_INTEGER)

export const flag: Schema<boolean> = plain(raw => {
  if (typeof raw === 'boolean') return raw
  throw new DecodeError('not a boolean')
})

/** A text of at most `lengthMax` UTF-16 units that matches `pattern`. */
export function text(lengthMax: number, pattern?: RegExp): Schema<string> {
  return plain(raw => {
    if (typeof raw !== 'string' || raw.length > lengthMax) throw new DecodeError('not a short text')
    if (pattern !== undefined && !pattern.test(raw)) throw new DecodeError(`not ${pattern}`)
    return raw
  })
}

/** A string of characters 0–255, which JSON preserves exactly. */
export function byteString(lengthMax: number): Schema<ByteString> {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: all 256 byte values are meant.
  return text(lengthMax, /^[\x00-\xff]*$/)
}

export function oneOf<T extends string>(...values: readonly T[]): Schema<T> {
  return plain(raw => {
    const found = values.find(value => value === raw)
    if (found !== undefined) return found
    if (typeof raw === 'string') throw new UnknownError(`not one of ${values.join(', ')}`)
    throw new DecodeError('not a text')
  })
}

/** Bytes, limited only by the size of the message. */
export const bytes: Schema<Uint8Array> = {
  isPlain: false,
  encode: (value, out) => out(value),
  decode: (raw, from) => from.bytes(raw),
}

export function nullable<T>(inner: Schema<T>): Schema<T | null> {
  return {
    isPlain: inner.isPlain,
    encode: (value, out) => (value === null ? null : inner.encode(value, out)),
    decode: (raw, from) => (raw === null ? null : inner.decode(raw, from)),
  }
}

/**
 * Decodes an unknown value from a later release as null, so that the other fields can still be
 * read.
 */
export function ifKnown<T>(inner: Schema<T>): Schema<T | null> {
  return {
    isPlain: inner.isPlain,
    encode: (value, out) => (value === null ? null : inner.encode(value, out)),
    decode(raw, from) {
      try {
        return inner.decode(raw, from)
      } catch (error) {
        if (from.isStrict || !(error instanceof UnknownError)) throw error
        from.further += 1
        return null
      }
    },
  }
}

/** Marks a field of an object as one that may be missing. */
export function optional<T>(inner: Schema<T>): Schema<T> {
  return { ...inner, isOptional: true }
}

export function list<T>(inner: Schema<T>, lengthMax: number): Schema<readonly T[]> {
  return {
    isPlain: inner.isPlain,
    encode: (values, out) =>
      inner.isPlain ? values : values.map(value => inner.encode(value, out)),
    decode(raw, from) {
      if (!Array.isArray(raw) || raw.length > lengthMax) throw new DecodeError('not a short list')
      const values: unknown[] = raw
      for (let index = 0; index < values.length; index++) {
        values[index] = inner.decode(values[index], from)
      }
      return values as T[]
    },
  }
}

export function pair<A, B>(first: Schema<A>, second: Schema<B>): Schema<readonly [A, B]> {
  return {
    isPlain: first.isPlain && second.isPlain,
    encode: ([a, b], out) => [first.encode(a, out), second.encode(b, out)],
    decode(raw, from) {
      if (!Array.isArray(raw) || raw.length !== 2) throw new DecodeError('not a pair')
      return [first.decode(raw[0], from), second.decode(raw[1], from)]
    },
  }
}

/** An object used as a map, with keys that match `pattern`. The values must not contain bytes. */
export function mapping<T>(pattern: RegExp, inner: Schema<T>): Schema<Readonly<Record<string, T>>> {
  if (!inner.isPlain) throw new Error('bytes in a mapping')
  return plain((raw, from) => {
    const entries = asObject(raw)
    for (const key of Object.keys(entries)) {
      if (!pattern.test(key)) throw new DecodeError(`key is not ${pattern}`)
      inner.decode(entries[key], from)
    }
    return entries as Record<string, T>
  })
}

/** An object with these fields. */
export function object<T extends object>(fields: Fields<T>): Schema<T> {
  return shape(fields, 0)
}

/** A union that is discriminated by the field `tag`. */
export function union<T extends Record<K, string>, K extends Tag>(
  tag: K,
  variants: VariantsOf<T, K>,
): Schema<T> {
  const schemas = new Map<unknown, Schema<object>>()
  const names = Object.keys(variants) as T[K][]
  for (const name of names) schemas.set(name, variants[name] as unknown as Schema<object>)
  return {
    isPlain: [...schemas.values()].every(schema => schema.isPlain),
    encode(value, out) {
      const schema = schemas.get(value[tag])
      if (schema === undefined) throw new DecodeError(`no variant ${value[tag]}`)
      if (schema.isPlain) return value
      return { [tag]: value[tag], ...(schema.encode(value, out) as object) }
    },
    decode(raw, from) {
      const json = asObject(raw)
      const name = json[tag]
      const schema = schemas.get(name)
      if (schema !== undefined) {
        schema.decode(json, from)
        json[tag] = name
        return json as T
      }
      if (typeof name !== 'string') throw new DecodeError(`no ${tag}`)
      throw new UnknownError(`unknown ${tag} ${name.slice(0, 40)}`)
    },
  }
}

/** The fields of a union's variant: an object that also carries the tag. */
export function variant<T extends object>(fields: Fields<T>): Schema<T> {
  return shape(fields, 1)
}

/** The schema of an object. `tags` counts its fields beyond `fields`: 1 in a union, else 0. */
function shape<T extends object>(fields: Fields<T>, tags: number): Schema<T> {
  const named = Object.entries(fields) as [keyof T & string, Schema<unknown>][]
  const isPlain = named.every(([, schema]) => schema.isPlain)
  return {
    isPlain,
    encode(value, out) {
      if (isPlain) return value
      const json: Record<string, unknown> = {}
      for (const [name, schema] of named) {
        const field = value[name]
        if (field !== undefined) json[name] = schema.encode(field, out)
      }
      return json
    },
    decode(raw, from) {
      const json = asObject(raw)
      let known = tags
      for (const [name, schema] of named) {
        const field = json[name]
        if (field === undefined && schema.isOptional) continue
        json[name] = decodeField(name, schema, field, from)
        known += 1
      }
      for (const _name in json) known -= 1
      if (known !== 0) dropUnknownFields(json, fields, from)
      return json as T
    },
  }
}

/** Deletes unknown fields. That includes the tag, which a union restores. */
function dropUnknownFields(json: Record<string, unknown>, known: object, from: Reading): void {
  if (from.isStrict) throw new DecodeError('unknown field')
  from.further += 1
  for (const name of Object.keys(json)) if (!Object.hasOwn(known, name)) delete json[name]
}

function decodeField(name: string, schema: Schema<unknown>, raw: unknown, from: Reading): unknown {
  try {
    return schema.decode(raw, from)
  } catch (cause) {
    if (!(cause instanceof DecodeError)) throw cause
    const Kind = cause instanceof UnknownError ? UnknownError : DecodeError
    throw new Kind(`${name}: ${cause.message}`, { cause })
  }
}

function asObject(raw: unknown): Record<string, unknown> {
  if (isRecord(raw)) return raw
  throw new DecodeError('not an object')
}

/** The schema of forwarded requests and their replies. Each kind of replica has its own. */
export type CallSchema<Request, Reply> = {
  readonly request: Schema<Request>
  readonly reply: Schema<Reply>
  /** A cheaper binary encoding of the frequent requests and replies, used on peer connections. */
  readonly form?: CallForm<Request, Reply>
  /**
   * The request types added in version 4 of the wire protocol. They are never sent to the first
   * release, which speaks version 3.
   */
  readonly since4?: readonly string[]
  /**
   * Returns the request without the optional fields that the first release would reject, or null if
   * it has no such fields.
   */
  readonly forWire3?: (request: Request) => Request | null
  /**
   * Returns a rejection if the request uses options that a peer at this cluster version would
   * silently ignore; otherwise null.
   */
  readonly refusalAt?: (version: number, request: Request) => Reply | null
}

export type CallForm<Request, Reply> = {
  readonly request: Form<Request>
  readonly reply: Form<Reply>
}

/** A binary encoding of some values of a type. */
export type Form<T> = {
  /** Whether this encoding can represent the value. */
  has(value: T): boolean
  /** Call only if `has(value)` is true. */
  write(writer: ByteWriter, value: T): void
  /** Throws DecodeError on what the schema would refuse. */
  read(reader: ByteReader): T
}

/**
 * One type of message: its fields, and the types that may be returned in the response to its POST.
 */
export type Declared<T extends object> = {
  readonly fields: Schema<T>
  readonly answers: readonly string[]
}

export function message<T extends object>(
  fields: Fields<T>,
  answers: readonly string[] = [],
): Declared<Readonly<T>> {
  return { fields: variant<Readonly<T>>(fields), answers }
}

/** The union of the messages that a table declares, by type. */
export type MessageOf<Table> = {
  readonly [Type in keyof Table]: Table[Type] extends Declared<infer Fields>
    ? { readonly type: Type } & Fields
    : never
}[keyof Table]

/** The schema that accepts every message of a table. */
export function messagesOf<Table extends Readonly<Record<string, Declared<object>>>>(
  table: Table,
): Schema<MessageOf<Table>> {
  const variants = Object.entries(table).map(([type, { fields }]) => [type, fields])
  const schema: Schema<unknown> = union('type', Object.fromEntries(variants))
  return schema as Schema<MessageOf<Table>>
}

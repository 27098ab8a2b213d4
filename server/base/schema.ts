// Schemas of JSON shapes. One declaration gives a shape's type (`ValueOf`), its decoder and its JSON
// Schema for openapi.json. A schema also locates the byte strings in a peer's message, whose two
// encodings, frames and readable JSON, differ only in where those bytes go. Invalid input throws a
// DecodeError. Unknown fields from a later release are skipped, unless decoding is strict.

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
  /** Reads a response of any release: see lenient-schema.ts. */
  readonly isLenient?: true
  /** Counts the unknown parts that were skipped. */
  further: number
}

/** An unknown type, kind or enum value, which may come from a later release. */
export class UnknownError extends DecodeError {}

export type JsonSchema = Readonly<Record<string, unknown>>

export type Schema<T> = {
  /** True if the value has no bytes inside, and so is its own JSON. */
  readonly isPlain: boolean
  readonly isOptional?: true
  /** Leaves out the upper bounds and patterns, which guard the decoder and promise nothing. */
  readonly json: JsonSchema
  /** The JSON of a value; its bytes go to `out` in the order of the schema. */
  encode(value: T, out: BytesOut): unknown
  /** Validates freshly parsed JSON, which may be modified and returned as the value. */
  decode(raw: unknown, from: Reading): T
}

export type ValueOf<S> = S extends Schema<infer T> ? T : never

type Optional = { readonly isOptional: true }
type AnyFields = Readonly<Record<string, Schema<unknown>>>
type Flat<T> = { [K in keyof T]: T[K] } & {}
/** The object that has these fields. */
export type ObjectOf<F> = Flat<
  { readonly [K in keyof F as F[K] extends Optional ? never : K]: ValueOf<F[K]> } & {
    readonly [K in keyof F as F[K] extends Optional ? K : never]?: ValueOf<F[K]>
  }
>
type UnionOf<K extends Tag, V> = {
  [Name in keyof V]: Flat<{ readonly [_ in K]: Name } & ValueOf<V[Name]>>
}[keyof V]

type Fields<T> = { readonly [K in keyof T]-?: Schema<T[K]> }
type Tag = 'type' | 'op'
type VariantsOf<T extends Record<K, string>, K extends Tag> = {
  readonly [V in T[K]]: Schema<Omit<Extract<T, Record<K, V>>, K>>
}

const identity = (value: unknown): unknown => value

function plain<T>(json: JsonSchema, decode: (raw: unknown, from: Reading) => T): Schema<T> {
  return { isPlain: true, json, encode: identity, decode }
}

/** Adds a description, or other keywords, to the JSON Schema. */
export function described<S extends Schema<unknown>>(inner: S, more: string | JsonSchema): S {
  const keywords = typeof more === 'string' ? { description: more } : more
  return { ...inner, json: { ...inner.json, ...keywords } }
}

/** Keeps an object's members out of the JSON Schema, since they may change between releases. */
export function opaque<S extends Schema<unknown>>(inner: S): S {
  return { ...inner, json: { type: inner.json.type } }
}

/** A whole number from `min` to `max`. */
export function integer(min: number, max: number): Schema<number> {
  return plain({ type: 'integer', ...(min === 0 && { minimum: 0 }) }, (raw, from) => {
    if (typeof raw === 'number' && Number.isInteger(raw) && raw >= min && raw <= max) return raw
    if (from.isLenient) return measured.decode(raw, from)
    throw new DecodeError(`not a whole number from ${min} to ${max}`)
  })
}

/** A measurement, which may be fractional or negative. */
export const measured: Schema<number> = plain({ type: 'number' }, raw => {
  if (typeof raw === 'number' && Number.isFinite(raw)) return raw
  throw new DecodeError('not a number')
})

export const uint = integer(0, Number.MAX_SAFE_INTEGER)
export const uint32 = integer(0, 2 ** 32 - 1)
/** A configuration's number, or −1 if there is no configuration yet. */
export const uintOrBefore = integer(-1, Number.MAX_SAFE_INTEGER)

export const flag: Schema<boolean> = plain({ type: 'boolean' }, raw => {
  if (typeof raw === 'boolean') return raw
  throw new DecodeError('not a boolean')
})

/** A text of at most `lengthMax` UTF-16 units that matches `pattern`. */
export function text(lengthMax: number, pattern?: RegExp): Schema<string> {
  return plain({ type: 'string' }, raw => {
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
  return plain({ type: 'string', enum: values }, raw => {
    const found = values.find(value => value === raw)
    if (found !== undefined) return found
    if (typeof raw === 'string') throw new UnknownError(`not one of ${values.join(', ')}`)
    throw new DecodeError('not a text')
  })
}

/** Bytes, limited only by the size of the message. */
export const bytes: Schema<Uint8Array> = {
  isPlain: false,
  json: {},
  encode: (value, out) => out(value),
  decode: (raw, from) => from.bytes(raw),
}

export function nullable<T>(inner: Schema<T>): Schema<T | null> {
  const { type, enum: values } = inner.json
  return {
    isPlain: inner.isPlain,
    json: {
      ...inner.json,
      type: [type, 'null'],
      ...(Array.isArray(values) && { enum: [...values, null] }),
    },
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
    ...nullable(inner),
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
export function optional<T>(inner: Schema<T>): Schema<T> & Optional {
  return { ...inner, isOptional: true }
}

export function list<T>(inner: Schema<T>, lengthMax: number): Schema<readonly T[]> {
  return {
    isPlain: inner.isPlain,
    json: { type: 'array', items: inner.json },
    encode: (values, out) =>
      inner.isPlain ? values : values.map(value => inner.encode(value, out)),
    decode(raw, from) {
      if (!Array.isArray(raw) || (raw.length > lengthMax && !from.isLenient)) {
        throw new DecodeError('not a short list')
      }
      const values: unknown[] = from.isLenient ? [...raw] : raw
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
    json: { type: 'array', prefixItems: [first.json, second.json] },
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
  return plain({ type: 'object', additionalProperties: inner.json }, (raw, from) => {
    const entries = from.isLenient ? { ...asObject(raw) } : asObject(raw)
    for (const key of Object.keys(entries)) {
      if (!pattern.test(key)) throw new DecodeError(`key is not ${pattern}`)
      entries[key] = inner.decode(entries[key], from)
    }
    return entries as Record<string, T>
  })
}

/** An object with these fields. With a type argument, the fields are checked against that type. */
export function object<F extends AnyFields>(fields: F): Schema<ObjectOf<F>>
export function object<T extends object>(fields: Fields<T>): Schema<T>
export function object<T extends object>(fields: Fields<T>): Schema<T> {
  return shape(fields, 0)
}

/** A union that is discriminated by the field `tag`. */
export function union<K extends Tag, V extends AnyFields>(
  tag: K,
  variants: V,
): Schema<UnionOf<K, V>>
export function union<T extends Record<K, string>, K extends Tag>(
  tag: K,
  variants: VariantsOf<T, K>,
): Schema<T>
export function union<T extends Record<K, string>, K extends Tag>(
  tag: K,
  variants: VariantsOf<T, K>,
): Schema<T> {
  const schemas = new Map<unknown, Schema<object>>()
  const names = Object.keys(variants) as T[K][]
  for (const name of names) schemas.set(name, variants[name] as unknown as Schema<object>)
  const members = [...schemas.values()].map(({ json }) => json.properties)
  const properties = Object.assign({ [tag]: oneOf(...names).json }, ...members)
  return {
    isPlain: [...schemas.values()].every(schema => schema.isPlain),
    json: { type: 'object', required: [tag], properties },
    encode(value, out) {
      const schema = schemas.get(value[tag])
      if (schema === undefined) throw new DecodeError(`no variant ${value[tag]}`)
      if (schema.isPlain) return value
      return { [tag]: value[tag], ...(schema.encode(value, out) as object) }
    },
    decode(raw, from) {
      const name = asObject(raw)[tag]
      const schema = schemas.get(name)
      if (schema !== undefined) {
        const json = schema.decode(raw, from) as Record<string, unknown>
        json[tag] = name
        return json as T
      }
      if (typeof name !== 'string') throw new DecodeError(`no ${tag}`)
      throw new UnknownError(`unknown ${tag} ${name.slice(0, 40)}`)
    },
  }
}

/** The fields of a union's variant: an object that also carries the tag. */
export function variant<F extends AnyFields>(fields: F): Schema<ObjectOf<F>>
export function variant<T extends object>(fields: Fields<T>): Schema<T>
export function variant<T extends object>(fields: Fields<T>): Schema<T> {
  return shape(fields, 1)
}

/** The schema of an object. `tags` counts its fields beyond `fields`: 1 in a union, else 0. */
function shape<T extends object>(fields: Fields<T>, tags: number): Schema<T> {
  const named = Object.entries(fields) as [keyof T & string, Schema<unknown>][]
  const isPlain = named.every(([, schema]) => schema.isPlain)
  const required = named.filter(([, { isOptional, json }]) => !isOptional && !('default' in json))
  const properties = Object.fromEntries(named.map(([name, { json }]) => [name, json]))
  return {
    isPlain,
    json: { type: 'object', required: required.map(([name]) => name), properties },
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
      const json = from.isLenient ? { ...asObject(raw) } : asObject(raw)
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

/** An object with any members. */
export const anyObject: Schema<Readonly<Record<string, unknown>>> = plain(
  { type: 'object', additionalProperties: true },
  asObject,
)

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
   * Returns a rejection if the request uses options that a peer at this cluster version would
   * silently ignore; otherwise null.
   */
  readonly refusalAt?: (version: number, request: Request) => Reply | null
  /** Sent in place of a reply that did not fit into its queue, so that the caller asks again. */
  readonly lostReply?: Reply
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

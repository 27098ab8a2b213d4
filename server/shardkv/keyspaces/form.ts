// Declares binary encodings from their parts, so that one declaration gives a writer and a reader.
// Fields are written in the order of their declaration, without names. Stored rows and logged calls
// use these forms, so a released one may only gain variants at its end, or `added` fields.

import { ByteReader, type ByteString, ByteWriter, DecodeError } from '../../base/bytes.ts'

export type Form<T> = {
  write(writer: ByteWriter, value: T): void
  /** `depth` counts the recursive forms around this one. */
  read(reader: ByteReader, depth: number): T
  /** A struct leaves the field out if it reads as undefined. */
  readonly isOptional?: true
}

type Fields<T> = { readonly [Name in keyof T]-?: Form<T[Name]> }
/** The fields of one variant of a union. */
export type FieldsOf<Variant> = Fields<Omit<Variant, 'type'>>
type Variants<T extends { readonly type: string }> = {
  readonly [Type in T['type']]: FieldsOf<Extract<T, { type: Type }>>
}

export function encode<T>(form: Form<T>, value: T, capacity = 0): Buffer {
  const writer = new ByteWriter(capacity)
  form.write(writer, value)
  return writer.done()
}

/** Throws a DecodeError unless the bytes are exactly one value. */
export function decode<T>(form: Form<T>, bytes: Uint8Array): T {
  const reader = new ByteReader(bytes)
  const value = form.read(reader, 0)
  reader.end()
  return value
}

export const uint: Form<number> = {
  write: (writer, value) => void writer.uint(value),
  read: reader => reader.uint(),
}

export const flag: Form<boolean> = {
  write: (writer, value) => void writer.u8(Number(value)),
  read: reader => reader.u8() !== 0,
}

export const int: Form<number> = {
  write: (writer, value) => void writer.u8(Number(value < 0)).uint(Math.abs(value)),
  read: reader => (reader.u8() === 0 ? reader.uint() : -reader.uint()),
}

/** A signed number of 64 bits. Zero, the usual value, takes one byte. */
export const int64: Form<bigint> = {
  write(writer, value) {
    writer.u8(Number(value !== 0n))
    if (value === 0n) return
    const word = Buffer.allocUnsafe(8)
    word.writeBigInt64BE(value)
    writer.raw(word)
  },
  read: reader => (reader.u8() === 0 ? 0n : reader.source.readBigInt64BE(reader.skip(8))),
}

/** Decodes to a view of the input. */
export const bytes: Form<Uint8Array> = {
  write: (writer, value) => void writer.bytes(value),
  read: reader => reader.bytes(),
}

/** Passes a field of `bytes` or a `byteString`, in a form that is only read. */
export const skippedBytes: Form<null> = {
  write: writer => void writer.uint(0),
  read(reader) {
    reader.skip(reader.uint())
    return null
  },
}

export function uintUpTo(max: number): Form<number> {
  return checked(uint, value => value <= max)
}

export function byteString(lengthMax: number): Form<ByteString> {
  const any: Form<ByteString> = {
    write: (writer, value) => void writer.byteString(value),
    read: reader => reader.byteString(),
  }
  return checked(any, value => value.length <= lengthMax)
}

export function checked<T>(inner: Form<T>, isValid: (value: T) => boolean): Form<T> {
  return {
    write: inner.write,
    read(reader, depth) {
      const value = inner.read(reader, depth)
      if (!isValid(value)) throw new DecodeError('a field exceeds its limit')
      return value
    },
  }
}

export function oneOf<const Name extends string>(...names: readonly Name[]): Form<Name> {
  return {
    write: (writer, value) => void writer.u8(names.indexOf(value)),
    read: reader => known(names[reader.u8()]),
  }
}

export function nullable<T>(inner: Form<T>): Form<T | null> {
  return {
    write(writer, value) {
      writer.u8(Number(value !== null))
      if (value !== null) inner.write(writer, value)
    },
    read: (reader, depth) => (reader.u8() === 0 ? null : inner.read(reader, depth)),
  }
}

/**
 * A field that a later cluster version has added at the end of a struct. It takes no byte while it
 * is undefined, and otherwise follows a marker, 255 − `index`. So the struct must be followed by the
 * end of the input, or by a lower byte, such as a union's.
 */
export function added<T>(index: number, inner: Form<T>): Form<T | undefined> {
  const marker = 255 - index
  return {
    write(writer, value) {
      if (value !== undefined) inner.write(writer.u8(marker), value)
    },
    read: (reader, depth) => (reader.skipIf(marker) ? inner.read(reader, depth) : undefined),
    isOptional: true,
  }
}

/** Stands for an added field in the form of an earlier cluster version. */
export const absent: Form<undefined> = { write: () => {}, read: () => undefined, isOptional: true }

/** The input bounds its length, since each item takes at least one byte. */
export function list<T>(inner: Form<T>): Form<readonly T[]> {
  return {
    write(writer, values) {
      writer.uint(values.length)
      for (const value of values) inner.write(writer, value)
    },
    read(reader, depth) {
      const values: T[] = []
      for (let left = reader.uint(); left > 0; left--) values.push(inner.read(reader, depth))
      return values
    },
  }
}

export function struct<T extends object>(fields: Fields<T>): Form<T> {
  return compile(fields, {})
}

export function union<T extends { readonly type: string }>(variants: Variants<T>): Form<T> {
  const types = Object.keys(variants)
  const forms = Object.entries<Fields<T>>(variants as never).map(([type, fields]) =>
    compile(fields, { type }),
  )
  return {
    write(writer, value) {
      const index = types.indexOf(value.type)
      known(forms[index]).write(writer.u8(index), value)
    },
    read: (reader, depth) => known(forms[reader.u8()]).read(reader, depth),
  }
}

/**
 * Generates the code of one struct, whose values also get the `constants`. A loop over the fields
 * would be shared by all structs, and V8 could neither inline its calls nor predict its properties:
 * it is five times slower. The code is made from the declaration alone, never from data.
 */
function compile<T>(fields: Fields<T>, constants: Readonly<Record<string, string>>): Form<T> {
  const forms: Readonly<Record<string, Form<unknown>>> = fields
  const names = Object.keys(forms)
  const optional = names.filter(name => forms[name]?.isOptional)
  const properties = [
    ...names.filter(name => !optional.includes(name)).map(name => `${name}: $${name}`),
    ...Object.entries(constants).map(([name, text]) => `${name}: ${JSON.stringify(text)}`),
  ]
  const each = (some: readonly string[], line: (name: string) => string): string =>
    some.map(line).join('\n')
  const code = `return {
    write(writer, value) {
      ${each(names, name => `${name}Form.write(writer, value.${name})`)}
    },
    read(reader, depth) {
      ${each(names, name => `const $${name} = ${name}Form.read(reader, depth)`)}
      const value = { ${properties.join(', ')} }
      ${each(optional, name => `if ($${name} !== undefined) value.${name} = $${name}`)}
      return value
    },
  }`
  return new Function(...names.map(name => `${name}Form`), code)(...Object.values(forms))
}

/** A form that contains itself, at most `depthMax` times over. */
export function recursive<T>(inner: () => Form<T>, depthMax: number): Form<T> {
  return {
    write: (writer, value) => inner().write(writer, value),
    read(reader, depth) {
      if (depth >= depthMax) throw new DecodeError('nested too deeply')
      return inner().read(reader, depth + 1)
    },
  }
}

function known<T>(value: T | undefined): T {
  if (value === undefined) throw new DecodeError('unknown variant')
  return value
}

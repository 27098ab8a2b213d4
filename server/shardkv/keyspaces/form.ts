// Declares binary encodings from their parts, so that one declaration gives a writer and a reader.
// Fields are written in the order of their declaration, without names. Stored rows and logged calls
// use these forms, so a released one may only gain variants at its end, or `added` fields.

import { ByteReader, type ByteString, ByteWriter, DecodeError } from '../../base/bytes.ts'

export type Form<T> = {
  write(writer: ByteWriter, value: T): void
  /** `depth` counts the recursive forms around this one. */
  read(reader: ByteReader, depth: number): T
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
  read: reader => (reader.u8() === 0 ? 0n : reader.raw(8).readBigInt64BE()),
}

/** Decodes to a view of the input. */
export const bytes: Form<Uint8Array> = {
  write: (writer, value) => void writer.bytes(value),
  read: reader => reader.bytes(),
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
  }
}

/** Stands for an added field in the form of an earlier cluster version. */
export const absent: Form<undefined> = { write: () => {}, read: () => undefined }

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
  const named = Object.entries(fields) as [keyof T, Form<T[keyof T]>][]
  return {
    write(writer, value) {
      for (const [name, form] of named) form.write(writer, value[name])
    },
    read(reader, depth) {
      const value = {} as T
      for (const [name, form] of named) {
        const field = form.read(reader, depth)
        if (field !== undefined) value[name] = field
      }
      return value
    },
  }
}

export function union<T extends { readonly type: string }>(variants: Variants<T>): Form<T> {
  const types = Object.keys(variants)
  const forms = Object.values<Fields<T>>(variants as never).map(fields => struct<T>(fields))
  return {
    write(writer, value) {
      const index = types.indexOf(value.type)
      known(forms[index]).write(writer.u8(index), value)
    },
    read(reader, depth) {
      const index = reader.u8()
      return Object.assign(known(forms[index]).read(reader, depth), { type: types[index] })
    },
  }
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

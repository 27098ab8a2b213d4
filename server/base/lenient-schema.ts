// Reads the responses of older and newer releases, so that one odd node does not fail a report on
// the whole cluster. A lenient reading takes any number and a list of any length, uses the fallbacks
// declared here, and leaves its input unchanged. Every other reading ignores the fallbacks.

import { DecodeError } from './bytes.ts'
import { described, integer, list, nullable, oneOf, type Schema, text, uint } from './schema.ts'

/** The lenient decoder of a schema. It returns null for JSON of another shape. */
export function lenient<T>(schema: Schema<T>): (json: unknown) => T | null {
  const { decode } = orNull(schema)
  return json =>
    decode(json, { bytes: () => new Uint8Array(), isStrict: false, isLenient: true, further: 0 })
}

/** Reads as `fallback` where the value is missing or invalid. */
export function orElse<T>(inner: Schema<T>, fallback: NoInfer<T>): Schema<T> {
  const { isPlain, json, encode } = inner
  return {
    ...{ isPlain, json, encode },
    decode(raw, from) {
      if (raw === undefined && from.isLenient) return fallback
      try {
        return inner.decode(raw, from)
      } catch (error) {
        if (from.isLenient && error instanceof DecodeError) return fallback
        throw error
      }
    },
  }
}

/** Like `orElse`, but the JSON Schema names the fallback, and does not require the field. */
export function withDefault<T>(inner: Schema<T>, fallback: NoInfer<T>): Schema<T> {
  return described(orElse(inner, fallback), { default: fallback })
}

export function orNull<T>(inner: Schema<T>): Schema<T | null> {
  return orElse(nullable(inner), null)
}

/** Also reads the values of a later release, so a reader must expect more than `T`. */
export function openOneOf<T extends string>(...values: readonly T[]): Schema<T> {
  const known = oneOf(...values)
  return {
    ...known,
    decode: (raw, from) => (from.isLenient ? anyText : known).decode(raw, from) as T,
  }
}

/** Only for responses: a peer's message bounds each text and list. */
export const anyText = text(Number.POSITIVE_INFINITY)
export const anyInteger = integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER)

export function anyList<T>(inner: Schema<T>): Schema<readonly T[]> {
  return list(inner, Number.POSITIVE_INFINITY)
}

export const countOrZero = orElse(uint, 0)
export const textOrEmpty = orElse(anyText, '')

export function listOrEmpty<T>(inner: Schema<T>): Schema<readonly T[]> {
  return orElse(anyList(inner), [])
}

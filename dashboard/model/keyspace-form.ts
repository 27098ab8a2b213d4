// Passes a keyspace's keys, which have any bytes, through URLs and forms, which carry only text.

import { percentEncoded } from '../../ops/cluster-state/key-history.ts'
import type { Position } from '../../ops/cluster-state/keyspace-keys.ts'
import type { ByteString } from '../../server/base/bytes.ts'
import { KEYSPACE_KEY_BYTES_MAX } from '../../server/base/limits.ts'
import type { Fields } from './key-form.ts'
import { wholeParam } from './params.ts'

export const KEYSPACE_PAGE = '/keys/keyspace'

/** A mistake in a form or URL, worded for the viewer. */
export class FormError extends Error {}

/** The fields that name a keyspace, and keys or prefixes in it. */
export function placeFields(name: string, keys: Readonly<Record<string, ByteString>>): Fields {
  const fieldsOf = ([field, key]: [string, ByteString]): Fields => {
    const text = percentEncoded(key)
    return [[field, text], ...(text === key ? [] : [[`${field}As`, 'url'] as const])]
  }
  return [['name', name], ...Object.entries(keys).flatMap(fieldsOf)]
}

export function keyspaceUrl(name: string, keys: Readonly<Record<string, ByteString>> = {}): string {
  return `${KEYSPACE_PAGE}?${new URLSearchParams(Object.fromEntries(placeFields(name, keys)))}`
}

/** The bytes in a field of `placeFields`, or of `KeyFields`; '' if it is absent. */
export function bytesIn(fields: URLSearchParams, field: string): ByteString {
  const typed = Buffer.from(fields.get(field) ?? '').toString('latin1')
  const isEncoded = fields.get(`${field}As`) === 'url'
  if (isEncoded && /%(?![\da-f]{2})/i.test(typed))
    throw new FormError('This is not percent-encoded; a % itself is written %25.')
  const byteOf = (_: string, hex: string): string => Buffer.from(hex, 'hex').toString('latin1')
  const bytes = isEncoded ? typed.replace(/%(..)/g, byteOf) : typed
  // A page may begin just behind a key of the greatest length.
  if (bytes.length <= KEYSPACE_KEY_BYTES_MAX + Number(field === 'from')) return bytes
  throw new FormError(
    `A key has at most ${KEYSPACE_KEY_BYTES_MAX} bytes; this one has ${bytes.length}.`,
  )
}

export function positionText({ revision, sub }: Position): string {
  return `${revision}.${sub}`
}

/** Null if the field is absent. */
export function positionIn(fields: URLSearchParams, field: string): Position | null {
  if (!fields.has(field)) return null
  const [first, second] = fields.get(field)?.split('.') ?? []
  const revision = wholeParam(first, 1, Number.MAX_SAFE_INTEGER)
  const sub = wholeParam(second ?? '0', 0, 2 ** 32 - 1)
  if (revision === null || sub === null) throw new FormError('This is not a revision.')
  return { revision, sub }
}

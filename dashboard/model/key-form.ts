// A key and its value on their way through forms and URLs. Text fields drop line ends, and every form
// sends those that are left as CR LF; so a key travels percent-encoded, and a value that was not
// edited is known again and keeps its bytes.

import { createHash } from 'node:crypto'
import { ambiguityOf, microsIn, SECOND } from '../../server/base/duration.ts'
import { bytes } from '../views/format.ts'
import { visible } from '../views/html.ts'
import { fromHex, isFieldText, type ValueForm } from '../views/value-view.tsx'
import type { KeyOperation } from './key-client.ts'

export const KEY_BYTES_MAX = 1024

export type Fields = readonly (readonly [string, string])[]

/** Of the key that was opened, whatever characters it has. */
export function keyFields(key: string): Fields {
  return [
    ['key', encodeURIComponent(key)],
    ['keyAs', 'url'],
  ]
}

/** As the look-up's text field shows it: an odd key encoded, so that it can be seen and sent. */
export function keyInField(key: string): { readonly text: string; readonly isEncoded: boolean } {
  const isEncoded = !isPlain(key)
  return { text: isEncoded ? encodeURIComponent(key) : key, isEncoded }
}

/** Whether a reader can tell the key from all others by how it looks. */
export function isPlain(key: string): boolean {
  return visible(key) === key && !/^\s|\s$|\s\s|[^\S ]/.test(key)
}

export type NoKey = { readonly problem: string }

/** Null: none was given. */
export function keyOf(fields: URLSearchParams): string | NoKey | null {
  const text = fields.get('key') ?? ''
  if (text === '') return null
  const key = fields.get('keyAs') === 'url' ? decoded(text) : text
  if (key === null)
    return { problem: 'This key is not percent-encoded UTF-8; a % itself is written %25.' }
  if (Buffer.byteLength(key) > KEY_BYTES_MAX)
    return { problem: `A key must have 1 to ${KEY_BYTES_MAX} bytes; this one has ${sizeOf(key)}.` }
  return key
}

function decoded(text: string): string | null {
  try {
    return decodeURIComponent(text)
  } catch {
    return null // told by the caller
  }
}

export function sizeOf(key: string): string {
  return bytes(Buffer.byteLength(key))
}

/** Where the page of this key is. */
export function keyUrl(key: string, form: ValueForm = 'text'): string {
  return `/keys?key=${encodeURIComponent(key)}${form === 'hex' ? '&as=hex' : ''}`
}

/** A value as a text field shows it. */
export type FieldValue = { readonly text: string; readonly form: ValueForm }

export function valueInField(value: Buffer, wanted: ValueForm): FieldValue {
  const form = wanted === 'hex' || !isFieldText(value) ? 'hex' : 'text'
  return { text: value.toString(form === 'hex' ? 'hex' : 'utf8'), form }
}

/** Says what the field began with, so that the same text is known when it comes back. */
export function markOf({ text, form }: FieldValue): string {
  return `${form}.${createHash('sha256').update(text).digest('base64url')}`
}

/** Null: it is not the hexadecimal that it is said to be. */
function valueIn(fields: URLSearchParams): Buffer | null {
  const text = typedValue(fields)
  const isUnedited = (form: ValueForm) => fields.get('shown') === markOf({ text, form })
  const isHex = isUnedited('hex') || (fields.get('as') === 'hex' && !isUnedited('text'))
  return isHex ? fromHex(text) : Buffer.from(text, 'utf8')
}

/** Browsers send the lines of a text field with CR LF. */
export function typedValue(fields: URLSearchParams): string {
  return (fields.get('value') ?? '').replaceAll('\r\n', '\n')
}

/** What the form asks for, or why it cannot be done. */
export function operationOf(key: string, fields: URLSearchParams): KeyOperation | NoKey {
  const op = fields.get('op')
  const chosen = fields.get('condition') ?? ''
  const condition = chosen === 'any' ? '' : chosen
  if (chosen === '') {
    const problem =
      'Choose a condition. “always” overwrites the current value, even one you have not seen.'
    return { problem }
  }
  if (condition !== '' && condition !== '*' && !/^\d{1,16}$/.test(condition))
    return { problem: 'Invalid condition.' }
  if (op !== 'put' && op !== 'puthash' && op !== 'add' && op !== 'delete') {
    return { problem: 'Choose put, puthash, add or delete.' }
  }
  const expiry = expiryOf(op, fields)
  if ('problem' in expiry) return expiry
  if (op === 'delete') {
    if (condition === '*') return { problem: 'Delete cannot require that the key is absent.' }
    return { op, key, condition }
  }
  const value = op === 'add' ? Buffer.from(fields.get('amount') ?? '') : valueIn(fields)
  if (value === null) return { problem: 'The value is not hexadecimal: use two digits per byte.' }
  return { op, key, value, condition, ...expiry }
}

function expiryOf(
  op: KeyOperation['op'],
  fields: URLSearchParams,
): Pick<KeyOperation, 'ttl' | 'keepTtl'> | NoKey {
  const ttl = (fields.get('ttl') ?? '').trim()
  // The field starts with the remaining TTL. Left as it is, it contradicts neither a delete nor the checkbox.
  const isEntered = ttl !== '' && ttl !== fields.get('shownTtl')
  if (fields.has('keepTtl')) {
    if (op !== 'put') return { problem: 'Keeping the expiry is an option of Put only.' }
    return isEntered
      ? { problem: 'Enter a new TTL or keep the expiry, not both.' }
      : { keepTtl: true }
  }
  if (op === 'delete') return isEntered ? { problem: 'Delete takes no TTL.' } : {}
  if (ttl === '') return {}
  if (op === 'puthash') {
    return {
      problem: 'PutHash takes no TTL and removes the expiry. Clear the TTL field to go ahead.',
    }
  }
  if ((microsIn(ttl, SECOND) ?? 0) > 0) return { ttl }
  const ambiguity = ambiguityOf(ttl)
  if (ambiguity !== null) return { problem: `The TTL ${ambiguity}.` }
  return { problem: 'The TTL must be seconds, or a duration such as 30 min or 7 days.' }
}

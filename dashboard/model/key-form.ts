// Passes keys and values through forms and URLs without changing their bytes. Browsers drop line
// ends in text inputs and send those of text areas as CR LF. So keys are percent-encoded, and a
// hash identifies an unedited value, which keeps its original encoding.

import { createHash } from 'node:crypto'
import { ambiguityOf, microsIn, SECOND } from '../../server/base/duration.ts'
import { bytes } from '../views/format.ts'
import { visible } from '../views/html.ts'
import { fromHex, isFieldText, type ValueForm } from '../views/value-view.tsx'
import type { KeyOperation } from './key-client.ts'

export const KEY_BYTES_MAX = 1024

export type Fields = readonly (readonly [string, string])[]

/** Hidden form fields that carry a key, or a prefix of keys, with any characters. */
export function keyFields(key: string, name = 'key'): Fields {
  return [
    [name, encodeURIComponent(key)],
    [`${name}As`, 'url'],
  ]
}

/** The key as shown in the search field: percent-encoded if it has ambiguous characters. */
export function keyInField(key: string): { readonly text: string; readonly isEncoded: boolean } {
  const isEncoded = !isPlain(key)
  return { text: isEncoded ? encodeURIComponent(key) : key, isEncoded }
}

/** Whether the key has no invisible characters or ambiguous whitespace. */
export function isPlain(key: string): boolean {
  return visible(key) === key && !/^\s|\s$|\s\s|[^\S ]/.test(key)
}

export type KeyError = { readonly problem: string }

/** Reads a key, or a prefix of keys, from the field `name` of a form or query; null if empty. */
export function keyOf(fields: URLSearchParams, name = 'key'): string | KeyError | null {
  const text = fields.get(name) ?? ''
  if (text === '') return null
  const key = fields.get(`${name}As`) === 'url' ? decoded(text) : text
  if (key === null)
    return { problem: `This ${name} is not percent-encoded UTF-8; a % itself is written %25.` }
  if (Buffer.byteLength(key) <= KEY_BYTES_MAX) return key
  const size = Buffer.byteLength(key)
  return { problem: `A ${name} must have 1 to ${KEY_BYTES_MAX} bytes; this one has ${size}.` }
}

function decoded(text: string): string | null {
  try {
    return decodeURIComponent(text)
  } catch {
    return null // the caller reports the error
  }
}

export function sizeOf(key: string): string {
  return bytes(Buffer.byteLength(key))
}

/** The URL of the key's page. */
export function keyUrl(key: string, form: ValueForm = 'text'): string {
  return `/keys?key=${encodeURIComponent(key)}${form === 'hex' ? '&as=hex' : ''}`
}

/** A value as a text field shows it. */
export type FieldValue = { readonly text: string; readonly form: ValueForm }

export function valueInField(value: Buffer, wanted: ValueForm): FieldValue {
  const form = wanted === 'hex' || !isFieldText(value) ? 'hex' : 'text'
  return { text: value.toString(form === 'hex' ? 'hex' : 'utf8'), form }
}

/** A hash of the field's initial content, to recognize it when it is submitted unedited. */
export function fingerprintOf({ text, form }: FieldValue): string {
  return `${form}.${createHash('sha256').update(text).digest('base64url')}`
}

/** The bytes of the form's value; null if it should be hexadecimal but is not. */
function valueIn(fields: URLSearchParams): Buffer | null {
  const text = typedValue(fields)
  const isUnedited = (form: ValueForm) => fields.get('shown') === fingerprintOf({ text, form })
  const isHex = isUnedited('hex') || (fields.get('as') === 'hex' && !isUnedited('text'))
  return isHex ? fromHex(text) : Buffer.from(text, 'utf8')
}

/** The form's value with LF line ends. Browsers send the lines of a text area with CR LF. */
function typedValue(fields: URLSearchParams): string {
  return (fields.get('value') ?? '').replaceAll('\r\n', '\n')
}

/** The value of a form as it was typed. */
export function typedField(fields: URLSearchParams): FieldValue {
  return { text: typedValue(fields), form: fields.get('as') === 'hex' ? 'hex' : 'text' }
}

/** The operation that the form requests, or an error message. */
export function operationOf(key: string, fields: URLSearchParams): KeyOperation | KeyError {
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
): Pick<KeyOperation, 'ttl' | 'keepTtl'> | KeyError {
  const ttl = (fields.get('ttl') ?? '').trim()
  // The field is prefilled with the remaining TTL. Unedited, it conflicts with neither a delete nor
  // the `keepTtl` checkbox.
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

// Fields and small forms that the pages about keys share.

import type { Session } from '../auth/session.ts'
import type { KeyResult } from '../model/key-client.ts'
import {
  type Fields,
  type FieldValue,
  KEY_BYTES_MAX,
  keyFields,
  keyInField,
} from '../model/key-form.ts'
import { Csrf } from './layout.tsx'

/** The form as it was refused, to be corrected. */
type Draft = { readonly draft: URLSearchParams | undefined }

export function HiddenFields({ fields }: { readonly fields: Fields }) {
  return (
    <>
      {fields.map(([name, value]) => (
        <input type="hidden" name={name} value={value} />
      ))}
    </>
  )
}

/** The input for a key or a prefix. It is percent-encoded if a text field would change it. */
export function KeyFields(props: {
  readonly name: 'key' | 'prefix'
  readonly value: string
  readonly hasFocus?: boolean
  readonly bytesMax?: number
  /** A refused form, whose input takes the place of `value`. */
  readonly draft?: URLSearchParams | undefined
}) {
  const { name, value, hasFocus = false, bytesMax = KEY_BYTES_MAX, draft } = props
  const { text, isEncoded } = draft?.has(name)
    ? { text: draft.get(name) ?? '', isEncoded: draft.get(`${name}As`) === 'url' }
    : keyInField(value)
  const label = name === 'key' ? 'Key' : 'Prefix'
  return (
    <>
      <label class="grow">
        {label}
        <input
          name={name}
          value={text}
          required
          maxlength={3 * bytesMax}
          spellcheck={false}
          autocomplete="off"
          autofocus={hasFocus}
        />
      </label>
      <label>
        {`${label} given as`}
        <select name={`${name}As`}>
          <option value="text">text</option>
          <option value="url" selected={isEncoded}>
            percent-encoded (%0A)
          </option>
        </select>
      </label>
    </>
  )
}

export function ValueFields({ field }: { readonly field: FieldValue }) {
  return (
    <>
      <label>
        Value
        <textarea name="value" rows={6} spellcheck={false}>{`\n${field.text}`}</textarea>
      </label>
      <label>
        Written as
        <select name="as">
          <option value="text">text (line endings are stored as LF)</option>
          <option value="hex" selected={field.form === 'hex'}>
            hexadecimal
          </option>
        </select>
      </label>
    </>
  )
}

/** Opens a key without listing any, which also works while another group is down. */
export function LookUp(props: {
  readonly start: string
  readonly isOpen: boolean
  readonly draft: URLSearchParams | undefined
}) {
  const { start, isOpen, draft } = props
  return (
    <details class="panel" open={isOpen}>
      <summary>Open a key by its full name</summary>
      <form class="row" method="get" action="/keys">
        <KeyFields name="key" value={start} draft={draft} />
        <button type="submit">Look up</button>
      </form>
    </details>
  )
}

/** Downloads the keys with the prefix. */
export function ExportButton(props: {
  readonly prefix: string
  readonly label: string
  readonly session: Session
}) {
  return (
    <form method="post" action="/keys/export">
      <Csrf session={props.session} />
      <HiddenFields fields={keyFields(props.prefix, 'prefix')} />
      <button type="submit">{props.label}</button>
    </form>
  )
}

export function TtlField({ value }: { readonly value: string }) {
  return (
    <label>
      TTL
      <input name="ttl" value={value} placeholder="none; or 30 min, 7 days" autocomplete="off" />
    </label>
  )
}

/** The TTL fields. The remaining TTL is prefilled, so that editing a value keeps an expiry. */
export function ExpiryFields({ ttl, draft }: Pick<KeyResult, 'ttl'> & Draft) {
  const shown = ttl === null ? '' : `${ttl} s`
  const typed = draft?.get('ttl') ?? shown
  // An unedited TTL follows the key's, unless the key has lost it, or a retry would never expire.
  const follows = ttl !== null && typed === (draft?.get('shownTtl') ?? '')
  return (
    <>
      <TtlField value={follows ? shown : typed} />
      {ttl === null ? null : (
        <>
          <input type="hidden" name="shownTtl" value={shown} />
          <label>
            <span>
              <input type="checkbox" name="keepTtl" value="true" checked={draft?.has('keepTtl')} />{' '}
              Keep the current expiry instead
            </span>
          </label>
        </>
      )}
    </>
  )
}

type Counter = { readonly name: string; readonly found: KeyResult; readonly session: Session }

/** The form that adds to a counter. Shown only for a key that is absent or holds an integer. */
export function CounterForm({ name, found, session, draft }: Counter & Draft) {
  const isInteger = /^-?\d{1,16}$/.test(found.value?.toString('latin1') ?? '')
  if (!found.isAbsent && !isInteger && draft === undefined) return null
  return (
    <>
      <h3>Counter</h3>
      <form class="row" method="post" action="/keys">
        <Csrf session={session} />
        <HiddenFields fields={keyFields(name)} />
        <input type="hidden" name="condition" value="any" />
        <label>
          Amount
          <input name="amount" type="number" value={draft?.get('amount') ?? '1'} required />
        </label>
        <label>
          TTL, if it has none
          <input
            name="ttl"
            value={draft?.get('ttl') ?? ''}
            placeholder="none; or 1 min"
            autocomplete="off"
          />
        </label>
        <button type="submit" name="op" value="add">
          Add
        </button>
      </form>
    </>
  )
}

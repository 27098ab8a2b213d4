// Shows a value as indented JSON, as escaped text or as a hex dump.

import type { Child } from 'hono/jsx'
import { type FormattedJson, formatJson, JSON_DEPTH_MAX } from '../model/json-format.ts'
import { bytes } from './format.ts'
import { visible } from './html.ts'

/** Of a longer value, the rest is shown on request. */
const SHOWN_BYTES = 4_096

export type ValueForm = 'text' | 'hex'

type ValueProps = {
  readonly value: Buffer
  readonly form: ValueForm
  /** Show JSON as it is stored. */
  readonly isRaw: boolean
  /** Show a long value to its end, as it is stored. */
  readonly isWhole: boolean
  /** The URL of the key's page. */
  readonly url: string
}

export function ValueView({ value, form, isRaw, isWhole, url }: ValueProps) {
  const isText = isUtf8(value)
  const json = isText ? formatJson(value.toString('utf8')) : null
  const formatted = json === 'too deep' ? null : json
  const shown = form === 'hex' || !isText ? 'hex' : isRaw || formatted === null ? 'text' : 'json'
  const link = (name: typeof shown, label: string) => (
    <a
      href={name === 'json' ? url : `${url}&as=${name}`}
      aria-current={name === shown ? 'true' : undefined}
    >
      {label}
    </a>
  )
  const all = <a href={`${url}&as=${shown === 'hex' ? 'hex' : 'text'}&whole=true`}>Show all</a>
  return (
    <>
      {isText && value.length > 0 ? (
        <nav class="ranges value-forms" aria-label="Show the value as">
          {formatted === null ? null : link('json', 'Formatted')}
          {link('text', 'Text')}
          {link('hex', 'Hex')}
        </nav>
      ) : null}
      {shown === 'json' && formatted !== null ? (
        <JsonValue json={formatted} size={value.length} all={all} />
      ) : (
        <StoredValue value={value} isHex={shown === 'hex'} all={isWhole ? null : all}>
          {isText ? '' : ' It is not UTF-8 text, so it is shown as hexadecimal.'}
          {json === 'too deep'
            ? ` JSON is formatted only up to ${JSON_DEPTH_MAX} levels deep.`
            : ''}
        </StoredValue>
      )}
    </>
  )
}

function JsonValue(props: {
  readonly json: FormattedJson
  readonly size: number
  readonly all: Child
}) {
  const { json, size, all } = props
  return (
    <>
      <pre class="json" tabindex={0}>
        {json.tokens.map(({ type, text }) =>
          type === 'layout' ? text : <span class={type}>{visible(text)}</span>,
        )}
      </pre>
      <p class="dim">
        {`${bytes(size)} of JSON, indented only for display.`}
        {json.isCut && <> Only its beginning is shown. {all}.</>}
      </p>
    </>
  )
}

function StoredValue(props: {
  readonly value: Buffer
  readonly isHex: boolean
  /** The link to the whole value; null shows that. */
  readonly all: Child
  readonly children?: Child
}) {
  const { value, isHex, all, children } = props
  const shown = all === null ? value : value.subarray(0, SHOWN_BYTES)
  const part = ` The first ${bytes(shown.length)} of ${bytes(value.length)} are shown. `
  return (
    <>
      <pre tabindex={0}>{isHex ? hexLines(shown) : visible(shown.toString('utf8'), true)}</pre>
      <p class="dim">
        {value.length === 0 ? 'The value is empty.' : `${bytes(value.length)}.`}
        {value.length > shown.length && (
          <>
            {part}
            {all}.
          </>
        )}
        {children}
      </p>
    </>
  )
}

export function isUtf8(value: Buffer): boolean {
  return Buffer.from(value.toString('utf8'), 'utf8').equals(value)
}

/** Whether the value survives a text area unchanged; browsers alter NUL, CR and other controls. */
export function isFieldText(value: Buffer): boolean {
  const text = value.toString('utf8')
  return isUtf8(value) && !/\p{Cc}/u.test(text.replace(/[\t\n]/g, ''))
}

/** A hex dump: each line has an offset, sixteen bytes, and their printable ASCII. */
export function hexLines(value: Buffer): string {
  const lines: string[] = []
  for (let at = 0; at < value.length; at += 16) {
    const row = value.subarray(at, at + 16)
    const hex = [...row].map(byte => byte.toString(16).padStart(2, '0')).join(' ')
    const text = row.toString('latin1').replace(/[^\x20-\x7e]/g, '.')
    lines.push(`${at.toString(16).padStart(6, '0')}  ${hex.padEnd(47)}  ${text}`)
  }
  return lines.join('\n')
}

/** Parses `68 65 6c`, with or without spaces; null if the text is not hexadecimal. */
export function fromHex(text: string): Buffer | null {
  const digits = text.replace(/\s+/g, '')
  return /^(?:[0-9a-fA-F]{2})*$/.test(digits) ? Buffer.from(digits, 'hex') : null
}

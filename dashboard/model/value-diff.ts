// Compares two values line by line. JSON is indented first, and a value that is not text is broken
// after each readable run, which in protobuf is a field.

import { isUtf8 } from 'node:buffer'
import { diffArrays } from 'diff'
import { escapedBytes } from '../../server/telemetry/keys/key-text.ts'
import { formatJson } from './json-format.ts'

/** The mark `…` stands for lines that are left out. */
export type DiffLine = { readonly mark: ' ' | '-' | '+' | '…'; readonly text: string }

export const DIFF_BYTES_MAX = 128 * 1024
/** Bounds the comparison's time. Beyond it, all between the first and last difference differs. */
const CHANGED_LINES_MAX = 500
const SHOWN_LINES_MAX = 100
const CONTEXT_LINES = 2
/** A longer line is broken, so that a difference near its end is shown too. */
const LINE = /[^\n]{1,300}|(?<=^|\n)(?=\n|$)/gu

/** Ends a diff that is too long, unless it was asked for whole. */
export const CUT: DiffLine = { mark: '…', text: 'further differences are not shown' }

/** Null stands for an absent key. Returns null if a value is too large. */
export function diffOf(
  before: Uint8Array | null,
  after: Uint8Array | null,
  isWhole = false,
): readonly DiffLine[] | null {
  if (Math.max(before?.length ?? 0, after?.length ?? 0) > DIFF_BYTES_MAX) return null
  const all = compare(linesOf(before), linesOf(after))
  const shown: DiffLine[] = []
  for (const [at, line] of all.entries()) {
    const near = all.slice(Math.max(0, at - CONTEXT_LINES), at + CONTEXT_LINES + 1)
    if (near.every(({ mark }) => mark === ' ')) {
      if (shown.at(-1)?.mark !== '…') shown.push({ mark: '…', text: '' })
    } else if (isWhole || shown.length < SHOWN_LINES_MAX) shown.push(line)
    else return [...shown, CUT]
  }
  return shown.some(({ mark }) => mark !== '…') ? shown : []
}

/** A value whose predecessor is not known. No line is marked, since none need be new. */
export function unmarked(value: Uint8Array | null, isWhole = false): readonly DiffLine[] | null {
  const lines = diffOf(null, value, isWhole)
  return lines?.map(line => (line.mark === '+' ? { ...line, mark: ' ' } : line)) ?? null
}

function linesOf(value: Uint8Array | null): readonly string[] {
  if (value === null) return []
  const stored = Buffer.from(value)
  if (!isUtf8(stored) || stored.includes(0))
    return (stored.toString('latin1').match(/.{0,60}?[ -~]{4,200}|.{1,60}/gs) ?? []).map(
      escapedBytes,
    )
  const text = stored.toString('utf8')
  const json = formatJson(text, 4 * DIFF_BYTES_MAX)
  const isWhole = json !== null && json !== 'too deep' && !json.isCut
  return (isWhole ? json.tokens.map(token => token.text).join('') : text).match(LINE) ?? []
}

function compare(old: readonly string[], now: readonly string[]): readonly DiffLine[] {
  const shorter = Math.min(old.length, now.length)
  let head = 0
  let tail = 0
  while (head < shorter && old[head] === now[head]) head += 1
  while (head + tail < shorter && old.at(-1 - tail) === now.at(-1 - tail)) tail += 1
  return [
    ...marked(' ', old.slice(0, head)),
    ...align(old.slice(head, old.length - tail), now.slice(head, now.length - tail)),
    ...marked(' ', old.slice(old.length - tail)),
  ]
}

function align(old: string[], now: string[]): readonly DiffLine[] {
  const changes = diffArrays(old, now, { maxEditLength: CHANGED_LINES_MAX })
  if (changes === undefined) return [...marked('-', old), ...marked('+', now)]
  return changes.flatMap(({ added, removed, value }) =>
    marked(added ? '+' : removed ? '-' : ' ', value),
  )
}

function marked(mark: DiffLine['mark'], texts: readonly string[]): readonly DiffLine[] {
  return texts.map(text => ({ mark, text }))
}

// Indents a JSON value for display. It only changes the space between tokens, so numbers keep their
// digits, strings their escapes, and objects their order and any repeated members.

import { jsonOf } from '../../server/base/json.ts'

export type JsonToken = {
  readonly type: 'name' | 'string' | 'literal' | 'layout'
  readonly text: string
}

export type FormattedJson = {
  readonly tokens: readonly JsonToken[]
  /** The tokens are only the beginning of the value. */
  readonly isCut: boolean
}

/** Deeper nesting would be mostly indentation. */
export const JSON_DEPTH_MAX = 32
/** Bounds the page: each token becomes an element. */
const SHOWN_CHARS_MAX = 32 * 1024

/** Null unless the text is a JSON object or array. */
export function formatJson(
  text: string,
  charsMax = SHOWN_CHARS_MAX,
): FormattedJson | 'too deep' | null {
  if (!/^\s*[[{]/.test(text) || jsonOf(text) === undefined) return null
  const tokens: JsonToken[] = []
  let room = charsMax
  for (const token of indented(text)) {
    if (token === 'too deep') return token
    tokens.push({ ...token, text: token.text.slice(0, room) })
    room -= token.text.length
    if (room < 0) break
  }
  return { tokens, isCut: room < 0 }
}

function* indented(text: string): Generator<JsonToken | 'too deep'> {
  let depth = 0
  const newLine = () => `\n${'  '.repeat(depth)}`
  // An empty object or array, a sign, a literal, or the start of a string.
  const next = /[[{]\s*[\]}]|[[\]{},:"]|[^\s[\]{},:"]+/g
  const colon = /\s*:/y
  for (let found = next.exec(text); found !== null; found = next.exec(text)) {
    const [sign] = found
    if (sign === '"') {
      next.lastIndex = endOfString(text, found.index)
      colon.lastIndex = next.lastIndex
      const type = colon.test(text) ? 'name' : 'string'
      yield { type, text: text.slice(found.index, next.lastIndex) }
    } else if (sign === '{' || sign === '[') {
      depth += 1
      yield depth > JSON_DEPTH_MAX ? 'too deep' : { type: 'layout', text: sign + newLine() }
    } else if (sign === '}' || sign === ']') {
      depth -= 1
      yield { type: 'layout', text: newLine() + sign }
    } else if (sign === ',') yield { type: 'layout', text: `,${newLine()}` }
    else if (sign === ':') yield { type: 'layout', text: ': ' }
    else if (/^[[{]/.test(sign)) yield { type: 'layout', text: sign.replace(/\s/g, '') }
    else yield { type: 'literal', text: sign }
  }
}

function endOfString(text: string, opening: number): number {
  let at = opening + 1
  while (at < text.length && text[at] !== '"') at += text[at] === '\\' ? 2 : 1
  return at + 1
}

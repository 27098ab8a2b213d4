// The type of HTML fragments, and helpers to render and escape them.

import { raw } from 'hono/html'
import type { Child } from 'hono/jsx'

/** A JSX node or already rendered markup. */
export type Html = Child

/** Renders a fragment to a string. */
export async function rendered(piece: Html): Promise<string> {
  if (Array.isArray(piece)) return (await Promise.all(piece.map(rendered))).join('')
  if (piece === null || piece === undefined || typeof piece === 'boolean') return ''
  return String(await piece)
}

/** Prefixes every root-relative URL with `base`, for a dashboard served under a path. */
export function placed(html: string, base: string): string {
  // User text cannot match: its quotes are escaped, both in text and in attributes.
  return base === '' ? html : html.replace(ADDRESS, `$1="${base}/`)
}

const ADDRESS = /(\s(?:href|src|action|hx-get|hx-sse:connect))="\/(?!\/)/g

/** Marks a string as markup, which is not escaped. Never pass untrusted text. */
export function markup(text: string): Html {
  return raw(text)
}

/** Escapes text for markup that is built as a string. */
export function escapeText(text: string): string {
  return text.replace(/[&<>"']/g, sign => ENTITIES[sign] ?? sign)
}

const ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
}

/**
 * Shows control, bidirectional and invisible characters as escapes, so that untrusted text cannot
 * hide or reorder page content. `isMultiline` keeps line feeds and tabs.
 */
export function visible(text: string, isMultiline = false): string {
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Co}\p{Cn}\u{E0000}-\u{E0FFF}]/gu, sign => {
    if (isMultiline && (sign === '\n' || sign === '\t')) return sign
    return `\\u{${(sign.codePointAt(0) ?? 0).toString(16)}}`
  })
}

/** Truncates to `max` characters, and appends the full length. */
export function cut(text: string, most: number): string {
  return text.length <= most ? text : `${text.slice(0, most)}… (${text.length} characters)`
}

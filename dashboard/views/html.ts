// The type of HTML fragments, and helpers to render and escape them.

import { raw } from 'hono/html'
import type { Child } from 'hono/jsx'

/** A JSX node or already rendered markup. */
export type Html = Child

/** Renders a fragment to a string. */
export async function rendered(fragment: Html): Promise<string> {
  if (Array.isArray(fragment)) return (await Promise.all(fragment.map(rendered))).join('')
  if (fragment === null || fragment === undefined || typeof fragment === 'boolean') return ''
  return String(await fragment)
}

/** Prefixes every root-relative URL with `base`, for a dashboard served under a path. */
export function withBasePath(html: string, base: string): string {
  // User text cannot match: its quotes are escaped, both in text and in attributes.
  return base === '' ? html : html.replace(ADDRESS, `$1="${base}/`)
}

const ADDRESS = /(\s(?:href|src|action|hx-get|hx-post|hx-sse:connect))="\/(?!\/)/g

/** Marks a string as markup, which is not escaped. Never pass untrusted text. */
export function markup(text: string): Html {
  return raw(text)
}

/** Escapes text for markup that is built as a string. */
export function escapeText(text: string): string {
  return text.replace(/[&<>"']/g, character => ENTITIES[character] ?? character)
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
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Co}\p{Cn}\u{E0000}-\u{E0FFF}]/gu, character => {
    if (isMultiline && (character === '\n' || character === '\t')) return character
    return `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`
  })
}

/** Truncates to `max` characters, and appends the full length. */
export function cut(text: string, max: number): string {
  return text.length <= max ? text : `${text.slice(0, max)}… (${text.length} characters)`
}

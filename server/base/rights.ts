// The keys that a restricted token may read and write. As in etcd, writing does not include reading,
// and adjacent prefixes together allow a range that spans them.

import { type ByteString, bytesOf } from './bytes.ts'
import { prefixRange } from './store.ts'
import type { Permission, TokenEntry } from './tokens.ts'

export type Access = 'read' | 'write'
/** The keys from `from` up to but excluding `to`, where '' is no end. */
type Span = { readonly from: ByteString; readonly to: ByteString }

/** Sorts after every byte string. */
const NO_END = '\u0100'

export class Rights {
  /** Equal for tokens with the same permissions. That of a token with a `prefix` is the prefix. */
  readonly name: ByteString
  /** The prefixes that may be read, in the order in which they were given. */
  readonly readable: readonly ByteString[]
  /** The spans of all keys that may not be written. */
  readonly unwritable: readonly Span[]
  /** The allowed spans, sorted and with gaps between them. An open one ends with NO_END. */
  private readonly spans: Readonly<Record<Access, readonly Span[]>>

  /** Null for a token that is not restricted. */
  static of({ prefix, permissions }: Pick<TokenEntry, 'prefix' | 'permissions'>): Rights | null {
    // No text has this byte, so the two kinds of name never meet.
    if (permissions) return new Rights(permissions, `\xff${bytesOf(JSON.stringify(permissions))}`)
    return prefix ? new Rights([{ access: 'readwrite', prefix }], bytesOf(prefix)) : null
  }

  private constructor(permissions: readonly Permission[], name: ByteString) {
    const prefixesFor = (wanted: Access): ByteString[] =>
      permissions.filter(({ access }) => access.includes(wanted)).map(one => bytesOf(one.prefix))
    this.name = name
    this.readable = prefixesFor('read')
    this.spans = { read: spansOf(this.readable), write: spansOf(prefixesFor('write')) }
    this.unwritable = gapsBetween(this.spans.write)
  }

  /** If a key is allowed, so are all keys that begin with it. */
  allowsKey(access: Access, key: ByteString): boolean {
    return this.spans[access].some(({ from, to }) => from <= key && key < to)
  }

  allows(access: Access, span: Span): boolean {
    const end = span.to || NO_END
    return this.spans[access].some(
      ({ from, to }) => from <= span.from && span.from < to && end <= to,
    )
  }
}

function gapsBetween(spans: readonly Span[]): readonly Span[] {
  const gaps: Span[] = []
  let from = ''
  for (const span of spans) {
    if (span.from > from) gaps.push({ from, to: span.from })
    from = span.to
  }
  return from === NO_END ? gaps : [...gaps, { from, to: '' }]
}

function spansOf(prefixes: readonly ByteString[]): readonly Span[] {
  const spans: { from: ByteString; to: ByteString }[] = []
  for (const from of prefixes.toSorted()) {
    const to = from === '' ? NO_END : prefixRange(from).to
    const last = spans.at(-1)
    if (last === undefined || last.to < from) spans.push({ from, to })
    else if (last.to < to) last.to = to
  }
  return spans
}

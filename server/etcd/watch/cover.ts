// The one span in which a front reads the changes for several watchers.

import { type Span, spanOfPrefix } from '../../shardkv/keyspaces/calls.ts'
import { LEAST_LIMITS } from '../../shardkv/keyspaces/limits.ts'

/** A span around both. Returns `cover` itself if that already is one. */
export function coverOf(cover: Span | null, span: Span): Span {
  const own = widened(span)
  if (cover === null) return own
  const from = own.from < cover.from ? own.from : cover.from
  const to = cover.to === '' || (own.to !== '' && own.to < cover.to) ? cover.to : own.to
  return from === cover.from && to === cover.to ? cover : { from, to }
}

/** A span around this one whose bounds a host of any cluster version takes. */
function widened({ from, to }: Span): Span {
  const { keyBytes } = LEAST_LIMITS
  const end = to.length > keyBytes ? spanOfPrefix(to.slice(0, keyBytes)).to : to
  return { from: from.slice(0, keyBytes), to: end }
}

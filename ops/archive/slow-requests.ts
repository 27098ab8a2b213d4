// Finds failed or slow requests, by time or by key hash. A span's status and key hash are not SQL
// columns, so each candidate must be decoded. To keep the candidates few, the search skips the
// retention classes that cannot hold a match (retention.ts).

import {
  type ArchivedSpan,
  RETENTION_CLASSES,
  type SlowRequestsAnswer,
} from '../../server/telemetry/otlp/archive-responses.ts'
import type { OtlpSpan } from '../../server/telemetry/otlp/otlp-span.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { cursorText } from './cursor.ts'
import { archivedSpan, numberAt, textAt } from './lines.ts'
import { busyMicros, isFailed, SLOW_MICROS } from './retention.ts'
import type { IsTimeUp, Page, Search } from './search.ts'
import type { Filter } from './segment-reader.ts'

export type SlowRequests = {
  /** `minMicros` is the threshold for slow. A failed request matches at any duration. */
  readonly filter: Filter
  readonly page: Page
  readonly only?: 'slow' | 'failed' | undefined
  readonly keyHash?: string | undefined
  readonly tokenName?: string | undefined
}

/** How many candidates each further search fetches if the first has not filled the page. */
const CANDIDATES_PER_SEARCH = 1_000

/** Returns one page of matches. If time runs out, the page is short and `next` continues it. */
export function slowRequests(
  search: Search,
  query: SlowRequests,
  isTimeUp: IsTimeUp,
): SlowRequestsAnswer {
  const filter = candidatesOf(query)
  const requests: ArchivedSpan[] = []
  let { page } = query
  for (;;) {
    const { positions, next, isPartial } = search.page(filter, page, isTimeUp)
    for (const position of positions) {
      const span = search.span(position)
      if (matches(span, query)) requests.push(archivedSpan(span))
      const isLast = next === null && position === positions.at(-1)
      if (isLast || (requests.length < query.page.limit && !isTimeUp())) continue
      return { requests, next: cursorText(position), isPartial }
    }
    if (next === null || isTimeUp()) return { requests, next: next && cursorText(next), isPartial }
    page = { ...page, before: next, limit: CANDIDATES_PER_SEARCH }
  }
}

function candidatesOf({ filter, only }: SlowRequests): Filter {
  const { minMicros = SLOW_MICROS } = filter
  const classes = RETENTION_CLASSES.filter(name => {
    if (name === 'ordinary') return only !== 'failed' && minMicros < SLOW_MICROS
    return name === 'slow' ? only !== 'failed' : name !== 'rare'
  })
  return {
    ...filter,
    classes,
    names: [SPAN.request],
    shard: undefined,
    possibleShard: filter.shard,
    minMicros: only === 'slow' ? minMicros : undefined,
  }
}

function matches(span: OtlpSpan, { filter, only, keyHash, tokenName }: SlowRequests): boolean {
  if (tokenName !== undefined && textAt(span.attributes, ATTR.token) !== tokenName) return false
  if (keyHash !== undefined && !mayHaveKey(span, keyHash)) return false
  if (filter.shard !== undefined && !hasShard(span, filter.shard)) return false
  if (only !== 'slow' && isFailed(span)) return true
  return only !== 'failed' && busyMicros(span) >= (filter.minMicros ?? SLOW_MICROS)
}

function hasShard({ attributes }: OtlpSpan, shard: number): boolean {
  if (numberAt(attributes, ATTR.shard) === shard) return true
  return textAt(attributes, ATTR.shards)?.split(',').includes(String(shard)) === true
}

/**
 * Whether the request may involve the key. The span of a large batch lists no keys, so it always
 * may.
 */
function mayHaveKey({ attributes }: OtlpSpan, keyHash: string): boolean {
  const hashes = textAt(attributes, ATTR.keyHashes) ?? textAt(attributes, ATTR.keyHash)
  if (hashes !== null) return hashes.split(',').includes(keyHash)
  return textAt(attributes, ATTR.shards) !== null
}

// Finds failed or slow requests, by time or by key hash. Status and key hash are not columns, so
// the candidates must be decoded; skipping the ordinary class keeps them few.

import {
  type ArchivedSpan,
  RETENTION_CLASSES,
  type SlowRequestsAnswer,
} from '../../server/telemetry/otlp/archive-responses.ts'
import type { OtlpSpan } from '../../server/telemetry/otlp/otlp-span.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { cursorText } from './cursor.ts'
import { archivedSpan, numberAt, textAt } from './lines.ts'
import { isFailed, SLOW_MICROS } from './retention.ts'
import type { IsTimeUp, Page, Search } from './search.ts'
import type { Filter } from './segment-reader.ts'

export type SlowRequests = {
  /** `minMicros` is the threshold for slow. A failed request matches at any duration. */
  readonly filter: Filter
  readonly page: Page
  readonly only?: 'slow' | 'failed' | undefined
  readonly keyHash?: string | undefined
}

/** Candidates per search, once the first search has not filled the page. */
const CANDIDATES = 1_000

/** A page that ran out of time is short, and has a `next`. */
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
    page = { ...page, before: next, limit: CANDIDATES }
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

function matches(span: OtlpSpan, { filter, only, keyHash }: SlowRequests): boolean {
  if (keyHash !== undefined && !mayHaveKey(span, keyHash)) return false
  if (filter.shard !== undefined && !hasShard(span, filter.shard)) return false
  if (only !== 'slow' && isFailed(span)) return true
  return only !== 'failed' && span.durationMicros >= (filter.minMicros ?? SLOW_MICROS)
}

function hasShard({ attributes }: OtlpSpan, shard: number): boolean {
  if (numberAt(attributes, ATTR.shard) === shard) return true
  return textAt(attributes, ATTR.shards)?.split(',').includes(String(shard)) === true
}

/** A large batch lists its shards but not its keys, so it may have any key. */
function mayHaveKey({ attributes }: OtlpSpan, keyHash: string): boolean {
  const hashes = textAt(attributes, ATTR.keyHashes) ?? textAt(attributes, ATTR.keyHash)
  if (hashes !== null) return hashes.split(',').includes(keyHash)
  return textAt(attributes, ATTR.shards) !== null
}

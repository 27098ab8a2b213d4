// Reads the whole spans of an interval in storage order, page by page, for exports. Nothing is
// sorted, so a page costs the same however large the interval is.

import type { ArchivedSpan, ScanAnswer } from '../../server/telemetry/otlp/archive-responses.ts'
import { cursorText } from './cursor.ts'
import { archivedSpan } from './lines.ts'
import type { IsTimeUp, ReadableSegment, Search } from './search.ts'
import type { Filter, SpanPosition } from './segment-reader.ts'

export type Scan = {
  readonly filter: Filter
  readonly limit: number
  /** Where the previous page ended. Id 0 stands for the beginning of its segment. */
  readonly after: SpanPosition | null
  /** Read backwards: the most recently stored span comes first. */
  readonly isReverse: boolean
}

/** A page ends early at this much JSON: one span of another application may have megabytes. */
const PAGE_CHARS_MAX = 4 * 1024 * 1024

export function scan(search: Search, query: Scan, isTimeUp: IsTimeUp): ScanAnswer {
  const { filter, limit, after, isReverse } = query
  const segments = remaining(search, query)
  const spans: ArchivedSpan[] = []
  const gaps = new Set<string>()
  const pageUpTo = (position: Pick<SpanPosition, 'segment' | 'id'> | null): ScanAnswer => {
    const next = position && cursorText({ ...position, startMicros: 0, durationMicros: 0 })
    const { fromMicros, toMicros } = filter
    return { spans, fromMicros, toMicros, next, gaps: [...gaps] }
  }
  const read = <T>(segment: number, work: () => T): T | undefined => {
    try {
      return work()
    } catch (error) {
      gaps.add(
        `segment ${segment} is unreadable: ${error instanceof Error ? error.message : error}`,
      )
      return undefined
    }
  }
  if (after !== null && !search.has(after.segment)) gaps.add(EVICTED)
  let chars = 0
  for (const readable of segments) {
    const segment = readable.number
    if (readable !== segments[0] && isTimeUp()) return pageUpTo({ segment, id: 0 })
    const reader = read(segment, () => search.reader(readable))
    if (reader === null) gaps.add(EVICTED)
    if (!reader) continue
    const afterId = after?.segment === segment && after.id > 0 ? after.id : null
    const wanted = limit - spans.length
    const ids =
      read(segment, () => reader.scan(filter, { afterId, isReverse, limit: wanted })) ?? []
    for (const id of ids) {
      const span = read(segment, () => archivedSpan(reader.span(id)))
      if (span !== undefined) spans.push(span)
      chars += JSON.stringify(span ?? '').length
      if (id === ids[wanted - 1] || chars >= PAGE_CHARS_MAX) return pageUpTo({ segment, id })
    }
  }
  return pageUpTo(null)
}

const EVICTED = 'the oldest spans were evicted while they were being read'

function remaining(search: Search, { filter, after, isReverse }: Scan): readonly ReadableSegment[] {
  const latestFirst = search.within(filter)
  if (isReverse) return latestFirst.filter(({ number }) => number <= (after?.segment ?? number))
  return latestFirst.filter(({ number }) => number >= (after?.segment ?? number)).reverse()
}

// Searches across all segments, the SQLite files that hold the spans. Each segment's time range is
// known in advance, so a search by time leaves most segments unopened.

import { existsSync } from 'node:fs'
import {
  LOOKUP_SPANS_MAX,
  type RetentionClass,
} from '../../server/telemetry/otlp/archive-responses.ts'
import type { OtlpSpan } from '../../server/telemetry/otlp/otlp-span.ts'
import {
  type Filter,
  newerFirst,
  SegmentReader,
  type SpanPosition,
  slowerFirst,
} from './segment-reader.ts'

/** A segment as the reader thread sees it. The time range of an active segment is unbounded. */
export type ReadableSegment = {
  readonly number: number
  readonly path: string
  readonly class: RetentionClass
  readonly startMin: number
  readonly startMax: number
}

export type Page = {
  readonly order: 'newest' | 'slowest'
  readonly limit: number
  /** Where the previous page ended. */
  readonly before: SpanPosition | null
}

export type FoundPage = {
  readonly positions: readonly SpanPosition[]
  /** The cursor for the next page; null on the last page. */
  readonly next: SpanPosition | null
  /** Time ran out before all segments were searched, and no cursor can resume the search. */
  readonly isPartial: boolean
}

/** Whether a query has used up its time budget. Checked between the steps of a search. */
export type IsTimeUp = () => boolean

/** The most segments that are kept open. Each takes three file descriptors. */
const READERS_MAX = 160

export class Search {
  private segments: readonly ReadableSegment[] = []
  /** An LRU cache: the most recently used reader comes last. */
  private readonly readers = new Map<number, SegmentReader>()
  private readonly readersMax: number

  constructor(readersMax = READERS_MAX) {
    this.readersMax = readersMax
  }

  /** Replaces the segment list (given oldest first), and closes the readers of removed segments. */
  update(segments: readonly ReadableSegment[]): void {
    const numbers = new Set(segments.map(({ number }) => number))
    for (const [number, reader] of this.readers) {
      if (numbers.has(number)) continue
      reader.close()
      this.readers.delete(number)
    }
    this.segments = [...segments].reverse()
  }

  close(): void {
    this.update([])
  }

  ofTrace(traceId: string): readonly OtlpSpan[] {
    return this.collect(reader => reader.ofTrace(traceId))
  }

  ofSlot(gid: number, slot: number): readonly OtlpSpan[] {
    return this.collect(reader => reader.ofSlot(gid, slot))
  }

  ofShard(name: string, config: number, shard: number): readonly OtlpSpan[] {
    return this.collect(reader => reader.ofShard(name, config, shard))
  }

  span(position: SpanPosition): OtlpSpan {
    const segment = this.segments.find(({ number }) => number === position.segment)
    const reader = segment === undefined ? null : this.reader(segment)
    if (reader === null) throw new Error('the segment of the requested span was removed')
    return reader.span(position.id)
  }

  /** Returns null if the span has been evicted. */
  spanId(position: SpanPosition): string | null {
    return this.has(position.segment) && position.id > 0 ? this.span(position).spanId : null
  }

  has(segment: number): boolean {
    return this.segments.some(({ number }) => number === segment)
  }

  page(filter: Filter, page: Page, isTimeUp: IsTimeUp): FoundPage {
    const { order } = page
    return order === 'newest'
      ? this.newest(filter, page, isTimeUp)
      : this.slowest(filter, page, isTimeUp)
  }

  private newest(filter: Filter, { limit, before }: Page, isTimeUp: IsTimeUp): FoundPage {
    const found: SpanPosition[] = []
    const top = Math.min(before?.startMicros ?? filter.toMicros, filter.toMicros)
    const within = this.within(filter)
      .filter(({ startMin }) => startMin <= top)
      .sort((one, other) => other.startMax - one.startMax)
    for (const segment of within) {
      const last = found.length > limit ? found[limit] : undefined
      if (last !== undefined && last.startMicros > segment.startMax) break
      // Stop when time is up. Segments overlap in time, so the results are complete only for spans
      // newer than this segment's `startMax`. Stopping is allowed only if that is below the cursor;
      // otherwise the next page would make no progress.
      if (segment.startMax < top - 1 && isTimeUp()) return cutAt(found, segment.startMax, limit)
      found.push(...(this.reader(segment)?.newest(filter, { before, limit: limit + 1 }) ?? []))
      found.sort(newerFirst)
      found.length = Math.min(found.length, limit + 1)
    }
    return wholePage(found, limit)
  }

  private slowest(filter: Filter, { limit, before }: Page, isTimeUp: IsTimeUp): FoundPage {
    const found: SpanPosition[] = []
    for (const segment of this.within(filter)) {
      if (isTimeUp()) return { positions: found.slice(0, limit), next: null, isPartial: true }
      const positions = this.reader(segment)?.slowest(filter, { before, limit: limit + 1 }) ?? []
      found.push(...positions)
      found.sort(slowerFirst)
      found.length = Math.min(found.length, limit + 1)
    }
    return wholePage(found, limit)
  }

  /** The segments that may have a match, the latest first. */
  within({ fromMicros, toMicros, classes }: Filter): ReadableSegment[] {
    return this.segments.filter(
      ({ startMin, startMax, class: name }) =>
        startMin <= toMicros && startMax >= fromMicros && (classes?.includes(name) ?? true),
    )
  }

  private collect(find: (reader: SegmentReader) => readonly OtlpSpan[]): readonly OtlpSpan[] {
    const found: OtlpSpan[] = []
    for (const segment of this.segments) {
      const reader = this.reader(segment)
      if (reader !== null) found.push(...find(reader))
      if (found.length >= LOOKUP_SPANS_MAX) break
    }
    return found.slice(0, LOOKUP_SPANS_MAX)
  }

  /**
   * Returns the segment's cached reader, opening it if needed. Returns null if the file was just
   * removed and `update` has not reported that yet.
   */
  reader(segment: ReadableSegment): SegmentReader | null {
    const known = this.readers.get(segment.number)
    const reader = known ?? this.open(segment)
    if (reader === null) return null
    this.readers.delete(segment.number)
    this.readers.set(segment.number, reader)
    return reader
  }

  private open(segment: ReadableSegment): SegmentReader | null {
    for (const [number, reader] of this.readers) {
      if (this.readers.size < this.readersMax) break
      reader.close()
      this.readers.delete(number)
    }
    try {
      return new SegmentReader(segment.number, segment.path)
    } catch (error) {
      // An existing file that fails to open may hold a match, so "not found" would be wrong.
      if (existsSync(segment.path)) throw error
      return null
    }
  }
}

function wholePage(found: readonly SpanPosition[], limit: number): FoundPage {
  const positions = found.slice(0, limit)
  const next = found.length > limit ? (positions.at(-1) ?? null) : null
  return { positions, next, isPartial: false }
}

/** The page of a search that ran out of time: only matches newer than every unsearched segment. */
function cutAt(found: readonly SpanPosition[], reachedMicros: number, limit: number): FoundPage {
  const positions = found.filter(position => position.startMicros > reachedMicros).slice(0, limit)
  if (positions.length === limit) {
    return { positions, next: positions.at(-1) ?? null, isPartial: false }
  }
  const next = { segment: 0, id: 0, startMicros: reachedMicros + 1, durationMicros: 0 }
  return { positions, next, isPartial: false }
}

export function timeUpAfter(ms: number): IsTimeUp {
  const end = performance.now() + ms
  return () => performance.now() > end
}

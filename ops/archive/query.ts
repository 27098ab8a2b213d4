// The archive's queries, and how each is executed against the segments (the SQLite files that hold
// the spans).

import type {
  HandoffAnswer,
  HandoffLine,
  HandoffsAnswer,
  InstanceAnswer,
  InstancesAnswer,
  RequestAnswer,
  SpansAnswer,
  TimelineAnswer,
  TraceAnswer,
} from '../../server/telemetry/otlp/archive-responses.ts'
import type { OtlpSpan } from '../../server/telemetry/otlp/otlp-span.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { cursorText } from './cursor.ts'
import {
  archivedSpan,
  handoffLine,
  instanceLine,
  numberAt,
  spanLine,
  TIMELINE_NAMES,
  textAt,
  timelineLine,
} from './lines.ts'
import { type Scan, scan } from './scan.ts'
import { type FoundPage, type IsTimeUp, type Page, type Search, timeUpAfter } from './search.ts'
import type { Filter, SpanPosition } from './segment-reader.ts'
import { type SlowRequests, slowRequests } from './slow-requests.ts'

type Listing = { readonly filter: Filter; readonly page: Page }

export type ArchiveQuery =
  | { readonly type: 'trace'; readonly traceId: string }
  | { readonly type: 'request'; readonly traceId: string }
  | { readonly type: 'instance'; readonly gid: number; readonly slot: number }
  | { readonly type: 'handoff'; readonly config: number; readonly shard: number }
  | ({ readonly type: 'instances' } & Listing)
  | ({ readonly type: 'handoffs' } & Listing)
  | ({ readonly type: 'timeline' } & Listing)
  | ({ readonly type: 'spans' } & Listing)
  | ({ readonly type: 'slowRequests' } & SlowRequests)
  | ({ readonly type: 'scan' } & Scan)

/**
 * The most linked traces that are looked up for one request, which may link to many Paxos
 * instances.
 */
const LINKED_TRACES_MAX = 64

/** A query's time budget over all its searches. It may overrun by one segment's search. */
export const QUERY_MS_MAX = 1_000

/**
 * Runs a query. A lookup of one item returns null if the item does not exist; a list query returns
 * an empty list.
 */
export function runQuery(
  search: Search,
  query: ArchiveQuery,
  isTimeUp: IsTimeUp = timeUpAfter(QUERY_MS_MAX),
): object | null {
  switch (query.type) {
    case 'trace':
      return trace(search, query.traceId)
    case 'request':
      return request(search, query.traceId, isTimeUp)
    case 'instance':
      return instance(search, query.gid, query.slot)
    case 'handoff':
      return handoff(search, query.config, query.shard)
    case 'instances':
      return instances(search, query, isTimeUp)
    case 'handoffs':
      return handoffs(search, query, isTimeUp)
    case 'timeline':
      return timeline(search, query, isTimeUp)
    case 'spans':
      return spans(search, query, isTimeUp)
    case 'slowRequests':
      return slowRequests(search, query, isTimeUp)
    case 'scan':
      return scan(search, query, isTimeUp)
  }
}

function trace(search: Search, traceId: string): TraceAnswer | null {
  const found = search.ofTrace(traceId)
  return found.length === 0 ? null : { traceId, spans: inOrder(found) }
}

/**
 * Returns the spans of one slot, newest log first. A group that was recovered or reset has had
 * several logs, each with its own trace for the slot.
 */
function instance(search: Search, gid: number, slot: number): InstanceAnswer | null {
  const found = paxosSpansOf(search, gid, slot)
  if (found.length === 0) return null
  const logs = Map.groupBy(found, span => span.traceId)
  const newest = (spans: readonly OtlpSpan[]): number =>
    Math.max(...spans.map(({ startMicros }) => startMicros))
  const ordered = [...logs.values()].sort((one, other) => newest(other) - newest(one))
  return { gid, slot, spans: ordered.flatMap(inOrder) }
}

/** Returns a slot's instance and accept spans. Other spans, such as snapshots, carry a slot too. */
function paxosSpansOf(search: Search, gid: number, slot: number): readonly OtlpSpan[] {
  return search
    .ofSlot(gid, slot)
    .filter(({ name }) => name === SPAN.instance || name === SPAN.accept)
}

function handoff(search: Search, config: number, shard: number): HandoffAnswer | null {
  const found = search.ofShard(SPAN.handoff, config, shard)
  return found.length === 0 ? null : { config, shard, spans: inOrder(found) }
}

function request(search: Search, traceId: string, isTimeUp: IsTimeUp): RequestAnswer | null {
  const found = search.ofTrace(traceId)
  if (found.length === 0) return null
  const linked = new Set(found.flatMap(({ links }) => links.map(link => link.traceId)))
  linked.delete(traceId)
  const searches = [
    ...[...linked].slice(0, LINKED_TRACES_MAX).map(id => () => search.ofTrace(id)),
    ...found.slice(0, LINKED_TRACES_MAX).map(span => () => decidedIn(search, span)),
  ]
  const bySpan = new Map<string, OtlpSpan>()
  let isPartial = false
  for (const next of searches) {
    isPartial = isTimeUp()
    if (isPartial) break
    for (const span of next()) bySpan.set(span.traceId + span.spanId, span)
  }
  return { traceId, spans: inOrder(found), instances: inOrder([...bySpan.values()]), isPartial }
}

/**
 * Finds the Paxos spans of the slot that decided a forwarded write. The forwarding node records the
 * group and slot, but cannot link to the trace of another group's slot.
 */
function decidedIn(search: Search, span: OtlpSpan): readonly OtlpSpan[] {
  const gid = numberAt(span.attributes, ATTR.decidedGroup)
  const slot = numberAt(span.attributes, ATTR.decidedSlot)
  const isRead = textAt(span.attributes, ATTR.readPath) !== null
  return gid === null || slot === null || isRead ? [] : paxosSpansOf(search, gid, slot)
}

function instances(search: Search, { filter, page }: Listing, isTimeUp: IsTimeUp): InstancesAnswer {
  const found = search.page({ ...filter, names: [SPAN.instance] }, page, isTimeUp)
  return { instances: spansOf(search, found).map(instanceLine), ...paginationOf(found) }
}

function timeline(search: Search, { filter, page }: Listing, isTimeUp: IsTimeUp): TimelineAnswer {
  const found = search.page({ ...filter, names: TIMELINE_NAMES }, page, isTimeUp)
  return { entries: spansOf(search, found).map(timelineLine), ...paginationOf(found) }
}

function spans(search: Search, { filter, page }: Listing, isTimeUp: IsTimeUp): SpansAnswer {
  const found = search.page(filter, page, isTimeUp)
  return { spans: spansOf(search, found).map(spanLine), ...paginationOf(found) }
}

/** Each side of a handoff has its own span. The handoff is listed once, at its newest span. */
function handoffs(search: Search, { filter, page }: Listing, isTimeUp: IsTimeUp): HandoffsAnswer {
  const wanted = { ...filter, names: [SPAN.handoff] }
  const listed: HandoffLine[] = []
  const known = new Set<string>()
  let { before } = page
  const previousEnd = before === null ? null : { ...before, spanId: search.spanId(before) }
  for (;;) {
    const found = search.page(wanted, { ...page, before }, isTimeUp)
    for (const position of found.positions) {
      const line = handoffAt(search, position, previousEnd)
      const name = line === null ? '' : `${line.config}/${line.shard}`
      if (line !== null && !known.has(name)) listed.push(line)
      known.add(name)
      before = position
      // Out of time: return a short page, whose cursor continues from here.
      if (listed.length < page.limit && !isTimeUp()) continue
      return { handoffs: listed, next: cursorText(position), isPartial: found.isPartial }
    }
    before = found.next
    if (before !== null && !isTimeUp()) continue
    const next = before === null ? null : cursorText(before)
    return { handoffs: listed, next, isPartial: found.isPartial }
  }
}

type PageEnd = { readonly startMicros: number; readonly spanId: string | null }

/** Returns null if the span names no handoff, or an earlier page listed its other side. */
function handoffAt(
  search: Search,
  position: SpanPosition,
  previousEnd: PageEnd | null,
): HandoffLine | null {
  const span = search.span(position)
  const config = numberAt(span.attributes, ATTR.config)
  const shard = numberAt(span.attributes, ATTR.shard)
  if (config === null || shard === null) return null
  const sides = search.ofShard(SPAN.handoff, config, shard)
  const isListed = sides.some(
    ({ startMicros, spanId }) =>
      previousEnd !== null &&
      (startMicros > previousEnd.startMicros || spanId === previousEnd.spanId),
  )
  return isListed || sides.length === 0 ? null : handoffLine(config, shard, sides)
}

function spansOf(search: Search, { positions }: FoundPage): readonly OtlpSpan[] {
  return positions.map(position => search.span(position))
}

function inOrder(spans: readonly OtlpSpan[]) {
  return [...spans]
    .sort((one, other) => one.startMicros - other.startMicros)
    .map(span => archivedSpan(span))
}

function paginationOf({ next, isPartial }: FoundPage) {
  return { next: next === null ? null : cursorText(next), isPartial }
}

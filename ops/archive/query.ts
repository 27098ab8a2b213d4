// The archive's queries, and how each is executed against the segments.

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
import { type FoundPage, type IsOver, overAfter, type Page, type Search } from './search.ts'
import type { Filter, Place } from './segment-reader.ts'
import { type SlowRequests, slowRequests } from './slow-requests.ts'

type Listing = { readonly filter: Filter; readonly page: Page }

export type Question =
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

/** Linked traces returned for one request, which may have been part of many batches. */
const LINKED_TRACES_MAX = 64

/** A query's time budget over all its searches. It may overrun by one segment's search. */
const QUESTION_MS_MAX = 1_000

/** Returns null if the requested item does not exist. A list is empty instead. */
export function answer(
  search: Search,
  question: Question,
  isOver: IsOver = overAfter(QUESTION_MS_MAX),
): object | null {
  switch (question.type) {
    case 'trace':
      return trace(search, question.traceId)
    case 'request':
      return request(search, question.traceId, isOver)
    case 'instance':
      return instance(search, question.gid, question.slot)
    case 'handoff':
      return handoff(search, question.config, question.shard)
    case 'instances':
      return instances(search, question, isOver)
    case 'handoffs':
      return handoffs(search, question, isOver)
    case 'timeline':
      return timeline(search, question, isOver)
    case 'spans':
      return spans(search, question, isOver)
    case 'slowRequests':
      return slowRequests(search, question, isOver)
    case 'scan':
      return scan(search, question, isOver)
  }
}

function trace(search: Search, traceId: string): TraceAnswer | null {
  const found = search.ofTrace(traceId)
  return found.length === 0 ? null : { traceId, spans: inOrder(found) }
}

/** A group that was formed anew has another log, with its own trace. The newest log comes first. */
function instance(search: Search, gid: number, slot: number): InstanceAnswer | null {
  const found = paxosOf(search, gid, slot)
  if (found.length === 0) return null
  const logs = new Map<string, OtlpSpan[]>()
  for (const span of found) logs.set(span.traceId, [...(logs.get(span.traceId) ?? []), span])
  const newest = (spans: readonly OtlpSpan[]): number =>
    Math.max(...spans.map(({ startMicros }) => startMicros))
  const ordered = [...logs.values()].sort((one, other) => newest(other) - newest(one))
  return { gid, slot, spans: ordered.flatMap(inOrder) }
}

/** Filters by name, because the spans of changes and snapshots also carry a slot. */
function paxosOf(search: Search, gid: number, slot: number): readonly OtlpSpan[] {
  return search
    .ofSlot(gid, slot)
    .filter(({ name }) => name === SPAN.instance || name === SPAN.accept)
}

function handoff(search: Search, config: number, shard: number): HandoffAnswer | null {
  const found = search.ofShard(SPAN.handoff, config, shard)
  return found.length === 0 ? null : { config, shard, spans: inOrder(found) }
}

function request(search: Search, traceId: string, isOver: IsOver): RequestAnswer | null {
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
    isPartial = isOver()
    if (isPartial) break
    for (const span of next()) bySpan.set(span.traceId + span.spanId, span)
  }
  return { traceId, spans: inOrder(found), instances: inOrder([...bySpan.values()]), isPartial }
}

/** A node of another group records the slot of a write, but cannot link to that slot's trace. */
function decidedIn(search: Search, span: OtlpSpan): readonly OtlpSpan[] {
  const gid = numberAt(span.attributes, ATTR.decidedGroup)
  const slot = numberAt(span.attributes, ATTR.decidedSlot)
  const isRead = textAt(span.attributes, ATTR.readPath) !== null
  return gid === null || slot === null || isRead ? [] : paxosOf(search, gid, slot)
}

function instances(search: Search, { filter, page }: Listing, isOver: IsOver): InstancesAnswer {
  const found = search.page({ ...filter, names: [SPAN.instance] }, page, isOver)
  return { instances: spansOf(search, found).map(instanceLine), ...ending(found) }
}

function timeline(search: Search, { filter, page }: Listing, isOver: IsOver): TimelineAnswer {
  const found = search.page({ ...filter, names: TIMELINE_NAMES }, page, isOver)
  return { entries: spansOf(search, found).map(timelineLine), ...ending(found) }
}

function spans(search: Search, { filter, page }: Listing, isOver: IsOver): SpansAnswer {
  const found = search.page(filter, page, isOver)
  return { spans: spansOf(search, found).map(spanLine), ...ending(found) }
}

/** Each side of a handoff has its own span. The handoff is listed once, at its newest span. */
function handoffs(search: Search, { filter, page }: Listing, isOver: IsOver): HandoffsAnswer {
  const wanted = { ...filter, names: [SPAN.handoff] }
  const listed: HandoffLine[] = []
  const known = new Set<string>()
  let { before } = page
  const ended = before === null ? null : { ...before, spanId: search.spanId(before) }
  for (;;) {
    const found = search.page(wanted, { ...page, before }, isOver)
    for (const place of found.places) {
      const line = joined(search, place, ended)
      const name = line === null ? '' : `${line.config}/${line.shard}`
      if (line !== null && !known.has(name)) listed.push(line)
      known.add(name)
      before = place
      // Out of time: return a short page, whose cursor continues from here.
      if (listed.length < page.limit && !isOver()) continue
      return { handoffs: listed, next: cursorText(place), isPartial: found.isPartial }
    }
    before = found.next
    if (before !== null && !isOver()) continue
    const next = before === null ? null : cursorText(before)
    return { handoffs: listed, next, isPartial: found.isPartial }
  }
}

type Ended = { readonly startMicros: number; readonly spanId: string | null }

/** Returns null if the span names no handoff, or an earlier page listed its other side. */
function joined(search: Search, place: Place, ended: Ended | null): HandoffLine | null {
  const span = search.span(place)
  const config = numberAt(span.attributes, ATTR.config)
  const shard = numberAt(span.attributes, ATTR.shard)
  if (config === null || shard === null) return null
  const sides = search.ofShard(SPAN.handoff, config, shard)
  const isListed = sides.some(
    ({ startMicros, spanId }) =>
      ended !== null && (startMicros > ended.startMicros || spanId === ended.spanId),
  )
  return isListed || sides.length === 0 ? null : handoffLine(config, shard, sides)
}

function spansOf(search: Search, { places }: FoundPage): readonly OtlpSpan[] {
  return places.map(place => search.span(place))
}

function inOrder(spans: readonly OtlpSpan[]) {
  return [...spans]
    .sort((one, other) => one.startMicros - other.startMicros)
    .map(span => archivedSpan(span))
}

function ending({ next, isPartial }: FoundPage) {
  return { next: next === null ? null : cursorText(next), isPartial }
}

// The schemas of the trace archive's responses, against which its client validates them. A *line*
// is a summary row in a listing. Times are whole µs since 1970 and durations are µs, unless the
// name says otherwise. Null means that the span does not have the value.

import * as z from 'zod'
import { RETENTION_CLASSES } from './retention-classes.ts'

export { RETENTION_CLASSES }

const whole = z.int()
const nullableInt = whole.nullable()
const text = z.string().nullable()

const scalar = z.union([z.string(), z.number(), z.boolean()])
const attributes = z.record(z.string(), z.union([scalar, z.array(scalar)]))
const ids = z.object({ traceId: z.string(), spanId: z.string() })

export const archivedSpan = z.object({
  ...ids.shape,
  parentSpanId: text,
  name: z.string(),
  kind: z.enum(['unspecified', 'internal', 'server', 'client', 'producer', 'consumer']),
  startMicros: whole,
  durationMicros: whole,
  /** The process that wrote the span (OTLP's `service.instance.id`). */
  node: z.string(),
  /** The kind of that process (OTLP's `service.name`). */
  service: z.string(),
  gid: nullableInt,
  replica: nullableInt,
  status: z.enum(['unset', 'ok', 'error']),
  statusMessage: text,
  attributes,
  /** The span's events, in order of time. */
  events: z.array(z.object({ name: z.string(), atMicros: whole, attributes })),
  links: z.array(ids),
})

/** A Paxos instance as its leader saw it. */
export const instanceLine = z.object({
  ...ids.shape,
  gid: whole,
  slot: whole,
  startMicros: whole,
  durationMicros: whole,
  node: z.string(),
  replica: nullableInt,
  ballot: text,
  /** Where the value came from: `own` (this leader), `inherited` (an earlier one) or `noop`. */
  origin: text,
  /** Which Paxos phases ran: `accept_only`, or `full` with a prepare phase. */
  path: text,
  outcome: text,
  commands: nullableInt,
  bytes: nullableInt,
  quorum: nullableInt,
  members: nullableInt,
  /** The times from the span's start until the slot was proposed, decided and applied. */
  proposedMicros: nullableInt,
  decidedMicros: nullableInt,
  appliedMicros: nullableInt,
  /** Acceptors whose answer is in the span, in order of arrival. */
  acceptors: z.array(
    z.object({
      acceptor: whole,
      /** The time from the span's start until the acceptor's answer arrived. */
      atMicros: whole,
      /** The time from receiving the accept until it was durable, by the acceptor's clock. */
      durableMicros: nullableInt,
      madeQuorum: z.boolean(),
    }),
  ),
})

/** The span that one side of a handoff wrote, in summary. */
export const handoffSide = z.object({
  spanId: z.string(),
  gid: nullableInt,
  node: z.string(),
  startMicros: whole,
  durationMicros: whole,
  outcome: text,
  status: archivedSpan.shape.status,
})

/**
 * One shard's handoff in one configuration. `giver` is the source's side, and `taker` the
 * destination's.
 */
export const handoffLine = z.object({
  traceId: z.string(),
  config: whole,
  shard: whole,
  from: nullableInt,
  to: nullableInt,
  /** The start and duration cover both sides, from the earliest start to the latest end. */
  startMicros: whole,
  durationMicros: whole,
  /** How long the shard was unavailable to clients. */
  pauseMicros: nullableInt,
  keys: nullableInt,
  bytes: nullableInt,
  chunks: nullableInt,
  outcome: text,
  giver: handoffSide.nullable(),
  taker: handoffSide.nullable(),
})

/** An entry of the timeline: an election, leader, configuration, recovery, snapshot or catch-up. */
export const timelineLine = z.object({
  ...ids.shape,
  name: z.string(),
  startMicros: whole,
  durationMicros: whole,
  node: z.string(),
  gid: nullableInt,
  replica: nullableInt,
  config: nullableInt,
  outcome: text,
  status: archivedSpan.shape.status,
  /** What happened, in a few words. */
  text: z.string(),
})

/** A span without its attributes, events and links. */
export const spanLine = z.object({
  ...ids.shape,
  name: z.string(),
  startMicros: whole,
  durationMicros: whole,
  node: z.string(),
  gid: nullableInt,
  replica: nullableInt,
  /** The group that owns a request's shard, if that is not the group of the node. */
  owner: whole.optional(),
  slot: nullableInt,
  shard: nullableInt,
  config: nullableInt,
  outcome: text,
  status: archivedSpan.shape.status,
})

const page = {
  /** The cursor to pass as `before` for the next page, or null on the last page. */
  next: text,
  /** The search ran out of time, so there may be more results. */
  isPartial: z.boolean(),
}

/**
 * The most spans returned for one trace, slot or handoff. A sender can put any number in a trace.
 */
export const LOOKUP_SPANS_MAX = 2_000

export const traceAnswer = z.object({ traceId: z.string(), spans: z.array(archivedSpan) })
export const instanceAnswer = z.object({ gid: whole, slot: whole, spans: z.array(archivedSpan) })
export const instancesAnswer = z.object({ instances: z.array(instanceLine), ...page })
export const handoffsAnswer = z.object({ handoffs: z.array(handoffLine), ...page })
export const handoffAnswer = z.object({
  config: whole,
  shard: whole,
  spans: z.array(archivedSpan),
})
export const timelineAnswer = z.object({ entries: z.array(timelineLine), ...page })
export const spansAnswer = z.object({ spans: z.array(spanLine), ...page })
export const requestAnswer = z.object({
  traceId: z.string(),
  /** The spans of the request's own trace. */
  spans: z.array(archivedSpan),
  /** The instances that its spans are linked to. */
  instances: z.array(archivedSpan),
  /** The search ran out of time before all instances were found. */
  isPartial: z.boolean(),
})
export const slowRequestsAnswer = z.object({ requests: z.array(archivedSpan), ...page })
export const scanAnswer = z.object({
  spans: z.array(archivedSpan),
  /** The scanned interval, by the archive's clock. Requests for later pages should repeat it. */
  fromMicros: whole,
  toMicros: whole,
  next: page.next,
  /** Why spans may be missing: a segment is damaged, or was evicted between two pages. */
  gaps: z.array(z.string()),
})

const classRetention = z.object({
  class: z.enum(RETENTION_CLASSES),
  spans: whole,
  bytes: whole,
  /** Start of the oldest span of the class. */
  oldestMicros: nullableInt,
})

export const archiveStatus = z.object({
  version: z.string(),
  schemaVersion: whole,
  spans: whole,
  bytes: whole,
  /** The start times of the oldest and the newest span kept. */
  oldestMicros: nullableInt,
  newestMicros: nullableInt,
  segments: whole,
  /** Spans by outcome since this process started. */
  fates: z.object({ stored: whole, duplicate: whole, rejected: whole, expired: whole }),
  bounds: z.object({ bytesMax: whole, ageMsMax: whole }),
  /** Why the archive currently rejects spans, such as a full disk; null if it accepts them. */
  refusing: text,
  /** What each retention class holds. Archives of earlier releases omit it. */
  retention: z.array(classRetention).optional(),
  /** The history of keys, whose size is part of `bytes`. Archives of earlier releases omit it. */
  keyHistory: z.object({ bytes: whole, oldestMs: nullableInt }).optional(),
})

export type AttributeValue = z.infer<typeof attributes>[string]
export type Attributes = Readonly<Record<string, AttributeValue>>
export type ArchivedSpan = z.infer<typeof archivedSpan>
export type InstanceLine = z.infer<typeof instanceLine>
export type HandoffSide = z.infer<typeof handoffSide>
export type HandoffLine = z.infer<typeof handoffLine>
export type TimelineLine = z.infer<typeof timelineLine>
export type SpanLine = z.infer<typeof spanLine>
export type TraceAnswer = z.infer<typeof traceAnswer>
export type InstanceAnswer = z.infer<typeof instanceAnswer>
export type InstancesAnswer = z.infer<typeof instancesAnswer>
export type HandoffsAnswer = z.infer<typeof handoffsAnswer>
export type HandoffAnswer = z.infer<typeof handoffAnswer>
export type TimelineAnswer = z.infer<typeof timelineAnswer>
export type SpansAnswer = z.infer<typeof spansAnswer>
export type RequestAnswer = z.infer<typeof requestAnswer>
export type SlowRequestsAnswer = z.infer<typeof slowRequestsAnswer>
export type ScanAnswer = z.infer<typeof scanAnswer>
export type RetentionClass = (typeof RETENTION_CLASSES)[number]
export type ClassRetention = z.infer<typeof classRetention>
export type ArchiveStatus = z.infer<typeof archiveStatus>

// The retention policy: which class a span belongs to, and how fast a class may grow.
//
// Rare, failed and slow spans each have a reserved share of the archive. A class admits spans no
// faster than it can keep them for the whole retention period, so tonight's flood never evicts
// yesterday's incident. Spans over that rate become `overflow`, which is evicted along with
// ordinary spans.

import { classOf as classOfEnding, isEnding } from '../../server/http/clients/endings.ts'
import {
  type ClassRetention,
  RETENTION_CLASSES,
  type RetentionClass,
} from '../../server/telemetry/otlp/archive-responses.ts'
import type { OtlpSpan } from '../../server/telemetry/otlp/otlp-span.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { numberAt, textAt } from './lines.ts'
import { type Extent, extentOf } from './segment-writer.ts'

export type Bounds = {
  /** The total size of all segment files. */
  readonly bytesMax: number
  /**
   * The retention period. Spans of classes without a reserved share are evicted sooner if space
   * runs out.
   */
  readonly ageMsMax: number
}

/** A span of this duration or more is slow. Nodes use the same threshold for their Paxos spans. */
export const SLOW_MICROS = 50_000

export const RESERVED_CLASSES = ['rare', 'failed', 'slow'] as const
export type ReservedClass = (typeof RESERVED_CLASSES)[number]

/**
 * Each class's reserved share, as a fraction of `bytesMax`. Ordinary spans use what is left free.
 */
export const SHARES: Readonly<Record<ReservedClass, number>> = { rare: 0.2, failed: 0.1, slow: 0.2 }

/**
 * The size of a class's token bucket, as a fraction of its share; the bucket refills once per
 * retention period. A class thus admits at most 80 % of its share per period. The other 20 % cover
 * its oldest segment, which outlives the period, and the error of `estimatedBytes`.
 */
const BURST = 0.4

/** The names of the rare spans: those whose number does not grow with the request rate. */
const RARE_NAMES: ReadonlySet<string> = new Set([
  SPAN.election,
  SPAN.leadership,
  SPAN.members,
  SPAN.action,
  SPAN.change,
  SPAN.fleet,
  SPAN.reconfiguration,
  SPAN.handoff,
  SPAN.snapshot,
  SPAN.recovery,
  SPAN.configuration,
])
const OWN_NAMES: ReadonlySet<string> = new Set(Object.values(SPAN))
const STATUS_ERROR = 2

export function isRare({ name }: OtlpSpan): boolean {
  return RARE_NAMES.has(name)
}

export function isReserved(name: RetentionClass): name is ReservedClass {
  return name in SHARES
}

/**
 * Picks a span's class. Spans of other applications are always ordinary, so that they cannot use up
 * the cluster's reserved space.
 */
export function classOf(span: OtlpSpan): ReservedClass | 'ordinary' {
  const { name } = span
  if (!OWN_NAMES.has(name)) return 'ordinary'
  if (RARE_NAMES.has(name)) return 'rare'
  if (isFailed(span)) return 'failed'
  // Catch-ups count as slow rather than rare, because a lagging replica produces many of them.
  return busyMicros(span) >= SLOW_MICROS || name === SPAN.catchUp ? 'slow' : 'ordinary'
}

/** The span's duration without a wait for a lock or a change, which lasts as long as clients want. */
export function busyMicros({ name, durationMicros, attributes }: OtlpSpan): number {
  if (name === SPAN.lockWait) return 0
  const waited = name === SPAN.request ? numberAt(attributes, ATTR.waited) : null
  return Math.max(0, durationMicros - (waited ?? 0))
}

/**
 * Whether the span records an error, an abandoned instance or a rejected accept. A conditional
 * write whose condition was false does not count.
 */
export function isFailed({ name, status, attributes }: OtlpSpan): boolean {
  if (status === STATUS_ERROR) return true
  if (name !== SPAN.instance && name !== SPAN.accept) return false
  const outcome = textAt(attributes, ATTR.outcome) ?? 'ok'
  return outcome !== 'ok' && outcome !== 'late'
}

/** The space used by one segment of a class. */
export type Usage = { readonly createdMs: number; readonly bytes: number }

/**
 * Splits new spans of a class into those that it can keep for the whole period, and the rest. This
 * is a token bucket whose level is computed from the class's segments, so a restart does not refill
 * it.
 */
export function admit(
  name: ReservedClass,
  spans: readonly OtlpSpan[],
  state: Bounds & { readonly nowMs: number; readonly usage: readonly Usage[] },
): { readonly admitted: readonly OtlpSpan[]; readonly overflow: readonly OtlpSpan[] } {
  const burst = state.bytesMax * SHARES[name] * BURST
  let credit = burst
  let usedSince = 0
  for (const { createdMs, bytes } of [...state.usage].reverse()) {
    usedSince += bytes
    const refill = (burst * Math.max(0, state.nowMs - createdMs)) / state.ageMsMax
    credit = Math.min(credit, burst + refill - usedSince)
  }
  const admitted: OtlpSpan[] = []
  const overflow: OtlpSpan[] = []
  for (const span of spans) {
    const creditAfter = credit - estimatedBytes(span)
    if (creditAfter < burst * headroom(name, span)) overflow.push(span)
    else {
      admitted.push(span)
      credit = creditAfter
    }
  }
  return { admitted, overflow }
}

/** The fraction of the bucket that a span must leave for more important ones of its class. */
function headroom(name: ReservedClass, span: OtlpSpan): number {
  switch (name) {
    case 'rare': {
      // Handoffs, actions, lost elections and refused changes can come by the thousand.
      const outcome = textAt(span.attributes, ATTR.outcome) ?? 'ok'
      const isAttempt = span.name === SPAN.election || span.name === SPAN.change
      const isLost = isAttempt && outcome !== 'won' && outcome !== 'ok'
      return isLost || span.name === SPAN.handoff || span.name === SPAN.action ? 0.25 : 0
    }
    case 'failed':
      // One broken client can be rejected all week, and must leave room for an outage's requests.
      if (isRejected(span)) return 0.5
      return span.name === SPAN.request || span.name === SPAN.accept ? 0.25 : 0
    case 'slow':
      if (span.durationMicros >= 1_000_000) return 0
      return span.durationMicros >= 250_000 ? 0.25 : 0.5
  }
}

function isRejected({ attributes }: OtlpSpan): boolean {
  const reason = textAt(attributes, ATTR.reason) ?? ''
  return isEnding(reason) && ['refused', 'rejected'].includes(classOfEnding(reason))
}

/**
 * Estimates a span's size on disk, with indexes. The estimate is used only within one batch; the
 * next batch starts from the real sizes of the segments.
 */
function estimatedBytes({ events, links }: OtlpSpan): number {
  return 200 + 16 * events.length + 24 * links.length
}

/** Sums up the spans, bytes and oldest start time of each class, for the archive's status. */
export function retentionOf(
  segments: readonly (Extent & { readonly class: RetentionClass; readonly bytes: number })[],
): ClassRetention[] {
  return RETENTION_CLASSES.map(name => {
    const own = segments.filter(segment => segment.class === name)
    const { spans, startMin } = extentOf(own)
    const bytes = own.reduce((sum, segment) => sum + segment.bytes, 0)
    return { class: name, spans, bytes, oldestMicros: spans === 0 ? null : startMin }
  })
}

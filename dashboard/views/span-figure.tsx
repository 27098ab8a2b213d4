// Draws spans as a waterfall on one time axis, each below its parent.

import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { micros } from './format.ts'
import { visible } from './html.ts'
import { type Bar, waterfall } from './svg.ts'

const SHOWN = 200

export function SpanFigure({ spans }: { readonly spans: readonly ArchivedSpan[] }) {
  const ordered = inTreeOrder(spans).slice(0, SHOWN)
  const start = Math.min(...ordered.map(({ span }) => span.startMicros))
  const end = Math.max(...ordered.map(({ span }) => span.startMicros + span.durationMicros))
  const holders = lockHolders(spans)
  const bars = ordered.map(({ span, depth }): Bar => {
    const from = span.startMicros - start
    const isHolder = depth === 0 && holders.has(span.traceId)
    return {
      label: visible(
        `${isHolder ? 'lock holder' : labelOf(span)} · ${micros(span.durationMicros)}`,
      ),
      tone: toneOf(span),
      from,
      to: from + span.durationMicros,
      depth,
      marks: span.events
        .slice(0, 40)
        .map(({ atMicros }) => ({ at: atMicros - start, tone: 'event' })),
    }
  })
  const label = `${ordered.length} spans over ${micros(end - start)}; they are listed below`
  return (
    <section class="scroll" tabindex={0} aria-label="Span timeline">
      {waterfall(bars, end - start, label)}
      <p class="dim">{`0 to ${micros(end - start)}; ticks mark events.`}</p>
    </section>
  )
}

/** The traces of the transactions that these spans waited for. */
function lockHolders(spans: readonly ArchivedSpan[]): ReadonlySet<string> {
  const waits = spans.filter(({ attributes }) => attributes[ATTR.side] === 'waiter')
  return new Set(waits.flatMap(({ links }) => links.map(({ traceId }) => traceId)))
}

export function labelOf({ name, node, attributes }: ArchivedSpan): string {
  const side = attributes[ATTR.side]
  if (side === 'waiter') return `lock wait, shard ${attributes[ATTR.shard]}`
  return `${side === undefined ? name : sideText(String(side))} ${node}`
}

function toneOf({ name, status, attributes }: ArchivedSpan): string {
  if (status === 'error' || attributes[ATTR.side] === 'waiter') return 'error'
  if (name === SPAN.handoff) return attributes[ATTR.side] === 'giver' ? 'giver' : 'taker'
  if (name === SPAN.instance) return 'instance'
  return name === SPAN.accept ? 'accept' : name === SPAN.request ? '' : 'other'
}

type Placed = { readonly span: ArchivedSpan; readonly depth: number }

/**
 * Orders spans depth-first, siblings by start time. Spans in a parent cycle go last, at depth 0.
 */
export function inTreeOrder(spans: readonly ArchivedSpan[]): readonly Placed[] {
  const sorted = [...spans].sort((one, other) => one.startMicros - other.startMicros)
  const ids = new Set(sorted.map(({ spanId }) => spanId))
  const children = new Map<string | null, ArchivedSpan[]>()
  for (const span of sorted) {
    const parent =
      span.parentSpanId !== null && ids.has(span.parentSpanId) ? span.parentSpanId : null
    const known = children.get(parent)
    if (known === undefined) children.set(parent, [span])
    else known.push(span)
  }
  const placed: Placed[] = []
  const seen = new Set<ArchivedSpan>()
  const waiting = (children.get(null) ?? []).map(span => ({ span, depth: 0 })).reverse()
  for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
    if (seen.has(next.span)) continue
    seen.add(next.span)
    placed.push(next)
    const below = children.get(next.span.spanId) ?? []
    for (const span of [...below].reverse()) waiting.push({ span, depth: next.depth + 1 })
  }
  for (const span of sorted) if (!seen.has(span)) placed.push({ span, depth: 0 })
  return placed
}

/** The display name of a handoff's or transaction's side attribute. */
export function sideText(side: string): string {
  if (side === 'home') return 'coordinator'
  if (side === 'other') return 'participant'
  if (side === 'giver') return 'source'
  return side === 'taker' ? 'destination' : side
}

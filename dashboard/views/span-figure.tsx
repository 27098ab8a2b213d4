// Draws spans as a waterfall on one time axis. Below each span are its phases, then its children.

import { pauseOf } from '../../ops/archive/pause.ts'
import { NO_NAMES, type ReplicaNames } from '../../ops/cluster-state/replica-names.ts'
import { durationFormat, lengthOf } from '../../ops/cluster-state/time-scale.ts'
import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, EVENT, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { type ChangeRow, changeRows } from '../model/change-trace.ts'
import { electionLink } from '../model/election.ts'
import { eventPhases, handoffPhases, instancePhases, type Phase } from '../model/phases.ts'
import { replayOf } from '../model/replay.ts'
import { theGroup } from '../recorder/states.ts'
import { requestPhases } from '../requests/explanation.ts'
import { nestedInRequests } from '../requests/request-tree.ts'
import { cut, type Html, visible } from './html.ts'
import { type Address, Paged } from './paged.tsx'
import { kindText } from './plain-words.ts'
import { Axis, ClockNote, Grid, percent } from './time-axis.tsx'

const ROWS_MAX = 300
const TICKS_MAX = 40
/** The deepest indentation in traces.css. */
const DEPTH_MAX = 3

type Props = {
  readonly spans: readonly ArchivedSpan[]
  readonly address: Address
  readonly namesOf?: ReplicaNames
  /** Whether the request's group elected a leader meanwhile. */
  readonly hadElection?: boolean
}

/** A span or a phase, with `from` and `to` in µs since 1970. */
type Row = ChangeRow & { readonly span?: ArchivedSpan }

export function SpanFigure(props: Props) {
  const spans = nestedInRequests(props.spans)
  const rows = changeRows(spans) ?? [...pauseRows(spans), ...spanRows(spans, props)]
  const start = Math.min(...spans.map(({ startMicros }) => startMicros))
  const total = lengthOf(spans)
  const view = (shown: readonly Row[]): Html => (
    <ol class="waterfall" aria-label="Spans and their phases">
      <li aria-hidden="true">
        <Axis total={total} />
      </li>
      {shown.map(row => (
        <Line row={row} start={start} total={total} />
      ))}
    </ol>
  )
  return (
    <>
      <Paged name="rows" rows={rows} size={ROWS_MAX} address={props.address} view={view} />
      <ClockNote spans={spans} />
    </>
  )
}

function Line({
  row,
  start,
  total,
}: {
  readonly row: Row
  readonly start: number
  readonly total: number
}) {
  const { span, from, to, tone, depth, node = '' } = row
  const duration = durationFormat(total)
  const label = visible(cut(row.label, 100))
  const href = span === undefined ? (row.href ?? null) : replayLink(span)
  const ticks = (span?.events ?? [])
    .filter(({ atMicros }) => from < atMicros && atMicros < to)
    .slice(0, TICKS_MAX)
    .map(({ atMicros }) => percent(atMicros - start, total))
  return (
    <li class={span !== undefined || depth === 0 ? 'of-span' : undefined}>
      <span class={`depth-${Math.min(depth, DEPTH_MAX)}`}>
        {href === null ? label : <a href={href}>{label}</a>} <small>{visible(cut(node, 64))}</small>
      </span>
      <span class="num">{duration(to - from)}</span>
      <svg class="track" role="img">
        <title>{`from ${duration(from - start)} to ${duration(to - start)}`}</title>
        <Grid total={total} />
        <rect
          class={`tone-${tone}`}
          x={percent(from - start, total)}
          width={percent(to - from, total)}
          y="25%"
          height="50%"
          rx="2"
        />
        {to - from > total / 20 &&
          ticks.map(x => <line class="tick" x1={x} x2={x} y1="55%" y2="80%" />)}
      </svg>
    </li>
  )
}

/** The address of the replay of an instance or an election; null for any other span. */
export function replayLink(span: ArchivedSpan): string | null {
  const { name, gid, attributes } = span
  if (name === SPAN.election) return electionLink(span)
  const slot = attributes[ATTR.slot]
  const isInstance = name === SPAN.instance && gid !== null && typeof slot === 'number'
  return isInstance ? `/groups/${gid}/instances/${slot}` : null
}

/** The time in which neither side of a handoff served the shard. */
function pauseRows(spans: readonly ArchivedSpan[]): readonly Row[] {
  const pause = pauseOf(spans)
  if (pause === null) return []
  const freezes = spans.flatMap(({ events }) => events.filter(({ name }) => name === EVENT.frozen))
  const from = Math.min(...freezes.map(({ atMicros }) => atMicros))
  return [{ label: 'clients wait', tone: 'blocked', from, to: from + pause, depth: 0 }]
}

function spanRows(nested: readonly ArchivedSpan[], props: Props): readonly Row[] {
  const holders = lockHolders(props.spans)
  return inTreeOrder(nested).flatMap(({ span, depth }): Row[] => {
    const { startMicros: from, node } = span
    const below = (phases: readonly Phase[], level: number): Row[] =>
      phases.flatMap(phase => [
        { ...phase, from: from + phase.from, to: from + phase.to, depth: level },
        ...below(phase.children ?? [], level + 1),
      ])
    const label = depth === 0 && holders.has(span.traceId) ? 'lock holder' : labelOf(span)
    return [
      { label, node, tone: toneOf(span), from, to: from + span.durationMicros, depth, span },
      ...below(phasesOf(span, props), depth + 1),
    ]
  })
}

function phasesOf(
  span: ArchivedSpan,
  { spans, namesOf = NO_NAMES, hadElection = false }: Props,
): readonly Phase[] {
  if (span.name === SPAN.instance) return instancePhases(replayOf(span, namesOf))
  if (span.name === SPAN.handoff) return handoffPhases(span)
  if (span.name !== SPAN.request) return eventPhases(span)
  const nameOf = (gid: number, id: number): string =>
    namesOf(gid, span.startMicros).get(id) ?? `replica ${id} of ${theGroup(gid)}`
  return requestPhases({ request: span, related: spans, hadElection, nameOf })
}

/** The traces of the transactions that these spans waited for. */
function lockHolders(spans: readonly ArchivedSpan[]): ReadonlySet<string> {
  const waits = spans.filter(({ attributes }) => attributes[ATTR.side] === 'waiter')
  return new Set(waits.flatMap(({ links }) => links.map(({ traceId }) => traceId)))
}

export function labelOf({ name, gid, attributes }: ArchivedSpan): string {
  const side = attributes[ATTR.side]
  if (side === 'waiter') return `lock wait, shard ${attributes[ATTR.shard]}`
  const group = theGroup(gid ?? 0)
  if (side !== undefined) return `${sideText(String(side))}: ${group}`
  if (name === SPAN.instance) return `Paxos slot ${attributes[ATTR.slot] ?? '?'} of ${group}`
  return name === SPAN.request ? String(attributes[ATTR.op] ?? name) : kindText(name)
}

function toneOf({ status, attributes }: ArchivedSpan): Phase['tone'] {
  if (status === 'error') return 'error'
  return attributes[ATTR.side] === 'waiter' ? 'blocked' : 'span'
}

type Placed = { readonly span: ArchivedSpan; readonly depth: number }

/**
 * Orders spans depth-first, siblings by start time. Spans in a parent cycle go last, at depth 0.
 */
export function inTreeOrder(spans: readonly ArchivedSpan[]): readonly Placed[] {
  // Either side of a handoff may start first, but the source is always drawn above.
  const rank = ({ attributes }: ArchivedSpan): number => Number(attributes[ATTR.side] === 'taker')
  const sorted = [...spans].sort(
    (one, other) => rank(one) - rank(other) || one.startMicros - other.startMicros,
  )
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

// Turns the events of spans into a chronological list of described steps, for `shardctl trace`.

import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, EVENT, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { bytesText, plural } from './format.ts'
import type { ReplicaNames } from './replica-names.ts'
import type { DurationFormat } from './time-scale.ts'

export type Step = {
  /** µs since 1970. */
  readonly atMicros: number
  /** When the step began; equals `atMicros` for a step without duration. */
  readonly sinceMicros: number
  /** The node that performed the step, possibly with its group. */
  readonly actor: string
  readonly text: string
}

/** How the steps of one trace write durations and replicas. */
export type Style = { readonly duration: DurationFormat; readonly namesOf: ReplicaNames }

type Event = ArchivedSpan['events'][number]

/** All steps of these spans, oldest first. */
export function stepsOf(spans: readonly ArchivedSpan[], style: Style): readonly Step[] {
  const hasOneShard = new Set(spans.map(({ attributes }) => attributes[ATTR.shard])).size === 1
  return spans
    .flatMap(span => {
      if (span.name === SPAN.handoff) return handoffSteps(span, hasOneShard)
      return span.name === SPAN.atomic ? atomicSteps(span, style) : plainSteps(span, style)
    })
    .sort((one, other) => one.atMicros - other.atMicros)
}

/** The steps of one leader's instance, from queuing its first command to applying it. */
export function instanceSteps(span: ArchivedSpan, style: Style): readonly Step[] {
  const { events } = span
  const queuedAt = timeOf(events, EVENT.queued)
  const proposedAt = timeOf(events, EVENT.proposed) ?? span.startMicros
  const decidedAt = timeOf(events, EVENT.decided)
  return events.map(event => {
    const { atMicros } = event
    const sinceMicros = beginningOf(event, { queuedAt, proposedAt, decidedAt })
    return {
      atMicros,
      sinceMicros,
      actor: span.node,
      text: instanceText(span, event, sinceMicros, style),
    }
  })
}

/** The start of the phase that this event of an instance ends. */
function beginningOf(
  { name, atMicros, attributes }: Event,
  of: {
    readonly queuedAt: number | null
    readonly proposedAt: number
    readonly decidedAt: number | null
  },
): number {
  switch (name) {
    case EVENT.proposed:
      return of.queuedAt ?? atMicros
    case EVENT.accepted:
    case EVENT.refused:
    case EVENT.decided:
      return Math.min(of.proposedAt + Number(attributes[ATTR.asked] ?? 0), atMicros)
    case EVENT.applied:
      return Math.min(of.decidedAt ?? atMicros, atMicros)
    default:
      return atMicros
  }
}

function instanceText(span: ArchivedSpan, event: Event, sinceMicros: number, style: Style): string {
  const { attributes: of } = span
  const acceptor = Number(event.attributes[ATTR.acceptor] ?? -1)
  const name = acceptorName(span, acceptor, style.namesOf)
  const actor = acceptor === span.replica ? `${name} (leader)` : name
  switch (event.name) {
    case EVENT.queued:
      return 'the oldest command of the batch arrived'
    case EVENT.prepare:
      return 'prepares sent: phase 1, for what the new leader inherits'
    case EVENT.promise:
      return `${actor} promised, with ${plural(numberIn(event, ATTR.entries), 'accepted value')}`
    case EVENT.proposed: {
      const took = event.atMicros - sinceMicros
      const batch = plural(Number(of[ATTR.commands] ?? 0), 'command')
      const batching = took > 0 ? `, batched over ${style.duration(took)}` : ''
      return `accepts sent: a batch of ${batch}${batching}`
    }
    case EVENT.resent:
      return `accept sent again to ${name}`
    case EVENT.accepted: {
      const isQuorum = event.attributes[ATTR.isQuorum] === true
      const quorum = isQuorum ? `; quorum of ${String(of[ATTR.quorum] ?? '?')}` : ''
      return `${actor}: ${acceptedText(event, style)}${quorum}`
    }
    case EVENT.refused:
      return `${actor} refused: ${String(event.attributes[ATTR.reason] ?? of[ATTR.outcome] ?? '?')}`
    case EVENT.abandoned:
      return `abandoned (${textIn(event, ATTR.reason)}); the next leader's span has the outcome`
    case EVENT.decided:
      return 'decided'
    case EVENT.applied:
      return 'applied'
    default:
      return event.name
  }
}

/** The node name of an acceptor in this span's group, or its id if the name is unknown. */
export function acceptorName(
  span: Pick<ArchivedSpan, 'gid' | 'replica' | 'node' | 'startMicros'>,
  id: number,
  namesOf: ReplicaNames,
): string {
  if (id === span.replica) return span.node
  return namesOf(span.gid ?? 0, span.startMicros).get(id) ?? `acceptor ${id}`
}

function numberIn({ attributes }: Event, key: string): number {
  return Number(attributes[key] ?? 0)
}

function textIn({ attributes }: Event, key: string): string {
  return String(attributes[key] ?? '?')
}

/**
 * Describes an acceptance. The times to sync (`durable`) and to respond (`answered`) are measured
 * on the acceptor's clock, from its receipt of the accept.
 */
function acceptedText({ attributes: of }: Event, style: Style): string {
  const parts = [
    [of[ATTR.durable], 'durable'],
    [of[ATTR.answered], 'answered'],
  ] as const
  const known = parts.flatMap(([micros, word]) =>
    typeof micros === 'number' ? [`${word} in ${style.duration(micros)}`] : [],
  )
  const asked = of[ATTR.asked]
  const later = typeof asked === 'number' ? [`asked ${style.duration(asked)} later`] : []
  return [...later, ...known].join(', ') || 'accepted'
}

/** The step for an acceptor's own span, or for the leader's span of a very late acceptance. */
export function acceptanceStep(span: ArchivedSpan, style: Style): Step {
  const { attributes: of, startMicros, durationMicros } = span
  const acceptor = acceptorName(span, Number(of[ATTR.acceptor] ?? span.replica), style.namesOf)
  const outcome = String(of[ATTR.outcome] ?? 'ok')
  const text = `${acceptor} ${acceptanceText(of, outcome, style)}`
  return {
    atMicros: startMicros + durationMicros,
    sinceMicros: startMicros,
    actor: span.node,
    text,
  }
}

function acceptanceText(of: ArchivedSpan['attributes'], outcome: string, style: Style): string {
  const accepted = (): string => acceptedText({ name: '', atMicros: 0, attributes: of }, style)
  if (outcome === 'ok') return `itself: ${accepted()}`
  if (outcome === 'late') return `accepted after the decision: ${accepted()}`
  const promised =
    of[ATTR.promised] === undefined ? '' : `, it had promised ${String(of[ATTR.promised])}`
  return `itself: refused ballot ${String(of[ATTR.ballot] ?? '?')} (${outcome}${promised})`
}

/** Returns the steps of one side, source or destination, of a shard's handoff. */
function handoffSteps(span: ArchivedSpan, isOnlyShard: boolean): readonly Step[] {
  const prefix = isOnlyShard ? '' : `shard ${String(span.attributes[ATTR.shard])}: `
  let parts = 0
  return span.events.map(event => {
    if (event.name === EVENT.chunk) parts += 1
    const { atMicros } = event
    return {
      atMicros,
      sinceMicros: atMicros,
      actor: actorOf(span),
      text: prefix + handoffText(span, event, parts),
    }
  })
}

function handoffText(span: ArchivedSpan, event: Event, part: number): string {
  const { attributes: of } = span
  const isSource = of[ATTR.side] === 'giver'
  const size = (keys: unknown, bytes: unknown): string =>
    `${plural(Number(keys ?? 0), 'key')}, ${bytesText(Number(bytes ?? 0))}`
  const whole = size(of[ATTR.keys], of[ATTR.shardBytes])
  switch (event.name) {
    case EVENT.planned:
      return `applied configuration ${String(of[ATTR.config])} and keeps serving`
    case EVENT.frozen:
      return `froze shard ${String(of[ATTR.shard])} (${whole}): clients wait`
    case EVENT.awaited:
      return `applied configuration ${String(of[ATTR.config])} and waits for the shard`
    case EVENT.chunk: {
      const what = size(event.attributes[ATTR.keys], event.attributes[ATTR.bytes])
      return `part ${part} ${isSource ? 'sent' : 'committed'} (${what})`
    }
    case EVENT.installed:
      return 'serves the shard: clients resume'
    case EVENT.acknowledged:
      return 'learned that the destination is serving'
    case EVENT.released:
      return 'released the shard'
    case EVENT.swept:
      return 'deleted the last of its keys'
    default:
      return event.name
  }
}

/** One shard's steps in a transaction. */
function atomicSteps(span: ArchivedSpan, style: Style): readonly Step[] {
  const { attributes: of, events } = span
  const shard = `shard ${String(of[ATTR.shard])}`
  if (of[ATTR.side] === 'waiter') return [lockWaitStep(span, style)]
  return events.map((event, at) => {
    const where = `in slot ${textIn(event, ATTR.slot)}`
    const { atMicros } = event
    const sinceMicros = at === 0 ? span.startMicros : (events[at - 1]?.atMicros ?? atMicros)
    return {
      atMicros,
      sinceMicros,
      actor: actorOf(span),
      text: `${shard} ${text(event.name)} ${where}`,
    }
  })
  function text(name: string): string {
    if (name === EVENT.held) return 'locks its keys'
    if (name === EVENT.decided) return `coordinator decision: ${String(of[ATTR.outcome] ?? '?')}`
    return of[ATTR.outcome] === 'done' ? 'commits its writes' : 'unlocks its keys, unchanged'
  }
}

function lockWaitStep(span: ArchivedSpan, style: Style): Step {
  const { attributes: of, startMicros, durationMicros } = span
  const verb = of[ATTR.outcome] === 'timeout' ? 'timed out after' : 'waited'
  const text = `shard ${String(of[ATTR.shard])} ${verb} ${style.duration(durationMicros)} behind another transaction's lock`
  return {
    atMicros: startMicros + durationMicros,
    sinceMicros: startMicros,
    actor: actorOf(span),
    text,
  }
}

/** Returns the steps of any other span: its start, its events and its end. */
function plainSteps(span: ArchivedSpan, style: Style): readonly Step[] {
  const { startMicros, durationMicros } = span
  const actor = actorOf(span)
  const events = span.events.map(event => {
    const took = event.attributes[ATTR.took]
    const { atMicros } = event
    // An event with a duration is stamped with its start, but its step is listed at its end.
    const ended = atMicros + (typeof took === 'number' ? took : 0)
    return { atMicros: ended, sinceMicros: atMicros, actor, text: eventText(event, style) }
  })
  const outcome = span.attributes[ATTR.outcome]
  const result = outcome === undefined ? '' : `: ${String(outcome)}`
  const name = String((span.name === SPAN.request ? span.attributes[ATTR.op] : null) ?? span.name)
  const begun = { atMicros: startMicros, sinceMicros: startMicros, actor, text: `${name} begins` }
  const text = `${name}${result}, ${style.duration(durationMicros)}`
  const atMicros = startMicros + durationMicros
  return [begun, ...events, { atMicros, sinceMicros: startMicros, actor, text }]
}

function eventText({ name, attributes, atMicros }: Event, style: Style): string {
  if (name === EVENT.attempt) {
    const { [ATTR.peer]: replica, [ATTR.peerGroup]: gid, [ATTR.outcome]: outcome } = attributes
    const node = style.namesOf(Number(gid), atMicros).get(Number(replica))
    return `asked ${node ?? `replica ${String(replica)} of group ${String(gid)}`}: ${String(outcome)}`
  }
  const pairs = Object.entries(attributes).map(
    ([key, value]) => `${key.replace(/^shardglass\./, '')} ${String(value)}`,
  )
  return pairs.length === 0 ? name : `${name} (${pairs.join(', ')})`
}

function actorOf({ node, gid }: ArchivedSpan): string {
  return gid === null || gid === 0 ? node : `${node} (group ${gid})`
}

function timeOf(events: readonly Event[], name: string): number | null {
  return events.find(event => event.name === name)?.atMicros ?? null
}

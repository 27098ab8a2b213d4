// Formats a whole trace as text: a heading with the result, then the steps.

import { escaped } from '../../server/process/log.ts'
import type {
  ArchivedSpan,
  HandoffLine,
  InstanceLine,
  RequestAnswer,
} from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, EVENT, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { clockNote } from './clock-note.ts'
import { bytesText, durationText, plural, timeText } from './format.ts'
import { NO_NAMES, type ReplicaNames } from './replica-names.ts'
import { acceptanceStep, acceptorName, instanceSteps, type Style, stepsOf } from './steps.ts'
import { type DurationFormat, durationFormat, lengthOf } from './time-scale.ts'
import { waterfall } from './waterfall.ts'

type Width = number | undefined

/**
 * Formats a slot's trace, with one section per leader that proposed in the slot, newest log first.
 * Each section includes the acceptors' spans of that ballot.
 */
export function instanceText(
  gid: number,
  slot: number,
  spans: readonly ArchivedSpan[],
  width: Width,
  namesOf: ReplicaNames = NO_NAMES,
): string {
  const duration = durationFormat(Math.max(0, ...spans.map(span => span.durationMicros)))
  const style = { duration, namesOf }
  const proposals = spans.filter(({ name }) => name === SPAN.instance)
  const logs = new Set(spans.map(({ traceId }) => traceId))
  const parts = proposals.map((span, at) => {
    const others = spans.filter(other => other.name === SPAN.accept && belongsTo(other, span))
    const isOlder = span.traceId !== proposals[0]?.traceId
    const title = isOlder
      ? `an older log of group ${gid}, slot ${slot}`
      : `slot ${slot} of group ${gid}`
    return `${at === 0 ? '' : '\n'}${oneInstance(title, span, others, { ...style, width })}`
  })
  const orphans = spans.filter(
    span => span.name === SPAN.accept && !proposals.some(proposal => belongsTo(span, proposal)),
  )
  if (orphans.length > 0) {
    const title =
      proposals.length === 0
        ? `slot ${slot} of group ${gid}: no leader's span, only acceptors' own`
        : '\nacceptors, of ballots whose leader left no span'
    const picture = waterfall(
      orphans.map(one => acceptanceStep(one, style)),
      { width, duration, isActorShown: true },
    )
    parts.push(title, '', picture)
  }
  if (logs.size > 1) parts.push(`\n(${logs.size} incarnations of the group had this slot)`)
  return [...parts, ...clockLines(spans)].join('\n')
}

function belongsTo(accept: ArchivedSpan, proposal: ArchivedSpan): boolean {
  const isSameBallot = accept.attributes[ATTR.ballot] === proposal.attributes[ATTR.ballot]
  return accept.traceId === proposal.traceId && isSameBallot
}

function oneInstance(
  title: string,
  span: ArchivedSpan,
  acceptances: readonly ArchivedSpan[],
  style: Style & { readonly width: Width },
): string {
  const { width, duration } = style
  const { attributes: of } = span
  const steps = [
    ...instanceSteps(span, style),
    ...acceptances.map(one => acceptanceStep(one, style)),
  ].sort((one, other) => one.atMicros - other.atMicros)
  const picture =
    steps.length === 0
      ? '(no events: the span was truncated)'
      : waterfall(steps, { width, duration, isActorShown: false })
  const commands = plural(Number(of[ATTR.commands] ?? 0), 'command')
  const details = [
    `${commands} (${bytesText(Number(of[ATTR.bytes] ?? 0))})`,
    originText(String(of[ATTR.origin] ?? 'own')),
    `ballot ${escaped(String(of[ATTR.ballot] ?? '?'))}`,
    of[ATTR.path] === 'full' ? 'with a phase 1 of its own' : 'phase 1 done before',
    `quorum ${String(of[ATTR.quorum] ?? '?')} of ${String(of[ATTR.members] ?? '?')}`,
  ]
  return [
    `${title}: ${resultText(span, duration)}`,
    details.join(', '),
    `${timeText(span.startMicros)}, led by ${escaped(span.node)}, trace ${span.traceId}`,
    '',
    picture,
  ].join('\n')
}

function resultText(span: ArchivedSpan, duration: DurationFormat): string {
  const after = (name: string): string | null => {
    const found = span.events.find(event => event.name === name)
    return found === undefined ? null : duration(found.atMicros - span.startMicros)
  }
  const [decided, applied] = [after(EVENT.decided), after(EVENT.applied)]
  if (decided === null)
    return `not decided here: ${escaped(String(span.attributes[ATTR.outcome] ?? '?'))}`
  return `decided after ${decided}, ${applied === null ? 'not seen applied' : `applied after ${applied}`}`
}

function originText(origin: string): string {
  switch (origin) {
    case 'own':
      return 'its own'
    case 'inherited':
      return 'inherited from an earlier leader'
    case 'noop':
      return 'a no-op to fill a gap'
    default:
      return escaped(origin)
  }
}

/** Describes the part of a Paxos instance that took the most time. */
export function slowestPart(
  line: InstanceLine,
  namesOf: ReplicaNames = NO_NAMES,
  duration: DurationFormat = durationText,
): string {
  const style = { duration, namesOf }
  const { proposedMicros, decidedMicros, appliedMicros, durationMicros } = line
  if (decidedMicros === null) return `not decided: ${escaped(line.outcome ?? '?')}`
  const proposed = Math.min(proposedMicros ?? 0, decidedMicros)
  const applied = Math.max(decidedMicros, appliedMicros ?? decidedMicros)
  const parts = [
    { took: proposed, text: () => `waiting for a slot, ${duration(proposed)}` },
    {
      took: decidedMicros - proposed,
      text: () => quorumText(line, decidedMicros - proposed, style),
    },
    {
      took: applied - decidedMicros,
      text: () => `applying, ${duration(applied - decidedMicros)}`,
    },
    { took: durationMicros - applied, text: () => lateText(line, decidedMicros, style) },
  ]
  const most = parts.reduce((one, other) => (other.took > one.took ? other : one))
  return most.text()
}

/** Names the acceptor that completed the quorum, and whether its disk caused the delay. */
function quorumText(line: InstanceLine, took: number, { duration, namesOf }: Style): string {
  const quorum = line.acceptors.find(({ madeQuorum }) => madeQuorum)
  if (quorum === undefined) return `the quorum, ${duration(took)}`
  const { acceptor, durableMicros } = quorum
  const isDisk = durableMicros !== null && durableMicros * 2 > took
  const where = isDisk ? `its disk ${duration(durableMicros)}` : 'not its disk'
  return `the quorum, by ${escaped(acceptorName(line, acceptor, namesOf))}, ${duration(took)} (${where})`
}

function lateText(line: InstanceLine, decidedMicros: number, { duration, namesOf }: Style): string {
  const id = line.acceptors.at(-1)?.acceptor
  const late = id === undefined ? 'an acceptor' : escaped(acceptorName(line, id, namesOf))
  return `a late response from ${late}; decided after ${duration(decidedMicros)}`
}

export function handoffText(
  line: HandoffLine,
  spans: readonly ArchivedSpan[],
  width: Width,
): string {
  const { shard, config, from, to, keys, bytes } = line
  const duration = durationFormat(line.durationMicros)
  const pause =
    line.pauseMicros === null ? 'pause unknown' : `clients waited ${duration(line.pauseMicros)}`
  const sides = [
    line.giver === null ? 'the source' : '',
    line.taker === null ? 'the destination' : '',
  ].filter(side => side !== '')
  const missing =
    sides.length === 0 ? [] : [`(no span of ${sides.join(' and ')}: dropped, or not ended yet)`]
  const way = `shard ${shard} from group ${from ?? '?'} to group ${to ?? '?'}`
  const parts = plural(line.chunks ?? 0, 'part')
  const took = `${duration(line.durationMicros)} in total`
  return [
    `${way} at configuration ${config}: ${escaped(line.outcome ?? '?')}, ${pause}`,
    `${plural(keys ?? 0, 'key')}, ${bytesText(bytes ?? 0)}, ${parts}, ${took}`,
    `${timeText(line.startMicros)}, trace ${line.traceId}`,
    ...missing,
    ...clockLines(spans),
    '',
    waterfall(stepsOf(spans, { duration, namesOf: NO_NAMES }), {
      width,
      duration,
      isActorShown: true,
    }),
  ].join('\n')
}

export function requestText(
  response: RequestAnswer,
  width: Width,
  namesOf: ReplicaNames = NO_NAMES,
): string {
  const { traceId, spans, instances, isPartial } = response
  const duration = durationFormat(lengthOf(spans))
  const style = { duration, namesOf }
  const requests = spans.filter(({ name }) => name === SPAN.request)
  const main = mainRequest(spans)
  const waits = requests
    .filter(({ attributes }) => ATTR.waited in attributes)
    .map(
      one => `${duration(Number(one.attributes[ATTR.waited]))}: waited ${awaitedText(one, spans)}`,
    )
  // A leader's span repeats the events of its instance, which is drawn below.
  const drawn = new Set(instances.map(({ spanId }) => spanId))
  const own = spans.filter(
    ({ name, links }) => name !== SPAN.write || !drawn.has(links[0]?.spanId ?? ''),
  )
  const changes = instances.filter(({ name }) => name === SPAN.atomic)
  const of = main?.attributes ?? {}
  const outcome = String(of[ATTR.outcome] ?? '?')
  const what =
    main === undefined
      ? 'a trace'
      : `${String(of[ATTR.op] ?? 'request')}: ${outcome} after ${duration(main.durationMicros)}`
  const details = [
    detail(of[ATTR.token], 'token '),
    detail(of[ATTR.keyspace], 'keyspace '),
    detail(of[ATTR.shard], 'shard '),
    detail(of[ATTR.config], 'configuration '),
    detail(of[ATTR.readPath], 'read by '),
    detail(of[ATTR.decidedGroup], 'group '),
    detail(of[ATTR.decidedSlot], 'slot '),
    detail(of[ATTR.attempts], 'attempts '),
  ].flat()
  const parts = [
    escaped(what),
    ...(details.length === 0 ? [] : [escaped(details.join(', '))]),
    ...waits.map(text => escaped(text)),
    `${timeText(spans[0]?.startMicros ?? 0)}, trace ${traceId}`,
    '',
    waterfall(stepsOf([...own, ...changes], style), { width, duration, isActorShown: true }),
  ]
  for (const span of instances.filter(({ name }) => name === SPAN.instance)) {
    const slot = `slot ${String(span.attributes[ATTR.slot] ?? '?')} of group ${span.gid ?? '?'}`
    parts.push('', oneInstance(`decided in ${slot}`, span, [], { ...style, width }))
  }
  if (isPartial) parts.push('', "the archive's search timed out: some instances may be missing")
  return [...parts, ...clockLines([...spans, ...instances])].join('\n')
}

/** The request that heads a trace: its longest, if possible not one that was only redirected. */
export function mainRequest(spans: readonly ArchivedSpan[]): ArchivedSpan | undefined {
  const requests = spans
    .filter(({ name }) => name === SPAN.request)
    .sort((one, other) => other.durationMicros - one.durationMicros)
  return requests.find(request => !isRedirect(request)) ?? requests[0]
}

function isRedirect({ status, attributes }: ArchivedSpan): boolean {
  const outcome = attributes[ATTR.reason] ?? attributes[ATTR.outcome]
  return status !== 'error' && ['notLeader', 'wrongGroup', 'wrong-group'].includes(`${outcome}`)
}

/** Completes "waited …" for a request with ATTR.waited. The holder of a lock is found among `spans`. */
export function awaitedText(request: ArchivedSpan, spans: readonly ArchivedSpan[]): string {
  if (request.attributes[ATTR.waitedFor] !== 'lock') return 'for a change'
  const holders = spans
    .filter(({ name, parentSpanId }) => name === SPAN.lockWait && parentSpanId === request.spanId)
    .flatMap(({ attributes }) => attributes[ATTR.lockHolder] ?? [])
  return `for a lock held by ${[...new Set(holders)].join(', then ') || 'another client'}`
}

function clockLines(spans: readonly ArchivedSpan[]): readonly string[] {
  const note = clockNote(spans)
  return note === null ? [] : [escaped(note)]
}

function detail(value: unknown, before: string): readonly string[] {
  return value === undefined ? [] : [`${before}${String(value)}`]
}

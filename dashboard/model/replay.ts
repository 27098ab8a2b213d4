// Reconstructs the timeline of one Paxos instance from its leader's span. Acceptors report
// durations measured on their own clocks. To place those on the leader's clock, the rest of the
// round trip is assumed to split equally between request and response.

import { plural } from '../../ops/cluster-state/format.ts'
import { NO_NAMES, type ReplicaNames } from '../../ops/cluster-state/replica-names.ts'
import { type DurationFormat, durationFormat } from '../../ops/cluster-state/time-scale.ts'
import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, EVENT } from '../../server/telemetry/otlp/span-model.ts'

export type StepKind =
  | 'queued'
  | 'prepare'
  | 'promise'
  | 'proposed'
  | 'received'
  | 'durable'
  | 'answered'
  | 'accepted'
  | 'quorum'
  | 'resent'
  | 'refused'
  | 'abandoned'
  | 'decided'
  | 'applied'
  | 'elected'

export type Step = {
  readonly kind: StepKind
  /** The time of the step, in µs since the start of the span. */
  readonly at: number
  /** When the message was sent, or the sync began, that ends with this step. */
  readonly since?: number
  /** The acceptor involved; null for a step of the leader alone. */
  readonly acceptor: number | null
  /** The time is estimated rather than measured. */
  readonly isEstimate: boolean
  readonly text: string
}

export type Replay = {
  readonly leader: number | null
  readonly leaderName: string
  /** Each acceptor's node name, by replica id. */
  readonly names: Readonly<Record<number, string>>
  /** The acceptors' replica ids, ascending. */
  readonly acceptors: readonly number[]
  /** The steps in chronological order. */
  readonly steps: readonly Step[]
  /** The length of the timeline in µs. */
  readonly total: number
  /** The archive dropped the span's events, so some steps are missing. */
  readonly isThin: boolean
}

type TimedEvent = {
  readonly name: string
  readonly at: number
  readonly attributes: ArchivedSpan['attributes']
}

export function replayOf(span: ArchivedSpan, namesOf: ReplicaNames = NO_NAMES): Replay {
  const isThin = span.events.length === 0
  const found = isThin ? eventsFromSummary(span) : span.events.map(relativeTo(span.startMicros))
  const events = [...found].sort((one, other) => one.at - other.at)
  const proposedAt = events.find(({ name }) => name === EVENT.proposed)?.at ?? 0
  const quorum = numberOf(span.attributes[ATTR.quorum])
  const known = namesOf(span.gid ?? 0, span.startMicros)
  const nameOf = (id: number | null): string =>
    id === span.replica ? span.node : (known.get(id ?? -1) ?? `Acceptor ${id}`)
  const total = Math.max(span.durationMicros, events.at(-1)?.at ?? 0, 1)
  const context = { leader: span.replica, nameOf, duration: durationFormat(total) }
  let acceptances = 0
  const steps = events.flatMap((event): readonly (Step | null)[] => {
    if (event.name !== EVENT.accepted) return [stepOf(event, span, nameOf)]
    acceptances += 1
    const makesQuorum = event.attributes[ATTR.isQuorum] === true || acceptances === quorum
    return acceptedSteps(event, proposedAt, { ...context, makesQuorum, acceptances })
  })
  const sorted = steps.filter(step => step !== null).sort((one, other) => one.at - other.at)
  const members = numberOf(span.attributes[ATTR.members]) ?? 0
  const named = sorted.flatMap(({ acceptor }) => (acceptor === null ? [] : [acceptor]))
  const all = new Set(named)
  // Replica ids have gaps after a replacement, so the silent acceptors cannot be found by counting.
  for (const id of known.keys()) if (all.size < members) all.add(id)
  return {
    leader: span.replica,
    leaderName: span.node,
    names: Object.fromEntries([...all].map(id => [id, nameOf(id)])),
    acceptors: [...all].sort((one, other) => one - other),
    steps: sorted,
    total,
    isThin,
  }
}

/** What the leader proposed. Only a batch of its own has a count of commands. */
export function proposalText({ attributes }: ArchivedSpan): string {
  const commands = numberOf(attributes[ATTR.commands]) ?? 0
  if (commands > 0) return plural(commands, 'command')
  if (attributes[ATTR.origin] === 'noop') return 'a no-op'
  return attributes[ATTR.origin] === 'inherited'
    ? 'a value inherited from an earlier leader'
    : "a record of the group's own, such as its members"
}

function relativeTo(start: number) {
  return ({ name, atMicros, attributes }: ArchivedSpan['events'][number]): TimedEvent => {
    return { name, at: atMicros - start, attributes }
  }
}

/** Rebuilds the main events from the summary attributes of a span stored without events. */
function eventsFromSummary({ attributes }: ArchivedSpan): readonly TimedEvent[] {
  const found: TimedEvent[] = []
  const single = (name: string, key: string): void => {
    const at = numberOf(attributes[key])
    if (at !== null) found.push({ name, at, attributes: {} })
  }
  single(EVENT.proposed, ATTR.proposedAfter)
  const text = attributes[ATTR.acceptors]
  for (const part of typeof text === 'string' ? text.split(',') : []) {
    const match = /^(\d+):(\d+)\/(\d+)\/(\d+)(?:\/(\d+))?$/.exec(part)
    if (match === null) continue
    const [acceptor, at = 0, durable = 0, answered = 0, asked = 0] = match
      .slice(1)
      .map(number => Number(number ?? 0))
    const of = {
      [ATTR.acceptor]: acceptor ?? 0,
      [ATTR.durable]: durable,
      [ATTR.answered]: answered,
      [ATTR.asked]: asked,
    }
    found.push({ name: EVENT.accepted, at, attributes: of })
  }
  single(EVENT.decided, ATTR.decidedAfter)
  single(EVENT.applied, ATTR.appliedAfter)
  return found
}

const TEXTS: Readonly<Record<string, readonly [StepKind, string]>> = {
  queued: ['queued', 'The first command of the batch arrived and waited for the next slot'],
  prepare: ['prepare', 'The leader sent prepare to all acceptors (phase 1)'],
  promise: ['promise', 'promised to reject lower ballots and reported what it had accepted'],
  proposed: ['proposed', 'The leader sent the accept request (phase 2)'],
  resent: ['resent', 'The leader resent the accept request: the response was late'],
  refused: ['refused', 'rejected the request: it had promised a higher ballot'],
  abandoned: ['abandoned', 'The leader lost leadership; the next leader decides this slot'],
  decided: ['decided', 'A quorum has accepted: the value is decided'],
  applied: ['applied', 'The leader applied the batch and responded to the clients'],
}

/** Converts an event to a step; null for an unknown event, such as one from another release. */
function stepOf(
  { name, at, attributes }: TimedEvent,
  span: ArchivedSpan,
  nameOf: (id: number) => string,
): Step | null {
  const known = Object.hasOwn(TEXTS, name) ? TEXTS[name] : undefined
  if (known === undefined) return null
  const [kind, words] = known
  const acceptor = numberOf(attributes[ATTR.acceptor])
  const isByAcceptor = kind === 'promise' || kind === 'refused'
  const text = isByAcceptor && acceptor !== null ? `${nameOf(acceptor)} ${words}` : words
  const batch = kind === 'proposed' ? `, with ${proposalText(span)}` : ''
  return { kind, at, acceptor, isEstimate: false, text: text + batch }
}

/** One acceptor's steps: receipt, sync to disk, response, and its arrival at the leader. */
function acceptedSteps(
  { at, attributes }: TimedEvent,
  proposedAt: number,
  context: {
    readonly leader: number | null
    readonly nameOf: (id: number | null) => string
    readonly duration: DurationFormat
    readonly makesQuorum: boolean
    readonly acceptances: number
  },
): readonly Step[] {
  const acceptor = numberOf(attributes[ATTR.acceptor])
  const durable = numberOf(attributes[ATTR.durable]) ?? 0
  const answered = Math.max(durable, numberOf(attributes[ATTR.answered]) ?? durable)
  const isOwn = acceptor !== null && acceptor === context.leader
  const asked = numberOf(attributes[ATTR.asked]) ?? 0
  const oneWay = isOwn ? 0 : Math.max(0, (at - proposedAt - asked - answered) / 2)
  const receipt = proposedAt + asked + oneWay
  const later = asked > 0 ? `, sent ${context.duration(asked)} after the proposal` : ''
  const subject = context.nameOf(acceptor)
  const step = (kind: StepKind, [from, to]: readonly [number, number], text: string): Step => {
    const isEstimate = !isOwn && kind !== 'quorum' && kind !== 'accepted'
    const times = { since: Math.round(Math.min(at, from)), at: Math.round(Math.min(at, to)) }
    return { kind, ...times, acceptor, isEstimate, text: `${subject} ${text}` }
  }
  const count = context.makesQuorum
    ? `: quorum reached with ${plural(context.acceptances, 'acceptor')}`
    : ''
  return [
    step('received', [proposedAt + asked, receipt], `received the accept request${later}`),
    step(
      'durable',
      [receipt, receipt + durable],
      `synced it to disk in ${context.duration(durable)}`,
    ),
    step('answered', [receipt + durable, receipt + answered], 'sent its response'),
    step(
      context.makesQuorum ? 'quorum' : 'accepted',
      [receipt + answered, at],
      `acknowledged${count}`,
    ),
  ].filter(({ kind }) => !isOwn || (kind !== 'received' && kind !== 'answered'))
}

function numberOf(value: unknown): number | null {
  return typeof value === 'number' && Number.isFinite(value) ? value : null
}

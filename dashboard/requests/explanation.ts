// Says in one sentence where a request's time went. It splits the request's span by the client's
// retries, the node's attempts and the phases of the deciding instance, and names the largest part.

import { causeText } from '../../ops/cluster-state/client-text.ts'
import { classOf, isEnding } from '../../ops/cluster-state/clients.ts'
import { awaitedText } from '../../ops/cluster-state/trace-text.ts'
import type { ArchivedSpan, Attributes } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, EVENT, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import type { Phase } from '../model/phases.ts'
import { theGroup } from '../recorder/states.ts'
import { type Cause, fact, itWaited, itWas, ofNode } from './cause.ts'
import { instanceFrom } from './request-tree.ts'

/** The inputs for explaining one request. */
export type Evidence = {
  readonly request: ArchivedSpan
  /** The deciding instance and the spans of the transaction, as far as the archive has them. */
  readonly related: readonly ArchivedSpan[]
  /** Whether the recorder saw the group elect a leader at that time. */
  readonly hadElection: boolean
  readonly nameOf: (gid: number, replica: number) => string
}

/**
 * A share of the request's time, with its cause. `isVague` marks a cause that says where the time
 * went, but not why. `at` is the start of a rejected attempt, in µs since 1970.
 */
type Part = {
  readonly micros: number
  readonly cause: Cause
  readonly isVague?: boolean
  readonly at?: number
}

type Wording = (group: string) => Cause

const ofShard = (clause: string, title: string): Cause => ({ ...fact(clause), title })
const WORDINGS: readonly (readonly [readonly string[], Wording])[] = [
  [['notLeader', 'no-leader'], group => fact(`${group} had no leader`)],
  [['unknown'], group => fact(`the leader of ${group} changed`)],
  [['unreachable'], group => fact(`${group} could not be reached`)],
  [['timeout'], group => fact(`${group} did not finish it in time`)],
  [['wrongGroup', 'wrong-group'], () => itWas('redirected between nodes')],
  [['shardMoving', 'shard-moving'], () => ofShard('its shard was moving', 'The shard was moving')],
  [
    ['shardLost', 'shard-lost'],
    () => ofShard('the data of its shard was lost', 'The data of the shard was lost'),
  ],
  [
    ['noGroup', 'no-group'],
    () => ofShard('no group served its shard', 'No group served the shard'),
  ],
  [['keyHeld', 'key-locked'], () => fact('a transaction had locked a key')],
  [['givenUp', 'given-up'], () => fact(`it ${NOT_LOCKED}`, NOT_LOCKED)],
  [['overloaded', 'too-many-requests'], group => fact(`${group} had too many requests waiting`)],
  [['diskFull', 'disk-full'], group => fact(`the disks of ${group} were full`)],
  [['olderRules', 'not-ready'], group => fact(`${group} was not ready`)],
  [['restoring'], () => fact('a backup was being restored')],
]
const NOT_LOCKED = 'could not lock all its keys in time'

/** Keyed by the reply types between nodes and by the API's error codes. */
const CAUSES = new Map(
  WORDINGS.flatMap(([outcomes, wording]) => outcomes.map(outcome => [outcome, wording] as const)),
)

/** The statuses of requests that were rejected before they reached a group. */
const REJECTIONS: ReadonlySet<number | null> = new Set([400, 403, 413, 415])

/** A call that fails faster than this hit a closed port rather than an unresponsive process. */
const SILENCE_MICROS = 200_000

/** The largest share of the request's time. */
export function mainCause(evidence: Evidence): Part {
  const { request } = evidence
  const total = request.durationMicros
  const parts = summed([
    ...waitParts(evidence),
    ...clientParts(evidence),
    ...nodeParts(evidence),
    ...relatedParts(evidence),
  ])
  // Discount vague parts: related spans cover the same time and name a cause.
  const weight = ({ micros, isVague }: Part): number => (isVague ? 0.4 : 1) * micros
  const [largest] = parts.sort((one, other) => weight(other) - weight(one))
  return {
    cause: largest?.cause ?? fact('unknown'),
    micros: Math.min(total, largest?.micros ?? total),
  }
}

/** Returns a sentence such as "7.0 of 8.4 s: group 1 had no leader". */
export function explain(evidence: Evidence): string {
  const { cause, micros: part } = mainCause(evidence)
  const whole = evidence.request.durationMicros
  const share =
    whole < 1e6
      ? `${Math.ceil(part / 1e3)} of ${Math.ceil(whole / 1e3)} ms`
      : `${(part / 1e6).toFixed(1)} of ${(whole / 1e6).toFixed(1)} s`
  return `${share}: ${cause.clause}`
}

/** The request's time in order. Consecutive attempts that failed for one cause are one phase. */
export function requestPhases(evidence: Evidence): readonly Phase[] {
  const { startMicros, durationMicros } = evidence.request
  const retries = clientParts(evidence).map(part => ({
    ...part,
    cause: fact(`the client retried: ${part.cause.clause}`),
  }))
  const parts = [...waitParts(evidence), ...retries, ...nodeParts(evidence)]
  const phases: Phase[] = []
  for (const [index, { at, micros, cause }] of parts.entries()) {
    const [previous, isLast] = [phases.at(-1), index === parts.length - 1]
    const from = at === undefined || isLast ? (previous?.to ?? 0) : at - startMicros
    const to = isLast ? durationMicros : Math.min(durationMicros, from + micros)
    const { label } = cause
    const tone = isLast && failureOf(evidence.request) === null ? 'work' : 'blocked'
    if (previous?.label === label) phases[phases.length - 1] = { ...previous, to }
    else if (to > from) phases.push({ label, tone, from, to })
  }
  return phases
}

/**
 * The group that served the request, or should have. During a move it may differ from the
 * configured owner.
 */
export function groupOf(request: ArchivedSpan): number | null {
  const last = attemptsOf(request).at(-1)
  if (last !== undefined && !CAUSES.has(last.outcome)) return last.gid
  const { attributes } = request
  return (
    numberIn(attributes, ATTR.decidedGroup) ??
    numberIn(attributes, ATTR.targetGroup) ??
    last?.gid ??
    (request.gid === 0 ? 0 : null)
  )
}

/** Why the last attempt that a node saw was not served; null if it was. */
export function failureOf({ attributes, status }: ArchivedSpan): string | null {
  const outcome = String(attributes[ATTR.reason] ?? attributes[ATTR.outcome] ?? 'error')
  // A follower has redirected a client's first attempt, which shows no lack of a leader.
  if (outcome === 'notLeader' && status !== 'error') return 'wrongGroup'
  return status === 'error' || CAUSES.has(outcome) ? outcome : null
}

export function numberIn(attributes: Attributes, name: string): number | null {
  const value = attributes[name]
  return typeof value === 'number' ? value : null
}

function partFor(micros: number, outcome: string, gid: number | null): Part {
  const known = CAUSES.get(outcome)?.(gid === null ? 'a group' : theGroup(gid))
  return {
    micros,
    cause: known ?? refusal(outcome),
    isVague: outcome === 'timeout',
  }
}

function refusal(code: string): Cause {
  if (!isEnding(code)) return itWas(`refused with ${code}`)
  const kind = classOf(code)
  const why = causeText(code)
  if (kind === 'refused' || kind === 'rejected') return itWas(`${kind}: ${why}`)
  return fact(`it failed: ${why}`, `failed: ${why}`)
}

function waitParts({ request, related }: Evidence): readonly Part[] {
  const micros = numberIn(request.attributes, ATTR.waited)
  return micros === null ? [] : [{ micros, cause: itWaited(awaitedText(request, related)) }]
}

function clientParts({ request, hadElection }: Evidence): readonly Part[] {
  const micros = numberIn(request.attributes, ATTR.retried)
  if (micros === null) return []
  const reported = String(request.attributes[ATTR.retryCause])
  const isLeaderless = hadElection && ['unreachable', 'wrong-group', 'timeout'].includes(reported)
  const part = partFor(micros, isLeaderless ? 'no-leader' : reported, groupOf(request))
  // A slow disk can cause both a timeout and an election, and is then the better explanation.
  return [{ ...part, isVague: reported === 'timeout' }]
}

type Attempt = {
  readonly at: number
  readonly micros: number
  readonly gid: number
  readonly replica: number
  readonly outcome: string
}

function attemptsOf({ events }: ArchivedSpan): readonly Attempt[] {
  return events
    .filter(({ name }) => name === EVENT.attempt)
    .map(({ atMicros, attributes }) => ({
      at: atMicros,
      micros: numberIn(attributes, ATTR.took) ?? 0,
      gid: numberIn(attributes, ATTR.peerGroup) ?? 0,
      replica: numberIn(attributes, ATTR.peer) ?? 0,
      outcome: String(attributes[ATTR.outcome]),
    }))
}

/**
 * Splits the request's time at the node by attempt. A rejected attempt is charged until the next
 * one starts, and the remaining time goes to the request's final outcome.
 */
function nodeParts({ request, nameOf, hadElection }: Evidence): readonly Part[] {
  const attempts = attemptsOf(request)
  const parts: Part[] = []
  for (const [index, { at, micros: took, gid, replica, outcome }] of attempts.entries()) {
    if (!CAUSES.has(outcome)) continue
    const micros = (attempts[index + 1]?.at ?? at + took) - at
    const before = parts.at(-1)
    const hasFollowers = attempts.some(one => one.gid === gid && one.outcome === 'notLeader')
    if (outcome === 'wrongGroup' && before !== undefined) parts.push({ ...before, micros, at })
    else if (
      outcome === 'notLeader' &&
      !lacksLeader(attempts, gid) &&
      !(hadElection && micros >= SILENCE_MICROS) &&
      failureOf(request) !== 'notLeader'
    )
      parts.push({ ...partFor(micros, 'wrongGroup', gid), at })
    else if (outcome !== 'unreachable') parts.push({ ...partFor(micros, outcome, gid), at })
    else {
      const silence = took < SILENCE_MICROS ? 0 : took
      const cause = ofNode(`${nameOf(gid, replica)} did not respond`)
      if (silence > 0) parts.push({ micros: silence, cause, isVague: true, at })
      const pause = partFor(micros - silence, hasFollowers ? 'notLeader' : outcome, gid)
      parts.push({ ...pause, at: at + silence })
    }
  }
  const retried = numberIn(request.attributes, ATTR.retried) ?? 0
  const busy = request.durationMicros - retried - (numberIn(request.attributes, ATTR.waited) ?? 0)
  const micros = parts.reduce((rest, part) => rest - part.micros, busy)
  const [failure, gid, last] = [failureOf(request), groupOf(request), parts.at(-1)]
  if (failure === null)
    return [...parts, { micros, cause: executionCause(request, gid), isVague: true }]
  const wasPausing = last !== undefined && ['wrongGroup', 'notLeader'].includes(failure)
  return [...parts, wasPausing ? { ...last, micros } : partFor(micros, failure, gid)]
}

/**
 * Whether the attempts show a group without a leader. A single `notLeader` does not: every request
 * that reaches a follower gets one, and goes on to the leader.
 */
function lacksLeader(attempts: readonly Attempt[], gid: number): boolean {
  const misses = ['notLeader', 'unreachable', 'unknown']
  return attempts.filter(one => one.gid === gid && misses.includes(one.outcome)).length > 1
}

function executionCause({ attributes }: ArchivedSpan, gid: number | null): Cause {
  const outcome = String(attributes[ATTR.outcome])
  if (outcome === 'aborted') return itWaited('until it was aborted')
  if (REJECTIONS.has(numberIn(attributes, 'http.response.status_code'))) return refusal(outcome)
  if (attributes[ATTR.op] === 'watch') return fact('it opened the stream', 'opened the stream')
  if (gid === null) return itWaited('for the groups to respond')
  if (attributes[ATTR.readPath] === 'quorum')
    return itWaited(`for ${theGroup(gid)} to confirm its leader, or for a lock`)
  if (attributes[ATTR.op] === 'atomic')
    return itWaited(`for ${theGroup(gid)} to coordinate the transaction`)
  return itWaited(`for the leader of ${theGroup(gid)}`)
}

function relatedParts(evidence: Evidence): readonly Part[] {
  const { request, related } = evidence
  const waits = related
    .filter(({ name, attributes }) => name === SPAN.atomic && attributes[ATTR.side] === 'waiter')
    .map(({ durationMicros, attributes }) => ({
      micros: durationMicros,
      cause: fact(`another transaction had locked a key in shard ${attributes[ATTR.shard]}`),
    }))
  const instance = related.findLast(({ name }) => name === SPAN.instance)
  if (instance === undefined || failureOf(request) !== null) return waits
  return [...waits, ...instanceParts(instanceFrom(instance, request.startMicros), evidence)]
}

function instanceParts(instance: ArchivedSpan, { nameOf }: Evidence): readonly Part[] {
  const { startMicros, events, node } = instance
  const gid = instance.gid ?? 0
  const timeOf = (wanted: string, thinned: string): number | null => {
    const event = events.find(({ name }) => name === wanted)
    return event === undefined
      ? numberIn(instance.attributes, thinned)
      : event.atMicros - startMicros
  }
  const proposed = timeOf(EVENT.proposed, ATTR.proposedAfter) ?? 0
  const decided = timeOf(EVENT.decided, ATTR.decidedAfter) ?? instance.durationMicros
  const applied = timeOf(EVENT.applied, ATTR.appliedAfter) ?? decided
  const vote = events.find(({ attributes }) => attributes[ATTR.isQuorum] === true)?.attributes ?? {}
  const acceptor = numberIn(vote, ATTR.acceptor)
  const voter = acceptor === null ? 'a follower' : nameOf(gid, acceptor)
  const sync = numberIn(vote, ATTR.durable) ?? 0
  return [
    { micros: proposed, cause: itWas(`queued behind earlier writes at ${node}`) },
    {
      micros: sync,
      cause: ofNode(
        `${voter} was syncing it to disk`,
        `${acceptor === null ? 'A follower' : voter} was syncing to disk`,
      ),
    },
    {
      micros: decided - proposed - sync,
      cause: fact(`${theGroup(gid)} waited for a quorum, which ${voter} completed`),
    },
    { micros: applied - decided, cause: itWas(`decided, and waited to be applied at ${node}`) },
  ]
}

function summed(parts: readonly Part[]): Part[] {
  const byCause = new Map<string, Part>()
  for (const part of parts) {
    byCause.set(part.cause.clause, {
      ...part,
      micros: part.micros + (byCause.get(part.cause.clause)?.micros ?? 0),
    })
  }
  return [...byCause.values()]
}

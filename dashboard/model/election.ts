// Finds an election in the archive, and reconstructs its timeline from the candidate's span. That
// has only the times at which prepares left and promises arrived, so the turn is put halfway.

import type { ArchiveClient } from '../../ops/archive/client.ts'
import { plural } from '../../ops/cluster-state/format.ts'
import type { ReplicaNames } from '../../ops/cluster-state/replica-names.ts'
import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, EVENT, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { queryArchive } from './archive-result.ts'
import type { Phase } from './phases.ts'
import type { Replay, Step } from './replay.ts'

/** The address of an election's replay. Its trace alone does not identify it: see `electionIn`. */
export function electionLink({
  traceId,
  spanId,
}: Pick<ArchivedSpan, 'traceId' | 'spanId'>): string {
  return `/elections/${encodeURIComponent(traceId)}?span=${encodeURIComponent(spanId)}`
}

/**
 * The election with `spanId`, or else the one that was won. A candidate may lose with a ballot
 * before it wins with it, and all those attempts share a trace.
 */
export function electionIn(
  spans: readonly ArchivedSpan[],
  spanId: string | null = null,
): ArchivedSpan | undefined {
  const elections = spans.filter(({ name }) => name === SPAN.election)
  if (spanId !== null) return elections.find(span => span.spanId === spanId)
  return elections.find(isWon) ?? elections.at(-1)
}

export function isWon({ attributes }: ArchivedSpan): boolean {
  return attributes[ATTR.outcome] === 'won'
}

/** The trace id of the group's latest election, if it was won with a later round than `ballot`. */
export async function electionAfter(
  archive: ArchiveClient,
  gid: number,
  ballot: string,
): Promise<string | null> {
  const query = { name: SPAN.election, gid, outcome: 'won', limit: 1 }
  const [line] = (await queryArchive(archive, client => client.spans(query))).value?.spans ?? []
  if (line === undefined) return null
  const trace = await queryArchive(archive, client => client.trace(line.traceId))
  const won = electionIn(trace.value?.spans ?? [])?.attributes[ATTR.ballot]
  const roundOf = (text: unknown): number => Number.parseInt(String(text), 10)
  return roundOf(won) > roundOf(ballot) ? line.traceId : null
}

export function electionReplay(span: ArchivedSpan, namesOf: ReplicaNames): Replay {
  const known = namesOf(span.gid ?? 0, span.startMicros)
  const nameOf = (id: number): string =>
    id === span.replica ? span.node : (known.get(id) ?? `Acceptor ${id}`)
  const steps = span.events
    .flatMap(event => stepsOf(event, span, nameOf))
    .sort((one, other) => one.at - other.at)
  const all = new Set([...known.keys(), ...steps.flatMap(({ acceptor }) => acceptor ?? [])])
  return {
    leader: span.replica,
    leaderName: span.node,
    names: Object.fromEntries([...all].map(id => [id, nameOf(id)])),
    acceptors: [...all].sort((one, other) => one - other),
    steps,
    total: Math.max(span.durationMicros, 1),
    isThin: span.events.length === 0,
  }
}

/** The candidate's phases. */
export function electionPhases({ steps, total }: Replay): readonly Phase[] {
  const prepared = steps.find(({ kind }) => kind === 'prepare')?.at ?? total
  const phases: Phase[] = [
    { label: 'preparing its ballot', tone: 'wait', from: 0, to: prepared },
    { label: 'waiting for promises', tone: 'work', from: prepared, to: total },
  ]
  return phases.filter(({ from, to }) => to > from)
}

type Event = ArchivedSpan['events'][number]

function stepsOf(event: Event, span: ArchivedSpan, nameOf: (id: number) => string): Step[] {
  const at = event.atMicros - span.startMicros
  const own = (kind: Step['kind'], text: string): Step[] => [
    { kind, at, acceptor: null, isEstimate: false, text: `${span.node} ${text}` },
  ]
  const ballot = span.attributes[ATTR.ballot] ?? '?'
  switch (event.name) {
    case EVENT.suspected:
      return own('queued', 'no longer heard from the leader')
    case EVENT.prepare:
      return own('prepare', `asked all acceptors to promise ballot ${ballot} (phase 1)`)
    case EVENT.promise:
      return promiseSteps(event, span, nameOf)
    case EVENT.won:
      return own('elected', 'has the promises of a majority, and leads the group')
    case EVENT.lost:
      return own('abandoned', 'gave up this election')
    default:
      return []
  }
}

function promiseSteps(event: Event, span: ArchivedSpan, nameOf: (id: number) => string): Step[] {
  const { events, startMicros } = span
  const acceptor = Number(event.attributes[ATTR.acceptor])
  const at = event.atMicros - startMicros
  const prepared = events.find(({ name }) => name === EVENT.prepare) ?? event
  const since = Math.min(at, prepared.atMicros - startMicros)
  const turn = Math.round((since + at) / 2)
  const entries = Number(event.attributes[ATTR.entries] ?? 0)
  const reported = entries > 0 ? `, and reported ${plural(entries, 'accepted value')}` : ''
  const isQuorum = isWon(span) && event === events.findLast(({ name }) => name === EVENT.promise)
  const name = nameOf(acceptor)
  const promise: Step = {
    kind: isQuorum ? 'quorum' : 'promise',
    since: turn,
    at,
    acceptor,
    isEstimate: false,
    text: `${name} promised to reject lower ballots${reported}${isQuorum ? ': quorum reached' : ''}`,
  }
  if (acceptor === span.replica) return [promise]
  const text = `${name} received the request`
  return [{ kind: 'received', since, at: turn, acceptor, isEstimate: true, text }, promise]
}

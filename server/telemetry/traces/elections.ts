// The spans of elections, leaderships and membership changes. An election's trace id is computed
// from its ballot, so each candidate has its own trace, which also holds the leadership that
// follows.

import { type Ballot, formatBallot } from '../../paxos/ballot.ts'
import type { PaxosEvent, PromiseTiming } from '../../paxos/event.ts'
import type { Member } from '../../paxos/message.ts'
import { ATTR, EVENT, electionTraceId, membersTraceId, SPAN, spanIdOf } from '../otlp/span-model.ts'
import { type AttributeValue, made, type SpanEvent } from './span.ts'
import type { SpanContext } from './span-context.ts'

type Of<T extends PaxosEvent['type']> = Extract<PaxosEvent, { type: T }>
type Ended = Of<'electionWon'> | Of<'electionLost'>

/**
 * The least time between spans for unanswered elections. A partitioned replica retries for ever.
 */
const TIMEOUTS_SPAN_MICROS = 10_000_000

export class Elections {
  private readonly context: SpanContext
  private suspected: { readonly at: number; readonly leader: Ballot } | null = null
  private timeouts = 0
  private timeoutsTracedAt = Number.NEGATIVE_INFINITY
  private leadingSince = 0

  constructor(context: SpanContext) {
    this.context = context
  }

  onSuspected({ leader }: Of<'suspected'>): void {
    this.suspected = { at: this.context.now, leader }
  }

  onLeaderChanged({ leader, ballot }: Of<'leaderChanged'>): void {
    const { context } = this
    context.leader = ballot
    if (leader !== context.replica) {
      this.suspected = null
      return
    }
    context.leading = ballot
    this.leadingSince = context.now
  }

  onWon(event: Of<'electionWon'>): void {
    const { inherited, noops } = event
    const counts = { [ATTR.inherited]: inherited, [ATTR.noops]: noops }
    this.emit(event, EVENT.won, { [ATTR.outcome]: 'won', ...counts })
    this.suspected = null
  }

  onLost(event: Of<'electionLost'>): void {
    const { context } = this
    const { reason, preparedAt } = event
    // The election timed out before any prepare was sent, while the candidate was still asking
    // peers for support.
    const isUnanswered = preparedAt === 0 && reason === 'timeout'
    if (isUnanswered) {
      this.timeouts += 1
      if (context.now - this.timeoutsTracedAt < TIMEOUTS_SPAN_MICROS) return
      this.timeoutsTracedAt = context.now
    }
    const attempts = isUnanswered ? { [ATTR.attempts]: this.timeouts } : {}
    if (isUnanswered) this.timeouts = 0
    this.emit(event, EVENT.lost, { [ATTR.outcome]: reason, ...attempts })
  }

  onSteppedDown({ ballot, reason }: Of<'steppedDown'>): void {
    const { context } = this
    context.leading = null
    const { time } = context
    const name = formatBallot(ballot)
    const traceId = electionTraceId(context.log, name)
    context.spans(
      made({
        name: SPAN.leadership,
        kind: 'internal',
        traceId,
        spanId: spanIdOf(`leadership/${traceId}/${context.author}`),
        parentSpanId: this.spanId(traceId),
        start: time.of(this.leadingSince),
        end: time.of(context.now),
        status: ['ballot', 'handedOver', 'members'].includes(reason) ? 'ok' : 'error',
        attributes: { [ATTR.ballot]: name, [ATTR.outcome]: reason },
        events: [],
        links: [],
      }),
    )
  }

  /** Writes the span of a membership change. Every replica sees it; only its proposer writes it. */
  onMembers({ slot, formation, before, proposedAt }: Of<'membersChanged'>): void {
    const { context } = this
    if (proposedAt === null) return
    const traceId = membersTraceId(context.log, formation.number ?? 0)
    context.spans(
      made({
        name: SPAN.members,
        kind: 'internal',
        traceId,
        spanId: spanIdOf(traceId),
        parentSpanId: null,
        start: context.time.of(proposedAt),
        end: context.time.of(context.now),
        status: 'ok',
        attributes: {
          [ATTR.slot]: slot,
          [ATTR.voters]: idsOf(formation.members),
          [ATTR.votersBefore]: idsOf(before),
          [ATTR.outcome]: 'ok',
        },
        events: [],
        links: [],
      }),
    )
  }

  /** The span id of the won election, which is the parent of the leadership. */
  private spanId(traceId: string): string {
    return spanIdOf(`election/${traceId}/${this.context.author}`)
  }

  /**
   * The span id of a lost election. It includes the start time, because a loser may retry with the
   * same ballot, and the archive would drop a second span with the same id.
   */
  private lostSpanId(traceId: string, startedAt: number): string {
    return spanIdOf(`election/${traceId}/${this.context.author}/${startedAt}`)
  }

  private emit(event: Ended, end: string, outcome: Record<string, AttributeValue>): void {
    const { context, suspected } = this
    const { time, now } = context
    const ballot = formatBallot(event.ballot)
    const traceId = electionTraceId(context.log, ballot)
    const attributes: Record<string, AttributeValue> = { [ATTR.ballot]: ballot, ...outcome }
    attributes[ATTR.promises] = event.promises.length
    if (suspected !== null) attributes[ATTR.leaderBefore] = formatBallot(suspected.leader)
    const begun = suspected?.at ?? event.startedAt
    context.spans(
      made({
        name: SPAN.election,
        kind: 'internal',
        traceId,
        spanId:
          end === EVENT.won ? this.spanId(traceId) : this.lostSpanId(traceId, event.startedAt),
        parentSpanId: null,
        start: time.of(Math.min(begun, event.startedAt)),
        end: time.of(now),
        status: end === EVENT.won ? 'ok' : 'unset',
        attributes,
        events: [...this.steps(event), { name: end, at: time.of(now), attributes: {} }],
        links: [],
      }),
    )
  }

  private steps({ preparedAt, promises }: Ended): SpanEvent[] {
    const { time } = this.context
    const { suspected } = this
    const events: SpanEvent[] = []
    const add = (name: string, at: number, attributes = {}): void => {
      events.push({ name, at: time.of(at), attributes })
    }
    if (suspected !== null) add(EVENT.suspected, suspected.at)
    if (preparedAt !== 0) add(EVENT.prepare, preparedAt)
    for (const promise of promises) add(EVENT.promise, promise.at, ofPromise(promise))
    return events
  }
}

function idsOf(members: readonly Member[]): string {
  return members.map(({ replica }) => replica).join(', ')
}

function ofPromise({ replica, accepted }: PromiseTiming): Record<string, AttributeValue> {
  return { [ATTR.acceptor]: replica, [ATTR.entries]: accepted }
}

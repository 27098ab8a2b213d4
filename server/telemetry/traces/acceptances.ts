// An acceptor's own spans. They are written for rejected or slow accepts, and for all accepts while
// an operator has turned on deep tracing. Otherwise the acceptor's timings travel in its responses,
// and appear in the leader's span.

import { type Ballot, formatBallot } from '../../paxos/ballot.ts'
import type { PaxosEvent } from '../../paxos/event.ts'
import { ATTR, EVENT, instanceIds, SPAN, spanIdOf } from '../otlp/span-model.ts'
import { type Attributes, made, type SpanEvent } from './span.ts'
import type { SpanContext } from './span-context.ts'

type Of<T extends PaxosEvent['type']> = Extract<PaxosEvent, { type: T }>

/** The time from receipt to response that counts as slow. A healthy disk takes a few ms. */
const SLOW_MICROS = 50_000

export class Acceptances {
  /** Until this time in monotonic µs, every response gets a span. */
  deepUntil = Number.NEGATIVE_INFINITY
  private readonly context: SpanContext

  constructor(context: SpanContext) {
    this.context = context
  }

  onAnswered(event: Of<'acceptAnswered'>): void {
    const { slot, ballot, receivedAt, durableMicros, answeredMicros } = event
    if (answeredMicros < SLOW_MICROS && this.context.now >= this.deepUntil) return
    const { time } = this.context
    const attributes = { [ATTR.durable]: durableMicros, [ATTR.answered]: answeredMicros }
    const events = [{ name: EVENT.accepted, at: time.of(receivedAt + answeredMicros), attributes }]
    const outcome = { [ATTR.outcome]: 'ok', ...attributes }
    this.emit({ slot, ballot, start: time.of(receivedAt), events, outcome })
  }

  onRefused({ phase, slot, ballot, promised, reason }: Of<'refused'>): void {
    if (phase !== 'accept') return
    const at = this.context.time.of(this.context.now)
    const outcome = { [ATTR.outcome]: reason, [ATTR.promised]: formatBallot(promised) }
    this.emit({
      slot,
      ballot,
      start: at,
      events: [{ name: EVENT.refused, at, attributes: {} }],
      outcome,
    })
  }

  /**
   * Writes a span. `acceptor` is set when a leader writes it for another replica's late response.
   */
  emit(fields: {
    readonly slot: number
    readonly acceptor?: number
    readonly ballot: Ballot
    readonly start: number
    readonly events: readonly SpanEvent[]
    readonly outcome: Attributes
  }): void {
    const { context } = this
    const { slot, start, events, acceptor = context.replica } = fields
    const ballot = formatBallot(fields.ballot)
    const { traceId, spanId: parentSpanId } = instanceIds(context.log, slot, ballot)
    const own = { [ATTR.slot]: slot, [ATTR.ballot]: ballot, [ATTR.acceptor]: acceptor }
    context.spans(
      made({
        name: SPAN.accept,
        kind: 'server',
        traceId,
        spanId: spanIdOf(`accept/${traceId}/${ballot}/${context.author}/${acceptor}/${start}`),
        parentSpanId,
        start,
        end: events.at(-1)?.at ?? start,
        status: fields.outcome[ATTR.outcome] === 'ok' ? 'ok' : 'unset',
        attributes: { ...own, ...fields.outcome },
        events,
        links: [],
      }),
    )
  }
}

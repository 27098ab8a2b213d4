// The spans of a transaction across groups, which all compute one trace id from its request id. The
// coordinator's span (side `home`) lasts from the request to the decision. Each participant's span
// lasts while it holds its locks.

import type { ShardkvEvent } from '../../shardkv/event.ts'
import { ATTR, atomicIds, EVENT, SPAN, spanIdOf } from '../otlp/span-model.ts'
import { HeldSpans } from './held-spans.ts'
import type { Instances } from './instances.ts'
import type { Span, SpanEvent } from './span.ts'
import type { SpanContext } from './span-context.ts'

type Of<T extends ShardkvEvent['type']> = Extract<ShardkvEvent, { type: T }>
type Step = Of<'atomicHeld' | 'atomicDecided' | 'atomicFinished'>
/** One event of a transaction's span. `at` is in µs since 1970. */
type Moment = { readonly name: string; readonly at: number; readonly slot: number }

/** Bounds the open transactions, including those whose end was never seen. */
const OPEN_MAX = 4_096

export class TransactionSpans {
  private readonly context: SpanContext
  private readonly instances: Instances
  /** A separate buffer, so that many transactions cannot crowd out the spans of configurations. */
  private readonly spans: HeldSpans
  /** Request id → when the coordinator's leader began the transaction, in µs since 1970. */
  private readonly begun = new Map<string, number>()
  /** Request id and shard → the moment at which that participant took its locks. */
  private readonly holding = new Map<string, Moment>()

  constructor(context: SpanContext, instances: Instances) {
    this.context = context
    this.instances = instances
    this.spans = new HeldSpans(context)
  }

  /** Writes the held spans, once this replica leads. */
  release(): void {
    this.spans.release()
  }

  onBegun({ client, number }: Of<'atomicBegun'>): void {
    keep(this.begun, `${client}/${number}`, this.context.time.of(this.context.now))
  }

  onHeld(event: Of<'atomicHeld'>): void {
    keep(this.holding, partOf(event), this.moment(EVENT.held, event))
  }

  /**
   * Writes a span for a transaction's wait for a lock, linked to the transaction that held the
   * lock. The span names the shard, never the key.
   */
  onWaited({ txn, holder, shard, since, until, isTimedOut }: Of<'lockWaited'>): void {
    if (txn === undefined) return
    const { context } = this
    const [start, end] = [context.time.of(since), context.time.of(until)]
    const span = (): Span => {
      const { traceId, spanId: parentSpanId } = atomicIds(context.cluster, txn)
      return {
        name: SPAN.atomic,
        kind: 'server',
        traceId,
        spanId: spanIdOf(`lock-wait/${traceId}/${shard}/${context.author}/${since}`),
        parentSpanId,
        start,
        end,
        status: 'ok',
        attributes: {
          [ATTR.shard]: shard,
          [ATTR.side]: 'waiter',
          [ATTR.outcome]: isTimedOut ? 'timeout' : 'released',
        },
        events: [],
        links: [atomicIds(context.cluster, holder)],
      }
    }
    this.spans.emit({ name: SPAN.atomic, isOrdinary: false, span })
  }

  onDecided(event: Of<'atomicDecided'>): void {
    const name = `${event.client}/${event.number}`
    const begunAt = this.begun.get(name)
    this.begun.delete(name)
    if (event.others === 0) return
    const decided = this.moment(EVENT.decided, event)
    this.emit(event, { start: begunAt ?? decided.at, moments: [decided], outcome: event.outcome })
  }

  onFinished(event: Of<'atomicFinished'>): void {
    const held = this.holding.get(partOf(event))
    this.holding.delete(partOf(event))
    const finished = this.moment(EVENT.finished, event)
    const moments = held === undefined ? [finished] : [held, finished]
    const outcome = event.isDone ? 'done' : 'undone'
    this.emit(event, { start: (held ?? finished).at, moments, outcome })
  }

  private moment(name: string, { slot, loggedMs }: Step): Moment {
    return { name, slot, at: this.context.timeOf(loggedMs) }
  }

  private emit(
    step: Step,
    of: { readonly start: number; readonly moments: readonly Moment[]; readonly outcome: string },
  ): void {
    if (this.context.isOld(step.loggedMs)) return
    const links = of.moments.flatMap(({ slot }) => this.instances.of(slot)?.ids ?? [])
    const span = (): Span => this.span(step, { ...of, links })
    this.spans.emit({ name: SPAN.atomic, isOrdinary: false, span })
  }

  private span(
    step: Step,
    of: {
      readonly start: number
      readonly moments: readonly Moment[]
      readonly outcome: string
      readonly links: Span['links']
    },
  ): Span {
    const { context } = this
    const { start, moments, outcome, links } = of
    const { type, shard, slot, isLeader } = step
    const { traceId, spanId: coordinatorId } = atomicIds(context.cluster, step)
    const isCoordinator = type === 'atomicDecided'
    return {
      name: SPAN.atomic,
      kind: isCoordinator ? 'client' : 'server',
      traceId,
      spanId: isCoordinator
        ? coordinatorId
        : spanIdOf(`atomic/${traceId}/${shard}/${context.author}`),
      parentSpanId: isCoordinator ? null : coordinatorId,
      start,
      end: Math.max(start, moments.at(-1)?.at ?? start),
      status: 'ok',
      attributes: {
        [ATTR.shard]: shard,
        [ATTR.side]: isCoordinator ? 'home' : 'other',
        [ATTR.slot]: slot,
        [ATTR.isLeader]: isLeader,
        [ATTR.outcome]: outcome,
      },
      events: moments.map(eventOf),
      links,
    }
  }
}

function eventOf({ name, at, slot }: Moment): SpanEvent {
  return { name, at, attributes: { [ATTR.slot]: slot } }
}

function partOf({ client, number, shard }: Step): string {
  return `${client}/${number} ${shard}`
}

function keep<Value>(map: Map<string, Value>, name: string, value: Value): void {
  map.set(name, value)
  const [oldest] = map.keys()
  if (map.size > OPEN_MAX && oldest !== undefined) map.delete(oldest)
}

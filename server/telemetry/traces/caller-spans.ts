// The spans that a leader writes into the traces of sampled callers. An instance serves many
// callers and has a trace of its own, so each caller gets a copy of its events. And only the leader
// knows which token held the lock that a caller has waited for.

import type { ByteString } from '../../base/bytes.ts'
import { type CallTrace, idsOf, parseCallers } from '../../client/trace/callers.ts'
import type { ShardkvRequest } from '../../shardkv/kv/operation.ts'
import type { ShardkvReply } from '../../shardkv/wire/reply.ts'
import { ATTR, SPAN } from '../otlp/span-model.ts'
import type { EventSpans } from './event-spans.ts'
import { made, randomSpanId, type Span } from './span.ts'
import type { SpanContext } from './span-context.ts'

/** The time from a request's arrival to its reply, in monotonic µs. */
type Interval = Pick<Span, 'start' | 'end'>

export class CallerSpans {
  private readonly context: SpanContext
  private readonly events: Pick<EventSpans, 'instances' | 'pausedUntil'>

  constructor(context: SpanContext, events: CallerSpans['events']) {
    this.context = context
    this.events = events
  }

  /**
   * Returns the listener for the reply to a write, or null while tracing is paused. `holderOf`
   * names the token that held the lock of a key during a wait.
   */
  observe(
    request: ShardkvRequest,
    callers: string,
    holderOf: (key: ByteString, waitedMs: number) => string | null,
  ): ((reply: ShardkvReply) => void) | null {
    const { clock, time } = this.context
    const arrivedAt = clock()
    if (arrivedAt < this.events.pausedUntil) return null
    // Read the holders first: the write may make the caller the holder.
    const calls = parseCallers(callers).map(caller => {
      const key = caller.waitedMs > 0 ? keyAt(request, caller.first) : null
      return { caller, holder: key === null ? null : holderOf(key, caller.waitedMs) }
    })
    return reply => {
      const interval = { start: arrivedAt, end: clock() }
      const replies = reply.type === 'each' ? reply.replies : [reply]
      // An instance may be recorded only at the end of this turn.
      setImmediate(() => {
        for (const { caller, holder } of calls) {
          const { first, count, waitedMs } = caller
          // The calls on a keyspace share one reply.
          const own = request.type === 'keyspace' ? replies : replies.slice(first, first + count)
          const slots = new Set(own.flatMap(newSlotOf))
          if (slots.size > 0 && waitedMs > 0) this.emitLockWait(caller, holder, time.of(arrivedAt))
          for (const slot of slots) this.emitWrite(caller, slot, interval)
        }
      })
    }
  }

  private emitLockWait(caller: CallTrace, holder: string | null, end: number): void {
    this.context.spans(
      made({
        ...below(caller),
        name: SPAN.lockWait,
        start: end - 1000 * caller.waitedMs,
        end,
        attributes: holder === null ? {} : { [ATTR.lockHolder]: holder },
        events: [],
        links: [],
      }),
    )
  }

  private emitWrite(caller: CallTrace, slot: number, interval: Interval): void {
    const record = this.events.instances.of(slot)
    if (record === null || record.abandoned !== null) return
    const common = below(caller)
    // Use the clock offset of the instance's events: the estimate may have changed since.
    const start = Math.round(interval.start + record.group.offset)
    const end = Math.round(interval.end + record.group.offset)
    const span = (): Span => ({
      ...common,
      name: SPAN.write,
      start,
      end,
      attributes: { [ATTR.decidedGroup]: this.context.gid, [ATTR.decidedSlot]: slot },
      // The slot may have been queued for an earlier write, and later responses delayed nothing.
      events: record
        .span(false)
        .events.filter(({ at }) => at <= end)
        .map(event => ({ ...event, at: Math.max(start, event.at) })),
      links: [record.ids],
    })
    this.context.spans({ name: SPAN.write, isOrdinary: false, span })
  }
}

function below({
  traceParent,
  traceState,
}: CallTrace): Pick<
  Span,
  'kind' | 'status' | 'traceId' | 'spanId' | 'parentSpanId' | 'traceState'
> {
  const { traceId, spanId: parentSpanId } = idsOf(traceParent)
  const state = traceState === '' ? {} : { traceState }
  return { kind: 'internal', status: 'ok', traceId, spanId: randomSpanId(), parentSpanId, ...state }
}

function keyAt(request: ShardkvRequest, index: number): ByteString | null {
  if (request.type === 'writes') return request.writes[index]?.key ?? null
  return request.type === 'write' ? request.key : null
}

/** A replayed reply names the slot of an earlier attempt, perhaps in another group's log. */
function newSlotOf(reply: ShardkvReply): readonly number[] {
  const isReplayed = 'isReplayed' in reply && reply.isReplayed === true
  return 'slot' in reply && !isReplayed ? [reply.slot] : []
}

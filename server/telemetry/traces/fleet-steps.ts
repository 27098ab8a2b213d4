// The trace of each entry in the fleet's history: a step of the controller, an operator's action or
// an admission. Its id is computed from the entry, so whoever lists the history can link to it.

import type { ShardmasterEvent } from '../../shardmaster/event.ts'
import { ATTR, EVENT, fleetTraceId, SPAN, spanIdOf } from '../otlp/span-model.ts'
import { changeIds } from './configurations.ts'
import type { HeldSpans } from './held-spans.ts'
import type { Instances } from './instances.ts'
import { made } from './span.ts'
import type { SpanContext } from './span-context.ts'

type Of<T extends ShardmasterEvent['type']> = Extract<ShardmasterEvent, { type: T }>

export class FleetSteps {
  private readonly context: SpanContext
  private readonly held: HeldSpans
  private readonly instances: Instances
  /** The configuration since the previous entry. That of a step comes just before its entry. */
  private decided: Of<'configDecided'> | null = null

  constructor(context: SpanContext, held: HeldSpans, instances: Instances) {
    this.context = context
    this.held = held
    this.instances = instances
  }

  onDecided(event: Of<'configDecided'>): void {
    this.decided = event
  }

  onChanged({ entry, gid, isLeader }: Of<'fleetChanged'>): void {
    const { context, decided } = this
    const { slot, at, op, purpose, actor, reason } = entry
    this.decided = null
    if (context.isOld(at)) return
    const config = decided?.slot === slot ? decided.num : null
    const instance = this.instances.of(slot)
    const traceId = fleetTraceId(context.cluster, entry)
    const end = context.timeOf(at)
    this.held.emit(
      made({
        name: SPAN.fleet,
        kind: 'internal',
        traceId,
        spanId: spanIdOf(`fleet/${traceId}`),
        parentSpanId: null,
        start: Math.min(instance?.start ?? end, end),
        end,
        status: 'ok',
        attributes: {
          [ATTR.op]: op,
          ...(purpose !== null && { [ATTR.purpose]: purpose }),
          [ATTR.actor]: actor,
          [ATTR.reason]: reason,
          ...(gid !== null && { [ATTR.to]: gid }),
          ...(config !== null && { [ATTR.config]: config }),
          [ATTR.slot]: slot,
          [ATTR.isLeader]: isLeader,
          [ATTR.outcome]: 'ok',
        },
        events: [{ name: EVENT.applied, at: end, attributes: {} }],
        links: [
          ...(instance === null ? [] : [instance.ids]),
          ...(config === null ? [] : [changeIds(context.cluster, config)]),
        ],
      }),
    )
  }
}

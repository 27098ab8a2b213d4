// The trace of a configuration: the change on the shardmaster, and each group's progress through
// it. The trace id is computed from the configuration's number, so no context has to be propagated.

import type { ShardkvEvent } from '../../shardkv/event.ts'
import type { Cause } from '../../shardmaster/config/config.ts'
import type { ShardmasterEvent } from '../../shardmaster/event.ts'
import { ATTR, configTraceId, EVENT, SPAN, spanIdOf, type TraceIds } from '../otlp/span-model.ts'
import type { HeldSpans } from './held-spans.ts'
import type { Instances } from './instances.ts'
import {
  type Attributes,
  type AttributeValue,
  made,
  randomSpanId,
  randomTraceId,
  type SpanEvent,
} from './span.ts'
import type { SpanContext } from './span-context.ts'

type Of<T extends (ShardkvEvent | ShardmasterEvent)['type']> = Extract<
  ShardkvEvent | ShardmasterEvent,
  { type: T }
>

/** Bounds the unsettled configurations that are tracked. A healthy cluster has far fewer. */
const OPEN_MAX = 256

export class Configurations {
  private readonly context: SpanContext
  private readonly held: HeldSpans
  private readonly instances: Instances
  /** Configuration number → when the leader received it. */
  private readonly heard = new Map<number, number>()
  /** Configuration number → the logging of its members, if that preceded its adoption. */
  private readonly members = new Map<number, SpanEvent>()
  private readonly adopted = new Map<number, { readonly event: Of<'configAdopted'>; at: number }>()

  constructor(context: SpanContext, held: HeldSpans, instances: Instances) {
    this.context = context
    this.held = held
    this.instances = instances
  }

  onHeard({ config }: Of<'configHeard'>): void {
    if (this.heard.size < OPEN_MAX) this.heard.set(config, this.context.time.of(this.context.now))
  }

  onMembersLogged({ config, slot, loggedMs }: Of<'membersConfigLogged'>): void {
    if (this.context.isOld(loggedMs) || this.members.size >= OPEN_MAX) return
    const at = this.context.timeOf(loggedMs)
    this.members.set(config, { name: EVENT.members, at, attributes: { [ATTR.slot]: slot } })
  }

  onAdopted(event: Of<'configAdopted'>): void {
    if (this.context.isOld(event.loggedMs) || this.adopted.size >= OPEN_MAX) return
    this.adopted.set(event.config, { event, at: this.context.timeOf(event.loggedMs) })
  }

  /** Ends the spans of all adopted configurations up to this one. */
  onSettled({ config, isLeader }: Of<'configSettled'>): void {
    for (const [num, { event, at }] of this.adopted) {
      if (num <= config) this.emitSettled(event, at, isLeader)
    }
    for (const map of [this.heard, this.members, this.adopted]) {
      for (const num of map.keys()) if (num <= config) map.delete(num)
    }
  }

  private emitSettled(event: Of<'configAdopted'>, at: number, isLeader: boolean): void {
    const { context } = this
    const { config, slot, gained, lost } = event
    const heardAt = this.heard.get(config)
    const end = context.time.of(context.now)
    const events: SpanEvent[] = [
      { name: EVENT.adopted, at, attributes: { [ATTR.slot]: slot } },
      { name: EVENT.settled, at: end, attributes: {} },
    ]
    const members = this.members.get(config)
    if (members !== undefined) events.unshift(members)
    if (heardAt !== undefined) events.unshift({ name: EVENT.heard, at: heardAt, attributes: {} })
    const change = changeIds(context.cluster, config)
    // A new group adopts all earlier configurations, and would stretch their traces by any time.
    const takesPart = gained + lost > 0
    const traceId = takesPart ? change.traceId : randomTraceId()
    this.held.emit(
      made({
        name: SPAN.reconfiguration,
        kind: 'internal',
        traceId,
        spanId: spanIdOf(`reconfiguration/${traceId}/${context.author}`),
        parentSpanId: takesPart ? change.spanId : null,
        start: Math.min(heardAt ?? at, members?.at ?? at, at),
        end: Math.max(at, end),
        status: 'ok',
        attributes: {
          [ATTR.config]: config,
          [ATTR.gained]: gained,
          [ATTR.lost]: lost,
          [ATTR.isLeader]: isLeader,
          [ATTR.outcome]: 'ok',
        },
        events,
        links: takesPart ? [] : [change],
      }),
    )
  }

  onDecided(event: Of<'configDecided'>): void {
    if (this.context.isOld(event.loggedMs)) return
    const { num, cause, movedShards, groups, slot, isLeader } = event
    this.emitChange(event, {
      ...changeIds(this.context.cluster, num),
      attributes: {
        ...ofCause(cause),
        [ATTR.config]: num,
        [ATTR.moved]: movedShards,
        [ATTR.groups]: groups,
        [ATTR.slot]: slot,
        [ATTR.isLeader]: isLeader,
        [ATTR.outcome]: 'ok',
      },
    })
  }

  onRefused(event: Of<'changeRefused'>): void {
    if (this.context.isOld(event.loggedMs)) return
    const { op, kind, actor, reason, config, slot, isLeader } = event
    this.emitChange(event, {
      traceId: randomTraceId(),
      spanId: randomSpanId(),
      attributes: {
        [ATTR.op]: op,
        [ATTR.actor]: actor,
        [ATTR.reason]: reason,
        [ATTR.config]: config,
        [ATTR.slot]: slot,
        [ATTR.isLeader]: isLeader,
        [ATTR.outcome]: kind,
      },
    })
  }

  private emitChange(
    event: { readonly slot: number; readonly loggedMs: number },
    fields: { readonly traceId: string; readonly spanId: string; readonly attributes: Attributes },
  ): void {
    const { context } = this
    const end = context.timeOf(event.loggedMs)
    const instance = this.instances.of(event.slot)
    const start = Math.min(instance?.start ?? end, end)
    this.held.emit(
      made({
        ...fields,
        name: SPAN.change,
        kind: 'server',
        parentSpanId: null,
        start,
        end,
        status: 'ok',
        events: [{ name: EVENT.applied, at: end, attributes: {} }],
        links: instance === null ? [] : [instance.ids],
      }),
    )
  }
}

/** The ids of the span of the change that made a configuration. */
export function changeIds(cluster: string, config: number): TraceIds {
  const traceId = configTraceId(cluster, config)
  return { traceId, spanId: changeSpanId(traceId) }
}

function changeSpanId(traceId: string): string {
  return spanIdOf(`change/${traceId}`)
}

function ofCause(cause: Cause): Record<string, AttributeValue> {
  if (cause.op === 'init') return { [ATTR.op]: 'init' }
  const by = { [ATTR.op]: cause.op, [ATTR.actor]: cause.actor, [ATTR.reason]: cause.reason }
  switch (cause.op) {
    case 'abandon':
    case 'rollback':
    case 'leave':
    case 'cancelled':
      return { ...by, [ATTR.from]: cause.gid }
    case 'recover':
    case 'join':
    case 'cancel':
      return { ...by, [ATTR.to]: cause.gid }
    case 'move':
      return { ...by, [ATTR.to]: cause.gid, [ATTR.shard]: cause.shard }
    case 'reopen':
    case 'rebuild':
    case 'restore':
    case 'moves': // each handoff has its own span
      return by
    case 'address':
      return { ...by, [ATTR.to]: cause.gid }
  }
}

// Spans that serve as evidence for the archive's audit: configuration digests, state comparisons
// and handoff checksums. A span's id depends on its content, so the archive drops exact repeats but
// stores all spans that contradict each other.

import type { Event } from '../../base/contract.ts'
import { ATTR, auditTraceId, SPAN, spanIdOf } from '../otlp/span-model.ts'
import { HeldSpans } from './held-spans.ts'
import { made, randomTraceId, type Span, type SpanSource } from './span.ts'
import type { SpanContext } from './span-context.ts'

type Of<Type extends Event['type']> = Extract<Event, { type: Type }>

/** Comparisons that find no difference are summarized in at most one span per this interval. */
const COMPARISONS_MICROS = 10_000_000

export class AuditSpans {
  private readonly context: SpanContext
  private readonly held: HeldSpans
  private comparisons = 0
  private comparedAt = Number.NEGATIVE_INFINITY

  constructor(context: SpanContext) {
    this.context = context
    this.held = new HeldSpans(context)
  }

  onLeading(): void {
    this.held.release()
  }

  onConfig(config: number, { digest, slot }: Of<'configAdopted' | 'configDecided'>): void {
    const { context } = this
    this.held.emit(
      auditSpan(context, {
        name: SPAN.configuration,
        traceId: auditTraceId(context.cluster, 'configuration', config),
        attributes: { [ATTR.config]: config, [ATTR.digest]: digest, [ATTR.slot]: slot },
      }),
    )
  }

  onStatesCompared({ slot, answered, different }: Of<'statesCompared'>): void {
    const { context } = this
    const differs = different?.length !== 0
    this.comparisons += 1
    if (!differs && context.now < this.comparedAt + COMPARISONS_MICROS) return
    const attributes = {
      [ATTR.slot]: slot,
      [ATTR.comparisons]: this.comparisons,
      [ATTR.compared]: answered.join(', '),
      ...(differs && different !== null && { [ATTR.different]: different.join(', ') }),
    }
    this.comparisons = 0
    this.comparedAt = context.now
    const traceId = randomTraceId()
    context.spans(auditSpan(context, { name: SPAN.comparison, traceId, attributes, differs }))
  }

  onShardCompared({ config, shard, to, checksums, isEqual }: Of<'shardCompared'>): void {
    const { context } = this
    context.spans(
      auditSpan(context, {
        name: SPAN.checksum,
        traceId: auditTraceId(context.cluster, 'checksum', config, shard),
        differs: !isEqual,
        attributes: {
          [ATTR.config]: config,
          [ATTR.shard]: shard,
          [ATTR.to]: to,
          [ATTR.sourceChecksum]: checksums.source,
          [ATTR.destinationChecksum]: checksums.destination,
        },
      }),
    )
  }
}

type Claim = Pick<Span, 'name' | 'traceId' | 'attributes'> & {
  readonly events?: Span['events']
  readonly differs?: boolean
}

/** Builds a span of evidence, which has no duration. */
export function auditSpan(context: SpanContext, claim: Claim): SpanSource {
  const { name, traceId, events = [], differs = false } = claim
  const attributes = {
    ...claim.attributes,
    [ATTR.log]: context.log.formation,
    [ATTR.outcome]: differs ? 'differs' : 'ok',
  }
  const at = context.time.of(context.clock())
  return made({
    ...{ name, traceId, attributes, events, start: at, end: at },
    spanId: spanIdOf(`${traceId}/${context.gid}/${JSON.stringify(attributes)}`),
    kind: 'internal',
    parentSpanId: null,
    status: differs ? 'error' : 'ok',
    links: [],
  })
}

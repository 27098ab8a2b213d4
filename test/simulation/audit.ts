// The production audit beside a simulated cluster. Events become real spans, which are encoded, delayed,
// duplicated or dropped, and decoded for an auditor that restarts now and then. It schedules nothing in
// the world, so a seed runs the same with it and without.

import { Auditor, savedAudit } from '../../ops/archive/audit/auditor.ts'
import { evidenceIn } from '../../ops/archive/audit/evidence.ts'
import type { AuditReport } from '../../ops/archive/audit/report.ts'
import { ProtobufDecoder } from '../../ops/archive/otlp-protobuf.ts'
import type { Event } from '../../server/base/contract.ts'
import { RULES } from '../../server/base/rules.ts'
import type { OtlpSpan } from '../../server/telemetry/otlp/otlp-span.ts'
import { ATTR } from '../../server/telemetry/otlp/span-model.ts'
import { EventSpans } from '../../server/telemetry/traces/event-spans.ts'
import { SpanContext } from '../../server/telemetry/traces/span-context.ts'
import { SpanEncoder } from '../../server/telemetry/traces/span-encoder.ts'
import type { Queued } from '../../server/telemetry/traces/span-queue.ts'
import { Random } from '../support/random.ts'
import { EventQueue } from './event-queue.ts'
import type { AnyNode, Watcher } from './node.ts'
import type { World } from './world.ts'

/** Ten times as often as in production, so that short runs have many reports. */
const TICK_MICROS = 100_000
const CLUSTER = 'simulated'

type Tracer = {
  readonly spans: EventSpans
  readonly encoder: SpanEncoder
  readonly events: Event[]
  readonly queued: Queued[]
  readonly isOlderRelease: boolean
  tickAt: number
}

export class SimulatedAudit {
  private auditor = new Auditor('0', 0)
  private readonly decoder = new ProtobufDecoder()
  private readonly tracers = new Map<AnyNode, Tracer>()
  private readonly deliveries = new EventQueue()
  private readonly random: Random
  private readonly faultRate: number
  private restarts = 0
  private now = 0

  /** `faultRate`: the chance that a batch is dropped; the same that it is late, or sent twice. */
  constructor(seed: number, faultRate = [0, 0.03, 0.3][seed % 3]!) {
    this.random = new Random(seed, 'audit')
    this.faultRate = faultRate
  }

  /** A watcher that feeds the audit too. */
  around(watcher: Watcher, world: World): Watcher {
    return {
      ...watcher,
      onStart: node => {
        this.tracers.get(node)?.spans.stop()
        this.tracers.set(node, this.tracerOf(node))
        watcher.onStart(node)
      },
      onEvent: (node, event) => {
        this.tracers.get(node)!.events.push(event)
        watcher.onEvent(node, event)
      },
      onStep: node => {
        this.now = world.now
        this.onStep(node, this.tracers.get(node)!)
        watcher.onStep(node)
      },
    }
  }

  /** Delivers what is left. Another cluster may follow. */
  finish(): AuditReport {
    for (const [node, tracer] of this.tracers) {
      tracer.spans.stop()
      if (node.isUp) this.send(tracer)
    }
    this.tracers.clear()
    this.deliverUntil(Number.MAX_VALUE)
    return this.auditor.report(this.now / 1000)
  }

  private tracerOf({ address, name, clock, knows }: AnyNode): Tracer {
    const queued: Queued[] = []
    const context = new SpanContext({
      ...address,
      cluster: CLUSTER,
      clock: () => clock.micros(),
      spans: source => queued.push({ source, isThin: source.isOrdinary && this.isFaulty() }),
    })
    const resource = {
      'service.namespace': CLUSTER,
      'service.instance.id': name,
      [ATTR.group]: address.gid,
    }
    const encoder = new SpanEncoder({ resource, scope: 'test', version: '' })
    const spans = new EventSpans(context, clock.micros())
    return {
      spans,
      encoder,
      queued,
      events: [],
      tickAt: 0,
      isOlderRelease: knows < RULES.length - 1,
    }
  }

  private onStep(node: AnyNode, tracer: Tracer): void {
    if (tracer.events.length > 0) tracer.spans.onEvents(tracer.events.splice(0), node.clock.now())
    this.deliverUntil(this.now)
    if (this.now < tracer.tickAt) return
    tracer.tickAt = this.now + TICK_MICROS
    tracer.spans.ownership.tick(() => node.attest())
    this.send(tracer)
  }

  private send(tracer: Tracer): void {
    if (tracer.queued.length === 0) return
    const { spans } = this.decoder.decode(tracer.encoder.encode(tracer.queued.splice(0)))
    const evidence = evidenceIn(tracer.isOlderRelease ? asOlderRelease(spans) : spans)
    const deliver = () => {
      if (this.random.chance(this.faultRate / 30)) this.restart()
      this.auditor.observe(evidence, this.now / 1000)
      const { stamp } = this.auditor
      this.later(() => tracer.spans.ownership.onStamp(stamp))
    }
    if (!this.isFaulty()) this.later(deliver)
    if (this.isFaulty()) this.later(deliver)
  }

  private restart(): void {
    const saved = savedAudit.parse(JSON.parse(JSON.stringify(this.auditor.save())))
    this.restarts += 1
    this.auditor = new Auditor(String(this.restarts), this.now / 1000, saved)
  }

  private later(run: () => void): void {
    this.deliveries.push(this.now + this.random.between(0, this.isFaulty() ? 4e6 : 1e4), run)
  }

  private deliverUntil(micros: number): void {
    while (this.deliveries.nextAt <= micros) this.deliveries.pop()!.run()
  }

  private isFaulty(): boolean {
    return this.random.chance(this.faultRate)
  }
}

/** Earlier releases write no audit spans, and name no voters. */
function asOlderRelease(spans: readonly OtlpSpan[]): readonly OtlpSpan[] {
  return spans
    .filter(({ name }) => !name.startsWith('audit.'))
    .map(span => ({
      ...span,
      attributes: span.attributes.map(one => (one === ATTR.voters ? '' : one)),
    }))
}

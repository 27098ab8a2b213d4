// Traces of one node, put together: events and requests become spans, spans go to the archive and to
// whatever collector the environment names, and the last instances are kept here as well.

import type { Histogram } from '../../base/histogram.ts'
import type { Attestation } from '../../base/ownership.ts'
import type { RequestTrace } from '../../http/request-trace.ts'
import type { Route } from '../../http/route.ts'
import type { PeerTokens } from '../../network/transport.ts'
import { monotonicMicros } from '../../node/clock.ts'
import type { Life } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import { SPAN } from '../otlp/span-model.ts'
import type { EventSink } from '../telemetry.ts'
import { EventSpans } from './event-spans.ts'
import { OWNERSHIP_TICK_MS } from './ownership-reports.ts'
import { openExports } from './receivers.ts'
import { keySecretOf, RequestSpans } from './request-spans.ts'
import type { Resource } from './resource.ts'
import { SpanContext } from './span-context.ts'
import type { SpanExport } from './span-export.ts'
import { noFates, type SpanCounters } from './span-queue.ts'
import { traceRoutes } from './trace-routes.ts'

export type TracingOptions = {
  readonly resource: Resource
  readonly peerTokens: PeerTokens
  /** Base URL of the archive; null: none. */
  readonly archive: string | null
  /** Of requests, 0 … 1. */
  readonly ratio: number
  readonly slowMs: number
  readonly reads: 'quorum' | 'lease'
  /** Every acceptor's answer is a span. */
  readonly isDeep: boolean
  readonly log: Log
  readonly onReread?: Life['onReread']
  readonly env?: NodeJS.ProcessEnv
}

/** Plain figures for metrics; with several receivers, all together. */
export type TraceCounters = {
  readonly spans: SpanCounters
  readonly queued: number
  /** Per receiver: how long each sending took, in seconds. */
  readonly sendings: readonly Histogram[]
}

export type Tracing = {
  readonly onEvents: EventSink
  readonly requests: RequestTrace
  readonly routes: readonly Route[]
  counters(): TraceCounters
  /** Starts the periodic reports for the audit, if there is an archive. */
  reportOwnership(attest: () => Attestation | null): void
  /** Sends what is there, for so long at most. */
  stop(graceMs: number): Promise<void>
}

export async function startTracing(options: TracingOptions): Promise<Tracing> {
  const { resource, ratio, slowMs, reads } = options
  const { cluster, gid, replica } = resource
  const exports = await openExports({ ...options, onStamp: stamp => ownership.onStamp(stamp) })
  const context = new SpanContext({
    cluster,
    gid,
    replica,
    spans: source => {
      for (const one of exports) one.add(source)
    },
  })
  const startedAt = monotonicMicros() - Math.round(process.uptime() * 1e6)
  const events = new EventSpans(context, startedAt)
  const { instances, acceptances, ownership } = events
  if (options.isDeep) acceptances.deepUntil = Number.POSITIVE_INFINITY
  const keySecret = (): string => keySecretOf(options.peerTokens()[0])
  const lookDeep = (seconds: number): void => {
    acceptances.deepUntil = Math.max(acceptances.deepUntil, context.clock() + seconds * 1e6)
  }
  const requests = new RequestSpans({ context, instances, ratio, slowMs, reads, keySecret })
  const pause = (seconds: number): void => {
    events.pausedUntil = context.clock() + seconds * 1e6
    requests.pausedUntil = requests.now() + seconds * 1000
    if (seconds > 0) options.log('warn', 'paused tracing of instances and requests', { seconds })
    else options.log('info', 'resumed tracing of instances and requests')
  }
  let reporting: NodeJS.Timeout | undefined
  return {
    onEvents: (told, now) => events.onEvents(told, now),
    requests,
    routes: traceRoutes({ events, resource, lookDeep, pause, hashKey: key => requests.hash(key) }),
    counters: () => countersOf(exports, events.missed),
    reportOwnership: attest => {
      if (options.archive === null) return
      reporting = setInterval(() => ownership.tick(attest), OWNERSHIP_TICK_MS).unref()
    },
    stop: async graceMs => {
      clearInterval(reporting)
      events.stop()
      await Promise.all(exports.map(one => one.stop(graceMs)))
    },
  }
}

/** `missed`: instances that ended while tracing paused. */
function countersOf(exports: readonly SpanExport[], missed: number): TraceCounters {
  const spans = noFates()
  spans[SPAN.instance].dropped = missed
  for (const { queue } of exports) {
    for (const name of Object.values(SPAN)) {
      const [sum, one] = [spans[name], queue.counters[name]]
      sum.exported += one.exported
      sum.thinned += one.thinned
      sum.dropped += one.dropped
      sum.failed += one.failed
    }
  }
  const total = (of: (one: SpanExport) => number) => exports.reduce((sum, one) => sum + of(one), 0)
  return {
    spans,
    queued: total(({ waiting }) => waiting),
    sendings: exports.map(({ sendings }) => sendings),
  }
}

// Assembles the tracing of one node: events and requests become spans, which go to the archive and
// to a configured collector.

import type { Histogram } from '../../base/histogram.ts'
import type { Attestation } from '../../base/ownership.ts'
import type { Connections } from '../../client/connection/connections.ts'
import type { RequestTrace } from '../../http/request-trace.ts'
import type { ClockOffset } from '../../network/links/report.ts'
import type { PeerTokens } from '../../network/transport.ts'
import { every } from '../../process/aligned-timer.ts'
import { monotonicMicros, systemClock } from '../../process/clock.ts'
import type { Lifecycle } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import { ArchiveLink } from '../history/archive-link.ts'
import { WriteRecorder } from '../history/write-recorder.ts'
import { SPAN } from '../otlp/span-model.ts'
import type { EventSink } from '../telemetry.ts'
import type { ArchiveConnection, ArchiveUrl } from './archive-connection.ts'
import { CallerSpans } from './caller-spans.ts'
import { markCorrected } from './clock-mark.ts'
import { EventSpans } from './event-spans.ts'
import { isDisabled } from './otel-environment.ts'
import { OWNERSHIP_TICK_MS } from './ownership-reports.ts'
import { openExports } from './receivers.ts'
import { keySecretOf, RequestSpans } from './request-spans.ts'
import type { Resource } from './resource.ts'
import { SpanContext } from './span-context.ts'
import type { SpanExport } from './span-export.ts'
import { emptySpanCounters, type SpanCounters } from './span-queue.ts'
import type { TraceRoutesOptions } from './trace-routes.ts'

export type TracingOptions = {
  readonly resource: Resource
  readonly peerTokens: PeerTokens
  /** Former peer tokens, for lookups in the history of keys. */
  readonly retiredTokens?: () => readonly string[]
  /** Null without an archive. */
  readonly archive: ArchiveUrl | null
  /** The host's connections to the archive. By default the node opens its own. */
  readonly spanConnection?: ArchiveConnection
  readonly historyConnections?: Connections
  /** The share of requests to sample, from 0 to 1. */
  readonly ratio: number
  /** Requests that take longer are traced even if they are not sampled. */
  readonly slowMs: number
  readonly reads: 'quorum' | 'lease'
  /** Whether every response of this replica's acceptor gets a span (deep tracing). */
  readonly isDeep: boolean
  /** When the node's start began, in monotonic µs; by default, when its process did. */
  readonly startedAt?: number
  readonly log: Log
  readonly onReload?: Lifecycle['onReload']
  /** Ends the polling of a collector's certificates. */
  readonly signal?: AbortSignal
  readonly env?: NodeJS.ProcessEnv
}

/** Counters for metrics, summed over all receivers. */
export type TraceCounters = {
  readonly spans: SpanCounters
  readonly queued: number
  /** Writes that the queue of key history has dropped. */
  readonly droppedWrites: number
  /** Per receiver: the duration of each export, in seconds. */
  readonly sendings: readonly Histogram[]
}

export type Tracing = {
  readonly onEvents: EventSink
  readonly requests: RequestTrace
  readonly callers: CallerSpans
  readonly routeOptions: TraceRoutesOptions
  /** Shifts later spans to the cluster's time. */
  correctClock(offset: ClockOffset): void
  /** The history of keys; null on a shardmaster, and without an archive. */
  readonly history: { readonly recorder: WriteRecorder; readonly archive: ArchiveLink } | null
  counters(): TraceCounters
  /** Starts the periodic reports for the audit, if there is an archive. */
  reportOwnership(attest: () => Attestation | null): void
  /** Sends the queued spans, for at most `graceMs`. */
  stop(graceMs: number): Promise<void>
}

export async function startTracing(options: TracingOptions): Promise<Tracing> {
  const { resource, ratio, slowMs, reads } = options
  const { cluster, gid, replica } = resource
  const exports = await openExports({ ...options, onStamp: stamp => ownership.onStamp(stamp) })
  const context: SpanContext = new SpanContext({
    cluster,
    gid,
    replica,
    spans: source => {
      const { correctionMs } = context.time
      // An instance marks itself, so that it keeps its compact encoding.
      const isAsIs = correctionMs === 0 || source.name === SPAN.instance
      for (const one of exports) one.add(isAsIs ? source : markCorrected(source, correctionMs))
    },
  })
  // A request may end before the replica's first event.
  context.time.note(systemClock.now())
  const { startedAt = monotonicMicros() - Math.round(process.uptime() * 1e6) } = options
  const events = new EventSpans(context, startedAt)
  const { instances, acceptances, ownership } = events
  if (options.isDeep) acceptances.deepUntil = Number.POSITIVE_INFINITY
  const keySecret = (): string => keySecretOf(options.peerTokens()[0])
  const startDeepTrace = (seconds: number): void => {
    acceptances.deepUntil = Math.max(acceptances.deepUntil, context.clock() + seconds * 1e6)
  }
  const requests = new RequestSpans({ context, instances, ratio, slowMs, reads, keySecret })
  const pause = (seconds: number): void => {
    events.pausedUntil = context.clock() + seconds * 1e6
    requests.pausedUntil = requests.now() + seconds * 1000
    if (seconds > 0) options.log('warn', 'paused tracing of instances and requests', { seconds })
    else options.log('info', 'resumed tracing of instances and requests')
  }
  const history = startHistory(options, context)
  let stopReports: (() => void) | undefined
  return {
    onEvents: (stepEvents, now) => {
      events.onEvents(stepEvents, now)
      history?.recorder.setLeading(context.leading !== null)
    },
    history,
    requests,
    callers: new CallerSpans(context, events),
    routeOptions: {
      events,
      resource,
      startDeepTrace,
      pause,
      hashKey: key => requests.hash(key),
    },
    correctClock: offset => context.time.correct(offset),
    counters: () => countersOf(exports, events.missed, history?.archive.droppedWrites ?? 0),
    reportOwnership: attest => {
      if (options.archive === null) return
      stopReports = every(OWNERSHIP_TICK_MS, () => ownership.tick(attest))
    },
    stop: async graceMs => {
      stopReports?.()
      events.stop()
      history?.recorder.flush()
      await Promise.all([...exports, history?.archive].map(one => one?.stop(graceMs)))
    },
  }
}

function startHistory(options: TracingOptions, { time, clock }: SpanContext): Tracing['history'] {
  const { archive: url, resource, peerTokens, log, env = process.env } = options
  if (url === null || resource.gid === 0 || isDisabled(env, () => undefined)) return null
  const archive = new ArchiveLink({
    url,
    peerTokens,
    retiredTokens: options.retiredTokens,
    connections: options.historyConnections,
    log,
  })
  const recorder = new WriteRecorder({
    gid: resource.gid,
    peerToken: () => peerTokens()[0],
    nowMs: () => time.of(clock()) / 1000,
    send: batch => archive.send(batch),
  })
  return { recorder, archive }
}

/**
 * Sums the counters of all receivers. `missed` instances, which ended while tracing was paused,
 * count as dropped.
 */
function countersOf(
  exports: readonly SpanExport[],
  missed: number,
  droppedWrites: number,
): TraceCounters {
  const spans = emptySpanCounters()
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
    droppedWrites,
    queued: total(({ waiting }) => waiting),
    sendings: exports.map(({ sendings }) => sendings),
  }
}

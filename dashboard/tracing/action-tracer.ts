// Traces the dashboard's actions. The SDK is loaded at the first action, so a dashboard that is
// only watched does not pay for it (0.7 s of CPU and 27 MB).
//
// The nodes compute the trace of a configuration from its number. An action learns that number only
// once it has succeeded, so its span moves into that trace when it ends.

import { version } from '../../server/process/version.ts'
import { ATTR, configTraceId } from '../../server/telemetry/otlp/span-model.ts'
import { openExports, type ReceiverOptions } from '../../server/telemetry/traces/receivers.ts'
import { type Attributes, made, type Span } from '../../server/telemetry/traces/span.ts'
import type { ClusterReader } from '../model/cluster-reader.ts'
import { clusterOf } from '../model/node-status.ts'
import { configOf, type StartedChange } from '../model/started-change.ts'
import type { ActionSpan, Sdk } from './sdk.ts'

/** Bounds the wait of a span for the controller to join an added group. */
const JOIN_MS_MAX = 15 * 60_000
/** Bounds the spans that wait for a join. Beyond it, the oldest ends in a trace of its own. */
const WAITING_MAX = 100
/** How long queued spans may take to leave at shutdown. */
const GRACE_MS = 500

export type ActionTracerOptions = {
  readonly receivers: ReceiverOptions
  readonly reader: ClusterReader
  /** The dashboard's host and port. */
  readonly name: string
  readonly nowMs: () => number
  readonly onFault: (error: unknown) => void
}

export class ActionTracer {
  private readonly options: ActionTracerOptions
  private readonly waiting = new Map<
    ActionSpan,
    { readonly change: StartedChange; readonly untilMs: number }
  >()
  private sdk: Promise<Sdk | null> | null = null

  constructor(options: ActionTracerOptions) {
    this.options = options
  }

  /** Null if nobody receives spans, or if no node has named the cluster yet. Never rejects. */
  async begin(attributes: Attributes): Promise<ActionSpan | null> {
    const startMs = Date.now()
    const cluster = clusterOf(this.options.reader.view.nodes)
    if (cluster === null) return null
    this.sdk ??= this.load(cluster).catch(error => {
      this.options.onFault(error)
      return null
    })
    return (await this.sdk)?.begin(attributes, startMs) ?? null
  }

  /** Ends the span, as soon as the configuration of its change is known. */
  end(span: ActionSpan, change: StartedChange | undefined): void {
    if (change === undefined) return span.end(null)
    this.waiting.set(span, { change, untilMs: this.options.nowMs() + JOIN_MS_MAX })
    this.endWaiting()
  }

  async close(): Promise<void> {
    for (const span of this.waiting.keys()) span.end(null)
    this.waiting.clear()
    await (await this.sdk)?.stop()
  }

  private endWaiting(): void {
    const { reader, nowMs } = this.options
    for (const [span, { change, untilMs }] of this.waiting) {
      const config = configOf(change, reader.view)
      if (config === null && nowMs() < untilMs && this.waiting.size <= WAITING_MAX) continue
      this.waiting.delete(span)
      span.end(config)
    }
  }

  private async load(cluster: string): Promise<Sdk | null> {
    const { receivers, reader, name } = this.options
    reader.changes.on('poll', () => this.endWaiting())
    const resource = { cluster, kind: 'dashboard', name, version } as const
    const exports = await openExports({ ...receivers, resource })
    if (exports.length === 0) return null
    // Loading blocks the thread for most of a second. A poll in flight would time out and report
    // nodes as down, so the load starts in the pause after one.
    await reader.refresh()
    const { startSdk } = await import('./sdk.ts')
    const sdk = startSdk(span => {
      for (const one of exports) one.add(made(inConfigTrace(span, cluster)))
    })
    const stop = async (): Promise<void> => {
      await Promise.all([sdk.stop(), ...exports.map(one => one.stop(GRACE_MS))])
    }
    return { ...sdk, stop }
  }
}

function inConfigTrace(span: Span, cluster: string): Span {
  const config = span.attributes[ATTR.config]
  if (typeof config !== 'number') return span
  return { ...span, traceId: configTraceId(cluster, config) }
}

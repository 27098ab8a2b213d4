// What surrounds a node's replica (hosted-replica.ts): its listening ports, its telemetry, and its
// share in the credentials and connections of its host.

import { assert } from '../base/assert.ts'
import { followRetiredTokens } from '../credentials/peer-tokens.ts'
import type { ActRecorder } from '../http/acts/recorder.ts'
import type { Auth } from '../http/gate/auth.ts'
import { type HttpServer, type HttpServerOptions, listen } from '../http/server.ts'
import { Traffic } from '../http/traffic.ts'
import { type PeerTokens, refusedNote } from '../network/transport.ts'
import { peerAddress } from '../process/address-families.ts'
import { monotonicMicros } from '../process/clock.ts'
import { recentCrashes } from '../process/crash-streak.ts'
import { version } from '../process/version.ts'
import { failureLines, refusalLines } from '../telemetry/logs/client-lines.ts'
import { type PeerLines, peerLines } from '../telemetry/logs/peer-lines.ts'
import type { MetricRegistry } from '../telemetry/metrics/metric-registry.ts'
import { utilizationMeter } from '../telemetry/metrics/process-metrics.ts'
import { openScrapes } from '../telemetry/metrics/scrape-listener.ts'
import { NodeTelemetry } from '../telemetry/node-telemetry.ts'
import { startTracing, type Tracing } from '../telemetry/traces/tracing.ts'
import type { Host } from './host.ts'
import type { HostCredentials } from './host-credentials.ts'
import type { NodeParts } from './node-parts.ts'
import type { NodeRun } from './node-run.ts'

/** The handlers behind the process's ports. */
export type Service = Pick<HttpServerOptions, 'app' | 'onPeerPost' | 'onUpgrade'> & {
  readonly registry: MetricRegistry
}

type ProcessParts = Pick<NodeParts<unknown, unknown>, 'kind' | 'gid' | 'options' | 'addresses'>

/** How long a shutdown waits for requests in flight. */
const REQUESTS_MS = 500
/** How long a shutdown then waits for the last spans to be exported. */
const SPANS_MS = 600

export class NodeProcess {
  readonly run: NodeRun
  readonly host: Host
  readonly auth: Auth
  readonly acts: ActRecorder
  readonly peerTokens: PeerTokens
  /** Logs changes in the state of peers. */
  readonly peerLines: PeerLines
  readonly telemetry: NodeTelemetry
  /** Null until `prepare` is done, and with `--traces off`. */
  tracing: Tracing | null = null
  private readonly parts: ProcessParts
  private readonly credentials: HostCredentials
  private readonly startedAt = monotonicMicros()
  private server: HttpServer | null = null
  private tracingStopped: Promise<void> | undefined

  /** Throws a Refusal if the credentials cannot be read. */
  constructor(parts: ProcessParts, run: NodeRun, host: Host) {
    this.host = host
    this.parts = parts
    this.run = run
    this.credentials = host.credentialsFor(parts.options)
    this.peerTokens = this.credentials.peerTokens
    this.auth = this.credentials.tokens.auth
    this.acts = this.credentials.acts
    this.peerLines = peerLines(run.log, undefined, parts.options.machineId !== undefined)
    const traffic = new Traffic(parts.gid, host.responses, host.traffics)
    run.onAbort(() => host.traffics.delete(traffic))
    const processMetrics = {
      ...host.processMetrics,
      recent_crashes: () => recentCrashes(run.crashes),
      event_loop_utilization_ratio: utilizationMeter(),
    }
    this.telemetry = new NodeTelemetry(parts.gid, processMetrics, traffic)
    traffic.clients.tokens = this.credentials.tokens
    traffic.clients.onRefusal = refusalLines(run.log)
    traffic.clients.onFailure = failureLines(run.log)
  }

  /**
   * Starts keeping the cluster's tokens current. Call it once the data directory is locked.
   * Resolves after a first attempt to fetch the tokens.
   */
  followClusterTokens(): Promise<unknown> {
    this.run.defer(() => this.credentials.tokens.finishWrites())
    this.run.onAbort(() => this.credentials.remove(this.parts))
    return this.credentials.add(this.parts)
  }

  /** Opens the API and metrics ports, and returns the former. Rejects with a Refusal. */
  async listen({ registry, ...handlers }: Service): Promise<number> {
    assert(this.server === null, 'a run opens its port once')
    const { options } = this.parts
    const server = await listen({
      ...handlers,
      ...options.listen,
      listener: this.host.listener,
      onPeerRejected: ({ headers, socket }, { detail }) => {
        const refused = { status: 401, detail }
        this.peerLines.onNote(refusedNote(refused, headers, peerAddress(socket)))
      },
    })
    this.server = server
    this.run.onAbort(() => void server.close({ graceMs: 0 }))
    const scrapes = await openScrapes(registry, options.metricsListen, this.run.log)
    this.run.defer(() => scrapes?.close({ graceMs: 0 }))
    return server.port
  }

  /** Lets the requests in flight finish, and exports the last spans. */
  async stop(): Promise<void> {
    this.credentials.remove(this.parts)
    await this.server?.close({ graceMs: REQUESTS_MS })
    await this.stopTracing()
  }

  /** An aborted run exports its spans too: they show why it failed. */
  private stopTracing(): Promise<void> | undefined {
    this.tracingStopped ??= this.tracing?.stop(SPANS_MS)
    return this.tracingStopped
  }

  async startTracing(): Promise<void> {
    const { kind, gid, options } = this.parts
    const { log, onReload, signal } = this.run
    const { name, cluster, replica, traces, reads } = options
    if (traces === 'off') return
    const starting = startTracing({
      resource: { cluster, kind, name, gid, replica, version },
      peerTokens: this.peerTokens,
      retiredTokens: followRetiredTokens(options.peerTokenFile, log),
      ...this.host.archiveFor(options),
      ...(this.host.run !== this.run && { startedAt: this.startedAt }),
      ratio: options.traceSample,
      slowMs: options.traceSlowMs,
      reads,
      isDeep: options.deepTrace,
      log,
      onReload,
      signal,
    }).then(tracing => {
      this.tracing = tracing
    })
    await this.run.own(starting, () => this.stopTracing())
  }
}

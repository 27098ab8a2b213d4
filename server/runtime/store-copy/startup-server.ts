// The HTTP server of a node that has no replica yet, because it is copying a store or another
// process still runs under its replica id. It serves health, status and metrics. All other requests
// get `not-ready`, since a client would take a 404 for a missing key.

import { RULES } from '../../base/rules.ts'
import type { NodeStatus } from '../../base/status.ts'
import { createApp, type GateOptions } from '../../http/app.ts'
import { problem } from '../../http/gate/problem.ts'
import { jsonResponse, type Route } from '../../http/route.ts'
import { healthRoutes } from '../../http/routes/status-routes.ts'
import { listen } from '../../http/server.ts'
import type { Identity } from '../../node/identity.ts'
import { formatBallot, ZERO_BALLOT } from '../../paxos/ballot.ts'
import type { Running } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import { commit, version } from '../../process/version.ts'
import { registryOfSome } from '../../telemetry/metrics/metric-registry.ts'
import { metricsRoute } from '../../telemetry/metrics/metrics-route.ts'
import { openScrapes } from '../../telemetry/metrics/scrape-listener.ts'
import type { Host } from '../host.ts'
import type { ShardkvOptions, ShardmasterOptions } from '../options.ts'
import type { Progress } from './copier.ts'

export type StartupServerOptions = Pick<GateOptions, 'auth' | 'onFault'> & {
  readonly options: Pick<ShardmasterOptions | ShardkvOptions, 'listen' | 'metricsListen'>
  readonly identity: Identity
  readonly log: Log
  readonly host: Pick<Host, 'listener' | 'processMetrics'>
}

const WHY = "this node is copying its group's data: try another node"
const STATUS_DOC = { operationId: 'status', summary: 'Progress of the store copy' }

/** Starts listening when it first has something to report. */
export class StartupServer {
  private readonly options: StartupServerOptions
  private progress: Progress = { from: 0, bytes: 0, total: 0 }
  private running: Running | null = null

  constructor(options: StartupServerOptions) {
    this.options = options
  }

  /** Publishes the progress of the store copy. Rejects with a Refusal if it cannot listen. */
  async show(progress: Progress): Promise<void> {
    this.progress = progress
    this.running ??= await open(this.options, WHY, () => ({ snapshot: this.progress }))
  }

  /**
   * Reports that the node cannot start until an operator acts. Rejects with a Refusal if it cannot
   * listen.
   */
  async refuse(why: string): Promise<void> {
    this.running ??= await open(this.options, why, () => ({ machine: { problem: why } }))
  }

  async close(): Promise<void> {
    await this.running?.stop()
  }
}

async function open(
  startupServer: StartupServerOptions,
  why: string,
  details: () => Partial<NodeStatus>,
): Promise<Running> {
  const { auth, onFault, options, identity, log, host } = startupServer
  const sources = { ...host.processMetrics, rules_newest: () => statusOf(identity).rules.newest }
  const registry = registryOfSome(identity.kind, sources)
  const status = () => jsonResponse({ ...statusOf(identity), ...details() })
  const routes: readonly Route[] = [
    ...healthRoutes({ summary: 'Not ready during the store copy', unready: () => why }),
    metricsRoute(() => registry),
    {
      method: 'GET',
      path: '/v1/status',
      role: 'monitor',
      isForBackups: true,
      doc: STATUS_DOC,
      handle: status,
    },
  ]
  const server = await listen({
    app: createApp({ auth, onFault, otherwise: () => problem('not-ready', why) }, routes),
    ...options.listen,
    listener: host.listener,
    onPeerPost: async () => ({ status: 503, body: JSON.stringify({ detail: why }) }),
  })
  const scrapes = await openScrapes(registry, options.metricsListen, log)
  return {
    stop: async () => {
      await Promise.all([server.close({ graceMs: 100 }), scrapes?.close({ graceMs: 0 })])
    },
  }
}

/** The status of a learner that has received nothing yet. */
export function statusOf(identity: Identity): NodeStatus {
  return {
    ...{ ...identity, version, commit, uptimeSeconds: process.uptime(), storage: 'disk' },
    ...{ role: 'stranger', isReady: false },
    ...{ leader: null, leaderSilentMicros: null, ballot: formatBallot(ZERO_BALLOT) },
    ...{ formation: null, members: [], machine: {} },
    rules: { current: 0, newest: Math.max(...RULES.map(({ number }) => number)) },
    slots: { first: 1, decided: 0, applied: 0, durable: 0 },
    log: { entries: 0, bytes: 0, inFlight: 0 },
    waiting: { commands: 0, reads: 0 },
  }
}

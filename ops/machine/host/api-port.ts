// A machine's port for the whole API, which host 0 serves. A request for keys goes to a ready replica
// in this process (http/entries.ts). Without one, and for the shardmasters' routes, it is forwarded.
// A request that names its process is relayed there (api-relay.ts).

import { RELAY_HEADER, RELAY_PATH } from '../../../server/client/relay/protocol.ts'
import { createApp, type GateOptions, type HttpApp, type Router } from '../../../server/http/app.ts'
import { STOPPED } from '../../../server/http/entries.ts'
import type { Exchange } from '../../../server/http/exchange.ts'
import { type Problem, problem } from '../../../server/http/gate/problem.ts'
import {
  etcdHint,
  percentDecoded,
  prefixHint,
  splitTarget,
} from '../../../server/http/gate/target.ts'
import { refuse } from '../../../server/http/node-exchange.ts'
import type { DrainLimits } from '../../../server/http/port.ts'
import { jsonResponse, type Route } from '../../../server/http/route.ts'
import { type Entry, RouteTable } from '../../../server/http/route-table.ts'
import { type HttpServer, startHttpServer } from '../../../server/http/server.ts'
import { describe } from '../../../server/process/lifecycle.ts'
import type { ListeningSocket } from '../../../server/process/listening-socket.ts'
import type { Log } from '../../../server/process/log.ts'
import type { ShardkvEntry } from '../../../server/runtime/node-routes.ts'
import type { ShardkvHost } from '../../../server/runtime/shardkv-host.ts'
import type { RelayCounts } from '../../../server/shardmaster/fleet/report.ts'
import { GROUP_IDS_HEADER } from '../../../server/shardmaster/fleet/view.ts'
import { type Call, ClientProxy, type ProxyOptions } from '../agent/client-proxy.ts'
import { endOfBase, kindOf } from '../agent/cluster-paths.ts'
import { OwnNodes } from './api-nodes.ts'
import { counted, relay } from './api-relay.ts'
import { apiPortRoutes } from './api-routes.ts'
import type { ApiTargets } from './api-targets.ts'

export type ApiPortOptions = Pick<GateOptions, 'corsOrigins'> &
  ProxyOptions & {
    readonly address: { readonly host: string; readonly port: number }
    readonly host: Pick<ShardkvHost, 'entries' | 'table' | 'listener'>
    readonly targets: () => ApiTargets
    /** For the port's own reads of the cluster's addresses. No client's request gets it. */
    readonly readerToken: () => string
    readonly log: Log
  }

const RETRY_MS = 1_000
/** How long a shutdown waits for requests in flight. */
const REQUESTS_MS = 500
/**
 * Only a new connection gets back on the fast path. Its handshake costs about as much as this many
 * requests lose without that path, so a replica whose readiness flaps closes few connections.
 */
export const DETOURED_REQUESTS_MAX = 100
const NO_PEERS = JSON.stringify({ detail: "this is a machine's API port, not a replica" })

/** Starts to listen on construction, and keeps trying while the port is taken. */
export class ApiPort {
  /** Null until the first request for the relay has ended. */
  relayed: RelayCounts | null = null
  private readonly options: ApiPortOptions
  private readonly proxy: ClientProxy
  private readonly nodes: OwnNodes
  private readonly app: HttpApp
  /** A connection that has left the fast path because no replica was ready → its requests since. */
  private readonly detoured = new WeakMap<object, number>()
  private opening: Promise<HttpServer | null>
  private server: HttpServer | null = null
  private retry: NodeJS.Timeout | undefined
  private lastError = ''

  constructor(options: ApiPortOptions) {
    this.options = options
    this.proxy = new ClientProxy(options)
    this.nodes = new OwnNodes({
      planned: () => options.targets().planned,
      read: (kind, path) =>
        this.read(kind, path, {
          authorization: `Bearer ${options.readerToken()}`,
          [GROUP_IDS_HEADER]: 'all',
        }),
    })
    const { entries, table } = options.host
    const isReady = async () => entries.readyFor(null) !== null || this.reachesReadyNode()
    const onFault = (error: unknown): void =>
      options.log('error', 'a request failed unexpectedly', { error: describe(error) })
    const app = createApp(
      { ...options, onFault, otherwise: call => this.serve(call) },
      apiPortRoutes(table.routes, isReady),
    )
    const listener: HttpApp['listener'] = (incoming, outgoing) => {
      const kind = kindOf(splitTarget(incoming.url ?? '').path)
      if (kind !== 'keys' && kind !== null) outgoing.setHeader(RELAY_HEADER, 'offered')
      app.listener(incoming, outgoing)
    }
    this.app = { ...app, listener, router: this.fastRouter(app) }
    this.opening = this.open()
  }

  /** Whether the last attempt to listen has failed. */
  get isClosed(): boolean {
    return this.lastError !== ''
  }

  /** Null unless the port accepts connections. */
  get socket(): ListeningSocket | null {
    return this.server?.socket() ?? null
  }

  /** The port number, or why the current attempt to listen has failed. */
  async opened(): Promise<number | string> {
    return (await this.opening)?.port ?? this.lastError
  }

  /** Lets the clients finish and leave while the replicas still serve. */
  async drain(limits: DrainLimits): Promise<void> {
    const server = await this.opening
    await server?.drain(limits)
  }

  async stop(): Promise<void> {
    const server = await this.opening
    clearTimeout(this.retry)
    await server?.close({ graceMs: REQUESTS_MS })
    await this.proxy.close()
  }

  private async open(): Promise<HttpServer | null> {
    const { address, host, log } = this.options
    try {
      const server = await startHttpServer({
        ...address,
        listener: host.listener,
        app: this.app,
        onPeerPost: async () => ({ status: 404, body: NO_PEERS }),
      })
      log('info', 'serving the API', { port: address.port })
      this.lastError = ''
      this.server = server
      return server
    } catch (cause) {
      const error = describe(cause)
      const text =
        'cannot open the API port, and keeps trying: the replicas serve on their own ports'
      if (error !== this.lastError) log('error', text, { port: address.port, error })
      this.lastError = error
      this.retry = setTimeout(() => {
        this.opening = this.open()
      }, RETRY_MS)
      return null
    }
  }

  /** The fast path takes requests for keys while a replica is ready, and the clients' probes. */
  private fastRouter(own: HttpApp): Router {
    const handle = () => jsonResponse({ status: 'ok' }, [RELAY_HEADER, 'offered'])
    const probes = own.routes.filter(({ path }) => path === '/healthz')
    const health = new RouteTable<Entry>(probes.map(route => ({ ...route, handle })))
    const { entries, table } = this.options.host
    const served = new Set(table.routes.filter(({ path }) => kindOf(path) === 'keys'))
    return {
      find: exchange => {
        if (exchange.path === '/healthz') return health.find(exchange)
        const route = table.find(exchange)
        return route && served.has(route) && entries.readyFor(null) ? route : null
      },
      serve: (exchange: Exchange, route: Route<ShardkvEntry> | null) => {
        if (exchange.path === '/healthz') return health.serve(exchange, health.find(exchange), own)
        // Under load, a request starts some turns after its route was found.
        const entry = this.readyFor(exchange.path) ?? entries.first
        if (entry === undefined) exchange.respond(STOPPED)
        else table.serve(exchange, route, entry)
      },
    }
  }

  private readyFor(path: string): ShardkvEntry | null {
    const { entries } = this.options.host
    const end = entries.running.size > 1 ? endOfBase(path) : -1
    return entries.readyFor(end < 0 ? null : percentDecoded(path.slice(end + 1)))
  }

  /** Serves what is not the port's own. Resolves to the refusal, if any. */
  private async serve(call: Call): Promise<Problem | null> {
    const { entries } = this.options.host
    const { path } = splitTarget(call.incoming.url ?? '')
    if (call.incoming.url?.startsWith(RELAY_PATH)) {
      const refusal = await relay(call, this.nodes, this.proxy)
      this.relayed = counted(this.relayed, refusal)
      return refusal
    }
    const targets = this.options.targets()
    if (path === '/readyz/rollout') return onAgentPort(targets)
    const kind = kindOf(path)
    if (kind === null || kind === 'port') {
      // Only a replica's counters are scraped, so one of them counts the wrong path for its client.
      refuse(call, (entries.first ?? this.app).shared, notHere(path, targets))
      return null
    }
    if (kind === 'keys' && (await this.serveHere(path, call))) return null
    if (await this.proxy.forward(call, targets[kind])) return null
    // A load balancer can give the client's next connection to another machine. While only the
    // shardmasters are down, that would cost a handshake per retry and gain nothing.
    if (entries.readyFor(null) === null) call.outgoing.shouldKeepAlive = false
    const wanted = kind === 'shardmasters' ? 'shardmaster' : 'key/value node'
    return problem('not-ready', `this machine reaches no ${wanted}`)
  }

  private async read(
    kind: 'shardmasters' | 'any',
    path: string,
    headers: Readonly<Record<string, string>>,
  ): Promise<unknown> {
    const { targets } = this.proxy
    const choice = await targets.choose(this.options.targets()[kind])
    return choice && targets.read(choice.url, path, headers)
  }

  /** An unready replica serves only if no other is ready: it still has stale reads, and waits for a leader. */
  private async serveHere(path: string, { incoming, outgoing }: Call): Promise<boolean> {
    const { entries, table } = this.options.host
    const ready = this.readyFor(path)
    const requests = this.detoured.get(incoming.socket)
    if (ready === null) this.detoured.set(incoming.socket, 0)
    else if (requests === DETOURED_REQUESTS_MAX) outgoing.shouldKeepAlive = false
    else if (requests !== undefined) this.detoured.set(incoming.socket, requests + 1)
    if (ready === null && entries.first && (await this.reachesReadyNode())) return false
    const entry = ready ?? entries.first
    if (entry !== undefined && !outgoing.destroyed) table.listenerFor(entry)(incoming, outgoing)
    return entry !== undefined
  }

  private async reachesReadyNode(): Promise<boolean> {
    return (await this.proxy.targets.choose(this.options.targets().keys))?.isReady === true
  }
}

function onAgentPort({ agent }: ApiTargets): Problem {
  return problem(
    'not-found',
    `this is the API port, and the probe for rollouts is on the agent's port: ${agent[0]}/readyz/rollout`,
  )
}

function notHere(path: string, { ownPorts }: ApiTargets): Problem {
  const hint = prefixHint(path, rest => kindOf(rest) !== null) ?? etcdHint(path)
  if (hint !== null) return problem('not-found', `the API port has no such resource: ${hint}`)
  const ports = ownPorts.join(', ') || 'this machine has no replica, see shardctl members'
  return problem(
    'not-found',
    `the API port has no such resource (see /docs). Routes about one replica, such as /v1/status and /metrics, are on its own port: ${ports}. This port passes them on as ${RELAY_PATH}HOST:PORT/PATH`,
  )
}

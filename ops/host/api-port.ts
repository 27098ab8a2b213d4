// A machine's port for the whole API, which host 0 serves. A request for keys goes to a ready replica
// in this process (api-replicas.ts). Without one, and for the shardmasters' routes, it is forwarded.
// A request that names its process is relayed there (api-relay.ts).

import type { IncomingMessage, ServerResponse } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { RELAY_HEADER, RELAY_PATH } from '../../server/client/relay/protocol.ts'
import { createApp, type GateOptions, type HttpApp } from '../../server/http/app.ts'
import { type Problem, problem } from '../../server/http/gate/problem.ts'
import { prefixHint, splitTarget } from '../../server/http/gate/target.ts'
import { NodeExchange } from '../../server/http/node-exchange.ts'
import { type HttpServer, startHttpServer } from '../../server/http/server.ts'
import { describe } from '../../server/process/lifecycle.ts'
import type { Log } from '../../server/process/log.ts'
import type { RelayCounts } from '../../server/shardmaster/fleet/report.ts'
import { GROUP_IDS_HEADER } from '../../server/shardmaster/fleet/view.ts'
import { type Call, ClientProxy, type ProxyOptions } from '../agent/client-proxy.ts'
import { kindOf } from '../agent/cluster-paths.ts'
import { OwnNodes } from './api-nodes.ts'
import { counted, relay } from './api-relay.ts'
import type { ApiReplicas } from './api-replicas.ts'
import { apiPortRoutes } from './api-routes.ts'
import type { ApiTargets } from './api-targets.ts'

export type ApiPortOptions = Pick<GateOptions, 'corsOrigins'> &
  ProxyOptions & {
    readonly address: { readonly host: string; readonly port: number }
    readonly replicas: ApiReplicas
    readonly targets: () => ApiTargets
    /** For the port's own reads of the cluster's addresses. No client's request gets it. */
    readonly readerToken: () => string
    readonly log: Log
  }

const RETRY_MS = 1_000
/** How long a shutdown waits for requests in flight. */
const REQUESTS_MS = 500
const NO_PEERS = JSON.stringify({ detail: "this is a machine's API port, not a replica" })

/** Starts to listen on construction, and keeps trying while the port is taken. */
export class ApiPort {
  /** Null until the first request for the relay has ended. */
  relayed: RelayCounts | null = null
  private readonly options: ApiPortOptions
  private readonly proxy: ClientProxy
  private readonly nodes: OwnNodes
  private readonly app: HttpApp
  /** The connections that have left the fast path because no replica was ready. */
  private readonly detoured = new WeakSet<object>()
  private opening: Promise<HttpServer | null>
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
    const routes = apiPortRoutes({
      isReady: async () => options.replicas.readyFor('') !== null || this.reachesReadyNode(),
      readDocument: kind => this.read(kind, '/openapi.json'),
    })
    const onFault = (error: unknown): void =>
      options.log('error', 'a request failed unexpectedly', { error: describe(error) })
    this.app = createApp({ ...options, onFault }, routes)
    this.opening = this.open()
  }

  /** Whether the last attempt to listen has failed. */
  get isClosed(): boolean {
    return this.lastError !== ''
  }

  /** The port number, or why the current attempt to listen has failed. */
  async opened(): Promise<number | string> {
    return (await this.opening)?.port ?? this.lastError
  }

  /** Lets the clients finish and leave while the replicas still serve, for `ms` at most. */
  async drain(ms: number): Promise<void> {
    const server = await this.opening
    await Promise.race([server?.drain(), sleep(ms, null, { ref: false })])
  }

  async stop(): Promise<void> {
    const server = await this.opening
    clearTimeout(this.retry)
    await server?.close({ graceMs: REQUESTS_MS })
    await this.proxy.close()
  }

  private async open(): Promise<HttpServer | null> {
    const { address, tls, replicas, log } = this.options
    const listener: HttpApp['listener'] = (incoming, outgoing) =>
      void this.serve(incoming, outgoing).catch(error => {
        outgoing.destroy()
        this.app.shared.onFault(error)
      })
    try {
      const server = await startHttpServer({
        ...address,
        ...(tls !== null && { tls }),
        app: { ...this.app, listener, router: replicas },
        onPeerPost: async () => ({ status: 404, body: NO_PEERS }),
        onUpgrade: (_, socket) => socket.destroy(),
      })
      log('info', 'serving the API', { port: address.port })
      this.lastError = ''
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

  private async serve(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const { path } = splitTarget(incoming.url ?? '')
    const call = { incoming, outgoing }
    if (incoming.url?.startsWith(RELAY_PATH)) {
      const refusal = await relay(call, this.nodes, this.proxy)
      this.relayed = counted(this.relayed, refusal)
      if (refusal !== null) this.refuse(call, refusal)
      return
    }
    if (path === '/readyz/rollout') return this.refuse(call, onAgentPort(this.options.targets()))
    const kind = kindOf(path)
    if (kind !== 'keys' && kind !== null) outgoing.setHeader(RELAY_HEADER, 'offered')
    const targets = this.options.targets()
    if (kind === 'port') return this.app.listener(incoming, outgoing)
    if (kind === 'keys' && (await this.serveHere(path, incoming, outgoing))) return
    if (kind !== null && (await this.proxy.forward(call, targets[kind]))) return
    const wanted = kind === 'shardmasters' ? 'shardmaster' : 'key/value node'
    // Only a replica's counters are scraped, so one of them counts the wrong path for its client.
    if (kind === null)
      return this.refuse(call, notHere(path, targets), this.options.replicas.first?.app)
    // A load balancer can give the client's next connection to another machine. While only the
    // shardmasters are down, that would cost a handshake per retry and gain nothing.
    if (this.options.replicas.readyFor('') === null) outgoing.shouldKeepAlive = false
    this.refuse(call, problem('not-ready', `this machine reaches no ${wanted}`))
  }

  private refuse(call: Call, refusal: Problem, { shared }: HttpApp = this.app): void {
    const exchange = new NodeExchange(call, shared)
    exchange.begin(null)
    exchange.respond(refusal)
  }

  private async read(
    kind: 'keys' | 'shardmasters' | 'any',
    path: string,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<unknown> {
    const { targets } = this.proxy
    const choice = await targets.choose(this.options.targets()[kind])
    return choice && targets.read(choice.url, path, headers)
  }

  /** An unready replica serves only if no other is ready: it still has stale reads, and waits for a leader. */
  private async serveHere(
    path: string,
    incoming: IncomingMessage,
    outgoing: ServerResponse,
  ): Promise<boolean> {
    const { replicas } = this.options
    const ready = replicas.readyFor(path)
    if (ready === null) this.detoured.add(incoming.socket)
    // Only a new connection gets back on the fast path.
    else if (this.detoured.has(incoming.socket)) outgoing.shouldKeepAlive = false
    if (ready === null && replicas.first && (await this.reachesReadyNode())) return false
    const replica = ready ?? replicas.first
    if (replica !== undefined) replicas.pass(replica, incoming, outgoing)
    return replica !== undefined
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
  const hint = prefixHint(path, rest => kindOf(rest) !== null)
  if (hint !== null) return problem('not-found', `the API port has no such resource: ${hint}`)
  const ports = ownPorts.join(', ') || 'this machine has no replica, see shardctl members'
  return problem(
    'not-found',
    `the API port has no such resource (see /docs). Routes about one replica, such as /v1/status and /metrics, are on its own port: ${ports}. This port passes them on as ${RELAY_PATH}HOST:PORT/PATH`,
  )
}

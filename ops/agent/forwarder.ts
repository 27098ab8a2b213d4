// Forwards clients' requests on the port of a replica or service that has moved away, since programs
// and bookmarks name addresses. To peers, and to requests about one replica, the port stays dead.

import type { Agent, ClientRequest, IncomingMessage, ServerResponse } from 'node:http'
import { request } from 'node:https'
import { ConnectionPool } from '../../server/client/connections.ts'
import { createApp, type GateOptions, type HttpApp } from '../../server/http/app.ts'
import { problem } from '../../server/http/gate/problem.ts'
import { splitTarget } from '../../server/http/gate/target.ts'
import { NodeExchange } from '../../server/http/node-exchange.ts'
import type { HttpServer } from '../../server/http/server.ts'
import { peerCertificateProblem } from '../../server/http/tls-listener.ts'
import { listen } from '../../server/runtime/listen.ts'
import type { Listener } from '../../server/shardmaster/fleet/ports.ts'
import type { TlsContext } from '../../server/tls/tls-context.ts'

export type ForwarderOptions = Pick<GateOptions, 'auth' | 'onFault'> & {
  readonly listener: Listener
  readonly address: { readonly host: string; readonly port: number }
  readonly tls: TlsContext
  /** Base URLs of the processes that serve in its place. */
  readonly targets: () => readonly string[]
}

/** The paths, with those below them, to which every node of a kind gives the same response. */
const CLUSTER_PATHS = [
  ...['/healthz', '/readyz', '/docs', '/openapi.json', '/v1/members', '/v1/targets'],
  ...['/v1/kv', '/v1/keys', '/v1/puthash', '/v1/add', '/v1/touch', '/v1/key-hash'],
  ...['/v1/batch', '/v1/atomic', '/v1/watch', '/v1/changes', '/v1/locks', '/v1/history'],
  ...['/v1/config', '/v1/machines', '/v1/tokens', '/v1/upgrade', '/v1/rebuild'],
  ...['/v1/last-backup', '/v1/backup-jobs'],
]
const MOVED = 'this replica or service has moved to another machine: see shardctl machines'
/** Marks a forwarded request. Two machines with outdated addresses could otherwise form a loop. */
const VIA = '1.1 shardglass-agent'
const CONNECT_MS = 3_000
/** Shorter than the time after which a node closes an idle connection. */
const IDLE_MS = 30_000
const CLOSE_MS = 200
const HOP_HEADERS = ['connection', 'keep-alive', 'upgrade']

export function isForwarded(listener: Listener, path: string): boolean {
  if (typeof listener === 'string') return true
  return CLUSTER_PATHS.some(start => path === start || path.startsWith(`${start}/`))
}

export class Forwarder {
  private readonly options: ForwarderOptions
  private readonly app: HttpApp
  private readonly pools = new Map<string, ConnectionPool>()
  private server: HttpServer | null = null
  /** Advances when a target fails. */
  private turn = 0

  private constructor(options: ForwarderOptions) {
    this.options = options
    this.app = createApp(options, [])
  }

  /** Rejects with a Refusal if the port is in use. */
  static async open(options: ForwarderOptions): Promise<Forwarder> {
    const forwarder = new Forwarder(options)
    const listener: HttpApp['listener'] = (incoming, outgoing) =>
      forwarder.serve(incoming, outgoing)
    forwarder.server = await listen({
      ...options.address,
      tls: options.tls,
      hasPeers: options.listener !== 'dashboard',
      app: { ...forwarder.app, listener, router: null },
      onPeerPost: async () => ({ status: 410, body: JSON.stringify({ detail: MOVED }) }),
      onUpgrade: (_, socket) => socket.destroy(),
    })
    return forwarder
  }

  async close(): Promise<void> {
    await this.server?.close({ graceMs: CLOSE_MS })
    for (const pool of this.pools.values()) pool.close()
  }

  private serve(incoming: IncomingMessage, outgoing: ServerResponse): void {
    const { path } = splitTarget(incoming.url ?? '')
    const isWanted =
      isForwarded(this.options.listener, path) && !incoming.headers.via?.includes(VIA)
    const all = isWanted ? this.options.targets() : []
    const first = this.turn % all.length
    this.tryTargets([...all.slice(first), ...all.slice(0, first)], incoming, outgoing)
  }

  /** The next target is tried only while nothing was sent, so no request runs twice. */
  private tryTargets(
    [target, ...others]: readonly string[],
    incoming: IncomingMessage,
    outgoing: ServerResponse,
  ): void {
    if (target === undefined) {
      const exchange = new NodeExchange({ incoming, outgoing }, this.app.shared)
      exchange.begin(null)
      return exchange.respond(problem('not-ready', MOVED))
    }
    const upstream = this.requestAt(new URL(target), incoming)
    const abandon = (): void => {
      upstream.destroy()
      // A request that still waits for a connection emits no error.
      onFailed()
    }
    const connecting = setTimeout(abandon, CONNECT_MS)
    let hasFailed = false
    let isSent = false
    const send = (): void => {
      clearTimeout(connecting)
      isSent = true
      incoming.pipe(upstream)
    }
    outgoing.once('close', abandon)
    upstream.once('socket', () => hasFailed || send())
    upstream.on('continue', () => outgoing.writeContinue())
    upstream.on('response', response => {
      const headers = without(response.rawHeaders, [...HOP_HEADERS, 'transfer-encoding'])
      // The rest of a rejected body will not be read.
      if (!incoming.complete) outgoing.shouldKeepAlive = false
      outgoing.writeHead(response.statusCode ?? 502, headers).flushHeaders()
      response.on('error', () => outgoing.destroy()).pipe(outgoing)
    })
    const onFailed = (): void => {
      clearTimeout(connecting)
      if (hasFailed || outgoing.headersSent) return
      hasFailed = true
      outgoing.off('close', abandon)
      this.turn += 1
      // A closed connection tells the client that the outcome is unknown.
      if (isSent || outgoing.destroyed) outgoing.destroy()
      else this.tryTargets(others, incoming, outgoing)
    }
    upstream.on('error', onFailed)
  }

  /** The machine's certificate is shown only for a client that has one of the cluster itself. */
  private agentFor({ host }: URL, isCertified: boolean): Agent {
    const own = isCertified ? {} : { cert: undefined, key: undefined }
    const tls = () => ({ ...this.options.tls.loaded.pem, ...own })
    const key = `${host} ${isCertified}`
    const pool =
      this.pools.get(key) ??
      new ConnectionPool(`https://${host}`, Number.POSITIVE_INFINITY, { tls, keepAliveMs: IDLE_MS })
    this.pools.set(key, pool)
    return pool.agent
  }

  private requestAt(target: URL, incoming: IncomingMessage): ClientRequest {
    const { method, url: path, rawHeaders, headers, socket } = incoming
    const isSameOrigin = headers.origin === `https://${headers.host}`
    const replaced = ['host', ...(isSameOrigin ? ['origin'] : [])]
    return request({
      agent: this.agentFor(target, peerCertificateProblem(socket) === null),
      ...{ host: target.hostname.replace(/^\[|\]$/g, ''), port: target.port, method, path },
      headers: [
        ...['Host', target.host, 'Via', VIA],
        ...(isSameOrigin ? ['Origin', target.origin] : []),
        ...without(rawHeaders, [...HOP_HEADERS, ...replaced]),
      ],
    })
  }
}

/** Filters a flat list of header names and values. */
function without(headers: readonly string[], names: readonly string[]): string[] {
  return headers.filter((_, at) => !names.includes(headers[at - (at % 2)]?.toLowerCase() ?? ''))
}

// A node's HTTP server: Node's server with explicit limits, serving the peer endpoint and the app.
// Requests that Node's parser rejects also get problem+json, unless an earlier response is still
// due on the connection.

import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerResponse,
} from 'node:http'
import { type AddressInfo, Server as NetServer, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { parseBoolean } from '../base/boolean.ts'
import {
  BODY_TIMEOUT_MS,
  CONNECTIONS_CHECK_MS,
  CONNECTIONS_MAX,
  HEADER_BYTES_MAX,
  HEADERS_MAX,
  HEADERS_TIMEOUT_MS,
} from '../base/limits.ts'
import { listenOn } from '../process/address-families.ts'
import { processTls } from '../tls/process-tls.ts'
import type { TlsContext } from '../tls/tls-context.ts'
import type { HttpApp } from './app.ts'
import { problemText } from './exchange.ts'
import { PlainConnections, type PlainOptions } from './fast/plain-connections.ts'
import { KEEP_ALIVE_MS, PIPELINED_MAX, WATCHERS_MAX } from './gate/bounds.ts'
import { type Problem, parserProblem, problem, problemResponse } from './gate/problem.ts'
import { isHost } from './gate/target.ts'
import { NodeExchange } from './node-exchange.ts'
import {
  isChannelRequest,
  PEER_PREFIX,
  type PeerEndpoint,
  type PeerHandlers,
  servePeerPost,
  servePeerUpgrade,
} from './peer-endpoint.ts'
import { serveTls } from './tls-listener.ts'
import type { Traffic } from './traffic.ts'

export type HttpServerOptions = PeerHandlers & {
  readonly app: HttpApp
  readonly host: string
  /** 0 picks a free port. */
  readonly port: number
  /** Default: the process's TLS context. */
  readonly tls?: TlsContext
  /** False: never ask for a client certificate, which makes some browsers prompt for one. */
  readonly hasPeers?: boolean
  /** Overrides the default limits, for tests. */
  readonly bounds?: Partial<ServerBounds>
  /** False disables the fast path, for tests. */
  readonly isPlainServed?: boolean
}

/**
 * After this much silence the kernel probes a client, and drops it if ten probes in 10 s fail. A
 * waiting request writes nothing, so a client that vanished would otherwise keep its place in a
 * lock's queue, and then hold the lock for a TTL.
 */
const TCP_IDLE_MS = 5_000

export const BOUNDS = {
  headersTimeoutMs: HEADERS_TIMEOUT_MS,
  bodyTimeoutMs: BODY_TIMEOUT_MS,
  checkMs: CONNECTIONS_CHECK_MS,
  // Watches hold their connections indefinitely, so they get an allowance on top of the others.
  connectionsMax: CONNECTIONS_MAX + WATCHERS_MAX,
  keepAliveMs: KEEP_ALIVE_MS,
}
type ServerBounds = Readonly<typeof BOUNDS>

export type HttpServer = {
  readonly port: number
  /**
   * Stops accepting connections, and ends each open one with its next response. Unlike `close`, it
   * leaves idle connections open, on which a request may be under way. Resolves when all have ended.
   */
  drain(): Promise<void>
  /**
   * Stops accepting connections, ends event streams and lets requests in flight finish. Destroys
   * the connections that remain after the grace period; with none, before it returns.
   */
  close(options: { readonly graceMs: number }): Promise<void>
}

/** Resolves once the server listens. Rejects if it cannot, for example if the port is taken. */
export async function startHttpServer(options: HttpServerOptions): Promise<HttpServer> {
  const { app, host, port, tls = processTls(), hasPeers = true } = options
  const { shared } = app
  const bounds = { ...BOUNDS, ...options.bounds }
  const server = createServer(nodeOptions(bounds))
  server.maxConnections = bounds.connectionsMax
  // Node silently drops headers beyond this count, so allow one more to detect the excess.
  server.maxHeadersCount = HEADERS_MAX + 1
  const connections = new Connections(shared.traffic)
  // Peers have a separate budget for bodies, so that clients cannot starve them.
  const endpoint: PeerEndpoint = { handlers: options, shared: { ...shared, bodyBytes: 0 } }
  const serve = handlerOf(app, endpoint, connections)
  server.on('request', serve)
  // 100 Continue is sent only when the body is read, after the token and length are checked.
  server.on('checkContinue', serve)
  server.on('checkExpectation', (incoming, outgoing) => {
    const rejection = problem('expectation-failed', 'Expect supports only 100-continue')
    reject(new NodeExchange({ incoming, outgoing }, shared), rejection)
  })
  server.on('clientError', (error: NodeJS.ErrnoException, socket) => {
    connections.reject(socket, parserProblem(error.code))
  })
  const upgraded = new Set<Duplex>()
  const kept = new Set<Socket>()
  const toNode = nodeListener(server)
  server.on('upgrade', (request, socket, head) => {
    socket.off('error', ignored).on('error', ignored)
    if (!isChannelRequest(request)) {
      return connections.whenIdle(socket, () => {
        request.socket.setTimeout(0).unshift(withoutUpgrade(request, head))
        toNode(request.socket)
      })
    }
    socket.on('close', () => upgraded.delete(socket))
    upgraded.add(socket)
    servePeerUpgrade(endpoint, request, socket, head, () => {
      upgraded.delete(socket)
      kept.add(request.socket)
      socket.on('close', () => kept.delete(request.socket))
    })
  })
  server.on('connect', (_, socket) => {
    socket.on('error', ignored)
    connections.reject(
      socket,
      problem('bad-request', 'this node is not a proxy: connect to it directly'),
    )
  })
  const router = options.isPlainServed === false ? null : app.router
  const isPlain = router !== null && isFastPathWanted()
  const plain = isPlain ? plainFirst(server, { router, shared, toNode, ...bounds }) : null
  const destroyTls = serveTls(server, tls, { hasPeers, timeoutMs: bounds.headersTimeoutMs })
  await listenOn(server, { host, port }).catch(error => {
    // Ends its timer, since the caller may try again.
    plain?.closeIdle()
    throw error
  })
  const close = (grace: { graceMs: number }) => {
    shared.isClosing = true
    return closed({ server, app, upgraded, kept, plain, destroyTls }, grace.graceMs)
  }
  const drain = (): Promise<void> => {
    shared.isClosing = true
    // The HTTP server's own method would close the idle connections.
    return new Promise(resolve => NetServer.prototype.close.call(server, () => resolve()))
  }
  return { port: portOf(server), drain, close }
}

function isFastPathWanted(): boolean {
  return parseBoolean(process.env.SHARDGLASS_DIRECT_SOCKETS?.trim() || 'on') === true
}

/** Captures Node's built-in connection handler, so that sockets can be passed to it later. */
function nodeListener(server: Server): (socket: Socket) => void {
  const listeners = server.listeners('connection')
  return socket => {
    for (const listener of listeners) listener.call(server, socket)
  }
}

/** Sends new connections to the fast path, which passes them to Node's handler when needed. */
function plainFirst(server: Server, options: PlainOptions): PlainConnections {
  const plain = new PlainConnections(options)
  server.removeAllListeners('connection').on('connection', socket => plain.accept(socket))
  return plain
}

/** Responds with an error to a request that never reaches the app. */
function reject(exchange: NodeExchange, rejection: Problem): void {
  exchange.begin(null)
  exchange.respond(problemResponse(rejection, true))
}

/** Dispatches each request from Node's parser to the peer endpoint or the app. */
function handlerOf(
  { shared, listener }: HttpApp,
  endpoint: PeerEndpoint,
  connections: Connections,
): RequestListener {
  const serveOne: RequestListener = (incoming, outgoing) => {
    if (shared.isClosing) outgoing.shouldKeepAlive = false
    const rejection = headersProblem(incoming)
    if (rejection !== null) reject(new NodeExchange({ incoming, outgoing }, shared), rejection)
    else if (incoming.url?.startsWith(PEER_PREFIX)) servePeerPost(endpoint, incoming, outgoing)
    else listener(incoming, outgoing)
  }
  return (incoming, outgoing) => {
    connections.runInOrder(incoming, outgoing, () => serveOne(incoming, outgoing))
  }
}

function nodeOptions(bounds: ServerBounds) {
  return {
    maxHeaderSize: HEADER_BYTES_MAX,
    headersTimeout: bounds.headersTimeoutMs,
    requestTimeout: bounds.bodyTimeoutMs,
    connectionsCheckingInterval: bounds.checkMs,
    keepAliveTimeout: bounds.keepAliveMs,
    noDelay: true,
    keepAlive: true,
    keepAliveInitialDelay: TCP_IDLE_MS,
    /** Newer Node versions call this before they emit `upgrade`. */
    shouldUpgradeCallback: isChannelRequest,
    insecureHTTPParser: false,
    // `headersProblem` checks the Host header, and responds with problem+json.
    requireHostHeader: false,
  }
}

function headersProblem(incoming: IncomingMessage): Problem | null {
  const { httpVersion } = incoming
  // Some health checkers still speak HTTP/1.0, in which the Host header is optional.
  const { host = httpVersion === '1.0' ? '' : undefined } = incoming.headers
  if (host === undefined) return problem('bad-request', 'the Host header is missing')
  if (!isHost(host)) return problem('bad-request', 'the Host header is not valid')
  if (incoming.rawHeaders.length > 2 * HEADERS_MAX) {
    return problem('headers-too-large', `more than ${HEADERS_MAX} headers`)
  }
  return null
}

/**
 * Rebuilds the request's bytes without the Upgrade header. Upgrades to anything but the peer
 * channel are ignored, but older Node versions stop parsing at every such request. Node is
 * therefore given the request again, followed by the unparsed bytes.
 */
function withoutUpgrade(request: IncomingMessage, unparsed: Buffer): Buffer {
  const { method, url, httpVersion, rawHeaders } = request
  let head = `${method} ${url} HTTP/${httpVersion}\r\n`
  for (let index = 0; index + 1 < rawHeaders.length; index += 2) {
    const name = rawHeaders[index] ?? ''
    if (name.toLowerCase() !== 'upgrade') head += `${name}: ${rawHeaders[index + 1]}\r\n`
  }
  return Buffer.concat([Buffer.from(`${head}\r\n`, 'latin1'), unparsed])
}

/**
 * Tracks the responses due on each connection, so that pipelined requests run one at a time and a
 * parser error is never mistaken for the response to an earlier request.
 */
class Connections {
  private readonly latest = new WeakMap<Duplex, LatestRequest>()
  private readonly traffic: Traffic

  constructor(traffic: Traffic) {
    this.traffic = traffic
  }

  /** Runs `work` once the previous request on the connection has its response. */
  runInOrder(incoming: IncomingMessage, outgoing: ServerResponse, work: () => void): void {
    const { socket } = incoming
    const before = this.latest.get(socket)
    if (before === undefined) {
      this.latest.set(socket, { incoming, outgoing, waiting: 0 })
      return work()
    }
    const last = before.outgoing
    before.incoming = incoming
    before.outgoing = outgoing
    if (last.writableEnded) return work()
    before.waiting += 1
    if (before.waiting > PIPELINED_MAX) {
      socket.destroy()
      return
    }
    last.on('close', () => {
      before.waiting -= 1
      if (!socket.destroyed) work()
    })
  }

  /** Runs `work` once no response is due on a connection that Node has handed over. */
  whenIdle(socket: Duplex, work: () => void): void {
    const last = this.latest.get(socket)?.outgoing
    if (last === undefined || last.closed) return work()
    last.on('close', () => {
      if (!socket.destroyed) work()
    })
  }

  reject(socket: Duplex, failure: Problem): void {
    const latest = this.latest.get(socket)
    if (!socket.writable || (latest !== undefined && isResponseDue(latest))) {
      socket.destroy()
      return
    }
    // If the error is in a body, it replaces that request's response; the request is already
    // counted.
    if (latest === undefined || latest.incoming.complete) this.traffic.rejected(failure.code)
    socket.end(problemText(failure), () => socket.destroy())
  }
}

type LatestRequest = {
  incoming: IncomingMessage
  outgoing: ServerResponse
  /** The number of pipelined requests that have not started. */
  waiting: number
}

/** Whether a response is due or partly written, so that an error would be mistaken for it. */
function isResponseDue({ incoming, outgoing, waiting }: LatestRequest): boolean {
  if (outgoing.writableEnded) return !outgoing.writableFinished
  return waiting > 0 || outgoing.headersSent || incoming.complete
}

function portOf(server: Server): number {
  const address: AddressInfo | string | null = server.address()
  return address === null || typeof address === 'string' ? 0 : address.port
}

/** Node stops handling a socket's errors after an upgrade. `close` follows each error. */
function ignored(): void {}

const IDLE_CHECK_MS = 25

type Closing = {
  readonly server: Server
  readonly app: HttpApp
  readonly upgraded: ReadonlySet<Duplex>
  /** Connections that serve other replicas of the process too, and stay open. */
  readonly kept: ReadonlySet<Socket>
  readonly plain: PlainConnections | null
  readonly destroyTls: (kept: Iterable<Socket>) => void
}

function closed(
  { server, app, upgraded, kept, plain, destroyTls }: Closing,
  graceMs: number,
): Promise<void> {
  return new Promise(resolve => {
    const destroy = (): void => {
      server.closeAllConnections()
      plain?.destroy()
      for (const socket of upgraded) socket.destroy()
      destroyTls(kept)
      // Node would wait for the kept connections, although the port is free.
      if (kept.size > 0) setImmediate(finish)
    }
    const idle = setInterval(() => {
      server.closeIdleConnections()
      // Peer channels never end by themselves. Keep them while client requests may need them.
      server.getConnections((_, count) => {
        if (count <= upgraded.size + kept.size) destroy()
      })
    }, IDLE_CHECK_MS)
    const grace = setTimeout(destroy, graceMs)
    const finish = (): void => {
      clearInterval(idle)
      clearTimeout(grace)
      for (const socket of upgraded) socket.destroy()
      resolve()
    }
    server.close(finish)
    if (graceMs === 0) destroy()
    app.endStreams()
    server.closeIdleConnections()
    plain?.closeIdle()
  })
}

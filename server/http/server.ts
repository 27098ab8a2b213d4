// The HTTP server of a process: Node's server with explicit limits, behind TLS and the fast path.
// It has any number of ports (port.ts), each of which selects an app and a peer endpoint.
// Requests that Node's parser rejects also get problem+json, unless an earlier response is still
// due on the connection.

import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerResponse,
} from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { assert } from '../base/assert.ts'
import { parseBoolean } from '../base/boolean.ts'
import {
  BODY_TIMEOUT_MS,
  CONNECTIONS_CHECK_MS,
  CONNECTIONS_MAX,
  HEADER_BYTES_MAX,
  HEADERS_MAX,
  HEADERS_TIMEOUT_MS,
} from '../base/limits.ts'
import { formatHostPort } from '../process/flag-values.ts'
import { Refusal } from '../process/lifecycle.ts'
import type { ListeningSocket } from '../process/listening-socket.ts'
import { processTls } from '../tls/process-tls.ts'
import type { TlsContext } from '../tls/tls-context.ts'
import type { HttpApp } from './app.ts'
import { problemText } from './exchange.ts'
import { PlainConnections } from './fast/plain-connections.ts'
import { Bodies } from './gate/bodies.ts'
import { KEEP_ALIVE_MS, PIPELINED_MAX, WATCHERS_MAX } from './gate/bounds.ts'
import { type Problem, parserProblem, problem, problemResponse } from './gate/problem.ts'
import { isHost } from './gate/target.ts'
import { refuse } from './node-exchange.ts'
import {
  isChannelRequest,
  PEER_PREFIX,
  type PeerHandlers,
  servePeerPost,
  servePeerUpgrade,
} from './peer-endpoint.ts'
import { Port } from './port.ts'
import { parseThroughStream, serveTls } from './tls-listener.ts'
import type { Traffic } from './traffic.ts'

type ListenerOptions = {
  /** Default: the process's TLS context. */
  readonly tls?: TlsContext
  /** False: never ask for a client certificate, which makes some browsers prompt for one. */
  readonly hasPeers?: boolean
  /** Overrides the default limits, for tests. */
  readonly bounds?: Partial<ServerBounds>
  /** False disables the fast path. */
  readonly isPlainServed?: boolean
}

export type HttpServerOptions = ListenerOptions &
  Partial<PeerHandlers> & {
    readonly app: HttpApp
    readonly host: string
    /** 0 picks a free port. */
    readonly port: number
    /** The server of a process that has several ports. Default: one for this port alone. */
    readonly listener?: Listener
    /** Another process's socket for this address, on which to accept too. */
    readonly socket?: ListeningSocket | undefined
  }

export type HttpServer = Pick<Port, 'port' | 'socket' | 'drain' | 'close'>

const NO_PEERS: PeerHandlers = {
  onPeerPost: async () => ({ status: 404, body: '{"detail":"this is not a replica"}' }),
  onUpgrade: (_, socket) => void socket.destroy(),
}

export const BOUNDS = {
  headersTimeoutMs: HEADERS_TIMEOUT_MS,
  bodyTimeoutMs: BODY_TIMEOUT_MS,
  checkMs: CONNECTIONS_CHECK_MS,
  // Watches hold their connections indefinitely, so they get an allowance on top of the others.
  connectionsMax: CONNECTIONS_MAX + WATCHERS_MAX,
  keepAliveMs: KEEP_ALIVE_MS,
}
type ServerBounds = Readonly<typeof BOUNDS>

/** Resolves once the port listens. Rejects if it cannot, for example if it is taken. */
export function startHttpServer(options: HttpServerOptions): Promise<HttpServer> {
  return (options.listener ?? new Listener(options)).open(options)
}

/** Like `startHttpServer`, but a failure is a Refusal that names the address. */
export function listen(options: HttpServerOptions): Promise<HttpServer> {
  return startHttpServer(options).catch(cause => {
    throw new Refusal(`cannot listen on ${formatHostPort(options)}`, { cause })
  })
}

export class Listener {
  private readonly bounds: ServerBounds
  /** Parses and times requests. It never listens: the ports give it their connections. */
  private readonly server: Server
  private readonly toNode: (socket: Socket) => void
  private readonly plain: PlainConnections | null
  private readonly connections = new Connections()
  private readonly ports = new Set<Port>()
  private readonly portOf = new WeakMap<Duplex, Port>()
  /** Peers have a separate budget for bodies, so that clients cannot starve them. */
  private readonly peerBodies = new Bodies()
  /** Runs while there are ports. */
  private timer: NodeJS.Timeout | undefined

  constructor({
    tls = processTls() ?? undefined,
    hasPeers = true,
    ...options
  }: ListenerOptions = {}) {
    const bounds = { ...BOUNDS, ...options.bounds }
    const server = createServer(nodeOptions(bounds))
    const toNode = nodeListener(server)
    const isPlain = options.isPlainServed !== false && isFastPathWanted()
    this.bounds = bounds
    this.server = server
    this.toNode = toNode
    const onSilent = (socket: Socket): void =>
      this.reject(socket, parserProblem('ERR_HTTP_REQUEST_TIMEOUT'))
    this.plain = isPlain ? new PlainConnections({ toNode, onSilent, ...bounds }) : null
    // Node silently drops headers beyond this count, so allow one more to detect the excess.
    server.maxHeadersCount = HEADERS_MAX + 1
    server.removeAllListeners('connection').on('connection', socket => this.onConnection(socket))
    serveTls(server, tls ?? null, { hasPeers, timeoutMs: bounds.headersTimeoutMs })
    server.on('request', this.onRequest)
    // 100 Continue is sent only when the body is read, after the token and length are checked.
    server.on('checkContinue', this.onRequest)
    server.on('checkExpectation', (incoming, outgoing) => {
      const rejection = problem('expectation-failed', 'Expect supports only 100-continue')
      refuse(
        { incoming, outgoing },
        this.appAt(incoming.socket).shared,
        problemResponse(rejection, true),
      )
    })
    server.on('clientError', (error: NodeJS.ErrnoException, socket) =>
      this.reject(socket, parserProblem(error.code)),
    )
    server.on('upgrade', (request, _, head) => this.onUpgrade(request, head))
    server.on('connect', (_, socket) => {
      socket.on('error', ignored)
      this.reject(
        socket,
        problem('bad-request', 'this node is not a proxy: connect to it directly'),
      )
    })
  }

  async open(options: HttpServerOptions): Promise<HttpServer> {
    const { app } = options
    const port = new Port({
      app,
      endpoint: {
        handlers: { ...NO_PEERS, ...options },
        shared: { ...app.shared, bodies: this.peerBodies },
      },
      connectionsMax: this.bounds.connectionsMax,
      onConnection: socket => this.server.emit('connection', socket),
      isBusy: socket =>
        this.plain?.isBusy(socket) || this.connections.isBusy(socket) || socket.writableLength > 0,
    })
    await port.listen({ host: options.host, port: options.port }, options.socket)
    if (this.ports.add(port).size === 1) this.startTimers()
    const close: HttpServer['close'] = async grace => {
      await port.close(grace)
      if (!this.ports.delete(port) || this.ports.size > 0) return
      clearInterval(this.timer)
      this.server.close()
    }
    return {
      port: port.port,
      socket: () => port.socket(),
      drain: limits => port.drain(limits),
      close,
    }
  }

  private startTimers(): void {
    // Node times out slow requests only from this event on.
    this.server.emit('listening')
    this.timer = setInterval(() => this.plain?.check(), this.bounds.checkMs).unref()
  }

  private onConnection(socket: Socket): void {
    const port = [...this.ports].find(one => one.claim(socket))
    // The connection has been reset, or its port has closed during the handshake.
    if (port === undefined) return void socket.destroy()
    const { router, shared } = port.options.app
    this.portOf.set(socket, port)
    if (this.plain === null || router === null) this.toNode(socket)
    else this.plain.accept(socket, { router, shared })
  }

  private portAt(socket: Duplex): Port {
    const port = this.portOf.get(socket)
    assert(port !== undefined, 'every connection came through a port')
    return port
  }

  private appAt(socket: Duplex): HttpApp {
    return this.portAt(socket).options.app
  }

  private readonly onRequest: RequestListener = (incoming, outgoing) => {
    const { app, endpoint } = this.portAt(incoming.socket).options
    this.connections.runInOrder(incoming, outgoing, () => {
      if (app.shared.isClosing) outgoing.shouldKeepAlive = false
      const rejection = headersProblem(incoming)
      if (rejection !== null)
        refuse({ incoming, outgoing }, app.shared, problemResponse(rejection, true))
      else if (incoming.url?.startsWith(PEER_PREFIX)) servePeerPost(endpoint, incoming, outgoing)
      else app.listener(incoming, outgoing)
    })
  }

  private onUpgrade(request: IncomingMessage, head: Buffer): void {
    const { socket } = request
    const port = this.portAt(socket)
    socket.off('error', ignored).on('error', ignored)
    servePeerUpgrade(port.options.endpoint, request, socket, head, port.upgrade(socket))
  }

  private reject(socket: Duplex, failure: Problem): void {
    this.connections.reject(socket, failure, this.appAt(socket).shared.traffic)
  }
}

function isFastPathWanted(): boolean {
  return parseBoolean(process.env.SHARDGLASS_DIRECT_SOCKETS?.trim() || 'on') === true
}

/** Captures Node's built-in connection handler, so that sockets can be passed to it later. */
function nodeListener(server: Server): (socket: Socket) => void {
  const listeners = server.listeners('connection')
  return socket => {
    for (const listener of listeners) listener.call(server, socket)
    parseThroughStream(socket)
  }
}

function nodeOptions(bounds: ServerBounds) {
  return {
    maxHeaderSize: HEADER_BYTES_MAX,
    headersTimeout: bounds.headersTimeoutMs,
    requestTimeout: bounds.bodyTimeoutMs,
    connectionsCheckingInterval: bounds.checkMs,
    keepAliveTimeout: bounds.keepAliveMs,
    // Any other request with an Upgrade header is served as if it had none.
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
 * Tracks the responses due on each connection, so that pipelined requests run one at a time and a
 * parser error is never mistaken for the response to an earlier request.
 */
class Connections {
  private readonly latest = new WeakMap<Duplex, LatestRequest>()

  isBusy(socket: Duplex): boolean {
    return this.latest.get(socket)?.outgoing.writableFinished === false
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

  reject(socket: Duplex, failure: Problem, traffic: Traffic): void {
    const latest = this.latest.get(socket)
    if (!socket.writable || (latest !== undefined && isResponseDue(latest))) {
      socket.destroy()
      return
    }
    // If the error is in a body, it replaces that request's response; the request is already
    // counted.
    if (latest === undefined || latest.incoming.complete) traffic.rejected(failure.code)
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

/** Node stops handling a socket's errors after an upgrade. `close` follows each error. */
function ignored(): void {}

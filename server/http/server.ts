// The HTTP server of a node: Node's own, with every bound set, the peers' door, and the app behind.
// What Node's parser refuses gets problem+json too, as long as no other answer is due before it.

import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerResponse,
} from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import {
  BODY_TIMEOUT_MS,
  CONNECTIONS_CHECK_MS,
  CONNECTIONS_MAX,
  HEADER_BYTES_MAX,
  HEADERS_MAX,
  HEADERS_TIMEOUT_MS,
} from '../base/limits.ts'
import { trust } from '../sockets/direct.ts'
import { trySockets } from '../sockets/trial.ts'
import { processTls } from '../tls/process-tls.ts'
import type { TlsContext } from '../tls/tls-context.ts'
import type { HttpApp } from './app.ts'
import { problemText } from './exchange.ts'
import { PlainConnections, type PlainOptions } from './fast/plain-connections.ts'
import { KEEP_ALIVE_MS, PIPELINED_MAX, WATCHERS_MAX } from './gate/bounds.ts'
import { type Problem, parserProblem, problem, problemAnswer } from './gate/problem.ts'
import { isHost } from './gate/target.ts'
import { NodeExchange } from './node-exchange.ts'
import {
  isChannelRequest,
  PEER_PREFIX,
  type PeerDoor,
  type PeerHandlers,
  servePeerPost,
  servePeerUpgrade,
} from './peer-endpoint.ts'
import { serveTls } from './tls-listener.ts'
import type { Traffic } from './traffic.ts'

export type HttpServerOptions = PeerHandlers & {
  readonly app: HttpApp
  readonly host: string
  /** 0: any free one. */
  readonly port: number
  /** Default: the process's. */
  readonly tls?: TlsContext
  /** False: never ask for a client certificate, which makes some browsers prompt for one. */
  readonly hasPeers?: boolean
  /** Other bounds than those of limits.ts, for tests. */
  readonly bounds?: Partial<ServerBounds>
  /** Whether plain requests pass by Node's parser; false for tests. */
  readonly isPlainServed?: boolean
}

export const BOUNDS = {
  headersTimeoutMs: HEADERS_TIMEOUT_MS,
  bodyTimeoutMs: BODY_TIMEOUT_MS,
  checkMs: CONNECTIONS_CHECK_MS,
  // Watchers keep theirs for ever: with all of them there is as much room for requests and peers as without.
  connectionsMax: CONNECTIONS_MAX + WATCHERS_MAX,
  keepAliveMs: KEEP_ALIVE_MS,
}
type ServerBounds = Readonly<typeof BOUNDS>

export type HttpServer = {
  readonly port: number
  /**
   * Stops accepting, ends event streams, lets requests under way finish, and cuts what is left
   * when the grace is over.
   */
  close(options: { readonly graceMs: number }): Promise<void>
}

/** Resolves once it listens; rejects when it cannot (the port is taken). */
export async function startHttpServer(options: HttpServerOptions): Promise<HttpServer> {
  const { app, host, port, tls = processTls(), hasPeers = true } = options
  const { shared } = app
  const bounds = { ...BOUNDS, ...options.bounds }
  const server = createServer(nodeOptions(bounds))
  server.maxConnections = bounds.connectionsMax
  // One more than allowed: Node drops the rest silently, and we refuse what has this many.
  server.maxHeadersCount = HEADERS_MAX + 1
  const connections = new Connections(shared.traffic)
  // Bodies of peers are counted apart: those of clients must not keep them out.
  const door: PeerDoor = { handlers: options, shared: { ...shared, bodyBytes: 0 } }
  const serve = handlerOf(app, door, connections)
  server.on('request', serve)
  // The body is asked for when it is read: after the token and its length were looked at.
  server.on('checkContinue', serve)
  server.on('checkExpectation', (incoming, outgoing) => {
    const refusal = problem('expectation-failed', 'Expect supports only 100-continue')
    refuse(new NodeExchange({ incoming, outgoing }, shared), refusal)
  })
  server.on('clientError', (error: NodeJS.ErrnoException, socket) => {
    connections.refuse(socket, parserProblem(error.code))
  })
  const upgraded = new Set<Duplex>()
  const toNode = ownListener(server)
  server.on('upgrade', (request, socket, head) => {
    socket.off('error', ignored).on('error', ignored)
    if (!isChannelRequest(request)) {
      return connections.whenAnswered(socket, () => {
        request.socket.setTimeout(0).unshift(withoutUpgrade(request, head))
        toNode(request.socket)
      })
    }
    socket.on('close', () => upgraded.delete(socket))
    upgraded.add(socket)
    servePeerUpgrade(door, request, socket, head)
  })
  server.on('connect', (_, socket) => {
    socket.on('error', ignored)
    connections.refuse(
      socket,
      problem('bad-request', 'this node is not a proxy: connect to it directly'),
    )
  })
  const router = options.isPlainServed === false ? null : app.router
  const isPlain = router !== null && ['trusted', 'undecided'].includes((await trySockets()).type)
  const plain = isPlain ? plainFirst(server, { router, shared, toNode, ...bounds }) : null
  const cutTls = serveTls(server, tls, { hasPeers, timeoutMs: bounds.headersTimeoutMs })
  await listening(server, host, port)
  const close = (grace: { graceMs: number }) => {
    shared.isClosing = true
    return closed({ server, app, upgraded, plain, cutTls }, grace.graceMs)
  }
  return { port: portOf(server), close }
}

/** What Node does with a connection. */
function ownListener(server: Server): (socket: Socket) => void {
  const listeners = server.listeners('connection')
  return socket => {
    for (const listener of listeners) listener.call(server, socket)
  }
}

/** Connections come to Node's own listener only when there is more to them than plain requests. */
function plainFirst(server: Server, options: PlainOptions): PlainConnections {
  const plain = new PlainConnections(options)
  server.removeAllListeners('connection').on('connection', socket => {
    if (trust.isGiven) plain.accept(socket)
    else options.toNode(socket)
  })
  return plain
}

/** Answers a request that does not come to the app. */
function refuse(exchange: NodeExchange, refusal: Problem): void {
  exchange.begin(null)
  exchange.answer(problemAnswer(refusal, true))
}

/** What becomes of a request that Node's parser took. */
function handlerOf(
  { shared, listener }: HttpApp,
  door: PeerDoor,
  connections: Connections,
): RequestListener {
  const serveOne: RequestListener = (incoming, outgoing) => {
    if (shared.isClosing) outgoing.shouldKeepAlive = false
    const refusal = headersProblem(incoming)
    if (refusal !== null) refuse(new NodeExchange({ incoming, outgoing }, shared), refusal)
    else if (incoming.url?.startsWith(PEER_PREFIX)) servePeerPost(door, incoming, outgoing)
    else listener(incoming, outgoing)
  }
  return (incoming, outgoing) => {
    connections.inTurn(incoming, outgoing, () => serveOne(incoming, outgoing))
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
    /** Newer Nodes ask before they hand a connection over. */
    shouldUpgradeCallback: isChannelRequest,
    insecureHTTPParser: false,
    // Checked by the app, which answers with problem+json.
    requireHostHeader: false,
  }
}

function headersProblem(incoming: IncomingMessage): Problem | null {
  const { httpVersion } = incoming
  // Some that only ask for health still speak HTTP/1.0, which has no such header.
  const { host = httpVersion === '1.0' ? '' : undefined } = incoming.headers
  if (host === undefined) return problem('bad-request', 'the Host header is missing')
  if (!isHost(host)) return problem('bad-request', 'the Host header is not valid')
  if (incoming.rawHeaders.length > 2 * HEADERS_MAX) {
    return problem('headers-too-large', `more than ${HEADERS_MAX} headers`)
  }
  return null
}

/**
 * A wish to upgrade to anything but our channel is ignored. Older Nodes hand the connection over with
 * every such request, unparsed from its body on: it gets the same request back, without the wish.
 */
function withoutUpgrade(request: IncomingMessage, behind: Buffer): Buffer {
  const { method, url, httpVersion, rawHeaders } = request
  let head = `${method} ${url} HTTP/${httpVersion}\r\n`
  for (let index = 0; index + 1 < rawHeaders.length; index += 2) {
    const name = rawHeaders[index] ?? ''
    if (name.toLowerCase() !== 'upgrade') head += `${name}: ${rawHeaders[index + 1]}\r\n`
  }
  return Buffer.concat([Buffer.from(`${head}\r\n`, 'latin1'), behind])
}

/**
 * What is due on each connection: requests sent without waiting (pipelined) run one by one, and a
 * parser's error is never taken for the answer of an earlier one.
 */
class Connections {
  private readonly latest = new WeakMap<Duplex, Latest>()
  private readonly traffic: Traffic

  constructor(traffic: Traffic) {
    this.traffic = traffic
  }

  /** Runs `work` when the request before it on the same connection is answered. */
  inTurn(incoming: IncomingMessage, outgoing: ServerResponse, work: () => void): void {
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

  /** Runs `work` when nothing is due on a connection that Node has handed over. */
  whenAnswered(socket: Duplex, work: () => void): void {
    const last = this.latest.get(socket)?.outgoing
    if (last === undefined || last.closed) return work()
    last.on('close', () => {
      if (!socket.destroyed) work()
    })
  }

  refuse(socket: Duplex, found: Problem): void {
    const latest = this.latest.get(socket)
    if (!socket.writable || (latest !== undefined && mustBeSilent(latest))) {
      socket.destroy()
      return
    }
    // The request whose body failed gets this instead of its answer; it is counted already.
    if (latest === undefined || latest.incoming.complete) this.traffic.refused(found.code)
    socket.end(problemText(found), () => socket.destroy())
  }
}

type Latest = {
  incoming: IncomingMessage
  outgoing: ServerResponse
  /** Requests on the connection whose turn has not come. */
  waiting: number
}

/** An answer is due, or has begun, that the client would mistake the error for. */
function mustBeSilent({ incoming, outgoing, waiting }: Latest): boolean {
  if (outgoing.writableEnded) return !outgoing.writableFinished
  return waiting > 0 || outgoing.headersSent || incoming.complete
}

function listening(server: Server, host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen({ host, port }, () => {
      server.off('error', reject)
      resolve()
    })
  })
}

function portOf(server: Server): number {
  const address: AddressInfo | string | null = server.address()
  return address === null || typeof address === 'string' ? 0 : address.port
}

/** Node watches a socket's errors no more once it is upgraded; `close` follows them. */
function ignored(): void {}

const IDLE_CHECK_MS = 25

type Closing = {
  readonly server: Server
  readonly app: HttpApp
  readonly upgraded: ReadonlySet<Duplex>
  readonly plain: PlainConnections | null
  readonly cutTls: () => void
}

function closed({ server, app, upgraded, plain, cutTls }: Closing, graceMs: number): Promise<void> {
  return new Promise(resolve => {
    const cut = (): void => {
      server.closeAllConnections()
      plain?.cut()
      for (const socket of upgraded) socket.destroy()
      cutTls()
    }
    const idle = setInterval(() => {
      server.closeIdleConnections()
      // Channels never end by themselves; they stay for as long as requests may need them.
      server.getConnections((_, count) => {
        if (count <= upgraded.size) cut()
      })
    }, IDLE_CHECK_MS)
    const grace = setTimeout(cut, graceMs)
    server.close(() => {
      clearInterval(idle)
      clearTimeout(grace)
      for (const socket of upgraded) socket.destroy()
      resolve()
    })
    app.endStreams()
    server.closeIdleConnections()
    plain?.closeIdle()
  })
}

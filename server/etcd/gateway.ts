// Serves the methods as etcd's JSON gateway does, with its health paths, `/metrics` and `/version`. A stream's response is
// lines of `{"result":…}`.

import { once } from 'node:events'
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from 'node:http'
import { type Http2ServerRequest, Http2ServerResponse } from 'node:http2'
import type { Socket } from 'node:net'
import type { Writable } from 'node:stream'
import { getRequestListener, type HttpBindings } from '@hono/node-server'
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import { type Context, Hono } from 'hono'
import { assert } from '../base/assert.ts'
import { KEYSPACE_REQUEST_BYTES_MAX } from '../base/limits.ts'
import { LOOPBACK } from '../http/exchange.ts'
import { parseThroughStream } from '../http/tls-listener.ts'
import type { Connection } from './access.ts'
import { CODES, ERRORS, EtcdError, ownError } from './errors.ts'
import type { FrontState } from './front-state.ts'
import { addHealthPaths } from './health.ts'
import { atDeadline, type Metadata, parseTimeout, rpcOf } from './metadata.ts'
import { type Method, presentedGrant, type Rpc } from './method.ts'
import { METHODS } from './methods.ts'
import { OpenStream } from './open-stream.ts'
import { Outbox } from './outbox.ts'
import { claimUnsent, PORTION_BYTES, sendInPortions, type Writer } from './outgoing.ts'
import {
  beginCall,
  checkSize,
  countBytes,
  decoded,
  type Incoming,
  LARGE_BYTES,
  type MethodOf,
  OPEN_CALLS_MAX,
  runUnary,
  sizeOf,
} from './rpcs.ts'
import { scrape } from './scrape.ts'
import { CALL_BYTES } from './shares/admission.ts'
import { type Claim, onHeap } from './shares/claim.ts'
import { decodeJson, encodeJson, PIECE_CHARS } from './wire/json.ts'
import { JsonSplitter } from './wire/json-splitter.ts'
import { REQUEST_BOUNDS } from './wire/messages.ts'
import { encodeProtobuf } from './wire/protobuf.ts'

type Headers = Readonly<Record<string, string | undefined>>
type Env = { Bindings: HttpBindings }

/** Base64 adds a third to a request, and the names of its fields more. */
const BODY_BYTES_MAX = 2 * KEYSPACE_REQUEST_BYTES_MAX
const JSON_TYPE = 'application/json'
/** Clients choose among these by the server's version. */
const PREFIXES = ['/v3/', '/v3beta/']

const CHUNK_END = Buffer.from('\r\n')
const NO_SUCH_PATH = "no such path: this port serves etcd's v3 API"

const STATUSES: Readonly<Record<number, readonly [number, string]>> = {
  [CODES.invalidArgument]: [400, 'Bad Request'],
  [CODES.failedPrecondition]: [400, 'Bad Request'],
  [CODES.outOfRange]: [400, 'Bad Request'],
  [CODES.unauthenticated]: [401, 'Unauthorized'],
  [CODES.permissionDenied]: [403, 'Forbidden'],
  [CODES.notFound]: [404, 'Not Found'],
  [CODES.resourceExhausted]: [429, 'Too Many Requests'],
  [CODES.unimplemented]: [501, 'Not Implemented'],
  [CODES.unavailable]: [503, 'Service Unavailable'],
  [CODES.deadlineExceeded]: [504, 'Gateway Timeout'],
}

const BY_PATH = new Map(
  METHODS.flatMap(method =>
    PREFIXES.flatMap(prefix => method.jsonPaths.map(path => [prefix + path, method] as const)),
  ),
)

export class Gateway {
  private readonly front: FrontState
  /** Parses HTTP/1, and listens on no port. */
  private readonly server: Server
  /** By the socket of a request. Over HTTP/2, that stands for one stream. */
  private readonly connections = new WeakMap<object, Connection>()
  private readonly serveByApp: ReturnType<typeof getRequestListener>

  constructor(front: FrontState) {
    this.front = front
    // A stream's request lasts as long as the stream does.
    this.server = createServer({ requestTimeout: 0, keepAliveTimeout: 0 }, (incoming, outgoing) =>
      this.route({ incoming, outgoing }),
    )
    const app = appOf(front, bindings => this.rpcOf(bindings))
    // HAProxy's checks are HTTP/1.0 without a Host.
    const options = { hostname: 'localhost', overrideGlobalObjects: false }
    this.serveByApp = getRequestListener(app.fetch, { ...options, autoCleanupIncoming: false })
  }

  /** Starts the checks of `headersTimeout`, which a server begins when it listens. */
  start(): void {
    this.server.emit('listening')
  }

  close(): void {
    this.server.close()
  }

  /** Takes a connection of HTTP/1. */
  serve(socket: Socket, connection: Connection): void {
    this.connections.set(socket, connection)
    this.server.emit('connection', socket)
    parseThroughStream(socket)
    socket.resume()
  }

  /** Takes a request of HTTP/2. */
  serveRequest(
    connection: Connection,
    incoming: Http2ServerRequest,
    outgoing: Http2ServerResponse,
  ): void {
    this.connections.set(incoming.socket, connection)
    void this.route({ incoming, outgoing } as unknown as HttpBindings)
  }

  /** A call whose path is written in the usual way needs none of Hono's objects. */
  private async route(bindings: HttpBindings): Promise<void> {
    const { incoming, outgoing } = bindings
    try {
      if (outgoing.socket === null) await turnOf(bindings, this.connectionOf(incoming))
      const refusal = browserRefusal(this.front, incoming)
      if (refusal !== null) throw refusal
      const method = incoming.method === 'POST' ? BY_PATH.get(incoming.url ?? '') : undefined
      if (method !== undefined) return void (await serve(method, this.rpcOf(bindings), bindings))
      // Hono finds no URL in `OPTIONS *`, which is another of HAProxy's checks.
      if (incoming.url === '*') incoming.url = '/'
      await this.serveByApp(incoming, outgoing)
    } catch (error) {
      sendError(outgoing, this.front.toError(error))
    }
    // A body that nothing reads would stay in memory for as long as its response is unsent.
    incoming.resume()
  }

  private connectionOf({ socket }: IncomingMessage): Connection {
    const connection = this.connections.get(socket)
    assert(connection !== undefined, 'a request comes by a connection')
    return connection
  }

  private rpcOf({ incoming, outgoing }: HttpBindings): Rpc {
    const carrier = outgoing instanceof Http2ServerResponse ? outgoing.stream : outgoing
    if (carrier.destroyed) throw ERRORS.stopped
    const headers = incoming.headers as Headers
    const arrival = {
      authority: authorityOf(headers),
      metadata: metadataOf(headers),
      timeoutMs: timeoutOf(headers['grpc-timeout']),
      carrier,
      isCancelled: () => carrier.destroyed,
    }
    return rpcOf({ front: this.front, connection: this.connectionOf(incoming) }, arrival)
  }
}

function appOf(front: FrontState, rpcFor: (bindings: HttpBindings) => Rpc): Hono<Env> {
  const app = new Hono<Env>()
  const version = { etcdserver: front.version, etcdcluster: front.version.replace(/\d+$/, '0') }
  app.get('/version', context => context.json(version))
  addHealthPaths(app, front, ({ env }) => presentedGrant(rpcFor(env)))
  app.get('/metrics', ({ env }) => scrape(rpcFor(env)))
  app.options('*', context => context.body(null))
  for (const path of ['/version', '/metrics'])
    app.all(path, context => context.text('Method Not Allowed\n', 405, { allow: 'GET' }))
  app.notFound(({ req, env, text }: Context<Env>) => {
    const method = BY_PATH.get(req.path)
    if (method === undefined)
      return sendError(env.outgoing, ownError('notFound', NO_SUCH_PATH), NO_SUCH_PATH)
    if (req.method !== 'POST') return text('use POST\n', 405, { allow: 'POST' })
    return serve(method, rpcFor(env), env)
  })
  return app.onError((error, context) => sendError(context.env.outgoing, front.toError(error)))
}

/**
 * Waits until the responses before a pipelined request are sent, so that calls run in their order,
 * as in etcd. Until then Node would not report the end of the connection, and a watch would stay.
 */
async function turnOf({ incoming, outgoing }: HttpBindings, connection: Connection): Promise<void> {
  connection.open += 1
  if (connection.open > OPEN_CALLS_MAX) incoming.socket.destroy()
  await once(outgoing, 'socket')
  connection.open -= 1
}

/** Keeps web pages from a front that needs no credentials, and from a certificate that a browser has. */
function browserRefusal(front: FrontState, { headers }: IncomingMessage): EtcdError | null {
  const { origin, 'sec-fetch-site': site = 'none' } = headers
  const host = authorityOf(headers)
  if (front.options.tokens === 'open' && host !== '' && !LOOPBACK.test(host))
    return ownError('permissionDenied', 'without credentials, the Host must be a loopback address')
  const isOwn = origin === undefined || origin.replace(/^https?:\/\//, '') === host
  if (isOwn && (site === 'none' || site === 'same-origin')) return null
  return ownError('permissionDenied', 'cross-origin requests are not allowed')
}

function authorityOf(headers: IncomingHttpHeaders): string {
  return String(headers[':authority'] ?? headers.host ?? '')
}

/** The standard headers need no prefix. */
function metadataOf(headers: Headers): Metadata {
  return {
    token: headers['grpc-metadata-token'],
    hasleader: headers['grpc-metadata-hasleader'],
    authorization: headers['grpc-metadata-authorization'] ?? headers.authorization,
    traceparent: headers['grpc-metadata-traceparent'] ?? headers.traceparent,
    tracestate: headers['grpc-metadata-tracestate'] ?? headers.tracestate,
  }
}

function timeoutOf(timeout: string | undefined): number | null {
  if (!timeout) return null
  const ms = parseTimeout(timeout)
  if (ms === null) throw new EtcdError('invalidArgument', `invalid grpc-timeout: ${timeout}`)
  return ms === 0 ? null : ms
}

function requestOf({ request }: Method, text: string): unknown {
  const message = decodeJson(request, text, REQUEST_BOUNDS)
  // The limit is on the binary form, which is always the shorter.
  if (text.length > KEYSPACE_REQUEST_BYTES_MAX)
    checkSize(encodeProtobuf(request, message as never).length)
  return message
}

async function serve(method: Method, rpc: Rpc, bindings: HttpBindings): Promise<Response> {
  if (method.type === 'stream') return serveStream(method, rpc, bindings)
  const body = new Body(rpc, bindings.incoming, text => requestOf(method, text))
  const { claim } = body
  let running: Promise<object> | undefined
  // A call that has been passed on holds its memory until it ends.
  bindings.outgoing.once('close', () => {
    const release = (): void => claim.release()
    if (running !== undefined && claim.use === 'calls') running.then(release, release)
    else release()
  })
  await body.arrived
  running = runUnary(method, rpc, claim, body)
  const response = await (rpc.context.deadlineAt === undefined ? running : inTime(rpc, running))
  await respond({ rpc, claim }, encodeJson(method.response, response as never), bindings.outgoing)
  return RESPONSE_ALREADY_SENT
}

/** The text is made as it is sent, so the response's entries stay until its end. */
async function respond(
  { rpc, claim }: { readonly rpc: Rpc; readonly claim: Claim },
  texts: Generator<string>,
  outgoing: ServerResponse,
): Promise<void> {
  const { replies } = claim.share.lanes
  if (replies.isBusy) await replies.turn()
  if (claim.isOver) throw ERRORS.timeout
  const first: string = texts.next().value
  const reset = (): void => void outgoing.destroy()
  replies.spend(1, first.length)
  if (first.length < PIECE_CHARS) {
    const headers = { 'content-type': JSON_TYPE, 'content-length': first.length }
    countBytes(rpc, 'bytesOut', first.length)
    claimUnsent(rpc, claim, CALL_BYTES + first.length, reset)
    return void outgoing.writeHead(200, headers).end(first, 'latin1')
  }
  outgoing.writeHead(200, { 'content-type': JSON_TYPE })
  const outbox = outboxOf(rpc, outgoing, outgoing)
  const writer: Writer = {
    get isOver() {
      return rpc.context.isCancelled?.() === true
    },
    write: (pieces, done) => outbox.write(pieces, done),
    reset,
  }
  const pieces = Iterator.concat([first], texts).map(text => Buffer.from(text, 'latin1'))
  const heldBytes = claim.bytes + first.length + 2 * PORTION_BYTES
  if (await sendInPortions({ rpc, claim, writer }, pieces, heldBytes)) outgoing.end()
}

/** `sink` is the response, or its socket. */
function outboxOf({ front, connection }: Rpc, outgoing: ServerResponse, sink: Writable): Outbox {
  const outbox = new Outbox(connection, front.budget.connections, (pieces, done) => {
    const [only] = pieces
    sink.write(pieces.length === 1 ? only : Buffer.concat(pieces), done)
  })
  outgoing.once('close', () => outbox.close())
  return outbox
}

function inTime(rpc: Rpc, running: Promise<object>): Promise<object> {
  return new Promise((resolve, reject) => {
    const timer = atDeadline(rpc, () => reject(ERRORS.deadline))
    running.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}

/** The request of a unary call. What follows a refusal is dropped: a reset could swallow the response. */
class Body implements Incoming<string> {
  readonly claim: Claim
  readonly arrived: Promise<void>
  readonly decode: (text: string) => unknown
  private chunks: Buffer[] | null = []
  private bytes = 0

  constructor(rpc: Rpc, incoming: IncomingMessage, decode: Body['decode']) {
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const refuse = (error: EtcdError): void => {
      this.chunks = null
      reject(error)
    }
    this.arrived = promise
    this.decode = decode
    this.claim = beginCall(rpc, () => refuse(ERRORS.unfinished))
    incoming.on('data', (chunk: Buffer) => {
      this.bytes += chunk.length
      if (this.bytes > BODY_BYTES_MAX) refuse(ERRORS.tooLarge)
      if (this.chunks?.push(chunk)) this.claim.add(chunk.length)
    })
    incoming.on('end', resolve)
    for (const event of ['error', 'aborted']) incoming.on(event, () => reject(ERRORS.stopped))
  }

  get isLarge(): boolean {
    return this.bytes > LARGE_BYTES
  }

  take(): string {
    return Buffer.concat(this.chunks?.splice(0) ?? []).toString()
  }
}

function serveStream(
  method: MethodOf<'stream'>,
  rpc: Rpc,
  { incoming, outgoing }: HttpBindings,
): Response {
  outgoing.setHeader('content-type', JSON_TYPE)
  outgoing.setHeader('x-accel-buffering', 'no')
  // Some clients take each chunk of the body for one line, so a line's writes must share a chunk.
  const socket = outgoing instanceof Http2ServerResponse ? null : outgoing.socket
  const outbox = outboxOf(rpc, outgoing, socket ?? outgoing)
  const splitter = new JsonSplitter()
  const decode = (text: string): unknown => requestOf(method, text)
  const stream = new OpenStream(method, rpc, {
    carrier: outgoing,
    framingBytes: 0,
    encode: response => [lineOf(method, response)],
    write(pieces, done) {
      if (socket !== null && !outgoing.headersSent) outgoing.flushHeaders()
      outbox.write(socket !== null && outgoing.chunkedEncoding ? asChunk(pieces) : pieces, done)
    },
    end: error => outbox.afterWrites(() => endStream(outgoing, error)),
    reset: () => outgoing.destroy(),
    dropRequest: () => splitter.drop(),
  })
  incoming.on('data', (chunk: Buffer) => {
    if (stream.isEnded) return
    try {
      for (const text of decoded(() => splitter.push(chunk)))
        stream.onRequest({ take: () => text, decode }, onHeap(text.length))
      if (splitter.pendingBytes > BODY_BYTES_MAX) throw ERRORS.tooLarge
      stream.onPartial(splitter.pendingBytes)
    } catch (error) {
      stream.end(rpc.front.toError(error))
    }
  })
  incoming.on('end', () => {
    if (splitter.pendingBytes === 0) stream.onRequestsEnd()
    else stream.end(ownError('invalidArgument', 'the body ends within a JSON object'))
  })
  return RESPONSE_ALREADY_SENT
}

function asChunk(pieces: readonly Uint8Array[]): readonly Uint8Array[] {
  return [Buffer.from(`${sizeOf(pieces).toString(16)}\r\n`), ...pieces, CHUNK_END]
}

function lineOf({ response }: Method, message: object): Buffer {
  const pieces = ['{"result":', ...encodeJson(response, message as never), '}\n']
  const line = Buffer.allocUnsafe(sizeOf(pieces))
  let length = 0
  for (const piece of pieces) length += line.write(piece, length, 'latin1')
  return line
}

function statusOf({ code }: EtcdError): readonly [number, string] {
  return STATUSES[code] ?? [500, 'Internal Server Error']
}

/** shardctl and the client libraries show `detail`, which etcd's errors lack. */
function sendError(outgoing: ServerResponse, error: EtcdError, detail?: string): Response {
  const { code, message } = error
  const body = JSON.stringify({ error: message, code, message, detail })
  if (outgoing.headersSent) outgoing.destroy()
  else outgoing.writeHead(statusOf(error)[0], { 'content-type': JSON_TYPE }).end(body)
  return RESPONSE_ALREADY_SENT
}

function endStream(outgoing: ServerResponse, error: EtcdError | null): void {
  if (error === null) return void outgoing.end()
  const [status, name] = statusOf(error)
  const { code, message } = error
  if (!outgoing.headersSent) outgoing.statusCode = status
  const fields = { grpc_code: code, http_code: status, message, http_status: name }
  outgoing.end(`${JSON.stringify({ error: fields })}\n`)
}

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
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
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
import {
  checkSize,
  countBytes,
  decoded,
  type MethodOf,
  OPEN_CALLS_MAX,
  OpenStream,
  runUnary,
  sizeOf,
} from './rpcs.ts'
import { scrape } from './scrape.ts'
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
  const { incoming, outgoing } = bindings
  if (method.type === 'stream') return serveStream(method, rpc, bindings)
  const text = await bodyOf(incoming, rpc.front)
  const running = runUnary(method, rpc, () => requestOf(method, text), text.length)
  const response = await (rpc.context.deadlineAt === undefined ? running : inTime(rpc, running))
  const pieces = encodeJson(method.response, response as never)
  const first: string = pieces.next().value
  countBytes(rpc, 'bytesOut', first.length)
  if (first.length < PIECE_CHARS) {
    const headers = { 'content-type': JSON_TYPE, 'content-length': first.length }
    outgoing.writeHead(200, headers).end(first, 'latin1')
    return RESPONSE_ALREADY_SENT
  }
  outgoing.writeHead(200, { 'content-type': JSON_TYPE }).write(first, 'latin1')
  const rest = Readable.from(counted(rpc, pieces), { highWaterMark: 1 })
  // A failure means that the client has gone.
  await pipeline(rest, outgoing).catch(() => outgoing.destroy())
  return RESPONSE_ALREADY_SENT
}

function inTime(rpc: Rpc, running: Promise<object>): Promise<object> {
  return new Promise((resolve, reject) => {
    const timer = atDeadline(rpc, () => reject(ERRORS.deadline))
    running.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}

/** What follows the limit is read and dropped, since a reset could swallow the response. */
function bodyOf(incoming: IncomingMessage, { bodies }: FrontState): Promise<string> {
  return new Promise((resolve, reject) => {
    let chunks: Buffer[] | null = []
    let bytes = 0
    const refuse = (error: EtcdError): void => {
      chunks = null
      reject(error)
    }
    const body = bodies.begin(() => refuse(ERRORS.unfinished))
    incoming.on('data', (chunk: Buffer) => {
      bytes += chunk.length
      bodies.resize(body, bytes)
      if (bytes > BODY_BYTES_MAX) refuse(ERRORS.tooLarge)
      else chunks?.push(chunk)
    })
    incoming.on('end', () => {
      bodies.release(body)
      resolve(Buffer.concat(chunks?.splice(0) ?? []).toString())
    })
    incoming.on('close', () => bodies.release(body))
    for (const event of ['error', 'aborted']) incoming.on(event, () => reject(ERRORS.stopped))
  })
}

function serveStream(
  method: MethodOf<'stream'>,
  rpc: Rpc,
  { incoming, outgoing }: HttpBindings,
): Response {
  outgoing.setHeader('content-type', JSON_TYPE)
  outgoing.setHeader('x-accel-buffering', 'no')
  const stream = new OpenStream(method, rpc, {
    carrier: outgoing,
    framingBytes: 0,
    // Some clients take each chunk of the body for one line.
    encode: response => [lineOf(method, response)],
    write: ([line = ''], done) => outgoing.write(line, done),
    end: error => endStream(outgoing, error),
  })
  const splitter = new JsonSplitter()
  incoming.on('data', (chunk: Buffer) => {
    if (stream.isEnded) return
    try {
      for (const text of decoded(() => splitter.push(chunk)))
        stream.onRequest(() => requestOf(method, text), text.length)
      if (splitter.pendingBytes > BODY_BYTES_MAX) throw ERRORS.tooLarge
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

function lineOf({ response }: Method, message: object): Buffer {
  const pieces = ['{"result":', ...encodeJson(response, message as never), '}\n']
  const line = Buffer.allocUnsafe(sizeOf(pieces))
  let length = 0
  for (const piece of pieces) length += line.write(piece, length, 'latin1')
  return line
}

function* counted(rpc: Rpc, pieces: Iterable<string>): Generator<Buffer> {
  for (const piece of pieces) {
    countBytes(rpc, 'bytesOut', piece.length)
    yield Buffer.from(piece, 'latin1')
  }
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

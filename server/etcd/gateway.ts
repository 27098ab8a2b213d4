// Serves the methods as etcd's JSON gateway does, with its health paths, `/metrics` and `/version`. A stream's response is
// lines of `{"result":…}`.

import { once } from 'node:events'
import type { IncomingHttpHeaders, IncomingMessage, Server, ServerResponse } from 'node:http'
import { Http2ServerResponse } from 'node:http2'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createAdaptorServer, type HttpBindings } from '@hono/node-server'
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import { type Context, Hono } from 'hono'
import { KEYSPACE_REQUEST_BYTES_MAX } from '../base/limits.ts'
import { TIMER_MS_MAX } from '../client/calls/deadline-list.ts'
import { LOOPBACK } from '../http/exchange.ts'
import { type FindConnection, peerOf } from './access.ts'
import { CODES, ERRORS, EtcdError, ownError } from './errors.ts'
import type { FrontState } from './front-state.ts'
import { addHealthPaths } from './health.ts'
import { parseTimeout, readMetadata } from './metadata.ts'
import { type Method, presentedGrant, type Rpc } from './method.ts'
import { METHODS } from './methods.ts'
import {
  checkSize,
  countBytes,
  decoded,
  endOf,
  OPEN_CALLS_MAX,
  OpenStream,
  runUnary,
} from './rpcs.ts'
import { scrape } from './scrape.ts'
import { decodeJson, encodeJson } from './wire/json.ts'
import { JsonSplitter } from './wire/json-splitter.ts'
import { REQUEST_BOUNDS } from './wire/messages.ts'
import { encodeProtobuf } from './wire/protobuf.ts'

type Env = { Bindings: HttpBindings }

/** Base64 adds a third to a request, and the names of its fields more. */
const BODY_BYTES_MAX = 2 * KEYSPACE_REQUEST_BYTES_MAX
const CHUNK_CHARS = 64 * 1024
const JSON_TYPE = { 'content-type': 'application/json' }
/** Clients choose among these by the server's version. */
const PREFIXES = ['/v3/', '/v3beta/']
/** The metadata that needs no prefix `Grpc-Metadata-`. */
const PLAIN_HEADERS = new Set(['authorization', 'traceparent', 'tracestate'])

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

/** The server takes connections by its `connection` event, and HTTP/2 by `request`. */
export function createGateway(front: FrontState, find: FindConnection): Server {
  const app = new Hono<Env>()
  app.use(async (context, next) => {
    if (context.env.outgoing.socket === null) await turnOf(context.env, find)
    const refusal = browserRefusal(front, context.env.incoming)
    return refusal === null ? next() : sendError(context.env.outgoing, refusal)
  })
  const version = { etcdserver: front.version, etcdcluster: front.version.replace(/\d+$/, '0') }
  app.get('/version', context => context.json(version))
  addHealthPaths(app, front, context => presentedGrant(rpcOf(front, context, find)))
  app.get('/metrics', context => scrape(rpcOf(front, context, find)))
  app.options('*', context => context.body(null))
  for (const path of ['/version', '/metrics'])
    app.all(path, context => context.text('Method Not Allowed\n', 405, { allow: 'GET' }))
  for (const method of METHODS) {
    const paths = PREFIXES.flatMap(prefix => method.jsonPaths.map(path => prefix + path))
    app.on('POST', paths, context => serve(method, rpcOf(front, context, find), context.env))
    for (const path of paths)
      app.all(path, context => context.text('use POST\n', 405, { allow: 'POST' }))
  }
  const unknown = ownError('notFound', NO_SUCH_PATH)
  app.notFound(context => sendError(context.env.outgoing, unknown, NO_SUCH_PATH))
  app.onError((error, context) => sendError(context.env.outgoing, front.toError(error)))
  // A stream's request lasts as long as the stream does.
  const serverOptions = { requestTimeout: 0, keepAliveTimeout: 0 }
  const options = { fetch: app.fetch, serverOptions, overrideGlobalObjects: false }
  // HAProxy's checks are HTTP/1.0 without a Host.
  const hostname = 'localhost'
  const server = createAdaptorServer({ ...options, hostname, autoCleanupIncoming: false }) as Server
  // Hono finds no URL in `OPTIONS *`, which is another of HAProxy's checks.
  return server.prependListener('request', request => {
    if (request.url === '*') request.url = '/'
  })
}

/**
 * Waits until the responses before a pipelined request are sent, so that calls run in their order,
 * as in etcd. Until then Node would not report the end of the connection, and a watch would stay.
 */
async function turnOf({ incoming, outgoing }: HttpBindings, find: FindConnection): Promise<void> {
  const connection = find(peerOf(incoming.socket))
  if (connection === undefined) throw ERRORS.stopped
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

function rpcOf(front: FrontState, { req, env }: Context<Env>, find: FindConnection): Rpc {
  const { incoming, outgoing } = env
  const carrier = outgoing instanceof Http2ServerResponse ? outgoing.stream : outgoing
  const connection = carrier.destroyed ? undefined : find(peerOf(incoming.socket))
  if (connection === undefined) throw ERRORS.stopped
  const isCancelled = (): boolean => carrier.destroyed
  const metadata = (name: string) => req.header(`grpc-metadata-${name}`) ?? plainHeader(name)
  const plainHeader = (name: string) => (PLAIN_HEADERS.has(name) ? req.header(name) : undefined)
  return {
    front,
    connection,
    authority: authorityOf(incoming.headers),
    ...readMetadata(metadata, { isCancelled, ...deadlineOf(req.header('grpc-timeout')) }),
    ended: endOf(carrier, 'close', isCancelled),
  }
}

function deadlineOf(timeout: string | undefined): { readonly deadlineAt?: number } {
  if (!timeout) return {}
  const ms = parseTimeout(timeout)
  if (ms === null) throw new EtcdError('invalidArgument', `invalid grpc-timeout: ${timeout}`)
  return ms === 0 ? {} : { deadlineAt: performance.now() + ms }
}

/** A gRPC client keeps its own deadline, whereas here the server has to. */
function atDeadline({ context: { deadlineAt }, ended }: Rpc, end: () => void): void {
  if (deadlineAt === undefined) return
  const timer = setTimeout(end, Math.min(Math.max(0, deadlineAt - performance.now()), TIMER_MS_MAX))
  void ended().then(() => clearTimeout(timer))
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
  const response = await new Promise<object>((resolve, reject) => {
    atDeadline(rpc, () => reject(ERRORS.deadline))
    runUnary(method, rpc, () => requestOf(method, text), text.length).then(resolve, reject)
  })
  const chunks = counted(rpc, chunked(encodeJson(method.response, response as never)))
  const first = chunks.next().value ?? Buffer.alloc(0)
  if (first.length < CHUNK_CHARS) {
    outgoing.writeHead(200, { ...JSON_TYPE, 'content-length': first.length }).end(first)
    return RESPONSE_ALREADY_SENT
  }
  outgoing.writeHead(200, JSON_TYPE).write(first)
  // A failure means that the client has gone.
  await pipeline(Readable.from(chunks), outgoing).catch(() => outgoing.destroy())
  return RESPONSE_ALREADY_SENT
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
    bodies.track(incoming, () => refuse(ERRORS.unfinished))
    incoming.on('data', (chunk: Buffer) => {
      bytes += chunk.length
      if (bytes > BODY_BYTES_MAX) refuse(ERRORS.tooLarge)
      else chunks?.push(chunk)
    })
    incoming.on('end', () => resolve(Buffer.concat(chunks ?? []).toString()))
    for (const event of ['error', 'aborted']) incoming.on(event, () => reject(ERRORS.stopped))
  })
}

function serveStream(
  method: Extract<Method, { type: 'stream' }>,
  rpc: Rpc,
  { incoming, outgoing }: HttpBindings,
): Response {
  outgoing.setHeader('content-type', JSON_TYPE['content-type'])
  outgoing.setHeader('x-accel-buffering', 'no')
  const stream = new OpenStream(method, rpc, {
    writable: outgoing,
    // Some clients take each chunk of the body for one line.
    encode: response => [Buffer.concat([...chunked(lineOf(method, response))])],
    end: error => endStream(outgoing, error),
  })
  atDeadline(rpc, () => stream.end(ERRORS.deadline))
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

function* lineOf({ response }: Method, message: object): Generator<string> {
  yield '{"result":'
  yield* encodeJson(response, message as never)
  yield '}\n'
}

function* chunked(pieces: Iterable<string>): Generator<Buffer, undefined> {
  let text = ''
  for (const piece of pieces) {
    text += piece
    if (text.length < CHUNK_CHARS) continue
    yield Buffer.from(text)
    text = ''
  }
  if (text !== '') yield Buffer.from(text)
}

function* counted(rpc: Rpc, chunks: Iterable<Buffer>): Generator<Buffer, undefined> {
  for (const chunk of chunks) {
    countBytes(rpc, 'bytesOut', chunk.length)
    yield chunk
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
  else outgoing.writeHead(statusOf(error)[0], JSON_TYPE).end(body)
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

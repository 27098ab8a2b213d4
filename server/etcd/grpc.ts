// Serves the methods over gRPC. The library carries bytes, and wire/ decodes them, so that a malformed
// request gets an error that names its fault.

import type { EventEmitter } from 'node:events'
import {
  constants,
  type Http2Server,
  Http2ServerRequest,
  Http2ServerResponse,
  type Http2Session,
  type ServerHttp2Stream,
} from 'node:http2'
import type { Duplex } from 'node:stream'
import {
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  type ServerUnaryCall,
  type sendUnaryData,
} from '@grpc/grpc-js'
import { KEYSPACE_REQUEST_BYTES_MAX } from '../base/limits.ts'
import { type Connection, type FindConnection, peerOf } from './access.ts'
import { ERRORS, type EtcdError } from './errors.ts'
import type { FrontState } from './front-state.ts'
import { readMetadata } from './metadata.ts'
import type { Method, Rpc } from './method.ts'
import { METHODS } from './methods.ts'
import {
  checkSize,
  countBytes,
  endOf,
  OPEN_CALLS_MAX,
  OpenStream,
  runUnary,
  type Sink,
} from './rpcs.ts'
import { SendQueue } from './send-queue.ts'
import { REQUEST_BOUNDS } from './wire/messages.ts'
import { decodeProtobuf, encodeProtobuf } from './wire/protobuf.ts'

type UnaryCall = ServerUnaryCall<Buffer, Buffer>
type StreamCall = ServerDuplexStream<Buffer, Buffer>

export type GrpcServer = { inject(socket: Duplex): void; stop(graceMs: number): Promise<void> }

/** As in etcd, a request somewhat beyond the limit is still read, so that it gets etcd's own error. */
const MESSAGE_BYTES_MAX = KEYSPACE_REQUEST_BYTES_MAX + 512 * 1024
/** Go's client cancels a stream for each call that times out. */
const RESET_LIMITS = { streamResetBurst: 1_000_000, streamResetRate: 100_000 }

/** A client has this long to acknowledge a ping. */
export const PING_MS = 60_000

const UNARY_PATHS = new Set(METHODS.filter(({ type }) => type === 'unary').map(({ path }) => path))

const sendQueues = new WeakMap<Connection, SendQueue>()

const unchanged = (bytes: Buffer): Buffer => bytes

/** `gateway` gets a `request` event for each request that is not gRPC. */
export function createGrpcServer(
  front: FrontState,
  find: FindConnection,
  gateway: EventEmitter,
): GrpcServer {
  const server = new Server({
    'grpc.enable_channelz': 0,
    'grpc.max_receive_message_length': MESSAGE_BYTES_MAX,
    // Clients would wait at this limit. The lower one of OPEN_CALLS_MAX tells them.
    'grpc.max_concurrent_streams': 2 * OPEN_CALLS_MAX,
  })
  Object.assign(Reflect.get(server, 'commonServerOptions'), RESET_LIMITS)
  for (const method of METHODS) {
    const rpcOf = (call: UnaryCall | StreamCall): Rpc | null => {
      const connection = find(call.getPeer())
      return connection === undefined ? null : rpcFor(front, connection, call)
    }
    if (method.type === 'unary') {
      const handle = (call: UnaryCall, respond: sendUnaryData<Buffer>): void =>
        serveUnary(method, rpcOf(call), call, respond)
      server.register(method.path, handle, unchanged, unchanged, 'unary')
    } else {
      const handle = (call: StreamCall): void => serveStream(method, rpcOf(call), call)
      server.register(method.path, handle, unchanged, unchanged, 'bidi')
    }
  }
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure())
  const servers: Map<Http2Server, unknown> = Reflect.get(server, 'http2Servers')
  const onSession = (session: Http2Session): void => {
    endWhenSilent(session)
    const connection = find(peerOf(session.socket))
    if (connection !== undefined) sendQueues.set(connection, new SendQueue(session))
  }
  for (const http2 of servers.keys()) routeStreams(http2.on('session', onSession), gateway, front)
  return {
    inject: socket => injector.injectConnection(socket),
    stop: graceMs =>
      new Promise(resolve => {
        const timer = setTimeout(resolve, graceMs)
        server.tryShutdown(() => resolve(clearTimeout(timer)))
      }),
  }
}

function routeStreams(http2: Http2Server, gateway: EventEmitter, { bodies }: FrontState): void {
  const listeners = http2.listeners('stream')
  http2.removeAllListeners('stream')
  http2.on('stream', (stream: ServerHttp2Stream, headers, flags, raw: string[] = []) => {
    stream.on('error', () => undefined)
    // The library throws, and so ends the process, if it refuses a stream that has ended already.
    if (stream.destroyed || stream.closed) return
    if (headers['content-type']?.startsWith('application/grpc')) {
      for (const listener of listeners) Reflect.apply(listener, http2, [stream, headers, flags])
      if (!UNARY_PATHS.has(headers[':path'] ?? '')) return
      bodies.track(stream, () => {
        // gRPC's clients report this code as ResourceExhausted.
        stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM)
        stream.destroy()
      })
    } else if (headers[':method'] === 'CONNECT') {
      stream.respond({ ':status': 405 }, { endStream: true })
    } else {
      const request = new Http2ServerRequest(stream, headers, {}, raw)
      gateway.emit('request', request, new Http2ServerResponse(stream))
    }
  })
}

/**
 * After a protocol error Node stops reading, and so misses even the end of the connection. Such
 * sessions would use up the front's connections.
 */
function endWhenSilent(session: Http2Session): void {
  let isAwaited = false
  const timer = setInterval(() => {
    if (isAwaited || session.destroyed) return session.destroy()
    isAwaited = true
    session.ping(error => {
      isAwaited = error !== null
    })
  }, PING_MS).unref()
  session.once('close', () => clearInterval(timer))
}

function rpcFor(front: FrontState, connection: Connection, call: UnaryCall | StreamCall): Rpc {
  const { metadata } = call
  const leftMs = Number(call.getDeadline()) - Date.now()
  const deadline = Number.isFinite(leftMs) && { deadlineAt: performance.now() + leftMs }
  const isCancelled = (): boolean => call.cancelled
  return {
    front,
    connection,
    authority: call.getHost() ?? '',
    ...readMetadata(name => metadata.get(name).join(), { isCancelled, ...deadline }),
    // The library reports every end of a call as this event.
    ended: endOf(call, 'cancelled', isCancelled),
  }
}

function requestOf({ request }: Method, bytes: Buffer): unknown {
  checkSize(bytes.length)
  return decodeProtobuf(request, bytes, REQUEST_BOUNDS)
}

function statusOf({ code, message }: EtcdError): { code: number; details: string } {
  return { code, details: message }
}

function send(rpc: Rpc | null, action: () => void): void {
  const queue = rpc && sendQueues.get(rpc.connection)
  if (queue) queue.add(action)
  else action()
}

/** `rpc` is null if the connection has closed meanwhile. */
function serveUnary(
  method: Extract<Method, { type: 'unary' }>,
  rpc: Rpc | null,
  call: UnaryCall,
  respond: sendUnaryData<Buffer>,
): void {
  if (rpc === null) return respond(statusOf(ERRORS.stopped))
  runUnary(method, rpc, () => requestOf(method, call.request), call.request.length)
    .then(response => {
      const bytes = encodeProtobuf(method.response, response as never)
      countBytes(rpc, 'bytesOut', bytes.length)
      send(rpc, () => respond(null, bytes))
    })
    .catch(error => send(rpc, () => respond(statusOf(rpc.front.toError(error)))))
}

function serveStream(
  method: Extract<Method, { type: 'stream' }>,
  rpc: Rpc | null,
  call: StreamCall,
): void {
  const end = (error: EtcdError | null): void =>
    send(rpc, () => (error === null ? call.end() : call.emit('error', statusOf(error))))
  if (rpc === null) return end(ERRORS.stopped)
  const encode = (response: object) => [encodeProtobuf(method.response, response as never)]
  const writable: Sink['writable'] = {
    write: (bytes, done) => send(rpc, () => call.write(bytes, done)),
    once: (event, listener) => call.once(event, listener),
  }
  const stream = new OpenStream(method, rpc, { writable, encode, end })
  call.on('data', (bytes: Buffer) => stream.onRequest(() => requestOf(method, bytes), bytes.length))
  call.on('end', () => stream.onRequestsEnd())
}

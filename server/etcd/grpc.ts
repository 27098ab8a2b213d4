// The front's HTTP/2 connections, which carry gRPC and, from proxies, the gateway's requests too.

import {
  Http2ServerRequest,
  Http2ServerResponse,
  type Http2Session,
  type IncomingHttpHeaders,
  performServerHandshake,
  type ServerHttp2Stream,
} from 'node:http2'
import type { Socket } from 'node:net'
import type { Connection } from './access.ts'
import type { FrontState } from './front-state.ts'
import type { Gateway } from './gateway.ts'
import { type Channel, CONTENT_TYPE, serveGrpc } from './grpc-call.ts'
import { OPEN_CALLS_MAX } from './rpcs.ts'
import { SendQueue } from './send-queue.ts'

/**
 * What a client may send on one stream, and on its connection, before it must await an update. With
 * HTTP/2's 64 KiB, a value of 1 MiB takes 16 round trips. Requests are read as they arrive.
 */
const STREAM_WINDOW_BYTES = 2 * 1024 * 1024
const CONNECTION_WINDOW_BYTES = 8 * 1024 * 1024

const SESSION_OPTIONS = {
  settings: {
    // Clients would wait at this limit. The lower one of OPEN_CALLS_MAX tells them.
    maxConcurrentStreams: 2 * OPEN_CALLS_MAX,
    initialWindowSize: STREAM_WINDOW_BYTES,
  },
  // In MB. At this limit Node resets the connection's other streams. The front has its own limits.
  maxSessionMemory: 2 ** 31,
  // Go's client cancels a stream for each call that times out.
  streamResetBurst: 1_000_000,
  streamResetRate: 100_000,
}

/** A client has this long to acknowledge a ping. */
export const PING_MS = 60_000

export class Http2Connections {
  private readonly front: FrontState
  private readonly gateway: Gateway
  private readonly sessions = new Set<Http2Session>()

  constructor(front: FrontState, gateway: Gateway) {
    this.front = front
    this.gateway = gateway
  }

  get size(): number {
    return this.sessions.size
  }

  serve(socket: Socket, connection: Connection): void {
    const session = performServerHandshake(socket, SESSION_OPTIONS)
    session.once(
      'connect',
      () => session.destroyed || session.setLocalWindowSize(CONNECTION_WINDOW_BYTES),
    )
    const channel = { front: this.front, connection, queue: new SendQueue(session) }
    this.sessions.add(session)
    session.on('error', ignore).once('close', () => this.sessions.delete(session))
    session.on('stream', (stream, headers, _flags, raw) =>
      this.route(channel, stream, headers, raw),
    )
    endWhenSilent(session)
  }

  /** Sends GOAWAY. Each connection closes once its calls have ended. */
  close(): void {
    for (const session of this.sessions) session.close()
  }

  private route(
    channel: Channel,
    stream: ServerHttp2Stream,
    headers: IncomingHttpHeaders,
    raw: readonly string[],
  ): void {
    stream.on('error', ignore)
    // Node throws at a response to a stream that its client has reset already.
    if (stream.destroyed || stream.closed) return
    if (headers['content-type']?.startsWith(CONTENT_TYPE)) serveGrpc(channel, stream, headers)
    else if (headers[':method'] === 'CONNECT')
      stream.respond({ ':status': 405 }, { endStream: true })
    else {
      const request = new Http2ServerRequest(stream, headers, {}, raw)
      this.gateway.serveRequest(channel.connection, request, new Http2ServerResponse(stream))
    }
  }
}

/** An error closes its stream or session, and the `close` event does what is needed. */
function ignore(): void {}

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

// One call or stream of gRPC on its HTTP/2 stream, as gRPC's protocol describes it: messages in both
// directions, and then a status in the trailers.

import { constants, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2'
import type { Connection } from './access.ts'
import type { Body } from './bodies.ts'
import { ERRORS, EtcdError } from './errors.ts'
import type { FrontState } from './front-state.ts'
import { atDeadline, parseTimeout, rpcOf } from './metadata.ts'
import type { Method, Rpc } from './method.ts'
import { METHODS } from './methods.ts'
import { checkSize, countBytes, type MethodOf, OpenStream, runUnary, sizeOf } from './rpcs.ts'
import type { SendQueue } from './send-queue.ts'
import { ENCODINGS, GrpcSplitter, PREFIX_BYTES } from './wire/grpc-splitter.ts'
import { REQUEST_BOUNDS } from './wire/messages.ts'
import { decodeProtobuf, encodeGrpcMessage } from './wire/protobuf.ts'

/** What the calls of one HTTP/2 connection share. */
export type Channel = {
  readonly front: FrontState
  readonly connection: Connection
  readonly queue: SendQueue
}

/** Gets the client's half of a stream. Node also reports the end of one that was reset. */
type Reader = { onData(chunk: Buffer): void; onEnd(): void; onClose?(): void }

const BY_PATH = new Map(METHODS.map(method => [method.path, method]))

export const CONTENT_TYPE = 'application/grpc'
const HEADERS = [':status', '200', 'content-type', CONTENT_TYPE]
const BEFORE_MESSAGES = { waitForTrailers: true, sendDate: false }
const TRAILERS_ONLY = { endStream: true, sendDate: false }
const OK = { 'grpc-status': '0' }
/** What `grpc-message` must percent-encode. HTTP/2 also forbids a space at either end. */
const UNPRINTABLE = /[^ -$&-~]+|^ | $/g
/** A negative or fractional timeout, which counts as none. */
const TOLERATED_TIMEOUT = /^-?[\d.]+[HMSmun]$/

const UNKNOWN_METHOD = new EtcdError('unimplemented', 'unknown method')
const MALFORMED_TIMEOUT = new EtcdError('internal', 'malformed grpc-timeout')
const NOT_ONE_REQUEST = new EtcdError('unimplemented', 'grpc: a unary call takes one message')
const CUT_SHORT = new EtcdError('internal', 'grpc: the request ends within a message')

export function serveGrpc(
  channel: Channel,
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
): void {
  const reply = new Reply(stream, channel.queue)
  const method = BY_PATH.get(headers[':path'] ?? '')
  if (method === undefined) return reply.refuse(UNKNOWN_METHOD)
  const metadata = headers as Readonly<Record<string, string | undefined>>
  const timeout = metadata['grpc-timeout']
  const timeoutMs = timeout === undefined ? null : parseTimeout(timeout)
  if (timeout !== undefined && timeoutMs === null && !TOLERATED_TIMEOUT.test(timeout))
    return reply.refuse(MALFORMED_TIMEOUT)
  const rpc = rpcOf(channel, {
    authority: headers[':authority'] ?? headers.host ?? '',
    metadata,
    timeoutMs,
    carrier: stream,
    isCancelled: () => reply.isOver,
  })
  const splitter = new GrpcSplitter(metadata['grpc-encoding'])
  if (method.type === 'unary') listen(stream, new UnaryCall(method, rpc, reply, splitter))
  else listen(stream, streamReader(method, rpc, reply, splitter))
}

/**
 * Node's table of streams keeps closed ones reachable until the next full collection. Their listeners
 * must not keep the call and its request alive too, which minor collections would have to copy.
 */
function listen(stream: ServerHttp2Stream, given: Reader): void {
  let reader: Reader | null = given
  stream.on('data', (chunk: Buffer) => reader?.onData(chunk))
  stream.on('end', () => reader?.onEnd())
  stream.on('close', () => {
    reader?.onClose?.()
    reader = null
  })
}

/** The server's half of the stream. All of it goes through the connection's queue. */
class Reply {
  readonly stream: ServerHttp2Stream
  private readonly queue: SendQueue
  private hasStatus = false

  constructor(stream: ServerHttp2Stream, queue: SendQueue) {
    this.stream = stream
    this.queue = queue
  }

  /** Whether the client has reset the stream, or its status is decided. */
  get isOver(): boolean {
    return this.hasStatus || this.isClosed
  }

  /** `done` is called once the pieces have left, or never will. */
  write(pieces: readonly Uint8Array[], done: () => void): void {
    this.queue.add(() => (this.isClosed ? done() : this.writeNow(pieces, done)))
  }

  /** Only the first status counts. `last` is a message to send before it. */
  end(error: EtcdError | null, last?: readonly Uint8Array[]): void {
    if (this.hasStatus) return
    this.hasStatus = true
    this.queue.add(() => this.isClosed || this.endNow(error === null ? OK : statusOf(error), last))
  }

  /** The request is read and dropped, so that the stream can close. */
  refuse(error: EtcdError): void {
    this.stream.removeAllListeners('data').resume()
    this.end(error)
  }

  /** gRPC's clients report this as ResourceExhausted. */
  reset(): void {
    this.stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM)
    this.stream.destroy()
  }

  private get isClosed(): boolean {
    return this.stream.closed || this.stream.destroyed
  }

  private writeNow(pieces: readonly Uint8Array[], done?: () => void): void {
    const { stream } = this
    if (!stream.headersSent) stream.respond(HEADERS, BEFORE_MESSAGES)
    if (pieces.length === 1) return void stream.write(pieces[0], done)
    stream.cork()
    for (const [at, piece] of pieces.entries())
      stream.write(piece, at === pieces.length - 1 ? done : undefined)
    stream.uncork()
  }

  private endNow(status: Readonly<Record<string, string>>, last?: readonly Uint8Array[]): void {
    const { stream } = this
    if (last !== undefined) this.writeNow(last)
    if (!stream.headersSent)
      return stream.respond([...HEADERS, ...Object.entries(status).flat()], TRAILERS_ONLY)
    stream.on('wantTrailers', () => stream.sendTrailers(status))
    stream.end()
  }
}

/** Runs once its client has sent one message and ended its half of the stream. */
class UnaryCall implements Reader {
  private readonly method: MethodOf<'unary'>
  private readonly rpc: Rpc
  private readonly reply: Reply
  private readonly splitter: GrpcSplitter
  private readonly body: Body
  private readonly deadline: NodeJS.Timeout | undefined
  private request: Buffer | null = null

  constructor(method: MethodOf<'unary'>, rpc: Rpc, reply: Reply, splitter: GrpcSplitter) {
    this.method = method
    this.rpc = rpc
    this.reply = reply
    this.splitter = splitter
    this.body = rpc.front.bodies.begin(() => reply.reset())
    this.deadline = atDeadline(rpc, () => reply.end(ERRORS.deadline))
  }

  onMessage(message: Buffer): void {
    if (this.request !== null) throw NOT_ONE_REQUEST
    this.request = message
  }

  onData(chunk: Buffer): void {
    const { front } = this.rpc
    try {
      this.splitter.push(chunk, this)
      // A compressed message counts with the size that it has expanded to.
      front.bodies.resize(this.body, this.splitter.pendingBytes + (this.request?.length ?? 0))
    } catch (error) {
      this.request = null
      this.reply.refuse(front.toError(error))
    }
  }

  onEnd(): void {
    this.rpc.front.bodies.release(this.body)
    if (!this.reply.isOver) void this.run()
  }

  onClose(): void {
    this.rpc.front.bodies.release(this.body)
    clearTimeout(this.deadline)
  }

  private async run(): Promise<void> {
    const { method, rpc, reply, request } = this
    if (this.splitter.pendingBytes > 0) return reply.end(CUT_SHORT)
    if (request === null) return reply.end(NOT_ONE_REQUEST)
    try {
      const response = await runUnary(method, rpc, () => requestOf(method, request), request.length)
      const pieces = encodeGrpcMessage(method.response, response as never)
      countBytes(rpc, 'bytesOut', sizeOf(pieces) - PREFIX_BYTES)
      reply.end(null, pieces)
    } catch (error) {
      reply.end(rpc.front.toError(error))
    }
  }
}

function streamReader(
  method: MethodOf<'stream'>,
  rpc: Rpc,
  reply: Reply,
  splitter: GrpcSplitter,
): Reader {
  const open = new OpenStream(method, rpc, {
    carrier: reply.stream,
    framingBytes: PREFIX_BYTES,
    encode: response => encodeGrpcMessage(method.response, response as never),
    write: (pieces, done) => reply.write(pieces, done),
    end: error => reply.end(error),
  })
  const receiver = {
    onMessage: (bytes: Buffer) => open.onRequest(() => requestOf(method, bytes), bytes.length),
  }
  return {
    onData(chunk) {
      try {
        if (!open.isEnded) splitter.push(chunk, receiver)
      } catch (error) {
        open.end(rpc.front.toError(error))
      }
    },
    onEnd() {
      if (reply.isOver) return
      if (splitter.pendingBytes === 0) open.onRequestsEnd()
      else open.end(CUT_SHORT)
    },
  }
}

function requestOf({ request }: Method, bytes: Buffer): unknown {
  checkSize(bytes.length)
  return decodeProtobuf(request, bytes, REQUEST_BOUNDS)
}

function statusOf({ code, message }: EtcdError): Record<string, string> {
  return {
    'grpc-status': String(code),
    'grpc-message': message.toWellFormed().replace(UNPRINTABLE, encodeURIComponent),
    'grpc-accept-encoding': ENCODINGS,
  }
}

// One call or stream of gRPC on its HTTP/2 stream, as gRPC's protocol describes it: messages in both
// directions, and then a status in the trailers.

import { constants, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2'
import { assert } from '../base/assert.ts'
import type { Connection } from './access.ts'
import { ERRORS, EtcdError } from './errors.ts'
import type { FrontState } from './front-state.ts'
import { atDeadline, parseTimeout, rpcOf } from './metadata.ts'
import type { Method, Rpc } from './method.ts'
import { METHODS } from './methods.ts'
import { OpenStream } from './open-stream.ts'
import { Outbox } from './outbox.ts'
import { claimUnsent, PORTION_BYTES, sendInPortions } from './outgoing.ts'
import {
  beginCall,
  checkSize,
  countBytes,
  type Incoming,
  LARGE_BYTES,
  type MethodOf,
  runUnary,
  sizeOf,
} from './rpcs.ts'
import type { SendQueue } from './send-queue.ts'
import { CALL_BYTES } from './shares/admission.ts'
import type { Claim } from './shares/claim.ts'
import { ENCODINGS, GrpcSplitter, PREFIX_BYTES } from './wire/grpc-splitter.ts'
import { REQUEST_BOUNDS } from './wire/messages.ts'
import { decodeProtobuf, encodeGrpcMessage, encodeInSlices } from './wire/protobuf.ts'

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

/** A slice of a long response is as much work as so many small messages. */
const SLICE_COST = 32

const UNKNOWN_METHOD = new EtcdError('unimplemented', 'unknown method')
const MALFORMED_TIMEOUT = new EtcdError('internal', 'malformed grpc-timeout')
const NOT_ONE_REQUEST = new EtcdError('unimplemented', 'grpc: a unary call takes one message')
const CUT_SHORT = new EtcdError('internal', 'grpc: the request ends within a message')

export function serveGrpc(
  channel: Channel,
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
): void {
  const reply = new Reply(stream, channel)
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
  private readonly channel: Channel
  /** A response of one small message needs no outbox. */
  private outbox: Outbox | null = null
  private hasStatus = false

  constructor(stream: ServerHttp2Stream, channel: Channel) {
    this.stream = stream
    this.channel = channel
  }

  /** Whether the client has reset the stream, or its status is decided. */
  get isOver(): boolean {
    return this.hasStatus || this.isClosed
  }

  /** `done` is called once the pieces have left, or never will. */
  write(pieces: readonly Uint8Array[], done: () => void): void {
    this.outbox ??= this.newOutbox()
    this.outbox.write(pieces, done)
  }

  /** Only the first status counts. `last` is a small message to send before it. */
  end(error: EtcdError | null, last?: readonly Uint8Array[]): void {
    if (this.hasStatus) return
    this.hasStatus = true
    const status = error === null ? OK : statusOf(error)
    const end = (): void => this.channel.queue.add(() => this.isClosed || this.endNow(status, last))
    if (this.outbox === null) end()
    else this.outbox.afterWrites(end)
  }

  /** The request is read and dropped, so that the stream can close. */
  refuse(error: EtcdError): void {
    this.stream.removeAllListeners('data').resume()
    this.end(error)
  }

  /** gRPC's clients report the default as ResourceExhausted. */
  reset(code: number = constants.NGHTTP2_ENHANCE_YOUR_CALM): void {
    this.stream.close(code)
    this.stream.destroy()
  }

  private get isClosed(): boolean {
    return this.stream.closed || this.stream.destroyed
  }

  private newOutbox(): Outbox {
    const { connection, front, queue } = this.channel
    const outbox = new Outbox(connection, front.budget.connections, (pieces, done) =>
      queue.add(() => (this.isClosed ? setImmediate(done) : this.writeNow(pieces, done))),
    )
    this.stream.once('close', () => outbox.close())
    return outbox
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
class UnaryCall implements Reader, Incoming<Buffer> {
  private readonly method: MethodOf<'unary'>
  private readonly rpc: Rpc
  private readonly reply: Reply
  private readonly splitter: GrpcSplitter
  private readonly claim: Claim
  private readonly deadline: NodeJS.Timeout | undefined
  private request: Buffer | null = null
  private isCompressed = false
  private isRunning = false

  constructor(method: MethodOf<'unary'>, rpc: Rpc, reply: Reply, splitter: GrpcSplitter) {
    this.method = method
    this.rpc = rpc
    this.reply = reply
    this.splitter = splitter
    this.claim = beginCall(rpc, () => this.onLost())
    this.deadline = atDeadline(rpc, () => reply.end(ERRORS.deadline))
  }

  get isLarge(): boolean {
    return this.isCompressed || (this.request?.length ?? 0) > LARGE_BYTES
  }

  take(): Buffer {
    const { request } = this
    assert(request !== null, 'a request is taken once')
    this.request = null
    return this.isCompressed ? this.splitter.decompressed(request) : request
  }

  decode(bytes: Buffer): unknown {
    return requestOf(this.method, bytes)
  }

  onMessage(message: Buffer, isCompressed: boolean): void {
    if (this.request !== null) throw NOT_ONE_REQUEST
    this.request = message
    this.isCompressed = isCompressed
  }

  onData(chunk: Buffer): void {
    try {
      this.splitter.push(chunk, this)
      this.claim.add(chunk.length)
    } catch (error) {
      this.request = null
      this.reply.refuse(this.rpc.front.toError(error))
    }
  }

  onEnd(): void {
    if (!this.reply.isOver) void this.run()
  }

  /** A call that has been passed on holds its memory until it ends. */
  onClose(): void {
    if (!this.isRunning || this.claim.use !== 'calls') this.claim.release()
    clearTimeout(this.deadline)
  }

  /** A call that awaits its turn gets a status. */
  private onLost(): void {
    this.request = null
    if (!this.isRunning) this.reply.reset()
  }

  private async run(): Promise<void> {
    const { method, rpc, reply, claim } = this
    if (this.splitter.pendingBytes > 0) return reply.end(CUT_SHORT)
    if (this.request === null) return reply.end(NOT_ONE_REQUEST)
    this.isRunning = true
    try {
      const pieces = await this.encoded(await runUnary(method, rpc, claim, this))
      const bytes = sizeOf(pieces)
      if (claim.isOver) return reply.end(ERRORS.timeout)
      if (bytes <= PORTION_BYTES) {
        claimUnsent(rpc, claim, CALL_BYTES + bytes, () => reply.reset())
        countBytes(rpc, 'bytesOut', bytes - PREFIX_BYTES)
        if (bytes <= LARGE_BYTES) return reply.end(null, pieces)
        reply.write(pieces, () => {})
        return reply.end(null)
      }
      const sending = { rpc, claim, writer: reply }
      if (await sendInPortions(sending, pieces, CALL_BYTES + bytes)) reply.end(null)
    } catch (error) {
      reply.end(rpc.front.toError(error))
    } finally {
      this.isRunning = false
      if (reply.stream.destroyed) claim.release()
    }
  }

  /** Only a response of several pages can be long. */
  private async encoded(response: object): Promise<readonly Uint8Array[]> {
    const { replies } = this.claim.share.lanes
    if (replies.isBusy) await replies.turn()
    if (this.claim.use !== 'responses') {
      const pieces = encodeGrpcMessage(this.method.response, response as never)
      replies.spend(1, sizeOf(pieces))
      return pieces
    }
    const slices = encodeInSlices(this.method.response, response as never)
    for (let slice = slices.next(); ; slice = slices.next()) {
      if (slice.done) return slice.value
      replies.spend(SLICE_COST)
      if (replies.isBusy) await replies.turn()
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
    // After this code, etcd's clients open the stream again.
    reset: () => reply.reset(constants.NGHTTP2_INTERNAL_ERROR),
    dropRequest: () => splitter.drop(),
  })
  const decode = (bytes: Buffer): unknown => requestOf(method, bytes)
  const receiver = {
    onMessage(bytes: Buffer, isCompressed: boolean): void {
      const take = (): Buffer => (isCompressed ? splitter.decompressed(bytes) : bytes)
      open.onRequest({ take, decode }, bytes.length)
    },
  }
  return {
    onData(chunk) {
      try {
        if (open.isEnded) return
        splitter.push(chunk, receiver)
        open.onPartial(splitter.pendingBytes)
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

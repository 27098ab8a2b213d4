// One HTTP exchange in flight. It ends exactly once, with a response or a failure.

import type { ClientRequest, IncomingMessage } from 'node:http'
import { addAbortListener, removeAbortListener } from '../calls/abort-listeners.ts'
import { TIMER_MS_MAX } from '../calls/deadline-list.ts'
import { readProblem } from '../problem.ts'
import { whenConnected } from './connect.ts'
import type { Answer, ConnectionPool, Exchange, ExchangeLimits } from './connections.ts'
import { explainTls, TLS_REQUIRED, TlsError } from './tls-error.ts'

/**
 * From this size on, a body waits for `100 Continue`. Otherwise a dead node would be granted all
 * the time that the upload could take on a slow link.
 */
const CONTINUE_BYTES_MIN = 64 * 1024

type Failure = Extract<Answer, { type: 'failed' }>

export class RunningExchange {
  private readonly limits: ExchangeLimits
  private readonly resolve: (answer: Answer) => void
  private readonly deadlineAt: number
  private readonly onAbort: (() => void) | null
  private pool: ConnectionPool | null = null
  private request: ClientRequest | null = null
  private timer: NodeJS.Timeout | null = null
  /** The node may have received the whole request, and may execute it. */
  private isSent = false
  private hasResponse = false
  private isDone = false
  private progressAt = performance.now()
  /** This exchange's share of the pool's `sendingBytes`. */
  private sendingBytes = 0

  constructor(limits: ExchangeLimits, resolve: (answer: Answer) => void) {
    this.limits = limits
    this.resolve = resolve
    this.deadlineAt = this.progressAt + limits.timeoutMs
    const { signal } = limits
    this.onAbort =
      signal === undefined ? null : () => this.fail('aborted', new Error('aborted by the caller'))
    if (signal && this.onAbort) addAbortListener(signal, this.onAbort)
  }

  /** Throws if the request is invalid. */
  start(pool: ConnectionPool, exchange: Exchange): void {
    if (this.limits.signal?.aborted === true) return this.onAbort?.()
    this.limits.onStart?.(() => this.fail('aborted', new Error('the request was withdrawn')))
    const { body = '', headers } = exchange
    const length = typeof body === 'string' ? Buffer.byteLength(body) : body.length
    const awaitsContinue = this.limits.usesContinue === true && length >= CONTINUE_BYTES_MIN
    const continueHeaders = { ...headers, 'content-length': String(length), expect: '100-continue' }
    const request = pool.request(
      awaitsContinue ? { ...exchange, headers: continueHeaders } : exchange,
    )
    this.pool = pool
    this.request = request
    request.on('response', response => this.onResponse(response, pool))
    request.on('error', error => this.fail('unreachable', explainTls(error)))
    request.on('socket', socket => {
      const onConnected = (late: Error | null): void => {
        if (late !== null) this.fail('unreachable', late)
        else if (awaitsContinue) this.markProgress()
        else this.markSent(pool, length)
      }
      if (socket.connecting) whenConnected(socket, pool.url, onConnected)
      else onConnected(null)
    })
    this.arm()
    if (!awaitsContinue) return void request.end(body)
    request.on('continue', () => {
      this.markSent(pool, length)
      request.end(body)
    })
  }

  fail(reason: Failure['reason'], cause: Error): void {
    if (this.isDone) return
    const { request, pool } = this
    // The node may only be slow. A large body would keep the link from carrying the next attempt.
    const mayLinger = reason === 'timeout' && this.isSent && this.sendingBytes < CONTINUE_BYTES_MIN
    this.finish({ type: 'failed', isDefinite: !this.isSent, reason, cause })
    if (request === null) return
    if (!mayLinger || this.hasResponse || !pool?.tls?.linger(request)) request.destroy()
  }

  /** Fails the exchange for good, with the error that was thrown while building the request. */
  failUnsendable(thrown: unknown): void {
    const cause = thrown instanceof Error ? thrown : new Error(String(thrown))
    this.finish({ type: 'failed', isDefinite: true, reason: 'aborted', cause, isFinal: true })
    this.request?.destroy()
  }

  private finish(answer: Answer): void {
    this.isDone = true
    if (this.timer !== null) clearTimeout(this.timer)
    if (this.limits.signal && this.onAbort) removeAbortListener(this.limits.signal, this.onAbort)
    this.markDelivered()
    this.resolve(answer)
  }

  private onResponse(response: IncomingMessage, pool: ConnectionPool): void {
    this.markDelivered()
    pool.respondedAt = this.progressAt
    if (this.isDone) return
    this.hasResponse = true
    const chunks: Buffer[] = []
    const { answerBytesMax = Number.POSITIVE_INFINITY } = this.limits
    let length = 0
    let left = Number(response.headers['content-length'] ?? Number.POSITIVE_INFINITY)
    response.on('data', (chunk: Buffer) => {
      chunks.push(chunk)
      length += chunk.length
      left -= chunk.length
      if (length > answerBytesMax) this.fail('unreachable', new Error('the response is too large'))
      if (left > 0) pool.progressAt = performance.now()
    })
    response.on('end', () => {
      if (this.isDone) return
      const { statusCode: status = 0, headers } = response
      const body = joined(chunks)
      // The address is at fault, not the request: callers try another, as for a node that is down.
      if (status === 421 && readProblem(status, body).code === 'tls-required') {
        this.isSent = false
        return this.fail('unreachable', new TlsError(TLS_REQUIRED))
      }
      this.finish({ type: 'answer', status, headers, body })
      // The node responded before the body was sent. Close the connection, on which the node still
      // expects that body.
      if (this.request?.writableEnded === false) this.request.destroy()
    })
    response.on('error', error => this.fail('unreachable', error))
  }

  private markProgress(): void {
    this.progressAt = performance.now()
  }

  private markSent(pool: ConnectionPool, bytes: number): void {
    if (this.isDone) return
    this.isSent = true
    this.limits.onSent?.()
    this.sendingBytes = bytes
    pool.sendingBytes += bytes
    this.markProgress()
  }

  /** The response has begun or the exchange is over, so the body is no longer in transit. */
  private markDelivered(): void {
    if (this.pool !== null) this.pool.sendingBytes -= this.sendingBytes
    this.sendingBytes = 0
    this.markProgress()
  }

  private arm(): void {
    // Wait at least 1 ms: newer versions of Node print a warning about a negative delay.
    const leftMs = Math.max(1, this.endsAt() - performance.now())
    this.timer = setTimeout(() => this.onTimer(), Math.min(TIMER_MS_MAX, leftMs))
  }

  private onTimer(): void {
    if (this.endsAt() > performance.now()) return this.arm()
    // Let the event loop read the sockets before timing out: this process may have been paused
    // while the response arrived.
    setImmediate(() => {
      if (this.isDone) return
      if (this.endsAt() > performance.now()) this.arm()
      else this.fail('timeout', new Error('no response in time'))
    })
  }

  private endsAt(): number {
    const { silenceMs } = this.limits
    if (silenceMs === undefined || this.pool === null) return this.deadlineAt
    // A node that finishes other handshakes is alive, and the next one would be just as busy.
    const handshakeAt = this.isSent ? undefined : this.pool.tls?.handshakeAt
    const sinceMs = Math.max(this.progressAt, handshakeAt ?? this.progressAt)
    return Math.min(this.deadlineAt, this.pool.silenceDeadline(sinceMs, silenceMs))
  }
}

function joined(chunks: readonly Buffer[]): Buffer {
  const [first] = chunks
  return chunks.length === 1 && first !== undefined ? first : Buffer.concat(chunks)
}

// One HTTP exchange in flight. It ends exactly once, with a response or a failure.

import type { ClientRequest, IncomingMessage } from 'node:http'
import { REQUEST_TIMEOUT_MS } from '../../base/limits.ts'
import { addAbortListener, removeAbortListener } from '../calls/abort-listeners.ts'
import { TIMER_MS_MAX } from '../calls/deadline-list.ts'
import { readProblem } from '../problem.ts'
import { whenConnected } from './connect.ts'
import type { Answer, Exchange, ExchangeLimits } from './connections.ts'
import { PROBE_MS_MIN } from './failure-monitor.ts'
import { dropResponse, LATE_BYTES_MAX } from './late-response.ts'
import type { Liveness } from './liveness.ts'
import { BYTES_PER_MS_MIN, type Route } from './pool.ts'
import { explainTls, TLS_REQUIRED, TlsError } from './tls-error.ts'

/**
 * From this size on, a body waits for `100 Continue`. Otherwise a dead node would be granted all
 * the time that the upload could take on a slow link.
 */
const CONTINUE_BYTES_MIN = 64 * 1024
/** The requests to one node that may wait for a late response. Further ones lose their connection. */
const LATE_MAX = 64

type Failure = Extract<Answer, { type: 'failed' }>

export class RunningExchange {
  route: Route | null = null
  /** The node may have received the whole request, and may execute it. */
  isSent = false
  isDone = false
  progressAt = performance.now()
  private readonly limits: ExchangeLimits
  private readonly resolve: (answer: Answer) => void
  private readonly deadlineAt: number
  private readonly onAbort: (() => void) | null
  private request: ClientRequest | null = null
  private timer: NodeJS.Timeout | null = null
  private hasResponse = false
  /** This exchange's share of the route's `sendingBytes`. */
  private sendingBytes = 0
  /** Set while the body waits for `100 Continue`. */
  private heldBody: (() => void) | null = null
  /** Created by the first check, which most exchanges do not live to see. */
  private liveness: Liveness | (() => Liveness) | null = null
  private checkAt = Number.POSITIVE_INFINITY

  constructor(limits: ExchangeLimits, resolve: (answer: Answer) => void) {
    this.limits = limits
    this.resolve = resolve
    this.deadlineAt = this.progressAt + limits.timeoutMs
    const { signal } = limits
    this.onAbort =
      signal === undefined ? null : () => this.fail('aborted', new Error('aborted by the caller'))
    if (signal && this.onAbort) addAbortListener(signal, this.onAbort)
  }

  get isMonitored(): boolean {
    return this.liveness !== null
  }

  /** Starts the clock. The exchange may have to wait for its turn before `send`. */
  begin(route: Route, liveness: (() => Liveness) | null): void {
    if (this.limits.signal?.aborted === true) return this.onAbort?.()
    this.limits.onStart?.(() => this.fail('aborted', new Error('the request was withdrawn')))
    this.route = route
    this.liveness = liveness
    if (liveness !== null) this.checkAt = this.progressAt + PROBE_MS_MIN
    this.arm()
  }

  /** Throws if the request is invalid. */
  send(route: Route, exchange: Exchange): void {
    const { pool } = route
    const { body = '', headers } = exchange
    const length = typeof body === 'string' ? Buffer.byteLength(body) : body.length
    const awaitsContinue = this.limits.usesContinue === true && length >= CONTINUE_BYTES_MIN
    const continueHeaders = { ...headers, 'content-length': String(length), expect: '100-continue' }
    const request = pool.request(
      awaitsContinue ? { ...exchange, headers: continueHeaders } : exchange,
      route.pathPrefix,
    )
    this.request = request
    request.on('response', response => this.onResponse(response, route))
    request.on('error', error => this.fail('unreachable', explainTls(error)))
    request.on('socket', socket => {
      const onConnected = (late: Error | null): void => {
        if (late !== null) this.fail('unreachable', late)
        else if (awaitsContinue) this.holdBody(route, request, body)
        else this.markSent(route, length)
      }
      if (socket.connecting) whenConnected(socket, pool.url, onConnected)
      else onConnected(null)
    })
    if (awaitsContinue) request.on('continue', () => this.sendHeldBody())
    else request.end(body)
  }

  /** Also called if the node proves alive otherwise, since a proxy may not support the header. */
  sendHeldBody(): void {
    const { heldBody } = this
    this.heldBody = null
    if (!this.isDone) heldBody?.()
  }

  fail(reason: Failure['reason'], cause: Error): void {
    if (this.isDone) return
    const { request, route } = this
    // The node may only be slow. A large body would keep the link from carrying the next attempt.
    const isLate = reason === 'timeout' && this.isSent && this.sendingBytes < LATE_BYTES_MAX
    this.finish({ type: 'failed', isDefinite: !this.isSent, reason, cause })
    if (request === null || route === null) return
    if (!isLate || this.hasResponse || route.late >= LATE_MAX) return void request.destroy()
    route.late += 1
    // The node responds by its own deadline, which is this one or its default.
    const waitMs = Math.max(0, this.deadlineAt - performance.now()) + REQUEST_TIMEOUT_MS
    dropResponse(request, Math.min(TIMER_MS_MAX, waitMs), () => {
      route.late -= 1
    })
  }

  private holdBody(route: Route, request: ClientRequest, body: Uint8Array | string): void {
    this.markProgress()
    this.heldBody = () => {
      this.markSent(route, Buffer.byteLength(body))
      request.end(body)
    }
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

  private onResponse(response: IncomingMessage, route: Route): void {
    const { monitor } = route
    const { isMonitored } = this
    // A late response counts most, so this precedes the check for the end.
    if (isMonitored) {
      monitor.heardAt = performance.now()
      monitor.responseTimeout.onWaited(this.progressAt, monitor.heardAt)
    }
    this.markDelivered()
    this.markProgress()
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
      if (left <= 0) return
      this.markProgress()
      route.progressAt = this.progressAt
      if (isMonitored) monitor.heardAt = this.progressAt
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

  private markSent(route: Route, bytes: number): void {
    if (this.isDone) return
    this.isSent = true
    this.limits.onSent?.()
    this.sendingBytes = bytes
    route.sendingBytes += bytes
    this.markProgress()
  }

  /** The response has begun or the exchange is over, so the body is no longer in transit. */
  private markDelivered(): void {
    if (this.route !== null) this.route.sendingBytes -= this.sendingBytes
    this.sendingBytes = 0
  }

  private arm(): void {
    // Wait at least 1 ms: Node prints a warning about a negative delay.
    const leftMs = Math.max(1, Math.min(this.endsAt(), this.checkAt) - performance.now())
    // Read the sockets first: this process may have been paused while the response arrived.
    this.timer = setTimeout(() => setImmediate(() => this.check()), Math.min(TIMER_MS_MAX, leftMs))
  }

  private check(): void {
    if (this.isDone) return
    const now = performance.now()
    if (now >= this.endsAt()) return this.fail('timeout', noResponse())
    if (this.liveness !== null && now >= this.checkAt) {
      if (typeof this.liveness === 'function') this.liveness = this.liveness()
      this.checkAt = this.liveness.check(now)
    }
    if (!this.isDone) this.arm()
  }

  private endsAt(): number {
    const { route } = this
    const { silenceMs } = this.limits
    if (silenceMs === undefined || route === null) return this.deadlineAt
    // A node that finishes other handshakes is alive, and the next one would be just as busy.
    const handshakeAt = this.isSent ? undefined : route.pool.tls?.handshakeAt
    const since = Math.max(this.progressAt, route.progressAt, handshakeAt ?? this.progressAt)
    return Math.min(this.deadlineAt, since + silenceMs + route.sendingBytes / BYTES_PER_MS_MIN)
  }
}

export function noResponse(): Error {
  return new Error('no response in time')
}

function joined(chunks: readonly Buffer[]): Buffer {
  const [first] = chunks
  return chunks.length === 1 && first !== undefined ? first : Buffer.concat(chunks)
}

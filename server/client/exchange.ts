// One HTTP exchange from its beginning to its one answer or failure.

import type { ClientRequest, IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { addAbortListener, removeAbortListener } from './abort-listeners.ts'
import { HANDSHAKE_TIMEOUT_MS } from './connect.ts'
import type { Answer, Exchange, ExchangeLimits, Line } from './connections.ts'
import { TIMER_MS_MAX } from './deadline-list.ts'
import { readProblem } from './problem.ts'
import { explainTls, TLS_REQUIRED, TlsError } from './tls-error.ts'

/** A dead node is noticed by its deadline, not by TCP: peers may vanish without a word. */
const CONNECT_TIMEOUT_MS = 1_000
/** A larger body waits until the node says that it is there and wants it (100 Continue): to a silent one
 * it would be sent for as long as a slow line might take. */
const ASKED_BYTES_MIN = 64 * 1024

type Failure = Extract<Answer, { type: 'failed' }>

export class Running {
  private readonly limits: ExchangeLimits
  private readonly resolve: (answer: Answer) => void
  private readonly deadlineAt: number
  private readonly onAbort: (() => void) | null
  private line: Line | null = null
  private request: ClientRequest | null = null
  private timer: NodeJS.Timeout | null = null
  /** The node may have all of it, and act on it. */
  private isSent = false
  private isDone = false
  private movedAt = performance.now()
  /** Of its own, on the way as far as is known. */
  private sendingBytes = 0

  constructor(limits: ExchangeLimits, resolve: (answer: Answer) => void) {
    this.limits = limits
    this.resolve = resolve
    this.deadlineAt = this.movedAt + limits.timeoutMs
    const { signal } = limits
    this.onAbort =
      signal === undefined ? null : () => this.fail('aborted', new Error('aborted by the caller'))
    if (signal && this.onAbort) addAbortListener(signal, this.onAbort)
  }

  /** Throws on what cannot be sent. */
  start(line: Line, exchange: Exchange): void {
    if (this.limits.signal?.aborted === true) return this.onAbort?.()
    this.limits.onStart?.(() => this.fail('aborted', new Error('the request was withdrawn')))
    const { body = '', headers } = exchange
    const length = typeof body === 'string' ? Buffer.byteLength(body) : body.length
    const isAsked = this.limits.isAsking === true && length >= ASKED_BYTES_MIN
    const asking = { ...headers, 'content-length': String(length), expect: '100-continue' }
    const request = line.request(isAsked ? { ...exchange, headers: asking } : exchange)
    this.line = line
    this.request = request
    request.on('response', response => this.onResponse(response, line))
    request.on('error', error => this.fail('unreachable', explainTls(error)))
    request.on('socket', socket => {
      this.onSocket(socket, line, () => (isAsked ? this.moved() : this.sent(line, length)))
    })
    this.arm()
    if (!isAsked) return void request.end(body)
    request.on('continue', () => {
      this.sent(line, length)
      request.end(body)
    })
  }

  fail(reason: Failure['reason'], cause: Error): void {
    if (this.isDone) return
    this.finish({ type: 'failed', isDefinite: !this.isSent, reason, cause })
    this.request?.destroy()
  }

  /** What was thrown while it was built: it can never be sent. */
  refuse(thrown: unknown): void {
    const cause = thrown instanceof Error ? thrown : new Error(String(thrown))
    this.finish({ type: 'failed', isDefinite: true, reason: 'aborted', cause, isFinal: true })
    this.request?.destroy()
  }

  private finish(answer: Answer): void {
    this.isDone = true
    if (this.timer !== null) clearTimeout(this.timer)
    if (this.limits.signal && this.onAbort) removeAbortListener(this.limits.signal, this.onAbort)
    this.arrived()
    this.resolve(answer)
  }

  private onSocket(socket: Socket, line: Line, onReady: () => void): void {
    if (!socket.connecting) return onReady()
    const late = (): void => this.fail('unreachable', new Error('the connection attempt timed out'))
    let timer: NodeJS.Timeout | undefined
    const start = (): void => {
      if (!socket.destroyed) timer = setTimeout(late, CONNECT_TIMEOUT_MS)
    }
    // A lookup has its own deadline.
    if (line.needsLookup) socket.once('lookup', start)
    else start()
    const stop = (): void => clearTimeout(timer)
    const isTls = 'encrypted' in socket
    if (isTls) {
      socket.once('connect', () => {
        stop()
        timer = setTimeout(late, HANDSHAKE_TIMEOUT_MS)
      })
    }
    socket.once('close', stop).once(isTls ? 'secureConnect' : 'connect', () => {
      stop()
      onReady()
    })
  }

  private onResponse(response: IncomingMessage, line: Line): void {
    this.arrived()
    const chunks: Buffer[] = []
    const { answerBytesMax = Number.POSITIVE_INFINITY } = this.limits
    let length = 0
    let left = Number(response.headers['content-length'] ?? Number.POSITIVE_INFINITY)
    response.on('data', (chunk: Buffer) => {
      chunks.push(chunk)
      length += chunk.length
      left -= chunk.length
      if (length > answerBytesMax) this.fail('unreachable', new Error('the response is too large'))
      if (left > 0) line.movedAt = performance.now()
    })
    response.on('end', () => {
      if (this.isDone) return
      const { statusCode: status = 0, headers } = response
      const body = joined(chunks)
      // The address is wrong, not the request: callers look for another, as for a node that is down.
      if (status === 421 && readProblem(status, body).code === 'tls-required') {
        this.isSent = false
        return this.fail('unreachable', new TlsError(TLS_REQUIRED))
      }
      this.finish({ type: 'answer', status, headers, body })
      // Refused before its body was sent: the node still expects that on this connection.
      if (this.request?.writableEnded === false) this.request.destroy()
    })
    response.on('error', error => this.fail('unreachable', error))
  }

  private moved(): void {
    this.movedAt = performance.now()
  }

  private sent(line: Line, bytes: number): void {
    if (this.isDone) return
    this.isSent = true
    this.limits.onSent?.()
    this.sendingBytes = bytes
    line.sendingBytes += bytes
    this.moved()
  }

  /** An answer, or nothing more to wait for. */
  private arrived(): void {
    if (this.line !== null) this.line.sendingBytes -= this.sendingBytes
    this.sendingBytes = 0
    this.moved()
  }

  private arm(): void {
    // Newer versions of Node warn of a negative delay, in the application's output.
    const leftMs = Math.max(1, this.endsAt() - performance.now())
    this.timer = setTimeout(() => this.onTimer(), Math.min(TIMER_MS_MAX, leftMs))
  }

  private onTimer(): void {
    if (this.endsAt() > performance.now()) return this.arm()
    // What came while this process was busy is read before: its own pause is not the node's silence.
    setImmediate(() => {
      if (this.isDone) return
      if (this.endsAt() > performance.now()) this.arm()
      else this.fail('timeout', new Error('no response in time'))
    })
  }

  private endsAt(): number {
    const { silenceMs } = this.limits
    if (silenceMs === undefined || this.line === null) return this.deadlineAt
    return Math.min(this.deadlineAt, this.line.patienceEnd(this.movedAt, silenceMs))
  }
}

function joined(chunks: readonly Buffer[]): Buffer {
  const [first] = chunks
  return chunks.length === 1 && first !== undefined ? first : Buffer.concat(chunks)
}

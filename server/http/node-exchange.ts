// The exchange on Node's request and response objects. Serves whatever the fast path does not.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { peerAddress } from '../process/address-families.ts'
import type { ClientCounters } from './clients/client-counters.ts'
import {
  byteLength,
  EMPTY,
  type EventStream,
  Exchange,
  type ExchangeShared,
  type HttpResponse,
  headersOf,
  isEventStream,
} from './exchange.ts'
import { DRAIN_BYTES_MAX, UNSENT_BODY_MS } from './gate/bounds.ts'
import type { Closing, Meter } from './gate/meters.ts'
import type { Problem } from './gate/problem.ts'
import { Body, CHUNK_BYTES } from './responses/body.ts'
import { sendBody } from './responses/sender.ts'

export type NodeObjects = { readonly incoming: IncomingMessage; readonly outgoing: ServerResponse }

const LIMITED_PAUSE_MS_MAX = 250

export class NodeExchange extends Exchange {
  private readonly incoming: IncomingMessage
  private readonly outgoing: ServerResponse

  constructor({ incoming, outgoing }: NodeObjects, shared: ExchangeShared) {
    super(shared, incoming.method ?? 'GET', incoming.url ?? '/')
    this.incoming = incoming
    this.outgoing = outgoing
  }

  protected get socketAddress(): string {
    return peerAddress(this.incoming.socket) ?? ''
  }

  get connection(): Closing {
    return this.incoming.socket
  }

  get isClientGone(): boolean {
    return this.outgoing.destroyed
  }

  header(name: string): string | undefined {
    const value = this.incoming.headers[name]
    return typeof value === 'string' ? value : undefined
  }

  readBody(bytesMax: number, done: (body: Buffer | Problem) => void): void {
    const { incoming } = this
    if (hasNoBody(incoming)) return done(EMPTY)
    const declared = Number(incoming.headers['content-length'] ?? 0)
    const rejection = this.bodyProblem(declared, bytesMax)
    if (rejection !== null) return this.reject(rejection, done)
    // If no 100 Continue is sent, Node closes the connection after the response, as it must.
    if (incoming.headers.expect !== undefined) this.outgoing.writeContinue()
    const chunks: Buffer[] = []
    let length = 0
    const onData = (chunk: Buffer): void => {
      length += chunk.length
      this.chargeBody(chunk.length)
      const late = this.bodyProblem(length, bytesMax)
      if (late === null) {
        chunks.push(chunk)
        return
      }
      incoming.off('data', onData).off('end', onEnd)
      this.releaseBody()
      this.reject(late, done)
    }
    const onEnd = (): void => {
      this.bodyReadAt = performance.now()
      this.guard(() => done(joined(chunks, length)))
    }
    incoming.on('data', onData).on('end', onEnd)
    incoming.on('error', ignored).on('close', () => {
      if (!incoming.complete) this.abandon('abandoned')
    })
  }

  protected override onDisconnect(listener: () => void): void {
    const { incoming, outgoing } = this
    if (incoming.socket.destroyed) return listener()
    outgoing.once('close', () => {
      if (!outgoing.writableEnded) listener()
    })
  }

  protected send(response: HttpResponse): void {
    const { outgoing } = this
    const { status, body } = response
    const length = isEventStream(body) ? 0 : byteLength(body)
    this.end(response, length)
    if (outgoing.destroyed || outgoing.headersSent) return
    if (isEventStream(body)) {
      this.stream(response, body)
      return
    }
    const fields = headersOf(response)
    if (body !== null) fields.push('Content-Length', String(length))
    else if (status !== 204 && status !== 304) fields.push('Content-Length', '0')
    if (this.shared.isClosing) outgoing.shouldKeepAlive = false
    outgoing.writeHead(status, fields)
    if (body instanceof Body || (body !== null && length > CHUNK_BYTES)) this.sendLarge(body)
    else this.sendSmall(body)
  }

  private sendLarge(body: string | Uint8Array | Body): void {
    const { outgoing } = this
    if (this.method === 'HEAD') return this.sendSmall(null)
    sendBody(outgoing, body, this.shared, this).then(
      () => outgoing.destroyed || this.sendSmall(null),
      error => outgoing.destroy(error),
    )
  }

  /** Writes the body, or the rest of it, and ends the response. */
  private sendSmall(body: string | Uint8Array | null): void {
    const { outgoing } = this
    if (this.isClosedBeforeBody()) {
      if (body === null) outgoing.flushHeaders()
      else outgoing.write(body)
      this.dropBody(() => outgoing.end())
      if (this.incoming.headers.expect !== undefined) endSoon(outgoing)
    } else if (body === null) outgoing.end()
    else outgoing.end(body) // Node omits the body for HEAD
    if (outgoing.writableLength > 0) closeIfUnread(outgoing, this.shared.responseTimeoutMs, this)
  }

  private stream(response: HttpResponse, stream: EventStream): void {
    const { outgoing, shared } = this
    const control = new AbortController()
    shared.traffic.streams.add(control)
    if (stream.isInternal) shared.traffic.internalStreams.add(control)
    const client = this.op === 'other' ? null : shared.traffic.clients.of(this.grant)
    const watcher = this.op === 'watch' ? client : null
    if (watcher !== null) watcher.watches += 1
    const unsubscribe = shared.auth.onChange(() => {
      if (!this.isStillGranted()) this.breakOff()
    })
    outgoing.on('close', () => control.abort())
    outgoing.writeHead(response.status, headersOf(response))
    outgoing.flushHeaders()
    if (this.method === 'HEAD' || shared.isClosing) control.abort()
    this.pump(stream.events(control.signal), client)
      .catch(error => this.breakOff(error))
      .finally(() => {
        unsubscribe()
        watcher?.onWatchEnded()
        shared.traffic.streams.delete(control)
        shared.traffic.internalStreams.delete(control)
        outgoing.end()
      })
  }

  private async pump(
    events: AsyncIterable<string | Body>,
    client: ClientCounters | null,
  ): Promise<void> {
    for await (const event of events) {
      if (this.outgoing.destroyed) return
      if (!this.isStillGranted())
        throw new Error('its token has expired, or was revoked or changed')
      client?.onStreamed(byteLength(event))
      await sendBody(this.outgoing, event, this.shared, this)
      if (this.meter !== null) await this.pay(this.meter, byteLength(event))
      // The next event of a watch that was cut off may be a reset, which would count it again.
      if (this.isClientGone) return
    }
  }

  /** Holds a stream back until its token's limit on bytes allows more. That may be raised meanwhile. */
  private async pay({ bytes }: Meter, sent: number): Promise<void> {
    bytes.add(sent)
    while (!this.isClientGone && !this.shared.isClosing && bytes.waitMs(performance.now()) > 0)
      await sleep(Math.min(LIMITED_PAUSE_MS_MAX, bytes.waitMs(performance.now())))
  }

  private breakOff(error?: Error): void {
    if (!this.isClientGone) this.note(this.isStillGranted() ? 'stream-broken' : 'token-ended')
    this.outgoing.destroy(error)
  }

  private reject(rejection: Problem, done: (body: Problem) => void): void {
    this.dropBody(() => {})
    this.guard(() => done(rejection))
  }

  /**
   * Whether the connection closes after this response while the request body is still arriving.
   * That happens with HTTP/1.0 proxies, and with proxies that do not wait long for 100 Continue.
   */
  private isClosedBeforeBody(): boolean {
    const { incoming, outgoing } = this
    return !outgoing.shouldKeepAlive && !incoming.complete && !hasNoBody(incoming)
  }

  /** Reads and discards the rest of the body: a connection reset could swallow the response. */
  private dropBody(onEnd: () => void): void {
    const { incoming } = this
    let dropped = 0
    incoming.on('end', onEnd).on('error', ignored)
    incoming.on('data', (chunk: Buffer) => {
      dropped += chunk.length
      if (dropped > DRAIN_BYTES_MAX) incoming.socket.destroy()
    })
  }
}

/** Responds to a request that reaches no route. */
export function refuse(
  call: NodeObjects,
  shared: ExchangeShared,
  refusal: HttpResponse | Problem,
): void {
  const exchange = new NodeExchange(call, shared)
  exchange.begin(null)
  exchange.respond(refusal)
}

/** Ends the response after a timeout: a client that sent `Expect` may never send the body. */
function endSoon(outgoing: ServerResponse): void {
  const timer = setTimeout(() => outgoing.end(), UNSENT_BODY_MS)
  outgoing.on('close', () => clearTimeout(timer))
}

/** Closes the connection of a client that does not read the end of its response. */
function closeIfUnread(outgoing: ServerResponse, unreadMs: number, exchange: Exchange): void {
  const timer = setTimeout(() => {
    exchange.note('unread')
    outgoing.destroy()
  }, unreadMs)
  outgoing.on('close', () => clearTimeout(timer))
}

export function hasNoBody(incoming: IncomingMessage): boolean {
  const { headers } = incoming
  const length = headers['content-length']
  return headers['transfer-encoding'] === undefined && (length === undefined || length === '0')
}

function joined(chunks: readonly Buffer[], length: number): Buffer {
  const [only] = chunks
  if (only === undefined) return EMPTY
  return chunks.length > 1 ? Buffer.concat(chunks, length) : detached(only)
}

/** Small bodies are copied out of the socket's read buffer: a kept value would pin all of it. */
export function detached(body: Buffer): Buffer {
  return body.buffer.byteLength > 2 * body.length ? Buffer.from(body) : body
}

/** A client disconnected while sending its body. `close` follows and cleans up. */
function ignored(): void {}

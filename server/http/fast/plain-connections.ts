// The fast path. It serves requests without Node's HTTP parser and its request and response
// objects, which make up much of the cost of a small request.
//
// Every connection starts here. It stays as long as each read is exactly one plain request
// (plain-exchange.ts) for a route marked `isHot`, and otherwise moves to Node's handler for good.
// Anything unusual, slow or malformed therefore meets Node's parser, timeouts and limits.

import type { Socket } from 'node:net'
import type { HttpApp, Router } from '../app.ts'
import type { Exchange, ExchangeShared } from '../exchange.ts'
import type { Body } from '../responses/body.ts'
import { sendBody } from '../responses/sender.ts'
import { Intake } from './intake.ts'
import { type PlainChannel, type PlainHead, readPlainRequest } from './plain-exchange.ts'

type PlainApp = Pick<HttpApp, 'shared'> & { readonly router: Router }

type PlainOptions = {
  /** Node's built-in connection handler. */
  readonly toNode: (socket: Socket) => void
  /** Rejects a connection that has sent nothing for `headersTimeoutMs`. */
  readonly onSilent: (socket: Socket) => void
  readonly headersTimeoutMs: number
  /** The interval of the check for idle connections. */
  readonly checkMs: number
  readonly keepAliveMs: number
}

export class PlainConnections {
  private readonly options: PlainOptions
  private readonly open = new Map<Socket, PlainConnection>()

  constructor(options: PlainOptions) {
    this.options = options
  }

  accept(socket: Socket, app: PlainApp): void {
    const onRemoved = (): void => void this.open.delete(socket)
    this.open.set(socket, new PlainConnection(socket, app, this.options, onRemoved))
  }

  isBusy(socket: Socket): boolean {
    return this.open.get(socket)?.isBusy === true
  }

  /** Call it every `checkMs`. */
  check(): void {
    for (const connection of this.open.values()) connection.check()
  }
}

/**
 * The head of the last request on any connection. A new connection tries it first to avoid parsing,
 * since the connections of one client program mostly send the same headers.
 */
let latestHead: PlainHead | null = null

/** One for the process, like the event loop. */
const intake = new Intake()

class PlainConnection implements PlainChannel {
  readonly socket: Socket
  readonly shared: ExchangeShared
  /** A request is in flight. */
  isBusy = false
  private readonly options: PlainOptions
  private readonly router: Router
  private readonly onRemoved: () => void
  /** The head of this connection's last request; null before the first. */
  private head: PlainHead | null = null
  /** More bytes arrived before the response was sent, and wait in the socket. */
  private hasPipelined = false
  /** Idle checks since the connection opened or last sent a response. */
  private idleChecks = 0
  /** The response that `sendSoon` has queued. */
  private text = ''

  constructor(
    socket: Socket,
    { router, shared }: PlainApp,
    options: PlainOptions,
    onRemoved: () => void,
  ) {
    this.socket = socket
    this.shared = shared
    this.router = router
    this.options = options
    this.onRemoved = onRemoved
    socket.on('data', this.onData).on('end', this.onEnd)
    socket.on('error', ignored).on('close', onRemoved)
  }

  check(): void {
    if (this.isBusy) return
    this.idleChecks += 1
    const { checkMs, keepAliveMs, headersTimeoutMs, onSilent } = this.options
    // The connection may have been active just before the first check.
    const idleMs = (this.idleChecks - 1) * checkMs
    // This also closes a connection whose client does not read its response.
    if (idleMs > keepAliveMs) this.socket.destroy()
    else if (this.head === null && idleMs > headersTimeoutMs)
      onSilent(this.socket.off('data', this.onData))
  }

  private readonly onData = (bytes: Buffer): void => {
    if (this.isBusy) {
      this.hasPipelined = true
      this.socket.pause()
      this.socket.unshift(bytes)
      return
    }
    // Responses must not pile up for a client that does not read them. Node applies backpressure.
    // A pending write alone is no sign of that: TLS reports a completed write one turn late.
    const isClientReading = !this.socket.writableNeedDrain
    const exchange = isClientReading ? readPlainRequest(this, bytes, this.head ?? latestHead) : null
    // Leave HEAD to Node, which omits the response body.
    if (exchange === null || exchange.method === 'HEAD') return this.handToNode(bytes)
    const { router } = this
    const route = router.find(exchange)
    if (route?.isHot !== true) return this.handToNode(bytes)
    // A waiting request must notice a disconnect, which only Node's exchange reports.
    if (exchange.search.includes('wait=')) return this.handToNode(bytes)
    this.isBusy = true
    this.head = exchange.head
    latestHead = exchange.head
    // Clients probe a node whose responses are late. Behind those, a busy node would seem dead.
    if (route.path === '/healthz' || intake.tryStart()) router.serve(exchange, route)
    else intake.defer(() => this.socket.destroyed || router.serve(exchange, route))
  }

  sendSoon(text: string): void {
    this.text = text
    const count = queuedConnections.push(this)
    if (count === WRITE_BATCH_MAX) sendAll()
    else if (count === 1) process.nextTick(sendAll)
  }

  sendNow(): void {
    if (!this.socket.writable) return
    this.socket.write(this.text, 'latin1')
    this.onSent()
  }

  send(head: string, body: string | Uint8Array): void {
    const { socket } = this
    if (!socket.writable) return
    socket.cork()
    socket.write(head, 'latin1')
    socket.write(body)
    socket.uncork()
    this.onSent()
  }

  sendLarge(head: string, body: string | Uint8Array | Body, exchange: Exchange): void {
    const { socket } = this
    if (!socket.writable) return
    socket.write(head, 'latin1')
    sendBody(socket, body, this.shared, exchange).then(
      () => socket.writable && this.onSent(),
      error => socket.destroy(error),
    )
  }

  private onSent(): void {
    this.isBusy = false
    this.idleChecks = 0
    if (this.shared.isClosing) this.socket.end()
    else if (this.hasPipelined) this.handToNode(null)
  }

  /** Like Node, send no further response to a client that has closed its side. */
  private readonly onEnd = (): void => {
    this.socket.end()
  }

  /** Passes the connection to Node's handler, together with the unserved bytes. */
  private handToNode(bytes: Buffer | null): void {
    const { socket } = this
    this.onRemoved()
    socket.off('data', this.onData).off('end', this.onEnd)
    socket.off('error', ignored).off('close', this.onRemoved)
    socket.pause()
    if (bytes !== null) socket.unshift(bytes)
    this.options.toNode(socket)
    socket.resume()
  }
}

/**
 * Small responses are written in batches of this many. Each write system call evicts the CPU caches
 * needed to build the next response, and wakes a client that could have read several responses at
 * once. A larger batch would delay the first client by more than it saves.
 */
const WRITE_BATCH_MAX = 8

/** The connections whose response `sendSoon` has queued. */
const queuedConnections: PlainConnection[] = []

/** Writes the queued responses. Runs before the current event-loop turn ends. */
function sendAll(): void {
  for (const connection of queuedConnections.splice(0)) connection.sendNow()
}

/** A socket error needs no handling: `close` follows and cleans up. */
function ignored(): void {}

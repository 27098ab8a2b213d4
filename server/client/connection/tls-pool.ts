// The TLS connections to one node. A handshake costs the node far more than a request, so it belongs
// to the pool and not to a request, as it would in Node's agent: it finishes even if its request has
// timed out, and a request takes whichever connection is ready first. Slowness thus makes no work.
//
// A pool that waits for its turn to dial may be given another pool's idle connection instead. So
// hundreds of clients that start together in one process need far fewer handshakes.

import type { Agent, ClientRequest } from 'node:http'
import { isIP, type Socket } from 'node:net'
import type { ConnectionOptions, SecureContextOptions } from 'node:tls'
import { REQUEST_TIMEOUT_MS } from '../../base/limits.ts'
import { type ClientTls, CONNECT_OPTIONS, currentSettings, whenConnected } from './connect.ts'
import type { ConnectionDefaults } from './defaults.ts'
import { dialInTurn, lastHandshakeAt, onHandedOver } from './dial-budget.ts'
import { dropResponse } from './late-response.ts'
import { wasOpenedWith } from './tls-sessions.ts'

/** The methods by which Node passes a request to an agent, and by which that opens a connection. */
type AgentHooks = {
  addRequest(request: ClientRequest, options: object): void
  createConnection(options: ConnectionOptions, fail?: (error: Error) => void): Socket | undefined
}

type Waiting = { readonly request: ClientRequest; readonly options: object }
type Dial = { readonly socket: Socket; isStuck: boolean }

export type TlsPoolOptions = {
  readonly url: URL
  /** A keep-alive agent for TLS without a limit of sockets. The pool takes it over. */
  readonly agent: Agent
  readonly connectionsMax: number
  /** Starts a request without effect. Nodes close a connection that has carried none. */
  readonly probe: () => ClientRequest
  /** The settings that the agent was created with. */
  readonly tls: ClientTls | null
  readonly defaults: ConnectionDefaults
}

/** Origin → the pools that wait for their turn to dial, in order, with the settings that they need. */
const queued = new Map<string, Map<TlsPool, SecureContextOptions>>()

export class TlsPool {
  private readonly options: TlsPoolOptions
  private readonly address: string
  private readonly connect: () => Socket | undefined
  private readonly assign: (waiting: Waiting) => void
  /** Each connection, with its listener for `close`. */
  private readonly open = new Map<Socket, () => void>()
  private readonly dials = new Set<Dial>()
  private waiting: Waiting[] = []
  /** What the agent gets when it next asks for a connection. */
  private next: Socket | Error | null = null
  private connectedAt = Number.NEGATIVE_INFINITY
  private isAwaitingTurn = false

  constructor(options: TlsPoolOptions) {
    const { url, agent } = options
    const host = url.hostname.replace(/^\[|\]$/g, '')
    const port = Number(url.port || (url.protocol === 'https:' ? 443 : 80))
    const target = { ...CONNECT_OPTIONS, host, port, ...(isIP(host) === 0 && { servername: host }) }
    const hooks = agent as unknown as AgentHooks
    const { addRequest, createConnection } = hooks
    this.options = options
    this.address = `${host}:${port}`
    this.connect = () => createConnection.call(agent, target)
    this.assign = waiting => addRequest.call(agent, waiting.request, waiting.options)
    hooks.addRequest = (request, given) => {
      const waiting = { request, options: given }
      if (this.next !== null) return this.assign(waiting)
      this.waiting.push(waiting)
      this.serve()
    }
    hooks.createConnection = (_, fail) => {
      const next = this.next ?? new Error('the connection was closed')
      return next instanceof Error ? void fail?.(next) : next
    }
    agent.on('free', socket => {
      this.serve()
      this.handOver(socket)
    })
  }

  /** When the node last finished a handshake with this process, ms of `performance.now()`. */
  get handshakeAt(): number {
    return Math.max(this.connectedAt, lastHandshakeAt(this.address))
  }

  /** Whether the pool has no connection yet, and is waiting for its first. */
  get isConnecting(): boolean {
    return this.open.size === 0 && (this.dials.size > 0 || this.isAwaitingTurn)
  }

  close(): void {
    this.fail(this.waiting.splice(0), new Error('the client was closed'))
    for (const { socket } of this.dials) socket.destroy()
  }

  /** Lets the waiting requests dial again, beside the handshakes that are in progress. */
  redial(): void {
    for (const dial of this.dials) dial.isStuck = true
    this.serve()
  }

  private serve(): void {
    this.waiting = this.waiting.filter(({ request }) => !request.destroyed)
    while (this.waiting.length > 0 && this.hasIdleConnection) {
      for (const first of this.waiting.splice(0, 1)) this.assign(first)
    }
    if (this.isAwaitingTurn || !this.needsDial) return
    this.isAwaitingTurn = true
    const { defaults, url } = this.options
    dialInTurn(this.address, defaults.monitors.of(url.origin), end => {
      this.waiting = this.waiting.filter(({ request }) => !request.destroyed)
      this.isAwaitingTurn = false
      this.leaveQueue()
      if (!this.needsDial) return end(false)
      this.dial(end)
      this.serve()
    })
    if (this.isAwaitingTurn) this.joinQueue()
  }

  private joinQueue(): void {
    const { url, tls, defaults } = this.options
    const pools = queued.get(url.origin) ?? new Map()
    if (pools.has(this)) return
    try {
      const settings = currentSettings(tls, defaults)
      if (settings !== null) queued.set(url.origin, pools.set(this, settings))
    } catch {
      // The dial reports it.
    }
  }

  private leaveQueue(): void {
    const { origin } = this.options.url
    const pools = queued.get(origin)
    if (pools?.delete(this) === true && pools.size === 0) queued.delete(origin)
  }

  /** Gives a connection, if it is idle, to the first queued pool that has none and would trust it. */
  private handOver(socket: Socket): void {
    const { url, agent } = this.options
    const pools = queued.get(url.origin)
    if (pools === undefined || socket.destroyed) return
    const idle = Object.values(agent.freeSockets).find(sockets => sockets?.includes(socket))
    if (idle === undefined) return
    for (const [pool, settings] of pools) {
      if (pool.open.size > 0 || !wasOpenedWith(socket, settings)) continue
      pool.waiting = pool.waiting.filter(({ request }) => !request.destroyed)
      const first = pool.waiting.shift()
      if (first === undefined) continue
      idle.splice(idle.indexOf(socket), 1)
      agent.reuseSocket(socket, first.request)
      socket.emit('agentRemove')
      this.untrack(socket)
      onHandedOver(this.address)
      return pool.adopt(socket, first)
    }
  }

  private adopt(socket: Socket, first: Waiting): void {
    this.track(socket)
    this.next = socket
    this.assign(first)
    this.next = null
  }

  private track(socket: Socket): void {
    const onClose = (): void => {
      this.untrack(socket)
      this.serve()
    }
    this.open.set(socket, onClose)
    socket.once('close', onClose)
  }

  private untrack(socket: Socket): void {
    const onClose = this.open.get(socket)
    if (onClose !== undefined) socket.off('close', onClose)
    this.open.delete(socket)
  }

  private get hasIdleConnection(): boolean {
    const idle = Object.values(this.options.agent.freeSockets)
    return idle.some(sockets => sockets?.some(socket => !socket.destroyed))
  }

  /** The pool at most doubles at a time, so a node that finishes no handshake is given only one. */
  private get needsDial(): boolean {
    if (this.waiting.length === 0) return false
    const dials = [...this.dials].filter(({ isStuck }) => !isStuck).length
    const usable = this.open.size
    const wanted = Math.min(this.waiting.length, this.options.connectionsMax - usable, usable + 1)
    return dials < wanted
  }

  private dial(end: (isFinished: boolean) => void): void {
    let socket: Socket | undefined
    let cause = new Error('the connection was closed during the handshake')
    try {
      socket = this.connect()
    } catch (thrown) {
      cause = thrown instanceof Error ? thrown : cause
    }
    if (socket === undefined) {
      this.fail(this.waiting.splice(0), cause)
      return end(false)
    }
    const dial = { socket, isStuck: false }
    const onError = (error: Error): void => {
      cause = error
    }
    const onFailed = (): void => {
      this.dials.delete(dial)
      // While there are other connections, the other requests may still get one of those.
      const hasOthers = this.dials.size > 0 || this.open.size > 0
      const unserved = hasOthers ? Math.min(1, this.waiting.length - this.dials.size) : Infinity
      this.fail(this.waiting.splice(0, unserved), cause)
      end(false)
      this.serve()
    }
    this.dials.add(dial)
    // The requests' own timers keep the process alive while they wait.
    socket.unref().on('error', onError).once('close', onFailed)
    whenConnected(socket, this.options.url, late => {
      if (late !== null) return void dial.socket.destroy(late)
      dial.socket.off('close', onFailed)
      this.onConnected(dial)
      end(true)
      this.serve()
    })
  }

  private onConnected(dial: Dial): void {
    const { socket } = dial
    this.connectedAt = performance.now()
    this.track(socket)
    this.waiting = this.waiting.filter(({ request }) => !request.destroyed)
    const first = this.waiting.shift()
    this.next = socket
    if (first === undefined) {
      // The dial counts until the probe is answered, so that a new request waits for it.
      this.discard(this.probeNext().end(), () => this.dials.delete(dial))
    } else {
      this.dials.delete(dial)
      socket.ref()
      this.assign(first)
    }
    this.next = null
  }

  /** Hides the idle connections, or the agent would probe one of those and leave `next` unused. */
  private probeNext(): ClientRequest {
    const { agent, probe } = this.options
    const { freeSockets } = agent
    Object.assign(agent, { freeSockets: {} })
    try {
      return probe()
    } finally {
      Object.assign(agent, { freeSockets })
    }
  }

  private discard(request: ClientRequest, onEnd: () => void): void {
    dropResponse(request, REQUEST_TIMEOUT_MS, () => {
      onEnd()
      // Only then is the connection idle, or closed.
      process.nextTick(() => this.serve())
    })
  }

  private fail(unserved: readonly Waiting[], cause: Error): void {
    this.next = cause
    for (const waiting of unserved) this.assign(waiting)
    this.next = null
  }
}

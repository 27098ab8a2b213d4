// One port of a process's HTTP server (server.ts): its listening socket, and the connections that
// came through it, which end with it.

import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { assert } from '../base/assert.ts'
import { TCP_IDLE_MS } from '../base/limits.ts'
import { listenOn } from '../process/address-families.ts'
import { type ListeningSocket, socketOf } from '../process/listening-socket.ts'
import type { HttpApp } from './app.ts'
import type { PeerEndpoint } from './peer-endpoint.ts'

export type PortOptions = {
  readonly app: HttpApp
  readonly endpoint: PeerEndpoint
  readonly connectionsMax: number
  readonly onConnection: (socket: Socket) => void
  /** Whether a response is due on the connection. */
  readonly isBusy: (socket: Socket) => boolean
}

export type DrainLimits = {
  /** The drain ends when no connection has ended for this long. Stalls of the process do not count. */
  readonly quietMs: number
  readonly maxMs: number
}

const IDLE_CHECK_MS = 25
/** A full port closes this part of its connections at once, since finding them takes a pass over all. */
const CLOSED_PART = 0.01

export class Port {
  /** 0 until it listens. */
  port = 0
  readonly options: PortOptions
  private readonly server: Server
  /** By their ends, which a TLS socket has in common with the TCP socket that it replaces here. */
  private readonly sockets = new Map<string, Socket>()
  /** Connections that have become channels of peers, which never end by themselves. */
  private readonly channels = new WeakSet<Socket>()

  constructor(options: PortOptions) {
    this.options = options
    const tcp = { noDelay: true, keepAlive: true, keepAliveInitialDelay: TCP_IDLE_MS }
    this.server = createServer({ ...tcp, allowHalfOpen: true }, socket => {
      const ends = endsOf(socket)
      if (this.sockets.size >= options.connectionsMax && !this.makeRoom())
        return void socket.destroy()
      this.sockets.set(ends, socket)
      socket.on('close', () => this.sockets.delete(ends))
      options.onConnection(socket)
    })
  }

  /** With `socket`, it accepts on that one instead of binding the address. */
  async listen(
    address: { readonly host: string; readonly port: number },
    socket?: ListeningSocket,
  ): Promise<void> {
    assert(this.port === 0, 'a port listens once', this.port)
    if (socket === undefined) await listenOn(this.server, address)
    else await once(this.server.listen(socket), 'listening')
    const bound: AddressInfo | string | null = this.server.address()
    assert(bound !== null && typeof bound !== 'string', 'a TCP server has a port')
    this.port = bound.port
  }

  /** Null once the port has stopped accepting. */
  socket(): ListeningSocket | null {
    return socketOf(this.server)
  }

  /** Takes note of a connection that is ready for HTTP. Returns whether it came through this port. */
  claim(socket: Socket): boolean {
    if (socket.localPort !== this.port || !this.sockets.has(endsOf(socket))) return false
    this.sockets.set(endsOf(socket), socket)
    return true
  }

  /** Returns a function after which the channel serves the whole process, and outlives the port. */
  upgrade(socket: Socket): () => void {
    this.channels.add(socket)
    return () => void this.sockets.delete(endsOf(socket))
  }

  /**
   * Stops accepting connections, and ends each open one with its next response. Unlike `close`, it
   * leaves idle connections open, on which a request may be under way. A client uses up its pool at
   * one connection per request, so the drain goes on while connections keep ending.
   */
  async drain({ quietMs, maxMs }: DrainLimits): Promise<void> {
    const deadline = performance.now() + maxMs
    this.stopAccepting()
    let idleMs = 0
    while (this.sockets.size > 0 && idleMs < quietMs && performance.now() < deadline) {
      const open = this.sockets.size
      await sleep(IDLE_CHECK_MS)
      idleMs = this.sockets.size < open ? 0 : idleMs + IDLE_CHECK_MS
    }
  }

  /**
   * Stops accepting connections, ends event streams and lets requests in flight finish. Destroys
   * the connections that remain after the grace period; with none, before it returns.
   */
  async close({ graceMs }: { readonly graceMs: number }): Promise<void> {
    const { app, isBusy } = this.options
    const deadline = performance.now() + graceMs
    this.stopAccepting()
    if (graceMs > 0) app.endStreams()
    // The requests of clients may need the channels, which therefore close last.
    while (performance.now() < deadline) {
      const clients = [...this.sockets.values()].filter(socket => !this.channels.has(socket))
      for (const socket of clients) if (!isBusy(socket)) socket.destroy()
      if (clients.every(socket => socket.destroyed)) break
      await new Promise(resolve => setTimeout(resolve, Math.min(graceMs, IDLE_CHECK_MS)))
    }
    for (const socket of this.sockets.values()) socket.destroy()
    app.endStreams()
  }

  /**
   * Closes the oldest idle connections of the token that has the most, so that a program that leaks
   * them locks nobody out. Returns whether there were any.
   */
  private makeRoom(): boolean {
    const { app, isBusy, connectionsMax } = this.options
    const { auth, traffic } = app.shared
    const idle = this.sockets.entries().filter(([, one]) => !this.channels.has(one) && !isBusy(one))
    const byOwner = [...Map.groupBy(idle, ([, socket]) => auth.ownerOf(socket))]
    const [name, own = []] = byOwner.sort((one, other) => other[1].length - one[1].length)[0] ?? []
    for (const [ends, socket] of own.slice(0, Math.ceil(CLOSED_PART * connectionsMax))) {
      this.sockets.delete(ends)
      socket.destroy()
    }
    if (name !== undefined) traffic.excesses.note({ kind: 'token', name }, 'connections')
    return own.length > 0
  }

  private stopAccepting(): void {
    this.options.app.shared.isClosing = true
    this.server.close()
  }
}

function endsOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`
}

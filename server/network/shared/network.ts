// What the transports of one process share: connections, writes and one timer. Start here to read
// this folder. A channel between two replicas is a stream (stream.ts, opening.ts) of the connection
// between their processes (connection.ts), which locator.ts finds. A connection belongs to no
// replica: it outlives the one through whose port it came, and closes with the last transport.

import { randomBytes } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { Duplex } from 'node:stream'
import { assert } from '../../base/assert.ts'
import { PEER_PING_MS } from '../../base/limits.ts'
import { TlsSessions } from '../../client/connection/tls-sessions.ts'
import { peerAddress } from '../../process/address-families.ts'
import { every } from '../../process/aligned-timer.ts'
import type { Lane } from '../carrier.ts'
import { ENDPOINT, PROCESS, type Shared, switchingProtocols } from '../dial.ts'
import { FailureMonitors } from '../failure-monitor.ts'
import type { PeerTokens } from '../identity.ts'
import { ReadDelay } from '../links/read-delay.ts'
import { type ConnectionOptions, SharedConnection } from './connection.ts'
import { NO_ENDPOINT_STATUS, type StreamRequest } from './control.ts'
import { Locator } from './locator.ts'
import { Outbox } from './outbox.ts'
import { Scouts } from './scouts.ts'
import type { Stream } from './stream.ts'

/** A transport, as its process's network sees it. */
export type Endpoint = {
  readonly peerTokens: PeerTokens
  /** `from` is the IP address of the peer. */
  onRequest(request: StreamRequest, stream: Stream, from: string | null): void
  /** Called every PEER_PING_MS, with a count that all endpoints share. */
  sweep(count: number): void
}

export type Upgrade = {
  readonly request: IncomingMessage
  readonly socket: Duplex
  readonly head: Buffer
}

const NO_BYTES = Buffer.alloc(0)

export class PeerNetwork {
  readonly outbox = new Outbox()
  readonly locator = new Locator((dialled, lane) => this.connect(dialled, lane))
  readonly scouts = new Scouts()
  readonly sessions = new TlsSessions()
  readonly monitors = new FailureMonitors()
  readonly readDelay = new ReadDelay()
  private readonly id = randomId()
  private readonly endpoints = new Map<string, Endpoint>()
  /** Each connection → the Authorization header with which it was accepted, if it was. */
  private readonly connections = new Map<SharedConnection, string | undefined>()
  private stopSweeps: (() => void) | null = null
  private sweeps = 0

  /** Returns the endpoint's id. */
  join(endpoint: Endpoint): string {
    const id = randomId()
    assert((this.stopSweeps === null) === (this.endpoints.size === 0), 'sweeps serve endpoints')
    this.stopSweeps ??= every(PEER_PING_MS, () => this.tick(), PEER_PING_MS)
    this.endpoints.set(id, endpoint)
    return id
  }

  /** Call it once the endpoint has closed its streams. */
  leave(endpoint: string, graceMs: number): void {
    assert(this.endpoints.has(endpoint), 'an endpoint leaves once')
    this.endpoints.delete(endpoint)
    if (this.endpoints.size > 0) return
    this.stopSweeps?.()
    this.stopSweeps = null
    this.readDelay.stop()
    for (const connection of this.connections.keys()) connection.close(null, graceMs)
    this.connections.clear()
  }

  /** Takes over an authenticated connection that came through the endpoint's port. */
  accept(endpoint: string, lane: Lane, { request, socket, head }: Upgrade): void {
    socket.write(switchingProtocols({ [PROCESS]: this.id, [ENDPOINT]: endpoint }))
    const options = this.serving(lane, peerAddress(request.socket))
    this.connections.set(new SharedConnection(socket, head, options), request.headers.authorization)
  }

  private connect({ process, socket }: Shared, lane: Lane): SharedConnection {
    const { outbox } = this
    if (process !== this.id) return this.keep(socket, { lane, outbox, onRequest: null })
    socket.destroy()
    const [near, far] = pipe()
    this.keep(far, this.serving('local', null))
    return this.keep(near, { lane: 'local', outbox, onRequest: null })
  }

  private keep(socket: Duplex, options: ConnectionOptions): SharedConnection {
    const connection = new SharedConnection(socket, NO_BYTES, options)
    this.connections.set(connection, undefined)
    return connection
  }

  private serving(lane: Lane, from: string | null): ConnectionOptions {
    const onRequest = (request: StreamRequest, stream: Stream): void => {
      const endpoint = this.endpoints.get(request.endpoint)
      if (endpoint !== undefined) endpoint.onRequest(request, stream, from)
      else stream.respond({ status: NO_ENDPOINT_STATUS, headers: {}, body: '' })
    }
    return { lane, outbox: this.outbox, onRequest }
  }

  private tick(): void {
    for (const [connection, authorization] of this.connections) {
      // A port closes its connections when their token is removed, but this one's may be gone.
      if (authorization !== undefined && !this.accepts(authorization)) connection.close(null, 0)
    }
    this.sweep()
  }

  private sweep(): void {
    for (const endpoint of this.endpoints.values()) endpoint.sweep(this.sweeps)
    this.sweeps += 1
    for (const connection of this.connections.keys()) {
      connection.sweep()
      if (!connection.isOpen) this.connections.delete(connection)
    }
    this.locator.sweep()
    this.scouts.sweep()
    this.monitors.sweep()
  }

  private accepts(authorization: string): boolean {
    for (const { peerTokens } of this.endpoints.values())
      if (peerTokens().some(token => authorization === `Bearer ${token}`)) return true
    return false
  }
}

function randomId(): string {
  return randomBytes(8).toString('hex')
}

/** The two ends of a connection in memory. Bytes arrive after the writer's call has returned. */
function pipe(): readonly [Duplex, Duplex] {
  const endTowards = (other: () => Duplex): Duplex =>
    new Duplex({
      read: () => undefined,
      write(chunk: Buffer, _encoding, done): void {
        queueMicrotask(() => other().push(chunk))
        done()
      },
    })
      .on('finish', () => other().destroy())
      .on('close', () => other().destroy())
  const near: Duplex = endTowards(() => far)
  const far: Duplex = endTowards(() => near)
  return [near, far]
}

// Opens a channel to a peer: an HTTP request with `Upgrade: shardglass-peer`, after which the
// connection carries frames. One deadline covers connecting and the response. While there is no
// response, further attempts start in parallel, since a network partition may have swallowed the
// earlier ones; the first response wins. The DNS lookup and the TLS handshake have deadlines of
// their own. A dial with a `lane` offers to share the connection (shared/).
//
// A busy process accepts one connection per turn of its event loop, abandoned ones included. Parallel
// attempts can then keep its accept queue longer than the deadline for good. So after a dial that
// connected but got no response, the next one keeps its first connection, and waits twice as long.

import type { ClientRequest, IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import type { SecureContextOptions } from 'node:tls'
import type { Address } from '../base/contract.ts'
import { REQUEST_TIMEOUT_MS } from '../base/limits.ts'
import { createAgent, type PlainRule, requestFor } from '../client/connection/connect.ts'
import { needsLookup } from '../client/connection/host-lookup.ts'
import { explainTls } from '../client/connection/tls-error.ts'
import type { TlsSessions } from '../client/connection/tls-sessions.ts'
import { type Carrier, type Lane, socketCarrier } from './carrier.ts'
import type { PeerFailure } from './counters.ts'
import { afterAwake, type FailureMonitor, type FailureMonitors } from './failure-monitor.ts'
import {
  checkResponder,
  DUPLICATE_STATUS,
  floorRefusal,
  type PeerHeaders,
  type PeerHello,
  type PeerIdentity,
  peerHeaders,
  speaksFrames,
  tokenHeader,
  versionsOf,
} from './identity.ts'
import { detailOf, type Refused, tlsRefusal } from './reachability.ts'

/** Bounds the body of a rejection, which may be a whole page from some other server. */
const REFUSAL_LENGTH_MAX = 16 * 1024
export const CHANNEL_PROTOCOL = 'shardglass-peer'
export const CHANNEL_PATH = '/peer/channel'
export const UPGRADE_HEADERS = { connection: 'Upgrade', upgrade: CHANNEL_PROTOCOL }
/** Where a relay takes a handshake, and the header with the base URL that it is for (relay.ts). */
export const RELAY_PATH = '/peer/relay'
export const RELAY_TO = 'shardglass-relay-to'
/** Asks for a shared connection only, where CHANNEL_PATH would settle for a single channel. */
export const CONNECTION_PATH = '/peer/connection'
/** The header that offers to share a connection, and the two by which the peer agrees. */
export const LANE = 'shardglass-lane'
export const PROCESS = 'shardglass-process'
export const ENDPOINT = 'shardglass-endpoint'

/** The TLS settings for `https:` URLs: the trusted CAs, and this replica's certificate and key. */
export type PeerTls = Pick<SecureContextOptions, 'ca' | 'cert' | 'key'>

/** A new shared connection. Its peer sends nothing before the first request. */
export type Shared = {
  readonly type: 'shared'
  readonly process: string
  readonly endpoint: string
  readonly socket: Duplex
}

export type Dialled =
  | { readonly type: 'open'; readonly peer: PeerHello; readonly carrier: Carrier }
  /** `refused` is the peer's rejection, if it responded. */
  | {
      readonly type: 'failed'
      readonly failure: PeerFailure
      readonly refused: Refused | null
      /** The dial timed out although a TCP connection was open. */
      readonly isUnanswered?: boolean
      /** A TCP connection was open, and was closed without a response. */
      readonly isDropped?: boolean
    }

export type DialTarget = {
  /** The replica that must respond, or null for any replica of the cluster. */
  readonly address: Address | null
  /** The peer's base URL. */
  readonly url: string
  /** The base URL of the node to connect through, if any. */
  readonly relay?: string | null
  /** How many dials in a row have just failed with `isUnanswered`. */
  readonly unansweredDials?: number
  readonly lane?: Lane
  /** Default: CHANNEL_PATH. */
  readonly path?: string
}

/** The identity and TLS settings of the dialling process. */
export type Dialler = {
  /** A front is no replica. It has only the token, and gets only shared connections. */
  readonly identity: PeerIdentity | Pick<PeerIdentity, 'peerTokens'>
  readonly tls: PeerTls | null
  /** Which http:// URLs may be reached without TLS. Default: all. */
  readonly mayBePlain?: PlainRule | undefined
  readonly sessions: TlsSessions
  readonly monitors: FailureMonitors
}

/**
 * Dials a peer and calls `done` once with the result. Returns a function that cancels the dial,
 * after which `done` is not called.
 */
export function dial(
  target: DialTarget,
  dialler: Dialler,
  done: (dialled: Dialled | Shared) => void,
): () => void {
  const { relay, url, path = CHANNEL_PATH } = target
  const firstHop = relay ? relay + RELAY_PATH : url + path
  const endpoint = URL.canParse(firstHop) ? new URL(firstHop) : null
  if (endpoint === null || !/^https?:$/.test(endpoint.protocol)) {
    const timer = setImmediate(() => done({ type: 'failed', failure: 'refused', refused: null }))
    return () => clearImmediate(timer)
  }
  const dialling = new Dialling(target, endpoint, dialler, done)
  return () => dialling.end()
}

class Dialling {
  private readonly target: DialTarget
  private readonly endpoint: URL
  private readonly dialler: Dialler
  private readonly done: (dialled: Dialled | Shared) => void
  private readonly attempts = new Set<ClientRequest>()
  private readonly monitor: FailureMonitor
  private cancelDeadline: (() => void) | null = null
  private cancelRetry: (() => void) | null = null
  private isConnected = false
  private isOver = false

  constructor(
    target: DialTarget,
    endpoint: URL,
    dialler: Dialler,
    done: (dialled: Dialled | Shared) => void,
  ) {
    this.target = target
    this.endpoint = endpoint
    this.dialler = dialler
    this.done = done
    this.monitor = dialler.monitors.of(target.url)
    if (!needsLookup(endpoint)) this.startTimers()
    this.attempt()
  }

  /** Cancels all attempts without calling `done`. */
  end(): void {
    this.isOver = true
    this.cancelDeadline?.()
    this.cancelRetry?.()
    for (const request of this.attempts) request.destroy()
    this.attempts.clear()
  }

  private startTimers(): void {
    if (this.isOver || this.cancelDeadline !== null) return
    this.cancelDeadline = afterAwake(this.monitor.dialMs, () => this.fail('timeout'))
    this.attemptLater()
  }

  /** TCP retries only after a second, and would miss a shorter period of connectivity. */
  private attemptLater(): void {
    this.cancelRetry = afterAwake(this.monitor.responseMs, () => {
      this.attemptLater()
      this.attempt()
    })
  }

  private onConnect(socket: Duplex): void {
    const { unansweredDials = 0 } = this.target
    this.isConnected = true
    if ('encrypted' in socket) this.awaitHandshake(REQUEST_TIMEOUT_MS)
    else if (unansweredDials > 0)
      this.awaitHandshake(Math.min(REQUEST_TIMEOUT_MS, this.monitor.dialMs * 2 ** unansweredDials))
  }

  /**
   * Stops further attempts and starts the handshake's deadline. The TCP connection is open, so
   * more attempts would only add to the peer's load.
   */
  private awaitHandshake(timeoutMs: number): void {
    if (this.isOver) return
    this.cancelRetry?.()
    this.cancelDeadline?.()
    this.cancelDeadline = afterAwake(timeoutMs, () => this.fail('timeout'))
  }

  private attempt(): void {
    const { endpoint, attempts } = this
    const { address: target, url, relay, lane } = this.target
    const { identity, tls, sessions, mayBePlain } = this.dialler
    const headers = {
      ...('self' in identity ? peerHeaders(identity, target) : tokenHeader(identity)),
      ...UPGRADE_HEADERS,
      ...(lane && { [LANE]: lane }),
      ...(relay && { [RELAY_TO]: encodeURI(url) }),
    }
    const request = requestFor(endpoint)(endpoint, {
      agent: createAgent(endpoint, { sessions }, tls, mayBePlain),
      headers,
    })
    attempts.add(request)
    request.on('socket', socket => {
      socket.once('lookup', () => this.startTimers())
      socket.once('connect', () => this.onConnect(socket))
    })
    request.on('upgrade', (response, socket, head) => {
      attempts.delete(request)
      const { [PROCESS]: process, [ENDPOINT]: endpoint } = response.headers
      if (this.isOver) socket.destroy()
      else if (lane && typeof process === 'string' && typeof endpoint === 'string')
        this.finish({ type: 'shared', process, endpoint, socket })
      else if ('self' in identity)
        this.finish(checkOpened(identity, target, response.headers, socketCarrier(socket, head)))
      else {
        socket.destroy()
        this.fail('stranger', describeMismatch(response.headers))
      }
    })
    request.on('response', response => void this.onRefused(response))
    request.on('error', error => this.fail('refused', tlsRefusal(explainTls(error))))
    request.end()
  }

  /** Reads the reason for a rejection, within the dial's deadline. */
  private async onRefused(response: IncomingMessage): Promise<void> {
    const status = response.statusCode ?? 0
    let text = ''
    try {
      for await (const chunk of response.setEncoding('utf8')) {
        text += chunk
        if (text.length > REFUSAL_LENGTH_MAX) break
      }
    } catch {
      // Report the part of the body that has arrived.
    }
    this.finish(refusedDial(status, text))
  }

  private fail(failure: PeerFailure, refused: Refused | null = null): void {
    const isUnanswered = failure === 'timeout' && this.isConnected
    const isDropped = failure === 'refused' && this.isConnected
    this.finish({ type: 'failed', failure, refused, isUnanswered, isDropped })
  }

  private finish(dialled: Dialled | Shared): void {
    if (this.isOver) return
    this.end()
    this.done(dialled)
  }
}

/** Checks the peer that has accepted a channel. Closes it if that is too old or the wrong one. */
export function checkOpened(
  identity: PeerIdentity,
  target: Address | null,
  headers: PeerHeaders,
  carrier: Carrier,
): Dialled {
  const peer = speaksFrames(headers) ? checkResponder(identity, headers, target) : null
  if (peer !== null) return { type: 'open', peer, carrier }
  carrier.end(0)
  const belowFloor = floorRefusal(headers)
  if (belowFloor !== null)
    return { type: 'failed', failure: 'tooOld', refused: { status: 426, detail: belowFloor } }
  const supported = versionsOf(headers)?.rules.to
  const needed = identity.leastRules()
  if (supported === undefined || supported >= needed)
    return { type: 'failed', failure: 'stranger', refused: describeMismatch(headers) }
  const detail = `the peer supports cluster version ${supported}, but ${needed} is required: upgrade it`
  return { type: 'failed', failure: 'tooOld', refused: { status: 426, detail } }
}

export function refusedDial(status: number, body: string): Dialled {
  const failure = status === DUPLICATE_STATUS ? 'twin' : 'status'
  return { type: 'failed', failure, refused: { status, detail: detailOf(body) } }
}

export function switchingProtocols(headers: Readonly<Record<string, string>>): string {
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`)
  const head = `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${CHANNEL_PROTOCOL}\r\n`
  return `${head}${lines.join('')}\r\n`
}

/**
 * Describes a node that accepted the channel, but is the wrong replica or has another frame
 * version.
 */
function describeMismatch(headers: PeerHeaders): Refused {
  const { 'shardglass-gid': gid, 'shardglass-replica': replica } = headers
  const cluster = headers['shardglass-cluster']
  const frames = headers['shardglass-frames']
  const detail = `this is replica ${gid}/${replica} of cluster ${cluster}, frames of version ${frames}`
  return { status: 421, detail }
}

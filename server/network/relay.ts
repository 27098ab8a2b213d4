// Carries a channel between two other nodes whose direct link is broken (paths.ts).
//
// The dialler sends its usual handshake to the relay's `/peer/relay`, with the peer's URL in a
// header. The relay repeats the handshake at that URL and then copies bytes in both directions,
// without reading them. The two ends therefore check each other's identity, version and start count
// as on a direct channel. A relay connects only to nodes of its cluster, and never through
// another relay.

import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { Socket } from 'node:net'
import { unescape as percentDecoded } from 'node:querystring'
import type { Duplex } from 'node:stream'
import { REQUEST_TIMEOUT_MS, TCP_IDLE_MS } from '../base/limits.ts'
import { createAgent, requestFor } from '../client/connection/connect.ts'
import { type Answer, Connections } from '../client/connection/connections.ts'
import { TlsError } from '../client/connection/tls-error.ts'
import { CHANNEL_PATH, RELAY_PATH, RELAY_TO } from './dial.ts'
import { checkPeer, type PeerHeaders, peerHeaders } from './identity.ts'
import { type PostAnswer, refusal } from './post/receiver.ts'
import type { SingleRequest } from './shared/requests.ts'
import type { LinkContext } from './transport.ts'

/** Names the node that opened the connection of a probe or a relayed channel, as `gid/replica`. */
export const VIA = 'shardglass-via'
export const HEALTH_PATH = '/healthz'
/** Asks the relay only whether it reaches the peer. */
/** The most channels and probes that one node relays at a time. Each takes two sockets. */
export const RELAYED_MAX = 256
/** Probes in flight to one node. */
const PROBES_MAX = 16

type Context = Pick<
  LinkContext,
  'identity' | 'tls' | 'sessions' | 'counters' | 'network' | 'requests' | 'monitors'
>

export class Relay {
  private readonly context: Context
  private readonly isMember: (url: string) => boolean
  private readonly diallers = new Set<Duplex>()
  private readonly peers = new Set<Duplex>()
  /** Kept open, since peers are probed when they are slow, and a handshake would slow them more. */
  private readonly probes: Connections
  private servedProbes = 0

  constructor(context: Context, isMember: (url: string) => boolean) {
    this.context = context
    this.isMember = isMember
    const { tls } = context
    this.probes = new Connections({ perNode: PROBES_MAX, tls })
  }

  /** Whether the peer responds: directly or, with `relay`, to that node. */
  async probe(peer: string, relay: string | null): Promise<boolean> {
    if (relay === null) {
      const answer = await this.getHealth(peer)
      // A rejected certificate is no broken link, and a relay must not get around it.
      return answer.type === 'answer' ? answer.status < 500 : answer.cause instanceof TlsError
    }
    const own = peerHeaders(this.context.identity, null)
    const headers = { ...own, [RELAY_TO]: encodeURI(peer) }
    return isOk(await this.exchange(relay, { method: 'POST', path: RELAY_PATH, headers }, peer))
  }

  /**
   * Reports that a dial to the node has failed. An open connection outlives a new firewall rule, so
   * the next probe must show that the node can be dialled.
   */
  onDialFailed(url: string): void {
    this.probes.closeIdle(url)
    this.context.network.locator.forget(url)
  }

  /** Responds to another node's probe with 200 if this one reaches the peer. Never rejects. */
  async serveProbe(headers: PeerHeaders): Promise<PostAnswer> {
    const url = this.targetOf(headers)
    if (url === null) return refusal(404, 'no such node')
    if (this.servedProbes + this.diallers.size >= RELAYED_MAX) return refusal(503, 'busy')
    this.servedProbes += 1
    const answer = await this.getHealth(url)
    this.servedProbes -= 1
    return isOk(answer) ? { status: 200, headers: {}, body: '{}' } : refusal(502, 'no response')
  }

  /**
   * Takes over a connection to `/peer/relay`. A relay declines by closing the connection, because
   * the dialler would take any status for the peer's verdict on it.
   */
  accept({ headers }: IncomingMessage, socket: Duplex): void {
    socket.on('error', () => socket.destroy())
    const url = this.targetOf(headers)
    if (url === null || this.diallers.size >= RELAYED_MAX) return void socket.destroy()
    track(this.diallers, socket)
    this.connect(url, headers, socket)
  }

  close(): void {
    for (const socket of [...this.diallers, ...this.peers]) socket.destroy()
    void this.probes.close()
  }

  /** The URL to relay to; null unless both ends belong to this cluster. */
  private targetOf(headers: PeerHeaders): string | null {
    const sender = checkPeer(this.context.identity, { ...headers, 'shardglass-to': undefined })
    const url = percentDecoded(String(headers[RELAY_TO]))
    return sender.type === 'sender' && URL.canParse(url) && this.isMember(url) ? url : null
  }

  private connect(url: string, handshake: IncomingHttpHeaders, dialler: Duplex): void {
    const { host: _host, [RELAY_TO]: _url, ...headers } = handshake
    const endpoint = new URL(url + CHANNEL_PATH)
    const request = requestFor(endpoint)(endpoint, {
      agent: createAgent(endpoint, { sessions: this.context.sessions }, this.context.tls),
      headers: { ...headers, ...this.via },
    })
    const deadline = setTimeout(() => abandon(), REQUEST_TIMEOUT_MS)
    const abandon = (): void => {
      clearTimeout(deadline)
      this.onDialFailed(url)
      request.destroy()
      dialler.destroy()
    }
    // A dialler sends nothing before the response, so reading only detects that it has given up.
    dialler.on('end', abandon).on('close', abandon).resume()
    request.on('error', abandon)
    request.on('response', rejection => {
      dialler.write(headOf(rejection), 'latin1')
      rejection.on('error', abandon).pipe(dialler)
    })
    request.on('upgrade', (response, peer, head) => {
      clearTimeout(deadline)
      dialler.off('end', abandon).off('close', abandon)
      track(this.peers, peer)
      dialler.write(Buffer.concat([Buffer.from(headOf(response), 'latin1'), head]))
      this.copy(dialler, peer)
      this.copy(peer, dialler)
    })
    request.end()
  }

  /** Copies with backpressure, so that a slow reader holds up the sender and costs no memory here. */
  private copy(from: Duplex, to: Duplex): void {
    if (from instanceof Socket) from.setNoDelay(true).setKeepAlive(true, TCP_IDLE_MS).setTimeout(0)
    from.pipe(to)
    from.on('data', (chunk: Buffer) => {
      this.context.counters.relayedBytes += chunk.length
    })
    from.on('error', () => to.destroy())
    // The other side may still read the last bytes, until their callers have given up.
    const linger = () => setTimeout(() => to.destroy(), REQUEST_TIMEOUT_MS).unref()
    from.on('end', linger).on('close', () => {
      to.end()
      linger()
    })
  }

  private get via(): Record<string, string> {
    const { gid, replica } = this.context.identity.self
    return { [VIA]: `${gid}/${replica}` }
  }

  private getHealth(url: string): Promise<Answer> {
    return this.exchange(url, { method: 'GET', path: HEALTH_PATH, headers: this.via })
  }

  /** `peer` is the node that is probed, if `url` is only its relay. */
  private async exchange(url: string, request: SingleRequest, peer = url): Promise<Answer> {
    const { requests, monitors } = this.context
    const timeoutMs = Math.max(monitors.of(url).probeMs, monitors.of(peer).probeMs)
    const shared = await requests.exchange(url, request, timeoutMs)
    return shared ?? this.probes.exchange(url, request, { timeoutMs })
  }
}

function isOk(answer: Answer): boolean {
  return answer.type === 'answer' && answer.status === 200
}

function track(sockets: Set<Duplex>, socket: Duplex): void {
  sockets.add(socket)
  socket.on('close', () => sockets.delete(socket))
}

/** A response's status line and headers. Its body is passed on decoded, and so is not chunked. */
function headOf({ statusCode, statusMessage, headers }: IncomingMessage): string {
  const kept = Object.entries(headers).filter(([name]) => name !== 'transfer-encoding')
  const lines = kept.map(([name, value]) => `${name}: ${value}\r\n`)
  return `HTTP/1.1 ${statusCode} ${statusMessage}\r\n${lines.join('')}\r\n`
}

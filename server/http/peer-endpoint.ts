// The endpoint for other replicas, outside the route table: `POST /peer/{type}` and the upgrade to
// a channel. It accepts only the peer token, and passes requests on to the transport (network/).

import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import { MESSAGE_BYTES_MAX } from '../base/limits.ts'
import {
  CHANNEL_PATH,
  CHANNEL_PROTOCOL,
  CONNECTION_PATH,
  FRONT_PATH,
  RELAY_PATH,
} from '../network/transport.ts'
import { peerAddress } from '../process/address-families.ts'
import { type ExchangeShared, problemText } from './exchange.ts'
import { type Problem, problem, problemResponse } from './gate/problem.ts'
import { NodeExchange } from './node-exchange.ts'
import { peerCertificateProblem } from './tls-listener.ts'

/** The largest message, plus a margin for the escapes of its JSON encoding. */
const PEER_BODY_BYTES_MAX = MESSAGE_BYTES_MAX + 64 * 1024
export const PEER_PREFIX = '/peer/'
const TYPE = /^[A-Za-z]{1,40}$/

export type PeerResponse = {
  readonly status: number
  /** Headers in addition to the default Content-Type. */
  readonly headers?: Readonly<Record<string, string>>
  readonly body: string | Uint8Array
}

export type PeerHandlers = {
  readonly onPeerPost: (
    type: string,
    headers: IncomingHttpHeaders,
    body: Buffer,
  ) => Promise<PeerResponse>
  /** Reports a request that was rejected for a missing or wrong peer token or certificate. */
  readonly onPeerRejected?: (request: IncomingMessage, rejection: Problem) => void
  /** Takes over the socket, and must eventually close it. After `keep`, it outlives the port. */
  readonly onUpgrade: (
    request: IncomingMessage,
    socket: Duplex,
    head: Buffer,
    keep: () => void,
  ) => void
}

export type PeerEndpoint = { readonly handlers: PeerHandlers; readonly shared: ExchangeShared }

export function isChannelRequest(request: IncomingMessage): boolean {
  const protocol = request.headers.upgrade?.toLowerCase()
  // A POST is a probe, even if it asks for an upgrade, as that of release 0.6.0 does.
  const isRelayed = request.url === RELAY_PATH && request.method !== 'POST'
  const isDirect = [CHANNEL_PATH, CONNECTION_PATH, FRONT_PATH].includes(request.url ?? '')
  return (isDirect || isRelayed) && protocol === CHANNEL_PROTOCOL
}

/** Checks the peer's certificate and token. Returns null if both are valid. */
function peerProblem({ handlers, shared }: PeerEndpoint, request: IncomingMessage): Problem | null {
  const { authorization } = request.headers
  const remoteAddress = peerAddress(request.socket) ?? ''
  const rejection =
    peerCertificateProblem(request.socket) ??
    shared.auth.peerProblem({ authorization, remoteAddress, connection: null })
  if (rejection !== null) handlers.onPeerRejected?.(request, rejection)
  return rejection
}

export function servePeerPost(
  endpoint: PeerEndpoint,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): void {
  const exchange = new NodeExchange({ incoming, outgoing }, endpoint.shared)
  const reject = (failure: Problem): void => exchange.respond(problemResponse(failure, true))
  const rejection = peerProblem(endpoint, incoming)
  if (rejection !== null) return reject(rejection)
  const type = exchange.target.slice(PEER_PREFIX.length)
  if (!TYPE.test(type)) return reject(problem('not-found', 'there is no such message'))
  if (exchange.method !== 'POST') {
    return reject(problem('method-not-allowed', 'peers POST', { headers: ['Allow', 'POST'] }))
  }
  exchange.readBody(PEER_BODY_BYTES_MAX, body => {
    if (!Buffer.isBuffer(body)) return reject(body)
    // Async, so that whatever the transport throws comes back as a rejection.
    const passOn = async () => endpoint.handlers.onPeerPost(type, incoming.headers, body)
    passOn().then(
      response => exchange.respond(peerResponse(response)),
      error => exchange.fail(error),
    )
  })
}

/** Hands the socket to the transport, or writes an error response and closes it. */
export function servePeerUpgrade(
  endpoint: PeerEndpoint,
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
  keep: () => void,
): void {
  const rejection = peerProblem(endpoint, request)
  if (rejection !== null) {
    socket.end(problemText(rejection))
    return
  }
  closeWithToken(endpoint.shared, request, socket)
  try {
    endpoint.handlers.onUpgrade(request, socket, head, keep)
  } catch (error) {
    endpoint.shared.onFault(error)
    socket.destroy()
  }
}

/** A channel presents its token only once, and would otherwise outlive it. */
function closeWithToken({ auth }: ExchangeShared, request: IncomingMessage, socket: Duplex): void {
  const { authorization } = request.headers
  const unsubscribe = auth.onChange(() => {
    if (!auth.isPeer({ authorization, remoteAddress: '', connection: null })) socket.destroy()
  })
  socket.once('close', unsubscribe)
}

function peerResponse({ status, headers = {}, body }: PeerResponse) {
  const isEmpty = status === 204 || body.length === 0
  const all = isEmpty ? headers : { 'content-type': 'application/json', ...headers }
  return { status, headers: Object.entries(all).flat(), body: isEmpty ? null : body }
}

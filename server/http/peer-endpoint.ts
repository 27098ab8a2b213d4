// The endpoint for other replicas, outside the route table: `POST /peer/{type}` and the upgrade to
// a channel. It accepts only the peer token, and passes requests on to the transport (network/).

import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import { MESSAGE_BYTES_MAX } from '../base/limits.ts'
import { type ExchangeShared, problemText } from './exchange.ts'
import { type Problem, problem, problemAnswer } from './gate/problem.ts'
import { NodeExchange } from './node-exchange.ts'
import { peerCertificateProblem } from './tls-listener.ts'

/** The largest message, plus a margin for the escapes of its JSON encoding. */
const PEER_BODY_BYTES_MAX = MESSAGE_BYTES_MAX + 64 * 1024
export const PEER_PREFIX = '/peer/'
const CHANNEL_PATH = '/peer/channel'
const CHANNEL_PROTOCOL = 'shardglass-peer'
const TYPE = /^[A-Za-z]{1,40}$/

export type PeerAnswer = {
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
  ) => Promise<PeerAnswer>
  /** Reports a request that was rejected for a missing or wrong peer token or certificate. */
  readonly onPeerRefused?: (request: IncomingMessage, refusal: Problem) => void
  /** Takes ownership of the socket, and must eventually close it. */
  readonly onUpgrade: (request: IncomingMessage, socket: Duplex, head: Buffer) => void
}

export type PeerDoor = { readonly handlers: PeerHandlers; readonly shared: ExchangeShared }

export function isChannelRequest(request: IncomingMessage): boolean {
  const protocol = request.headers.upgrade?.toLowerCase()
  return request.url === CHANNEL_PATH && protocol === CHANNEL_PROTOCOL
}

/** Checks the peer's certificate and token. Returns null if both are valid. */
function peerProblem({ handlers, shared }: PeerDoor, request: IncomingMessage): Problem | null {
  const { authorization } = request.headers
  const remoteAddress = request.socket.remoteAddress ?? ''
  const refusal =
    peerCertificateProblem(request.socket) ??
    shared.auth.peerProblem({ authorization, remoteAddress, connection: null })
  if (refusal !== null) handlers.onPeerRefused?.(request, refusal)
  return refusal
}

export function servePeerPost(
  door: PeerDoor,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): void {
  const exchange = new NodeExchange({ incoming, outgoing }, door.shared)
  const refuse = (found: Problem): void => exchange.answer(problemAnswer(found, true))
  const refusal = peerProblem(door, incoming)
  if (refusal !== null) return refuse(refusal)
  const type = exchange.target.slice(PEER_PREFIX.length)
  if (!TYPE.test(type)) return refuse(problem('not-found', 'there is no such message'))
  if (exchange.method !== 'POST') {
    return refuse(problem('method-not-allowed', 'peers POST', { headers: ['Allow', 'POST'] }))
  }
  exchange.readBody(PEER_BODY_BYTES_MAX, body => {
    if (!Buffer.isBuffer(body)) return refuse(body)
    // Async, so that whatever the transport throws comes back as a rejection.
    const passOn = async () => door.handlers.onPeerPost(type, incoming.headers, body)
    passOn().then(
      answer => exchange.answer(peerAnswer(answer)),
      error => exchange.fail(error),
    )
  })
}

/** Hands the socket to the transport, or writes an error response and closes it. */
export function servePeerUpgrade(
  door: PeerDoor,
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): void {
  const refusal = peerProblem(door, request)
  if (refusal !== null) {
    socket.end(problemText(refusal))
    return
  }
  try {
    door.handlers.onUpgrade(request, socket, head)
  } catch (error) {
    door.shared.onFault(error)
    socket.destroy()
  }
}

function peerAnswer({ status, headers = {}, body }: PeerAnswer) {
  const isEmpty = status === 204 || body.length === 0
  const all = isEmpty ? headers : { 'content-type': 'application/json', ...headers }
  return { status, headers: Object.entries(all).flat(), body: isEmpty ? null : body }
}

// Sends a call as its own `POST {url}/peer/request` with JSON. A channel carries the calls of one
// kind of node only, so a group's replica reaches the shardmasters this way.

import type { Requester, Unreachable } from '../../base/backend.ts'
import { DecodeError } from '../../base/bytes.ts'
import type { Address } from '../../base/contract.ts'
import { MESSAGE_BYTES_MAX, PEER_POSTS_MAX } from '../../base/limits.ts'
import { type Answer, Connections } from '../../client/connections.ts'
import { countReceived, countSent, type PeerFailure, skippingOf } from '../counters.ts'
import { decodeJson, encodeJson } from '../frame.ts'
import { peerHeaders, versionsOf } from '../identity.ts'
import { detailOf, tlsRefusal } from '../reachability.ts'
import { requesterHeader } from '../requester.ts'
import { ROLLED_BACK_STATUS } from '../rollback-detection.ts'
import type { TransportContext } from '../transport.ts'

/** The largest message in base64, plus a margin for its other fields. */
export const POST_BODY_BYTES_MAX = Math.ceil((MESSAGE_BYTES_MAX * 4) / 3) + 64 * 1024

/** The target of a POST. The address is null if only the URL is known. */
type Receiver = { readonly address: Address | null; readonly url: string }
type Answered = Extract<Answer, { readonly type: 'answer' }>

export class PeerPosts<Request, Reply> {
  private readonly context: TransportContext<Request, Reply>
  private readonly connections: Connections
  private isClosed = false

  constructor(context: TransportContext<Request, Reply>) {
    this.context = context
    this.connections = new Connections({ perNode: PEER_POSTS_MAX, tls: context.tls })
  }

  async call(
    to: Receiver,
    request: Request,
    timeoutMs: number,
    requester?: Requester,
  ): Promise<Reply | Unreachable> {
    const { counters, calls: schema } = this.context
    const body = encodeJson(schema.request, request)
    countSent(counters, 'call', body.length)
    const answer = await this.post(to, body, timeoutMs, requester)
    if (answer.type === 'failed') return { type: 'unreachable', isDefinite: answer.isDefinite }
    const reply = answer.status === 200 ? this.decode(answer) : null
    if (reply === null) return { type: 'unreachable', isDefinite: isRefusal(answer.status) }
    countReceived(counters, 'callReply', answer.body.length)
    return reply
  }

  close(): void {
    this.isClosed = true
    void this.connections.close()
  }

  /** Makes the HTTP request, and counts and reports its failure. Never rejects. */
  private async post(
    { address, url }: Receiver,
    body: string,
    timeoutMs: number,
    requester?: Requester,
  ): Promise<Answer> {
    const { identity, counters, reachability, onNote } = this.context
    const headers = {
      ...peerHeaders(identity, address),
      'content-type': 'application/json',
      'shardglass-timeout': String(Math.ceil(timeoutMs)),
      ...(requester && requesterHeader(requester)),
    }
    const exchange = { method: 'POST', path: '/peer/request', headers, body } as const
    const limits = { timeoutMs, answerBytesMax: POST_BODY_BYTES_MAX }
    const answer = await this.connections.exchange(url, exchange, limits)
    if (this.isClosed) return answer
    if (answer.type === 'failed') {
      counters.failures[failureOf(answer)] += 1
      const refused = tlsRefusal(answer.cause)
      if (refused !== null) onNote({ type: 'refusedByPeer', ...refused, peer: address, url })
    } else if (answer.status !== 200 && answer.status !== 204) {
      const refused = { status: answer.status, detail: detailOf(answer.body.toString()) }
      counters.failures.status += 1
      onNote({ type: 'refusedByPeer', ...refused, peer: address, url })
      if (refused.status === ROLLED_BACK_STATUS) this.context.onRolledBack()
    } else if (address !== null) {
      const versions = versionsOf(answer.headers)
      if (versions !== null) reachability.onMet(address, versions)
    }
    return answer
  }

  private decode({ headers, body }: Answered): Reply | null {
    const { counters, calls } = this.context
    const onSkipped = skippingOf(counters, versionsOf(headers), 'callReply')
    try {
      return decodeJson(calls.reply, body.toString('utf8'), onSkipped)
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error
      counters.failures.invalid += 1
      return null
    }
  }
}

/** Whether the status is 4xx, which means that the request was not run. */
function isRefusal(status: number): boolean {
  return status >= 400 && status < 500
}

function failureOf({ reason, isDefinite }: Extract<Answer, { type: 'failed' }>): PeerFailure {
  if (reason === 'timeout') return 'timeout'
  return isDefinite ? 'refused' : 'reset'
}

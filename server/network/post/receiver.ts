// Receives messages and forwarded requests that arrive as POSTs. If the core sends a matching reply
// to the sender in time, that reply becomes the POST's response. Otherwise the response is empty.

import { STATUS_CODES } from 'node:http'
import type { Unreachable } from '../../base/backend.ts'
import { DecodeError } from '../../base/bytes.ts'
import type { Address, Message } from '../../base/contract.ts'
import { CONFIG_POLL_MS, PEER_POST_ANSWER_MS, REQUEST_TIMEOUT_MS } from '../../base/limits.ts'
import type { PeerCalls } from '../calls.ts'
import { countReceived, countSent, failureOfStatus, skippingOf } from '../counters.ts'
import { decodeJson, encodeJson } from '../frame.ts'
import {
  addressKey,
  checkPeer,
  type PeerHeaders,
  type PeerHello,
  VERSION_HEADERS,
} from '../identity.ts'
import { answersTo, messageSchema } from '../messages.ts'
import { refusedNote } from '../reachability.ts'
import { parseRequester, REQUESTER_CALLERS_HEADER, REQUESTER_HEADER } from '../requester.ts'
import { admits, ROLLED_BACK } from '../rollback-detection.ts'
import type { TransportContext } from '../transport.ts'
import { POST_BODY_BYTES_MAX, postedAnswerSchema } from './posts.ts'

export type PostAnswer = {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  /** The response's JSON text; empty if the status is 204. */
  readonly body: string
}

const NO_CONTENT: PostAnswer = { status: 204, headers: VERSION_HEADERS, body: '' }

/** Builds an error response with an RFC 9457 problem body. */
export function refusal(status: number, detail: string): PostAnswer {
  const title = STATUS_CODES[status]
  const outcome = status === 504 ? 'unknown' : 'not_applied'
  const problem = { type: 'about:blank', title, status, detail, outcome }
  const headers = { 'content-type': 'application/problem+json' }
  return { status, headers, body: JSON.stringify(problem) }
}

export class PostReceiver<Request, Reply> {
  /** The POSTs that are still open for an answer. Callers must only read it. */
  awaitingAnswer = 0
  private readonly context: TransportContext<Request, Reply>
  private readonly calls: PeerCalls<Reply>
  private readonly exchanges = new PeerExchanges()
  private isClosed = false

  constructor(context: TransportContext<Request, Reply>, calls: PeerCalls<Reply>) {
    this.context = context
    this.calls = calls
  }

  /** Returns true if the message was sent as the response to an open POST from that replica. */
  answer(to: Address, message: Message): boolean {
    return this.exchanges.answer(to, message)
  }

  async handle(type: string, headers: PeerHeaders, body: Uint8Array): Promise<PostAnswer> {
    const { identity, counters, reachability, onNote } = this.context
    const checked = checkPeer(identity, headers)
    if (checked.type === 'refused') {
      onNote(refusedNote(checked, headers, null))
      counters.failures[failureOfStatus(checked.status)] += 1
      return refusal(checked.status, checked.detail)
    }
    const isSameGroup = checked.from.gid === identity.self.gid
    if (isSameGroup && !admits(this.context.startCounts, checked))
      return refusal(ROLLED_BACK.status, ROLLED_BACK.detail)
    if (this.isClosed) return refusal(503, 'stopping')
    if (body.length > POST_BODY_BYTES_MAX) {
      counters.failures.tooLarge += 1
      return refusal(413, `at most ${POST_BODY_BYTES_MAX} bytes`)
    }
    // A POST sent by hand (with curl, say) lacks the id of a peer's process, and does not prove
    // that the peer is alive.
    if (checked.start !== '') reachability.onHeard(checked.from, checked.versions)
    const text = Buffer.from(body.buffer, body.byteOffset, body.byteLength).toString('utf8')
    try {
      if (type === 'request') return await this.onRequest(checked, headers, text)
      return await this.onPosted(checked, type, text)
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error
      counters.failures.invalid += 1
      return refusal(400, error.message)
    }
  }

  close(): void {
    this.isClosed = true
    this.exchanges.close()
  }

  private async onPosted(hello: PeerHello, type: string, text: string): Promise<PostAnswer> {
    const { identity, counters, onMessage } = this.context
    const message = decodeJson(messageSchema, text, skippingOf(counters, type))
    if (message === null) return NO_CONTENT
    if (message.type !== type) throw new DecodeError(`a ${message.type} posted as ${type}`)
    countReceived(counters, type, text.length)
    const answered = this.exchanges.wait(hello.from, message.type)
    this.awaitingAnswer += 1
    onMessage(hello.from, message)
    const answer = await answered
    this.awaitingAnswer -= 1
    if (answer === null) return NO_CONTENT
    const body = encodeJson(postedAnswerSchema, { from: identity.self, message: answer })
    countSent(counters, answer.type, body.length)
    return json(body)
  }

  private async onRequest(
    hello: PeerHello,
    headers: PeerHeaders,
    text: string,
  ): Promise<PostAnswer> {
    const { calls: schema, counters, onCall } = this.context
    const request = decodeJson(schema.request, text, skippingOf(counters, 'call'))
    if (request === null) return refusal(400, 'this request needs a newer release')
    countReceived(counters, 'call', text.length)
    const timeoutMs = timeoutOf(headers['shardglass-timeout'])
    const requester = parseRequester(headers[REQUESTER_HEADER], headers[REQUESTER_CALLERS_HEADER])
    const reply = await this.calls.run(timeoutMs, request, hello.from, onCall, requester)
    if (isUnreachable(reply)) return refusal(504, `no reply in ${timeoutMs} ms`)
    const body = encodeJson(schema.reply, reply)
    countSent(counters, 'callReply', body.length)
    return json(body)
  }
}

function isUnreachable<Reply>(reply: Reply | Unreachable): reply is Unreachable {
  return typeof reply === 'object' && reply !== null && 'isDefinite' in reply
}

function json(body: string): PostAnswer {
  const headers = { 'content-type': 'application/json', ...VERSION_HEADERS }
  return { status: 200, headers, body }
}

/** The timeout that the caller requests, within a bound, or else the default. */
function timeoutOf(header: PeerHeaders[string]): number {
  const requested =
    typeof header === 'string' && /^[0-9]{1,6}$/.test(header) ? Number(header) : null
  return requested === null ? REQUEST_TIMEOUT_MS : Math.min(requested, 6 * REQUEST_TIMEOUT_MS)
}

type Exchange = {
  /** The sender's address, as an `addressKey`. */
  readonly from: number
  readonly replyTypes: readonly string[]
  readonly settle: (answer: Message | null) => void
}

/** The open POSTs that wait for the core's reply to their sender. */
export class PeerExchanges {
  /** The waiting POSTs, oldest first. */
  private readonly open = new Set<Exchange>()

  /**
   * Waits for the core's reply to a posted message. Resolves to null if the message type has no
   * reply, or if the reply did not come in time.
   */
  async wait(from: Address, type: Message['type']): Promise<Message | null> {
    const replyTypes = answersTo(type)
    if (replyTypes.length === 0) return null
    const pollMs = type === 'configPoll' ? CONFIG_POLL_MS : 0
    return new Promise(resolve => {
      const settle = (answer: Message | null): void => {
        clearTimeout(timer)
        this.open.delete(exchange)
        resolve(answer)
      }
      const timer = setTimeout(settle, pollMs + PEER_POST_ANSWER_MS, null)
      const exchange = { from: addressKey(from), replyTypes, settle }
      this.open.add(exchange)
    })
  }

  /** Returns true if an open POST from that replica took this message as its response. */
  answer(to: Address, message: Message): boolean {
    if (this.open.size === 0) return false
    const key = addressKey(to)
    let newest: Exchange | null = null
    for (const exchange of this.open) {
      // Prefer the newest POST, since the sender may have given up on older ones.
      if (exchange.from === key && exchange.replyTypes.includes(message.type)) newest = exchange
    }
    newest?.settle(message)
    return newest !== null
  }

  close(): void {
    for (const { settle } of this.open) settle(null)
  }
}

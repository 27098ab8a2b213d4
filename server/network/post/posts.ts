// Sends each message or forwarded request as its own `POST {url}/peer/{type}` with JSON, and takes
// replies from the responses. This is slower than a channel, but each request and reply can be
// observed, dropped, or sent by hand.

import type { Requester, Unreachable } from '../../base/backend.ts'
import { DecodeError } from '../../base/bytes.ts'
import type { Address, Message, Sender } from '../../base/contract.ts'
import { CONFIG_POLL_TIMEOUT_MS, MESSAGE_BYTES_MAX, PEER_POSTS_MAX } from '../../base/limits.ts'
import { object, type Schema } from '../../base/schema.ts'
import { type Answer, Connections } from '../../client/connection/connections.ts'
import { monotonicMicros } from '../../process/clock.ts'
import { WITHOUT_EFFECT } from '../calls.ts'
import { countReceived, countSent, type PeerFailure, skippingOf } from '../counters.ts'
import { decodeJson, encodeJson } from '../frame.ts'
import { addressKey, peerHeaders, senderSchema, versionsOf } from '../identity.ts'
import { PeerQueue } from '../link.ts'
import { messageSchema } from '../messages.ts'
import { detailOf, tlsRefusal } from '../reachability.ts'
import { requesterHeader } from '../requester.ts'
import { ROLLED_BACK_STATUS } from '../rollback-detection.ts'
import type { SingleRequest } from '../shared/requests.ts'
import type { TransportContext } from '../transport.ts'
import { CallWatch } from './call-watch.ts'

/** The largest message in base64, plus a margin for its other fields. */
export const POST_BODY_BYTES_MAX = Math.ceil((MESSAGE_BYTES_MAX * 4) / 3) + 64 * 1024

/** The reply in a POST's response, with its sender. */
export type PostedAnswer = { readonly from: Sender; readonly message: Message }

export const postedAnswerSchema: Schema<PostedAnswer> = object<PostedAnswer>({
  from: senderSchema,
  message: messageSchema,
})

/** A message that waits for its POST. */
type WaitingPost = { readonly type: string; readonly body: string; readonly size: number }

/** The POSTs to one peer: a bounded number in flight, and the rest in a bounded queue. */
type PeerBacklog = { readonly queue: PeerQueue<WaitingPost>; inFlight: number; url: string }

/** The target of a POST. The address is null if only the URL is known. */
type Receiver = { readonly address: Address | null; readonly url: string }
type Answered = Extract<Answer, { readonly type: 'answer' }>

export class PeerPosts<Request, Reply> {
  private readonly context: TransportContext<Request, Reply>
  private readonly connections: Connections
  /** Address key → the POSTs to that peer. */
  private readonly byPeer = new Map<number, PeerBacklog>()
  /** By base URL, for the peers that have open calls or are down. */
  private readonly watches = new Map<string, CallWatch>()
  private readonly probe: (url: string) => Promise<boolean>
  private isClosed = false

  constructor(context: TransportContext<Request, Reply>, probe: (url: string) => Promise<boolean>) {
    this.context = context
    this.probe = probe
    // Forwarded requests do not count against PEER_POSTS_MAX, so they need extra connections.
    this.connections = new Connections({ perNode: 2 * PEER_POSTS_MAX, tls: context.tls })
  }

  send(address: Address, url: string, message: Message): void {
    const { failures } = this.context.counters
    const body = encodeJson(messageSchema, message)
    const item = { type: message.type, body, size: body.length }
    if (item.size > MESSAGE_BYTES_MAX) {
      failures.tooLarge += 1
      return
    }
    const key = addressKey(address)
    const pending = this.byPeer.get(key) ?? {
      queue: new PeerQueue<WaitingPost>(),
      inFlight: 0,
      url,
    }
    pending.url = url // queued messages follow a peer that has moved
    this.byPeer.set(key, pending)
    failures.queueFull += pending.queue.push(item).length
    this.runNext(pending, address)
  }

  async call(
    to: Receiver,
    request: Request,
    timeoutMs: number,
    requester?: Requester,
  ): Promise<Reply | Unreachable> {
    const { counters, monitors, calls: schema } = this.context
    // A call that ends soon anyway is not worth a probe.
    const watch = timeoutMs > monitors.of(to.url).probeMs ? this.watchOf(to.url) : null
    if (watch?.isDown) {
      void watch.probe()
      counters.failures.unreachable += 1
      return WITHOUT_EFFECT
    }
    const body = encodeJson(schema.request, request)
    countSent(counters, 'call', body.length)
    const posted = this.post(to, 'request', body, timeoutMs, requester)
    const answer = await (watch?.during(posted) ?? posted)
    if (watch?.isIdle) this.watches.delete(to.url)
    if (answer === null) return { type: 'unreachable', isDefinite: false }
    if (answer.type === 'failed') return { type: 'unreachable', isDefinite: answer.isDefinite }
    const reply = answer.status === 200 ? this.decode(schema.reply, answer, 'callReply') : null
    if (reply === null) return { type: 'unreachable', isDefinite: isRefusal(answer.status) }
    countReceived(counters, 'callReply', answer.body.length)
    return reply
  }

  close(): void {
    this.isClosed = true
    for (const { queue } of this.byPeer.values()) queue.clear()
    void this.connections.close()
  }

  private watchOf(url: string): CallWatch {
    const watch =
      this.watches.get(url) ??
      new CallWatch({ monitor: () => this.context.monitors.of(url), probe: () => this.probe(url) })
    this.watches.set(url, watch)
    return watch
  }

  private runNext(pending: PeerBacklog, to: Address): void {
    while (pending.inFlight < PEER_POSTS_MAX) {
      const item = pending.queue.shift()
      if (item === undefined) return
      pending.inFlight += 1
      void this.run(to, pending.url, item).finally(() => {
        pending.inFlight -= 1
        this.runNext(pending, to)
      })
    }
  }

  /** Posts one message and handles its response. Never rejects. */
  private async run(to: Address, url: string, { type, body, size }: WaitingPost): Promise<void> {
    const startedAt = monotonicMicros()
    countSent(this.context.counters, type, size)
    const monitor = this.context.monitors.of(url)
    const timeoutMs = type === 'configPoll' ? CONFIG_POLL_TIMEOUT_MS : monitor.dialMs
    const answer = await this.post({ address: to, url }, type, body, timeoutMs)
    if (this.isClosed) return
    if (answer.type === 'failed') this.context.reachability.onFailed(to, failureOf(answer))
    if (answer.type === 'failed' || answer.status !== 200) return
    const micros = monotonicMicros() - startedAt
    if (type !== 'configPoll') monitor.onWaited(micros / 1000)
    this.onAnswer(to, answer, micros)
  }

  /** Makes the HTTP request, and counts and reports its failure. Never rejects. */
  private async post(
    { address, url }: Receiver,
    type: string,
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
    const exchange = { method: 'POST', path: `/peer/${type}`, headers, body } as const
    const answer = await this.exchange(url, exchange, timeoutMs)
    if (this.isClosed) return answer
    if (answer.type === 'answer') this.watches.get(url)?.onHeard()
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

  private async exchange(url: string, request: SingleRequest, timeoutMs: number): Promise<Answer> {
    const { sharesPosts, requests } = this.context
    const endsAt = performance.now() + timeoutMs
    const leftMs = (): number => Math.max(1, Math.ceil(endsAt - performance.now()))
    if (sharesPosts) {
      await requests.connect(url, timeoutMs / 2)
      const answer = this.isClosed ? null : await requests.exchange(url, request, leftMs())
      if (answer !== null) return answer
    }
    const limits = { timeoutMs: leftMs(), answerBytesMax: POST_BODY_BYTES_MAX }
    return this.connections.exchange(url, request, limits)
  }

  private onAnswer(to: Address, answered: Answered, micros: number): void {
    const { counters, onMessage, onRoundTrip } = this.context
    const answer = this.decode(postedAnswerSchema, answered, 'answer')
    if (answer === null) return
    if (addressKey(answer.from) !== addressKey(to)) {
      counters.failures.stranger += 1
      return
    }
    countReceived(counters, answer.message.type, answered.body.length)
    // A peer holds a configuration poll until it has a new configuration, so the time of that
    // response is not a round trip.
    if (answer.message.type !== 'configs') onRoundTrip(to, micros)
    onMessage(answer.from, answer.message)
  }

  private decode<T>(schema: Schema<T>, { body }: Answered, type: string): T | null {
    const { counters } = this.context
    const onSkipped = skippingOf(counters, type)
    try {
      return decodeJson(schema, body.toString('utf8'), onSkipped)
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

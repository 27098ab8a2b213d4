// A front's channel to the replica at one URL (frames.ts). Each batch ends exactly once: with its
// response, at its deadline, or when the channel closes. One that was not written by then had no
// effect. Batches wait here while the channel opens, and while their stream's window is full.

import { randomUUID } from 'node:crypto'
import { assert } from '../../base/assert.ts'
import { Fifo } from '../../base/fifo.ts'
import type { DeadlineList, Timed } from '../../client/calls/deadline-list.ts'
import type { Answer, Connections } from '../../client/connection/connections.ts'
import { noResponse } from '../../client/connection/exchange.ts'
import { CONFIG_HEADER, type Delivery } from '../../client/keyspaces/link.ts'
import type { Dialled, Dialler } from '../dial.ts'
import { NO_ENDPOINT_STATUS, OPENED_STATUS, type StreamResponse } from '../shared/control.ts'
import type { Located, Locator } from '../shared/locator.ts'
import type { Stream } from '../shared/stream.ts'
import { ChannelWatch } from './channel-watch.ts'
import {
  batchHeadForm,
  CHANNEL_HEADER,
  decodeFrontFrame,
  encodeFrontFrame,
  FRONT_PATH,
  type FrontLane,
  LANES,
  laneOf,
  QUIET_LISTENER,
  responseHeadForm,
} from './frames.ts'

/** What the channels of a front share. */
export type ChannelContext = {
  readonly locator: Locator
  readonly dialler: Dialler
  readonly deadlines: DeadlineList
  /** Each cancels a search for a connection. */
  readonly searches: Set<() => void>
  /** For probes, which must not depend on the connections that they judge. */
  readonly connections: Connections
}

type Failure = Pick<Extract<Answer, { type: 'failed' }>, 'reason' | 'cause'>

type Pending = Timed & {
  readonly number: number
  readonly delivery: Delivery
  /** Null sends the batch by HTTP. */
  readonly resolve: (answer: Answer | null) => void
  /** The replica may receive the batch, and may run it. */
  isWritten: boolean
}

export class FrontChannel {
  /** `refused`: the node has responded, but takes no channel. It is final, as `closed` is. */
  state: 'opening' | 'open' | 'refused' | 'closed' = 'opening'
  /** When the channel was created or last took a batch, in ms of `performance.now()`. */
  usedAt = performance.now()
  readonly url: string
  /** The streams that the replica has been asked for. */
  readonly streams = new Map<FrontLane, Stream>()
  /** By number. */
  readonly pending = new Map<number, Pending>()
  readonly watch: ChannelWatch
  private readonly context: ChannelContext
  private readonly id = randomUUID()
  /** The batches that are not written yet. Some may have ended. */
  private readonly queues = { main: new Fifo<Pending>(), bulk: new Fifo<Pending>() }
  /** The replica's run that the first lane has found. */
  private endpoint: string | null = null
  private acceptedStreams = 0
  private lastNumber = 0

  constructor(url: string, context: ChannelContext) {
    this.url = url
    this.context = context
    this.watch = new ChannelWatch(this, context.connections)
    for (const lane of LANES) this.locate(lane)
  }

  get isOver(): boolean {
    return this.state === 'refused' || this.state === 'closed'
  }

  /** Resolves to null if the node refuses the channel. Never rejects. */
  send(delivery: Delivery): Promise<Answer | null> {
    assert(!this.isOver, 'a channel that has ended takes no batch')
    this.usedAt = performance.now()
    return new Promise(resolve => {
      const pending: Pending = {
        number: ++this.lastNumber,
        delivery,
        resolve,
        isWritten: false,
        deadlineAt: this.usedAt + delivery.timeoutMs,
        before: null,
        after: null,
        isTimed: false,
        onDeadline: () => this.fail(pending, { reason: 'timeout', cause: noResponse() }),
      }
      const lane = laneOf(delivery.calls)
      this.pending.set(pending.number, pending)
      this.context.deadlines.add(pending)
      this.watch.onBegun(delivery, this.usedAt)
      this.queues[lane].push(pending)
      this.write(lane)
    })
  }

  /** Without a failure, the batches go by HTTP. */
  close(failure: Failure | null): void {
    if (this.isOver) return
    assert(failure !== null || this.state === 'opening', 'only unwritten batches change their way')
    this.state = failure === null ? 'refused' : 'closed'
    this.watch.stop()
    for (const stream of this.streams.values()) stream.end()
    for (const pending of this.pending.values()) {
      if (failure === null) this.settle(pending, null)
      else this.fail(pending, failure)
    }
  }

  /** A search outlasts the channel, since a slow node would never finish an abandoned handshake. */
  private locate(lane: FrontLane): void {
    const { locator, dialler, searches } = this.context
    const target = { address: null, url: this.url, lane, path: FRONT_PATH }
    const cancel = locator.locate(target, dialler, result => {
      searches.delete(cancel)
      if (result.type === 'located') this.request(lane, result)
      else this.onUnlocated(result)
    })
    searches.add(cancel)
  }

  private onUnlocated(dialled: Dialled): void {
    assert(dialled.type === 'failed', 'a front is given no channel of a replica')
    const { failure, refused, isDropped } = dialled
    // An old host or a proxy may serve HTTP, and for any other refusal HTTP gives the cause.
    if (refused !== null || isDropped) this.close(null)
    else this.close(unreachable(new Error(`cannot connect: ${failure}`)))
  }

  private request(lane: FrontLane, { connection, endpoint, streams }: Located): void {
    // A load balancer may give the two lanes to different replicas.
    this.endpoint ??= endpoint
    if (this.endpoint !== endpoint) this.close(null)
    if (this.isOver) return
    const request = { endpoint, path: FRONT_PATH, headers: { [CHANNEL_HEADER]: this.id }, body: '' }
    const stream = connection.request(request, response => this.onOpened(stream, lane, response))
    streams.add(stream)
    this.streams.set(lane, stream)
  }

  private onOpened(stream: Stream, lane: FrontLane, response: StreamResponse | null): void {
    const onClosed = (): void => this.close(unreachable(new Error('the channel was closed')))
    if (response?.status === NO_ENDPOINT_STATUS) this.context.locator.forget(this.url)
    if (response?.status !== OPENED_STATUS) return onClosed()
    stream.listen({
      ...QUIET_LISTENER,
      onFrame: this.onFrame,
      onDrain: () => this.write(lane),
      onSharedPong: (_pong, _bytes, sentAt) => lane === 'main' && this.watch.onPong(sentAt),
      onClosed,
    })
    if (++this.acceptedStreams < LANES.length) return
    this.state = 'open'
    for (const each of LANES) this.write(each)
  }

  private write(lane: FrontLane): void {
    const stream = this.streams.get(lane)
    if (this.state !== 'open' || stream === undefined) return
    const queue = this.queues[lane]
    while (stream.room() > 0) {
      const pending = queue.shift()
      if (pending === undefined) break
      if (!this.pending.has(pending.number)) continue
      const { head, calls } = pending.delivery
      pending.isWritten = true
      stream.add(encodeFrontFrame(batchHeadForm, pending.number, head, calls))
    }
    stream.send(queue.length > 0)
  }

  private readonly onFrame = (frame: Buffer): void => {
    const { number, head, body } = decodeFrontFrame(responseHeadForm, frame)
    const pending = this.pending.get(number)
    const headers = { [CONFIG_HEADER]: String(head.config) }
    if (pending) this.settle(pending, { type: 'answer', status: head.status, headers, body })
  }

  private fail(pending: Pending, failure: Failure): void {
    this.settle(pending, { type: 'failed', isDefinite: !pending.isWritten, ...failure })
  }

  private settle(pending: Pending, answer: Answer | null): void {
    this.pending.delete(pending.number)
    this.context.deadlines.remove(pending)
    this.watch.onEnded(pending.delivery)
    pending.resolve(answer)
  }
}

function unreachable(cause: Error): Failure {
  return { reason: 'unreachable', cause }
}

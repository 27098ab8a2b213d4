// The state of one single-key call across its attempts: request number, deadline, and the queue or
// request that currently holds it. A call with the default timeout earns "credit" while it is
// queued at a node that keeps serving other calls: its deadline is extended by that time.

import type { ByteString } from '../../base/bytes.ts'
import type { Answer } from '../connection/connections.ts'
import type { CallTrace } from '../trace/callers.ts'
import type { Lane } from './lanes.ts'
import type { Numbers } from './numbering.ts'
import { type KvAnswer, keyBytes, type Operation } from './operation.ts'
import { CallTime } from './retry.ts'

/** The outcome of one attempt at one node. */
export type NodeAnswer =
  Exclude<KvAnswer, { type: 'alone' }> | Extract<Answer, { readonly type: 'failed' }> | typeof SHED

/** The call was not sent, because the calls before it would have used up its time (backlog.ts). */
export const SHED = { type: 'shed' } as const

/** The queue of a node, as its calls see it. */
type Queue = {
  /** When the node last served a request, in ms of `performance.now()`. */
  readonly servedAt: number
  /** How many requests the node has served. */
  readonly served: number
}

/** A call that waited for more requests than can be in flight was held up by a backlog. */
const BACKLOG_REQUESTS = 4

/** The most credit that a call can earn. The limit bounds the backlog of an overloaded cluster. */
const CREDIT_MS_MAX = 60_000

export type CallSettings = {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /**
   * The caller set no timeout, so time spent queued while the node served others is not counted.
   */
  readonly hasDefaultTimeout: boolean
}

/** The HTTP request that carries a call, often together with others. */
export type Carrier = {
  /** Cancels the request if that is still possible. True: it was not sent and never will be. */
  withdraw(): boolean
}

export class Call extends CallTime {
  readonly operation: Operation
  readonly key: ByteString
  /** The range that contains a write's request number; null until the write is first sent. */
  numbers: Numbers | null = null
  /** The write's request number, which every retry reuses unless `mayRenumber`. */
  number = 0
  lane: Lane = 'bulk'
  /** Null unless the caller has sampled the call. */
  trace: CallTrace | null = null
  /** The call must be sent by itself from now on. */
  isUnbatched = false
  /** A node has reported the key as unavailable. */
  isStalled = false
  /** A batch response confirmed the write but omitted its value. A retry fetches the value. */
  isApplied = false
  /** The call was requeued because another call withdrew their shared request. */
  wasDisplaced = false
  /** The request that carries the call; null while the call is queued. */
  request: Carrier | null = null
  /** When the call joined its queue, and how many calls had passed through that by then. */
  queuedAt = 0
  passedBefore = 0
  /** Receives the outcome of the current attempt. */
  private onAnswer: ((answer: NodeAnswer) => void) | null = null
  private readonly hasDefaultTimeout: boolean
  /** The queue that the call waits in. */
  private queue: Queue | null = null
  /** The queue's `served` when the call joined it. */
  private servedBefore = 0
  /** The credit earned in queues that the call has left. */
  private creditMs = 0

  constructor(operation: Operation, settings: CallSettings) {
    // Before `super`, so that an invalid key leaves no deadline registered.
    const key = keyBytes(operation.key)
    super(settings.timeoutMs, settings.signal)
    this.hasDefaultTimeout = settings.hasDefaultTimeout
    this.operation = operation
    this.key = key
  }

  get isRead(): boolean {
    return this.operation.op === 'get'
  }

  /**
   * Whether a queued write may get a new number: only if no request can still apply it under the old
   * one, and none has.
   */
  get mayRenumber(): boolean {
    return !this.mayHaveRun && !this.isApplied
  }

  override endsAt(): number {
    return super.endsAt() + this.credit()
  }

  /** Whether the call waits because of the calls before it, rather than a silent node. */
  get isBacklogged(): boolean {
    return this.queue !== null && this.queue.served - this.servedBefore > BACKLOG_REQUESTS
  }

  /** The time left, including the credit that the call can still earn. */
  patienceMs(): number {
    return super.endsAt() + (this.hasDefaultTimeout ? CREDIT_MS_MAX : 0) - performance.now()
  }

  /** Records that the call joins a node's queue. Credit from earlier queues is kept. */
  enter(queue: Queue): void {
    this.creditMs = this.credit()
    this.queue = queue
    this.servedBefore = queue.served
    this.queuedAt = performance.now()
    this.request = null
  }

  /** Records that the call leaves its queue, to be sent in `request`. */
  leave(request: Carrier): void {
    this.creditMs = this.credit()
    this.queue = null
    this.request = request
  }

  /** Starts an attempt. `onAnswer` is called once, at the latest when the call's time is over. */
  expect(onAnswer: (answer: NodeAnswer) => void): void {
    this.onAnswer = onAnswer
  }

  answer(answer: NodeAnswer): void {
    const { onAnswer } = this
    this.onAnswer = null
    onAnswer?.(answer)
  }

  protected override finish(end: 'timeout' | 'aborted'): void {
    super.finish(end)
    if (this.onAnswer) this.answer(this.unanswered())
  }

  /** The outcome of an attempt that timed out or was aborted before its response. */
  private unanswered(): NodeAnswer {
    const reason = this.end ?? 'timeout'
    if (reason === 'timeout' && this.isBacklogged) return SHED
    const cause = new Error(reason === 'aborted' ? 'aborted by the caller' : 'no response in time')
    // A request that is still connecting would deliver the write later, unless it is withdrawn.
    const isDefinite = this.isRead || this.request === null || this.request.withdraw()
    return { type: 'failed', isDefinite, reason, cause }
  }

  /** By how many ms queueing has extended the deadline. */
  private credit(): number {
    const { creditMs, queue, queuedAt } = this
    if (queue === null || !this.hasDefaultTimeout) return creditMs
    return Math.min(CREDIT_MS_MAX, creditMs + Math.max(0, queue.servedAt - queuedAt))
  }
}

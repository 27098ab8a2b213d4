// Queues the calls for one node and coalesces them into batches. Calls are sent at once while few
// requests are in flight, and otherwise wait for the next free request. So a lone caller never
// waits, and many callers cost few HTTP requests. Each call keeps its own request number, deadline,
// signal and outcome. If a whole batch fails, its writes are retried as a batch.

import { assert } from '../../base/assert.ts'
import type { Answer, Connections, Exchange, ExchangeLimits } from '../connection/connections.ts'
import type { Evidence } from '../connection/liveness.ts'
import { callersHeaders } from '../trace/callers.ts'
import { Backlog } from './backlog.ts'
import { type Batch, mayShare } from './batch.ts'
import type { Call, NodeAnswer } from './call.ts'
import { LANES } from './lanes.ts'
import { type Numbering, sessionHeaders } from './numbering.ts'
import { batchAnswers, batchRequest, singleAnswer, singleRequest } from './operation.ts'
import { NODE_RETRY_MS, timeHeaders } from './time-headers.ts'

/** The most requests in flight: enough to hide a round trip. More would only shrink the batches. */
const REQUESTS_MAX = 4
/**
 * The most requests in flight for unavailable keys. The limit is higher because these requests
 * mostly wait, and a key that has recovered should not queue behind them.
 */
const STALLED_REQUESTS_MAX = 12
/** The connections that one node needs: each lane has a normal queue and one for unavailable keys. */
export const NODE_CONNECTIONS = LANES.length * (REQUESTS_MAX + STALLED_REQUESTS_MAX)
/**
 * A node may be silent for longer while request bodies are in transit to it. An urgent request
 * spends at most this share of its time on that, so that it can still reach another node.
 */
const URGENT_TRANSIT_SHARE = 1 / 3
/**
 * Statuses after which a batch's calls are resent one by one, because a single operation may have
 * caused the rejection.
 */
const SPLIT_STATUSES = new Set([400, 403, 413])

const NOT_RESPONDING = 'the node is not responding to other requests'

export type NodeQueueOptions = {
  readonly base: string
  readonly connections: Connections
  readonly numbering: Numbering
  readonly headers: () => Readonly<Record<string, string>>
  /** The other nodes that may serve a call's key. Null if the client knows only one address. */
  readonly others: ((call: Call) => readonly string[]) | null
  /** Whether the retry budget has room for a copy of an overdue write or read. */
  readonly mayCopy: () => boolean
  readonly copyTo?: Evidence['copyTo']
  /** The caller's own limit on the node's silence, which replaces the copy of an overdue request. */
  readonly attemptTimeoutMs?: number | undefined
  /** This queue takes the keys that were last found unavailable. */
  readonly isForStalled?: boolean
  /** This queue takes the calls of a lane that passes bulk work. */
  readonly isUrgent?: boolean
  /** This queue sends even a lone call as a batch, since only batches are paced. */
  readonly isPaced?: boolean
}

export class NodeQueue {
  /** When the node last responded with something other than a 5xx, ms of `performance.now()`. */
  servedAt = 0
  /** The configuration that the node's last response named; -1 if it named none. */
  config = -1
  /** The number of such responses. */
  served = 0
  readonly waiting = new Backlog()
  private readonly options: NodeQueueOptions
  private inFlight = 0
  private readonly requestsMax: number
  private isScheduled = false

  constructor(options: NodeQueueOptions) {
    this.options = options
    this.requestsMax = options.isForStalled ? STALLED_REQUESTS_MAX : REQUESTS_MAX
  }

  /** Queues one attempt of a call, which must not have timed out or been aborted. */
  submit(call: Call, onAnswer: (answer: NodeAnswer) => void): void {
    call.expect(onAnswer)
    this.add(call)
  }

  private add(call: Call): void {
    call.enter(this)
    this.waiting.push(call)
    this.schedule()
  }

  /**
   * Defers sending to the end of the event-loop turn. Callers that just got a response often make
   * another call, and calls of the same turn should share a batch.
   */
  private schedule(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    setImmediate(() => {
      this.isScheduled = false
      this.waiting.shedRefused()
      while (this.inFlight < this.requestsMax && this.waiting.length > 0) this.dispatch()
    })
  }

  private dispatch(): void {
    const batch = this.waiting.takeBatch(this.requestsMax - this.inFlight)
    if (batch !== null) void this.send(batch)
  }

  /** Sends a batch and passes each call its outcome. Never rejects. */
  private async send(batch: Batch): Promise<void> {
    const calls = batch.writes.concat(batch.reads)
    this.inFlight += 1
    try {
      const answer = await this.exchange(batch, calls)
      if (batch.isWithdrawn) this.requeue(calls)
      else this.deliver(calls, answer)
    } catch (thrown) {
      // Arguments were validated earlier, so this is a bug. It must not leave calls pending.
      const cause = new Error('the request could not be made', { cause: thrown })
      const isDefinite = !batch.isSent
      for (const call of calls)
        call.answer({ type: 'failed', reason: 'aborted', isDefinite, cause })
    }
    this.inFlight -= 1
    this.schedule()
  }

  private requeue(calls: readonly Call[]): void {
    for (const call of calls) {
      call.wasDisplaced = true
      call.enter(this)
    }
    this.waiting.restore(calls)
  }

  private deliver(calls: readonly Call[], answer: Answer): void {
    const answers = answersTo(calls, answer, this.isBatch(calls))
    if (answer.type === 'answer') this.config = Number(answer.headers['shardglass-config'] ?? -1)
    const status = answer.type === 'answer' ? answer.status : null
    if (status !== null && !answers.every(isUnavailable)) {
      this.servedAt = performance.now()
      this.served += 1
    }
    for (const [index, call] of calls.entries()) {
      const callAnswer = answers[index]
      if (status === 200 && callAnswer?.type === 'alone' && !call.isRead) call.isApplied = true
      this.deliverTo(call, callAnswer)
    }
  }

  private deliverTo(call: Call, answer: NodeAnswer | Alone = { type: 'notUnderstood' }): void {
    if (answer.type !== 'alone') return call.answer(answer)
    call.isUnbatched = true
    this.add(call)
  }

  private async exchange(batch: Batch, calls: readonly Call[]): Promise<Answer> {
    const { base, connections, attemptTimeoutMs } = this.options
    const [only] = calls
    const isSingle = only !== undefined && !this.isBatch(calls)
    if (!batch.keepsNumbers && batch.writes.length > 0) this.number(batch.writes)
    const request = isSingle ? singleRequest(only.operation) : batchRequest(calls, batch.bytes)
    const limits = {
      ...this.limitsOf(calls),
      ...(isSingle && { signal: only.signal }),
      onStart: (cancel: () => void) => {
        batch.cancel = cancel
      },
      onSent: () => {
        batch.isSent = true
      },
    }
    const startedAt = performance.now()
    const answer = await connections.exchange(base, this.withHeaders(request, calls), limits)
    const now = performance.now()
    if (answer.type === 'answer' && answer.status < 500) this.waiting.onServed(now - startedAt)
    if (answer.type !== 'failed') return answer
    // A timeout that is due only to a caller's short deadline says nothing about the node.
    const isGivenUp = answer.reason === 'timeout' && now < startedAt + limits.timeoutMs
    const isSilent = now - this.servedAt >= (attemptTimeoutMs ?? 0)
    if (answer.reason === 'unreachable' && answer.isDefinite) this.failQueued(answer.cause)
    else if (isGivenUp && isSilent) this.failQueued(new Error(NOT_RESPONDING))
    return answer
  }

  /** `calls` are in the order of the request: the writes first. */
  private withHeaders(request: Exchange, calls: readonly Call[]): Exchange {
    const { headers, attemptTimeoutMs = Number.POSITIVE_INFINITY } = this.options
    const [first] = calls
    const { firstMs, lastMs } = timeLeft(calls)
    // A node responds to a batch when its last operation has ended, so it must give up on an
    // unavailable key while all other calls still wait.
    const retryMs = Math.min(NODE_RETRY_MS, firstMs / 2)
    const all = {
      ...headers(),
      ...callersHeaders(calls),
      ...timeHeaders(Math.min(lastMs, attemptTimeoutMs), retryMs),
      ...calls
        .find(({ retries }) => retries !== null)
        ?.retries?.headers(calls.map(({ retries }) => retries)),
      ...request.headers,
      ...(first?.numbers && sessionHeaders(first.numbers, first.number)),
    }
    return { ...request, headers: all }
  }

  private isBatch(calls: readonly Call[]): boolean {
    return calls.length > 1 || (this.options.isPaced === true && calls.every(mayShare))
  }

  private number(writes: readonly Call[]): void {
    const { numbering } = this.options
    for (const call of writes) {
      assert(call.mayRenumber, 'a write that may have run keeps its number')
      if (call.numbers !== null) numbering.release(call.numbers)
    }
    const numbers = numbering.take(writes.length)
    for (const [index, call] of writes.entries()) {
      call.numbers = numbers
      call.number = numbers.first + index
    }
  }

  /**
   * The time limits of a request. The request lasts until the latest deadline of its calls; calls
   * with earlier deadlines time out by themselves.
   */
  private limitsOf(calls: readonly Call[]): ExchangeLimits {
    const { others, copyTo, isUrgent, attemptTimeoutMs } = this.options
    const [first] = calls
    const timeoutMs = Math.max(1, timeLeft(calls).lastMs)
    const evidence = {
      others: others && (() => (first ? others(first) : [])),
      ...(attemptTimeoutMs === undefined && { copy: () => this.copyOf(calls), copyTo }),
      ...(isUrgent && others && { transitMsMax: timeoutMs * URGENT_TRANSIT_SHARE }),
    }
    return { timeoutMs, silenceMs: attemptTimeoutMs, evidence, usesContinue: true }
  }

  /** One call stands for its batch, so that a node which is only slow gets little more work. */
  private copyOf(calls: readonly Call[]): Exchange | null {
    const call = calls.find(one => one.hasTime())
    if (call === undefined || this.options.isPaced || !this.options.mayCopy()) return null
    if (!call.isRead) call.mayHaveRun = true
    return this.withHeaders(singleRequest(call.operation), [call])
  }

  /** Fails all queued calls, so that they need not discover the dead node batch by batch. */
  private failQueued(cause: Error): void {
    for (const call of this.waiting.takeAll()) {
      call.answer({ type: 'failed', reason: 'unreachable', isDefinite: true, cause })
    }
  }
}

/** The call must be resent by itself, outside a batch. */
type Alone = { readonly type: 'alone' }

function isUnavailable(answer: NodeAnswer | Alone): boolean {
  return answer.type === 'refused' && answer.status >= 500
}

/** Splits the outcome of a request into one outcome per call. */
function answersTo(
  calls: readonly Call[],
  answer: Answer,
  isBatch: boolean,
): readonly (NodeAnswer | Alone)[] {
  if (answer.type === 'failed') return calls.map(() => answer)
  if (isBatch && answer.status === 200) return batchAnswers(answer.body, calls.length)
  // A rejection of the whole batch applies to every call, unless one of them may have caused it.
  if (isBatch && SPLIT_STATUSES.has(answer.status)) return calls.map(() => ({ type: 'alone' }))
  let shared: NodeAnswer | Alone | undefined
  return calls.map(({ operation }) => {
    if (shared === undefined || answer.status < 500) shared = singleAnswer(operation, answer)
    return shared
  })
}

/** The time until the first and the last deadline of the calls, ms. */
function timeLeft(calls: readonly Call[]): { readonly firstMs: number; readonly lastMs: number } {
  let first = Number.POSITIVE_INFINITY
  let last = 0
  for (const call of calls) {
    const endsAt = call.endsAt()
    first = Math.min(first, endsAt)
    last = Math.max(last, endsAt)
  }
  const now = performance.now()
  return { firstMs: first - now, lastMs: last - now }
}

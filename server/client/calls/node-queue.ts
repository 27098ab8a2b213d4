// Queues the calls for one node and coalesces them into batches. Calls are sent at once while few
// requests are in flight, and otherwise wait for the next free request. So a lone caller never
// waits, and many callers cost few HTTP requests. Each call keeps its own request number, deadline,
// signal and outcome. If a whole batch fails, its writes are retried as a batch.

import { type Answer, BYTES_PER_MS_MIN, type Connections } from '../connection/connections.ts'
import { callersHeaders } from '../trace/callers.ts'
import { Backlog } from './backlog.ts'
import { type Batch, mayShare, nextOpsMax, OPS_INITIAL, OPS_SPREAD } from './batch.ts'
import type { Call, NodeAnswer } from './call.ts'
import { LANES } from './lanes.ts'
import { type Numbering, sessionHeaders } from './numbering.ts'
import { batchAnswers, batchRequest, singleAnswer, singleRequest } from './operation.ts'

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
 * The deadline given to the node in a first attempt. It is shorter than the silence after which the
 * client tries another node.
 */
const NODE_TIMEOUT_MS = 400
/** The shortest deadline given to a node. A shorter one would cut off healthy operations. */
const NODE_TIMEOUT_MS_MIN = 50
/** The longest deadline that a node accepts. */
const NODE_TIMEOUT_MS_MAX = 60_000
/**
 * Statuses after which a batch's calls are resent one by one, because a single operation may have
 * caused the rejection. A 415 comes from an earlier release that lacks the binary batch format.
 */
const SPLIT_STATUSES = new Set([400, 403, 413, 415])
/** After this many timeouts, stop waiting for `100 Continue`: a proxy may not support it. */
const CONTINUE_TIMEOUTS_MAX = 3

const NOT_RESPONDING = 'the node is not responding to other requests'

export type NodeQueueOptions = {
  readonly base: string
  readonly connections: Connections
  readonly numbering: Numbering
  readonly headers: () => Readonly<Record<string, string>>
  /** How long the node may be silent in a call's first attempt. Doubles with each timeout. */
  readonly silenceMsFirst: number
  /** The limit up to which `silenceMsFirst` doubles. */
  readonly silenceMsMax: number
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
  private opsMax: number
  private isScheduled = false

  constructor(options: NodeQueueOptions) {
    this.options = options
    this.requestsMax = options.isForStalled ? STALLED_REQUESTS_MAX : REQUESTS_MAX
    this.opsMax = options.isForStalled ? OPS_SPREAD : OPS_INITIAL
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
    const batch = this.waiting.takeBatch(this.requestsMax - this.inFlight, this.opsMax)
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
    const { base, connections, headers } = this.options
    const [only] = calls
    const isSingle = only !== undefined && !this.isBatch(calls)
    const request = isSingle ? singleRequest(only.operation) : batchRequest(calls, batch.bytes)
    const [first] = batch.writes
    if (first?.numbers === null) this.number(batch.writes)
    const session = first?.numbers ? sessionHeaders(first.numbers, first.number) : {}
    const nodeMs = this.nodeTimeoutMs(calls, request.body?.length ?? 0)
    const timeout = { 'shardglass-timeout-ms': String(nodeMs) }
    const retried = calls.find(({ retries }) => retries !== null)?.retries?.headers()
    const traced = callersHeaders(calls)
    const all = { ...headers(), ...traced, ...timeout, ...retried, ...request.headers, ...session }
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
    const answer = await connections.exchange(base, { ...request, headers: all }, limits)
    const now = performance.now()
    const silentMs = now - Math.max(startedAt, this.servedAt)
    if (answer.type === 'answer' && answer.status < 500) this.waiting.onServed(now - startedAt)
    if (!isSingle) this.opsMax = nextOpsMax(this.opsMax, calls.length, now - startedAt)
    if (answer.type === 'failed' && isDead(answer, silentMs, limits.silenceMs))
      this.failQueued(answer.reason === 'unreachable' ? answer.cause : new Error(NOT_RESPONDING))
    return answer
  }

  private isBatch(calls: readonly Call[]): boolean {
    return calls.length > 1 || (this.options.isPaced === true && calls.every(mayShare))
  }

  private number(writes: readonly Call[]): void {
    const numbers = this.options.numbering.take(writes.length)
    for (const [index, call] of writes.entries()) {
      call.numbers = numbers
      call.number = numbers.first + index
    }
  }

  /**
   * The time limits of a request. The request lasts until the latest deadline of its calls; calls
   * with earlier deadlines time out by themselves.
   */
  private limitsOf(calls: readonly Call[]) {
    const { silenceMsFirst, silenceMsMax, isUrgent } = this.options
    let endsAt = 0
    let timeouts = 0
    for (const call of calls) {
      endsAt = Math.max(endsAt, call.endsAt())
      timeouts = Math.max(timeouts, call.timeouts)
    }
    const leftMs = Math.max(1, endsAt - performance.now())
    // Double the wait with each timeout: if all nodes are slow, quick retries would make them
    // slower.
    const silenceMs = Math.min(silenceMsMax, silenceMsFirst * 2 ** timeouts)
    const mayMoveOn = isUrgent === true && Number.isFinite(silenceMsFirst)
    return {
      timeoutMs: mayMoveOn ? Math.min(leftMs, silenceMs + leftMs * URGENT_TRANSIT_SHARE) : leftMs,
      silenceMs,
      usesContinue: timeouts < CONTINUE_TIMEOUTS_MAX,
    }
  }

  /**
   * The deadline to give the node, in ms. A node responds to a batch only when its last operation
   * has ended. So the node must give up on unavailable keys while the client is still listening, or
   * the results of all other keys are lost too.
   */
  private nodeTimeoutMs(calls: readonly Call[], bytes: number): number {
    let timeouts = 0
    let endsAt = Number.POSITIVE_INFINITY
    for (const call of calls) {
      timeouts = Math.max(timeouts, call.timeouts)
      if (calls.length > 1) endsAt = Math.min(endsAt, call.endsAt())
    }
    // A stalled call is not held to the shortest deadline of its batch. Otherwise, at a slow node,
    // a stream of calls with short deadlines would cut off every attempt of a longer call.
    for (const call of calls) if (call.isStalled) endsAt = Math.max(endsAt, call.endsAt())
    const { silenceMsFirst, silenceMsMax } = this.options
    // A call may wait long if it delays no other call and there is no other node to try.
    const mayWait = calls.length === 1 && this.inFlight === 1 && !Number.isFinite(silenceMsFirst)
    const firstMs = mayWait ? silenceMsMax : NODE_TIMEOUT_MS
    const attemptMs = Math.min(2 ** timeouts * firstMs, 0.9 * silenceMsMax)
    // The node gets most of the time left. The rest is for the response, and to follow a redirect.
    const shareMs = Math.max(NODE_TIMEOUT_MS_MIN, 0.7 * (endsAt - performance.now()))
    const bodyMs = bytes / BYTES_PER_MS_MIN
    return Math.ceil(Math.min(attemptMs + bodyMs, shareMs, NODE_TIMEOUT_MS_MAX))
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

/**
 * Whether a failure shows that the node is unreachable, or was silent to all requests for
 * `silenceMs`. A timeout that is due only to a caller's short deadline does not count.
 */
function isDead(
  { reason, isDefinite }: Extract<Answer, { type: 'failed' }>,
  silentMs: number,
  silenceMs: number,
): boolean {
  return reason === 'unreachable' ? isDefinite : reason === 'timeout' && silentMs >= silenceMs
}

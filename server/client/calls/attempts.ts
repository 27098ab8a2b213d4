// Runs single-key calls from their first attempt to their end: picks the node, interprets its
// response, and decides whether to retry.

import { REQUEST_TIMEOUT_MS, RETRY_AFTER_MS_MAX } from '../../base/limits.ts'
import type { PacedKind } from '../../shardkv/kv/operation.ts'
import { pacedHeader } from '../bulk/bulk-keys.ts'
import { type Connections, failure } from '../connection/connections.ts'
import { errorOf, isAboutAddress, notUnderstood, ShardglassError } from '../problem.ts'
import type { Router, Target } from '../routing/router.ts'
import type { CallTrace } from '../trace/callers.ts'
import { Call, type NodeAnswer } from './call.ts'
import { type Lane, LEASE_PUTS_QUEUED_MAX } from './lanes.ts'
import { NodeQueue } from './node-queue.ts'
import type { Numbering } from './numbering.ts'
import { isResult, type Operation, type Result } from './operation.ts'
import { type Attempt, type CallOptions, untilDone } from './retry.ts'
import { outOfTime } from './retry-budget.ts'

export type AttemptOptions = {
  readonly token: string
  readonly timeoutMs?: number
  readonly attemptTimeoutMs?: number
  readonly traceParent?: string
  /** Makes all calls bulk work, which leaders pace. */
  readonly pacedAs?: PacedKind
}

type Parts = {
  readonly router: Router
  readonly connections: Connections
  readonly numbering: Numbering
}

/** Receives the outcome of each call, with the index that was passed to `begin`. */
export type Listener = {
  onResult(index: number, result: Result): void
  onError(index: number, error: unknown): void
}

type Step = Attempt<Result> | Promise<Attempt<Result>>

/**
 * Error codes that mark a key as unavailable ("stalled"). A node retries or holds the request for a
 * while before it reports one of them.
 */
const STALLING = new Set(['timeout', 'no-leader', 'shard-moving'])
const RETRIED = new Set([408, 421, 429, 500, 502, 503, 504])

/** Shared by all calls that are shed: an error costs more to create than a put to send. */
const BACKLOGGED = outOfTime(
  new ShardglassError({
    code: 'overloaded',
    detail:
      'not sent: this client has more calls queued than the node can serve before the deadline',
    outcome: 'not_applied',
  }),
)

export class Attempts {
  private readonly options: AttemptOptions
  private readonly parts: Parts
  /** Lane → base URL → the queue of calls for that node. */
  private readonly queues = queuesByLane()
  /**
   * The same for calls on unavailable keys. In the main queue these calls would delay the batches
   * of all other keys.
   */
  private readonly stalledQueues = queuesByLane()
  /** Shards whose last response reported them as unavailable. */
  private readonly stalledShards = new Set<number>()
  private lastError: { source: unknown; isWrite: boolean; error: ShardglassError } | null = null

  constructor(options: AttemptOptions, parts: Parts) {
    this.options = options
    this.parts = parts
  }

  /**
   * Starts a call, whose outcome goes to `listener`. Throws on an invalid key. A successful first
   * attempt allocates no promise: with thousands of calls in flight, promises were most of the
   * garbage collector's work.
   */
  begin(
    operation: Operation,
    options: CallOptions,
    lane: Lane,
    trace: CallTrace | null,
    listener: Listener,
    index = 0,
  ): void {
    const { timeoutMs = this.options.timeoutMs, signal } = options
    const hasDefaultTimeout = timeoutMs === undefined
    const call = new Call(operation, {
      timeoutMs: timeoutMs ?? REQUEST_TIMEOUT_MS,
      signal,
      hasDefaultTimeout,
    })
    call.lane = lane
    call.trace = trace
    const target = call.hasTime() ? this.parts.router.target(call.key) : null
    if (target === null) return this.keepTrying(call, null, listener, index)
    const queue = this.queueFor(call, target)
    queue.submit(call, answer => {
      if (answer.type === 'shed' && call.numbers === null) {
        call.close()
        return listener.onError(index, BACKLOGGED)
      }
      const step = this.stepAfter(call, target, queue, answer)
      if (step instanceof Promise || step.type !== 'done')
        return this.keepTrying(call, step, listener, index)
      call.close()
      this.release(call)
      listener.onResult(index, step.value)
    })
  }

  private keepTrying(call: Call, first: Step | null, listener: Listener, index: number): void {
    untilDone(call, () => this.attempt(call), first)
      .finally(() => this.release(call))
      .then(
        result => listener.onResult(index, result),
        error => listener.onError(index, finalError(call, error)),
      )
  }

  private release({ numbers }: Call): void {
    if (numbers !== null) this.parts.numbering.release(numbers)
  }

  private async attempt(call: Call): Promise<Attempt<Result>> {
    const target = this.parts.router.target(call.key)
    if (target === null) return this.afterRefresh(call, null, null)
    const queue = this.queueFor(call, target)
    const answer = await new Promise<NodeAnswer>(resolve => queue.submit(call, resolve))
    return this.stepAfter(call, target, queue, answer)
  }

  /** Decides from a node's answer whether the call is done, has failed, or is retried. */
  private stepAfter(call: Call, target: Target, queue: NodeQueue, answer: NodeAnswer): Step {
    const { router } = this.parts
    if (answer.type === 'shed') return { type: 'failed', error: BACKLOGGED }
    if (isResult(answer)) {
      router.retryBudget.onSuccess()
      router.onServed(target, queue.servedAt)
      router.onConfigSeen(queue.config, queue.servedAt)
      this.stalledShards.delete(target.shard)
      return { type: 'done', value: answer }
    }
    const isWrite = !call.isRead
    if (answer.type === 'notUnderstood') {
      router.onRefused(target)
      return { type: 'failed', error: notUnderstood(target.base, null, isWrite) }
    }
    if (answer.type === 'failed') {
      const error = this.sharedError(answer, isWrite, () => failure(answer, isWrite, target.base))
      if (answer.reason === 'aborted') return { type: 'failed', error }
      router.suspect(target)
      // A group that has left and was stopped sends no redirect, so refresh the configuration. The
      // next attempt does not wait for that: usually just one replica is down.
      void router.refresh()
      return { type: 'again', error }
    }
    const { status, problem } = answer
    const create = () => errorOf(problem, status, isWrite)
    if (isAboutAddress(status, problem)) router.onRefused(target)
    if (!RETRIED.has(status)) return { type: 'failed', error: create() }
    const error = this.sharedError(
      `${status} ${problem.code} ${problem.outcome} ${problem.detail}`,
      isWrite,
      create,
    )
    if (status === 429) return { type: 'again', error, waitMs: RETRY_AFTER_MS_MAX }
    if (problem.retryAfterMs !== undefined)
      return router.retryBudget.afterRefusal(error, problem.retryAfterMs, call)
    if (STALLING.has(problem.code)) this.onStalled(call, target, status)
    const hint = router.learn(target, problem)
    if (hint === 'config') return this.afterRefresh(call, target, error)
    return { type: 'again', error, isImmediate: hint === 'elsewhere' }
  }

  /**
   * One error for the calls of a batch that failed alike. A thousand stack traces would take the
   * CPU just when it is short, and make the other requests in flight time out too.
   */
  private sharedError(
    source: unknown,
    isWrite: boolean,
    create: () => ShardglassError,
  ): ShardglassError {
    const last = this.lastError
    if (last !== null && last.source === source && last.isWrite === isWrite) return last.error
    this.lastError = { source, isWrite, error: create() }
    return this.lastError.error
  }

  private onStalled(call: Call, { shard }: Target, status: number): void {
    call.isStalled = true
    this.stalledShards.add(shard)
    if (status === 504) void this.parts.router.refresh()
  }

  /** Refreshes the configuration. Retries without a pause if the key now maps to another node. */
  private async afterRefresh(
    call: Call,
    refused: Target | null,
    refusal: ShardglassError | null,
  ): Promise<Attempt<Result>> {
    const { router } = this.parts
    const refreshError = await call.during(router.refresh())
    const target = router.target(call.key)
    if (target === null && refreshError !== null && refreshError.code !== 'timeout') {
      return { type: 'failed', error: refreshError }
    }
    // A new client's first calls all pass here, and then have a target.
    const why = () => router.whyNoTarget()
    const error =
      refusal ?? refreshError ?? (target === null ? why() : this.sharedError(router, false, why))
    return { type: 'again', error, isImmediate: target?.base !== refused?.base }
  }

  private queueFor(call: Call, { base, gid, shard }: Target): NodeQueue {
    // Without shardmasters (group 0) the client does not know the shard of a key.
    const isForStalled = gid === 0 ? call.isStalled : this.stalledShards.has(shard)
    const queues = isForStalled ? this.stalledQueues : this.queues
    const isUnsent = call.lane === 'lease' && call.numbers === null
    if (isUnsent && !mayOvertake(call, queues.lease.get(base), queues.bulk.get(base)))
      call.lane = 'bulk'
    const known = queues[call.lane].get(base)
    if (known !== undefined) return known
    const { connections, numbering, router } = this.parts
    const { attemptTimeoutMs, token, traceParent, pacedAs } = this.options
    const headers = () => ({
      authorization: `Bearer ${token}`,
      ...router.headersFor(base),
      ...(pacedAs !== undefined && pacedHeader(pacedAs)),
      ...(traceParent !== undefined && { traceparent: traceParent }),
    })
    const queue = new NodeQueue({
      base,
      connections,
      numbering,
      headers,
      isForStalled,
      isPaced: pacedAs !== undefined,
      isUrgent: call.lane !== 'bulk',
      others: router.hasOthers ? ({ key }) => router.othersFor(base, key) : null,
      mayCopy: () => router.retryBudget.take(),
      copyTo: () => router.endpointAfter(base),
      attemptTimeoutMs,
    })
    queues[call.lane].set(base, queue)
    return queue
  }
}

function queuesByLane(): Readonly<Record<Lane, Map<string, NodeQueue>>> {
  return { lock: new Map(), lease: new Map(), bulk: new Map() }
}

/** Whether a call may take the lease lane. It never overtakes a queued write of its own key. */
function mayOvertake(
  { operation, key }: Call,
  lease: NodeQueue | undefined,
  bulk: NodeQueue | undefined,
): boolean {
  if (operation.op === 'put' && (lease?.waiting.length ?? 0) >= LEASE_PUTS_QUEUED_MAX) return false
  return bulk?.waiting.hasWrite(key) !== true
}

function finalError({ isApplied }: Call, error: unknown): unknown {
  return isApplied && error instanceof ShardglassError ? error.asUnknown() : error
}

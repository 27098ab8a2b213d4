// The state of one request in the gateway: its deadline, its attempts, and whether it may have
// taken effect. Once an attempt may have had an effect, no later rejection can rule that out. Only
// a final reply makes the outcome definite again.

import type { Requester, Unreachable } from '../../base/backend.ts'
import type { Timed } from '../../client/calls/deadline-list.ts'
import { CALLERS_BYTES_MAX } from '../../client/trace/callers.ts'
import type { Attempt } from '../request-trace.ts'
import type { Context, ExecuteOptions, OnOutcome } from './context.ts'
import type { RetryDecision } from './retry-decision.ts'
import type { Round } from './round.ts'

/** Shared by all requests that the local replica serves, which then allocate no list. */
const NO_ATTEMPTS: readonly Attempt[] = []
/**
 * The limit on attempts recorded for the trace. Beyond it each attempt overwrites the last entry:
 * the first attempts show what went wrong, and the last one shows for how long.
 */
const ATTEMPTS_RECORDED_MAX = 32

export class PendingRequest<Request, Reply extends { readonly type: string }> implements Timed {
  // The links of the deadline list.
  before: Timed | null = null
  after: Timed | null = null
  isTimed = false
  readonly deadlineAt: number
  /** A round that fails after this time is the last. */
  readonly retriesEndAt: number

  readonly request: Request
  readonly isDirect: boolean
  /** The outcome has been reported. */
  isFinished = false
  /** The deadline has passed, and the request ends with a refusal that is pending on this node. */
  awaitsRefusal = false
  /** The request waits in a `PeerQueue`. */
  isQueued = false
  /** The latest round of forwarding; null until the first. */
  round: Round | null = null
  /** How often the request has started again at the local replica. */
  retries = 0

  private readonly context: Context<Request, Reply>
  private readonly onOutcome: OnOutcome<Reply>
  private readonly tokenName: string | undefined
  private readonly callers: string | undefined
  private isInFlight = true
  /** An attempt has ended without showing whether it had an effect. */
  private mayHaveRun: boolean
  private lastRejection: Reply | null = null

  // The following fields are used for the trace.
  private readonly startedAt: number
  private attemptStartedAt: number
  private attempts: Attempt[] | null = null
  private tries = 0

  constructor(
    context: Context<Request, Reply>,
    request: Request,
    options: ExecuteOptions,
    onOutcome: OnOutcome<Reply>,
  ) {
    this.context = context
    this.request = request
    this.isDirect = options.isDirect
    this.tokenName = options.tokenName
    this.callers = options.callers
    this.mayHaveRun = options.mayHaveRun === true
    this.startedAt = context.nowMs()
    this.attemptStartedAt = this.startedAt
    this.deadlineAt = this.startedAt + options.deadlineMs
    this.retriesEndAt = this.startedAt + (options.retryMs ?? Number.POSITIVE_INFINITY)
    this.onOutcome = onOutcome
  }

  /** Marks the start of an attempt. The first attempt omits `nowMs` to save reading the clock. */
  beginAttempt(nowMs = this.startedAt): void {
    this.attemptStartedAt = nowMs
    this.isInFlight = true
    this.tries += 1
  }

  /** Whether no attempt so far can have had an effect. */
  get isWithoutEffect(): boolean {
    return !this.mayHaveRun
  }

  /** The requester of the attempt in flight, which by default lasts until the deadline. */
  requester(timeoutMs = this.deadlineAt - this.attemptStartedAt): Requester | undefined {
    const { tokenName, callers } = this
    if (tokenName === undefined) return undefined
    const requester = { tokenName, timeoutMs: Math.max(1, Math.round(timeoutMs)) }
    // A peer would take a longer list for a damaged frame.
    if (!callers || callers.length > CALLERS_BYTES_MAX) return requester
    return this.context.rules.mayChange(this.request) ? { ...requester, callers } : requester
  }

  /** Ends the attempt in flight, and records it for the trace. */
  endAttempt(gid: number, replica: number, reply: Reply | Unreachable): void {
    if (this.isFinished) return
    this.isInFlight = false
    const { rules, nowMs } = this.context
    const outcome = isUnreachable(reply) ? reply.type : (rules.outcomeOf?.(reply) ?? reply.type)
    const afterMs = this.attemptStartedAt - this.startedAt
    const tookMs = nowMs() - this.attemptStartedAt
    this.attempts ??= []
    const at = Math.min(this.attempts.length, ATTEMPTS_RECORDED_MAX - 1)
    this.attempts[at] = { gid, replica, afterMs, tookMs, outcome }
  }

  onRejection(reply: Reply, decision: RetryDecision): void {
    this.lastRejection = reply
    if (decision.type === 'again' && !decision.isDefinite) this.mayHaveRun = true
  }

  /** Records that an attempt's effect is unknown, which matters only if it can change state. */
  onAttemptLost(): void {
    if (this.context.rules.mayChange(this.request)) this.mayHaveRun = true
  }

  onDeadline(): void {
    this.awaitsRefusal = this.isQueued || this.context.backend.isRefused?.(this.request) === true
    if (this.awaitsRefusal) return
    if (this.isInFlight) this.onAttemptLost()
    this.finish(this.isInFlight ? null : this.lastRejection)
  }

  /**
   * Ends a waiting request whose deadline has passed. After a stall its backoff fires before its
   * deadline does, and a retry would only turn a definite rejection into `unknown`.
   */
  finishIfOverdue(nowMs: number): void {
    if (nowMs >= this.deadlineAt) this.giveUp()
  }

  /** Ends a request that has no attempt in flight. */
  giveUp(): void {
    this.finish(this.lastRejection)
  }

  /** Ends the request after an unexpected exception. */
  fail(error: unknown): void {
    this.context.onFault(error)
    this.onAttemptLost()
    this.finish(null)
  }

  /** Reports the outcome. Later calls do nothing. */
  finish(reply: Reply | null): void {
    if (this.isFinished) return
    this.isFinished = true
    this.context.deadlines.remove(this)
    const isFinal = reply !== null && this.context.rules.decide(reply).type === 'final'
    this.onOutcome(reply, isFinal || !this.mayHaveRun, this.attempts ?? NO_ATTEMPTS, this.tries)
  }
}

export function isUnreachable(reply: { readonly type: string }): reply is Unreachable {
  return reply.type === 'unreachable'
}

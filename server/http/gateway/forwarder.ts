// Drives the attempts of every request: submits it to the local replica, calls the targets that
// round.ts chooses, and retries until a terminal reply. gateway.ts has the overview.

import type { Unreachable } from '../../base/backend.ts'
import { HEARTBEAT_BUSY_MS } from '../../base/limits.ts'
import { backoffMs } from '../../client/calls/retry.ts'
import type { Context, ExecuteOptions, OnOutcome } from './context.ts'
import { type Ending, type PeerCall, PeerQueue } from './peer-queue.ts'
import { isUnreachable, PendingRequest } from './pending-request.ts'
import { isTerminal, type RetryDecision } from './retry-decision.ts'
import { Round, type Visit } from './round.ts'

/** Stands in for the reply to a call that was abandoned, and that may still take effect. */
const ABANDONED: Unreachable = { type: 'unreachable', isDefinite: false }
/** The share of the time left that admission may plan with. The rest is for the way there and back. */
const ADMISSION_SHARE = 0.9

/** A call in flight to another replica of the local group. */
type GroupCall = { readonly replica: number; abandon(leader: number): void }

/** `leader` is the new leader for which the call was abandoned, if any. */
type CallEnd<Reply> = {
  readonly replica: number
  readonly reply: Reply | Unreachable
  readonly leader: number | null
}

export class Forwarder<Request, Reply extends { readonly type: string }> {
  private readonly context: Context<Request, Reply>
  private readonly groupCalls = new Set<GroupCall>()

  constructor(context: Context<Request, Reply>) {
    this.context = context
    context.backend.onLeader?.(leader => {
      for (const call of [...this.groupCalls]) if (call.replica !== leader) call.abandon(leader)
    })
  }

  start(request: Request, options: ExecuteOptions, onOutcome: OnOutcome<Reply>): void {
    const { backend, deadlines } = this.context
    const pending = new PendingRequest(this.context, request, options, onOutcome)
    deadlines.add(pending)
    pending.beginAttempt()
    // If the local replica already knows where to redirect, do not wait for its next step.
    const redirect = pending.isDirect ? null : (backend.redirect?.(request) ?? null)
    if (redirect === null) this.submitLocally(pending)
    else this.onLocalReply(pending, redirect)
  }

  private submitLocally(pending: PendingRequest<Request, Reply>): void {
    this.context.backend.submit(
      pending.request,
      reply => this.onLocalReply(pending, reply),
      pending.requester(),
    )
  }

  private onLocalReply(pending: PendingRequest<Request, Reply>, reply: Reply): void {
    if (pending.isFinished) return
    const decision = this.context.rules.decide(reply)
    if (isTerminal(decision) || pending.awaitsRefusal) return pending.finish(reply)
    try {
      this.startRound(pending, reply, decision)
    } catch (error) {
      pending.fail(error)
    }
  }

  /** Starts a round of calls to other replicas after the local one has rejected the request. */
  private startRound(
    pending: PendingRequest<Request, Reply>,
    rejection: Reply,
    decision: RetryDecision,
  ): void {
    const { self, backend } = this.context
    pending.endAttempt(self.gid, self.replica, rejection)
    pending.onRejection(rejection, decision)
    // During a leadership transfer, this group's requests wait until the new leader is known.
    const nextLeader = decision.type === 'group' ? null : backend.nextLeader
    if (nextLeader) return void nextLeader.then(() => this.retry(pending))
    // A direct client routes by itself and gets the rejection. The exception is a shard that is
    // still being copied here: the client rightly chose the new owner, so forward the request.
    const mayForward = !pending.isDirect || (decision.type === 'group' && decision.isComing)
    if (!mayForward) return pending.finish(rejection)
    pending.round = new Round(this.context, pending.round)
    this.follow(pending, pending.round, rejection, decision)
  }

  /** Moves on to the group that a rejection leads to. */
  private follow(
    pending: PendingRequest<Request, Reply>,
    round: Round,
    rejection: Reply,
    decision: RetryDecision,
  ): void {
    if (decision.type === 'shed') return this.onShed(pending, rejection, decision.retryAfterMs)
    const next = round.nextVisit(decision)
    if (next === 'giveUp') pending.finish(rejection)
    else if (next === 'backOff') this.backOff(pending)
    else this.callNext(pending, round, next)
  }

  /** The leader knew the whole deadline, so its refusal stands unless an earlier attempt was lost. */
  private onShed(pending: PendingRequest<Request, Reply>, rejection: Reply, afterMs: number): void {
    if (pending.isWithoutEffect) pending.finish(rejection)
    else this.backOff(pending, afterMs)
  }

  private callNext(pending: PendingRequest<Request, Reply>, round: Round, visit: Visit): void {
    const replica = round.nextReplica(visit)
    if (replica === undefined) return this.backOff(pending)
    const { request, deadlineAt } = pending
    const leftMs = deadlineAt - this.context.nowMs()
    if (leftMs <= 0) return pending.giveUp()
    const requester = pending.requester(ADMISSION_SHARE * leftMs)
    const queue = requester && this.queueFor(request, visit.gid, replica)
    if (!requester || !queue) return this.call(pending, round, visit, replica)
    const call: PeerCall<Request, Reply> = {
      request,
      send: onEnd => {
        pending.isQueued = false
        if (pending.awaitsRefusal) pending.onDeadline()
        try {
          if (!pending.isFinished) return this.call(pending, round, visit, replica, onEnd)
        } catch (error) {
          pending.fail(error)
        }
        onEnd('expired')
      },
      drop: refusal => this.onDropped(pending, refusal),
    }
    pending.isQueued = true
    queue.submit(call, requester)
  }

  private queueFor(
    request: Request,
    gid: number,
    replica: number,
  ): PeerQueue<Request, Reply> | null {
    const { rules, nowMs } = this.context
    if (!rules.admission?.kindOf(request)) return null
    const queues = this.context.queues.get(gid) ?? []
    if (queues.length === 0) this.context.queues.set(gid, queues)
    queues[replica] ??= new PeerQueue(rules.admission, nowMs)
    return queues[replica]
  }

  /** The queue knew the whole deadline, so its refusal stands unless an earlier attempt was lost. */
  private onDropped(pending: PendingRequest<Request, Reply>, refusal: Reply | null): void {
    pending.isQueued = false
    if (refusal !== null) {
      const decision = this.context.rules.decide(refusal)
      if (decision.type === 'shed' && pending.isWithoutEffect) return pending.finish(refusal)
      pending.onRejection(refusal, decision)
    }
    if (pending.awaitsRefusal) pending.onDeadline()
    else this.backOff(pending)
  }

  private call(
    pending: PendingRequest<Request, Reply>,
    round: Round,
    visit: Visit,
    replica: number,
    onEnd?: (ending: Ending) => void,
  ): void {
    const { backend, peers, nowMs } = this.context
    const { gid, servers } = visit
    const url = servers?.[replica]
    const target = url === undefined ? { gid, replica } : { url }
    const now = nowMs()
    pending.beginAttempt(now)
    const leftMs = Math.max(1, pending.deadlineAt - now)
    const vouched = servers === null ? backend.vouchFor?.(pending.request) : undefined
    const requester = pending.requester(ADMISSION_SHARE * leftMs)
    // The call outlasts the request, so that its timeout is not taken for a sign of failure.
    const call = peers.call(target, vouched ?? pending.request, leftMs + 2, requester)
    // The peer's reply and a new leader race to end the call.
    let isEnded = false
    const end = (reply: Reply | Unreachable, leader: number | null = null): void => {
      if (isEnded) return
      isEnded = true
      if (groupCall !== null) this.groupCalls.delete(groupCall)
      const isLate = isUnreachable(reply) && !reply.isDefinite && nowMs() >= pending.deadlineAt
      if (isUnreachable(reply)) onEnd?.(isLate ? 'expired' : 'gone')
      else onEnd?.('replied')
      try {
        if (isLate) pending.onDeadline()
        else this.onPeerReply(pending, round, visit, { replica, reply, leader })
      } catch (error) {
        pending.fail(error)
      }
    }
    const abandon = (leader: number): void => end(ABANDONED, leader)
    const groupCall = servers === null ? { replica, abandon } : null
    if (groupCall !== null) this.groupCalls.add(groupCall)
    call.then(end, error => {
      if (!isEnded) pending.fail(error)
      end(ABANDONED)
    })
  }

  private onPeerReply(
    pending: PendingRequest<Request, Reply>,
    round: Round,
    visit: Visit,
    { replica, reply, leader }: CallEnd<Reply>,
  ): void {
    const { hints, rules } = this.context
    pending.endAttempt(visit.gid, replica, reply)
    if (isUnreachable(reply)) {
      hints.onUnreachable(visit.gid, replica)
      if (!reply.isDefinite) pending.onAttemptLost()
      if (pending.isFinished) return
      if (round.preferLeader(visit, leader)) this.callNext(pending, round, visit)
      else this.retry(pending)
      return
    }
    const decision = rules.decide(reply)
    hints.onReply(visit.gid, decision)
    if (pending.isFinished) return
    if (decision.type !== 'leader') hints.setLeader(visit.gid, replica)
    if (isTerminal(decision)) return pending.finish(reply)
    pending.onRejection(reply, decision)
    if (decision.type !== 'leader') this.follow(pending, round, reply, decision)
    else if (round.preferLeader(visit, decision.leader)) this.callNext(pending, round, visit)
    else this.backOff(pending)
  }

  /** Retries within a busy heartbeat's time, in which a new leader becomes known, unless told to wait. */
  private backOff(pending: PendingRequest<Request, Reply>, afterMs = 0): void {
    const now = this.context.nowMs()
    const leftMs = pending.retriesEndAt - now
    if (leftMs <= afterMs) return pending.giveUp()
    const waitMs = Math.min(leftMs, afterMs + backoffMs(pending.retries, HEARTBEAT_BUSY_MS))
    setTimeout(() => this.retry(pending), waitMs)
  }

  private retry(pending: PendingRequest<Request, Reply>): void {
    const now = this.context.nowMs()
    pending.finishIfOverdue(now)
    if (pending.isFinished) return
    pending.retries += 1
    pending.beginAttempt(now)
    try {
      this.submitLocally(pending)
    } catch (error) {
      pending.fail(error)
    }
  }
}

// Drives the attempts of every request: submits it to the local replica, calls the targets that
// round.ts chooses, and retries until a terminal reply. gateway.ts has the overview.

import type { Unreachable } from '../../base/backend.ts'
import { ATTEMPT_TIMEOUT_MS, LOCAL_CHECK_MS } from '../gate/bounds.ts'
import type { Context, ExecuteOptions, OnOutcome } from './context.ts'
import { type PeerCall, PeerQueue } from './peer-queue.ts'
import { isUnreachable, PendingRequest } from './pending-request.ts'
import { isTerminal, type RetryDecision } from './retry-decision.ts'
import { Round, type Visit } from './round.ts'
import { backoffMs, LocalCheck } from './waiting.ts'

/** Stands in for the reply to a call that was abandoned, and that may still take effect. */
const ABANDONED: Unreachable = { type: 'unreachable', isDefinite: false }
/** The share of an attempt's time that the called replica gets. The rest is for the way and back. */
const PEER_SHARE = 0.7

export class Forwarder<Request, Reply extends { readonly type: string }> {
  private readonly context: Context<Request, Reply>
  /** Replica of the local group → when it last served or shed a call. */
  private readonly ledAt: number[] = []

  constructor(context: Context<Request, Reply>) {
    this.context = context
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
    // The local replica knew the whole deadline, so its refusal stands.
    if (decision.type === 'shed' && pending.isWithoutEffect) return pending.finish(rejection)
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

  /**
   * Another replica judges by the timeout of one attempt, so a request that has time for a further
   * attempt waits here. Any other is refused: now if that is definite, otherwise at its deadline.
   */
  private onShed(pending: PendingRequest<Request, Reply>, rejection: Reply, afterMs: number): void {
    const { nowMs, random } = this.context
    const waitMs = Math.ceil(afterMs * (1 + random() / 2))
    const hasTime =
      nowMs() + waitMs + Math.min(2 * afterMs, ATTEMPT_TIMEOUT_MS) <=
      Math.min(pending.deadlineAt, pending.retriesEndAt)
    if (hasTime) setTimeout(() => this.retry(pending), waitMs)
    else if (pending.isWithoutEffect) pending.finish(rejection)
  }

  private callNext(pending: PendingRequest<Request, Reply>, round: Round, visit: Visit): void {
    const replica = round.nextReplica(visit)
    if (replica === undefined) return this.backOff(pending)
    const { request, deadlineAt } = pending
    const leftMs = deadlineAt - this.context.nowMs()
    const travelMs = (1 - PEER_SHARE) * Math.min(leftMs, ATTEMPT_TIMEOUT_MS)
    const requester = pending.requester(leftMs - travelMs)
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
        onEnd(false)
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
    onEnd?: (hasReplied: boolean) => void,
  ): void {
    const { backend, peers, nowMs, localChecks } = this.context
    const { gid, servers } = visit
    const url = servers?.[replica]
    const target = url === undefined ? { gid, replica } : { url }
    const now = nowMs()
    pending.beginAttempt(now)
    const timeoutMs = Math.max(1, Math.min(pending.deadlineAt - now, ATTEMPT_TIMEOUT_MS))
    const vouched = servers === null ? backend.vouchFor?.(pending.request) : undefined
    const call = peers.call(
      target,
      vouched ?? pending.request,
      timeoutMs,
      pending.requester(PEER_SHARE * timeoutMs),
    )
    // The peer's reply and `checkLocally` race to end the call.
    let isEnded = false
    const end = (reply: Reply | Unreachable, hasReplied = false): void => {
      if (isEnded) return
      isEnded = true
      check?.stop()
      onEnd?.(hasReplied)
      try {
        this.onPeerReply(pending, round, visit, replica, reply)
      } catch (error) {
        pending.fail(error)
      }
    }
    const check =
      servers === null
        ? new LocalCheck(localChecks, () => this.checkLocally(pending, replica, end))
        : null
    call.then(
      reply => end(reply, !isUnreachable(reply)),
      error => {
        if (!isEnded) pending.fail(error)
        end(ABANDONED)
      },
    )
  }

  private onPeerReply(
    pending: PendingRequest<Request, Reply>,
    round: Round,
    visit: Visit,
    replica: number,
    reply: Reply | Unreachable,
  ): void {
    const { hints, rules } = this.context
    pending.endAttempt(visit.gid, replica, reply)
    if (isUnreachable(reply)) {
      hints.onUnreachable(visit.gid, replica)
      if (!reply.isDefinite) pending.onAttemptLost()
      if (!pending.isFinished) this.callNext(pending, round, visit)
      return
    }
    const decision = rules.decide(reply)
    hints.onReply(visit.gid, decision)
    if (visit.servers === null && (decision.type === 'final' || decision.type === 'shed'))
      this.ledAt[replica] = this.context.nowMs()
    if (pending.isFinished) return
    if (decision.type !== 'leader') hints.setLeader(visit.gid, replica)
    if (isTerminal(decision)) return pending.finish(reply)
    pending.onRejection(reply, decision)
    if (decision.type !== 'leader') this.follow(pending, round, reply, decision)
    else if (round.preferLeader(visit, decision.leader)) this.callNext(pending, round, visit)
    else this.backOff(pending)
  }

  /**
   * Submits a copy of the request locally while the call to replica `called` is in flight. Ends
   * that call if the local replica has the result, or knows a different leader.
   */
  private checkLocally(
    pending: PendingRequest<Request, Reply>,
    called: number,
    end: (reply: Reply | Unreachable) => void,
  ): void {
    if (pending.isFinished) return end(ABANDONED)
    // A leader that replies to other calls is only busy. Polling for each of its queued calls would
    // take the time that this replica needs to vote.
    const ledAt = this.ledAt[called]
    if (ledAt !== undefined && this.context.nowMs() - ledAt < LOCAL_CHECK_MS) return
    pending.beginLocalCopy()
    this.context.backend.submit(pending.request, reply => {
      const decision = this.context.rules.decide(reply)
      pending.endLocalCopy(decision)
      if (decision.type === 'final') end(reply)
      const namesLeader = decision.type === 'leader' && decision.leader !== null
      if (namesLeader && decision.leader !== called) end(ABANDONED)
    })
  }

  private backOff(pending: PendingRequest<Request, Reply>): void {
    const { nowMs, random } = this.context
    const leftMs = pending.retriesEndAt - nowMs()
    if (leftMs <= 0) return pending.giveUp()
    setTimeout(() => this.retry(pending), Math.min(leftMs, backoffMs(pending.retries, random)))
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

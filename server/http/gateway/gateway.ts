// A request's way through the cluster: the local replica first, then the leader or the group that a
// refusal names, then a pause and again, with the same request number, until there is an answer or
// the deadline. A called replica runs the request or refuses; nothing is passed on a second time.
// Once an attempt may have had an effect, no later refusal can promise that there was none.

import type { Backend, PeerCaller, Unreachable } from '../../base/backend.ts'
import { DeadlineList, type Timed } from '../../client/deadline-list.ts'
import {
  ATTEMPT_TIMEOUT_MS,
  BACKOFF_MS_MAX,
  BACKOFF_MS_MIN,
  ROUND_CALLS_MAX,
} from '../gate/bounds.ts'
import type { Attempt } from '../request-trace.ts'
import { GroupSearch, type Groups } from './group-search.ts'
import { isTerminal, mayHaveEffect, type RetryDecision } from './retry-decision.ts'
import { OwnCheck } from './waiting.ts'

/** What differs between the kinds of node. */
export type GatewayRules<Request, Reply> = {
  decide(reply: Reply): RetryDecision
  /** Whether a lost attempt may have had an effect. */
  mayChange(request: Request): boolean
  /** What a trace calls the reply; default: its type. */
  outcomeOf?(reply: Reply): string
}

export type GatewayOptions<Request, Reply> = {
  readonly backend: Backend<Request, Reply>
  readonly peers: PeerCaller<Request, Reply>
  readonly self: { readonly gid: number; readonly replica: number }
  /** Ids of the replicas of this group, this one included. */
  readonly replicas: () => readonly number[]
  /** All that may have shards. */
  readonly groups?: () => Groups
  /** Where a group's replicas are, if later news of that has come than this configuration. */
  readonly movedSince?: (config: number, gid: number) => readonly string[] | null
  readonly deadlines: DeadlineList
  readonly onFault: (error: unknown) => void
  readonly nowMs?: () => number
  readonly random?: () => number
}

export type ExecuteOptions = {
  /** Counted from now. */
  readonly deadlineMs: number
  /** Only the local replica: its refusals are the answer. */
  readonly isDirect: boolean
  /** It was tried before, and that may have had an effect. */
  readonly mayHaveRun?: boolean
}

/**
 * Called exactly once. `reply` is the answer or, at the deadline, the last refusal; null when there
 * was none. `isDefinite` false: a write may have happened, or may happen yet. `attempts`: the first
 * few that were not the own replica's answer, in order. `tries`: how often any replica was asked.
 */
export type OnOutcome<Reply> = (
  reply: Reply | null,
  isDefinite: boolean,
  attempts: readonly Attempt[],
  tries: number,
) => void

export type Outcome<Reply> = {
  readonly reply: Reply | null
  readonly isDefinite: boolean
  readonly attempts: readonly Attempt[]
  readonly tries: number
}

export interface Gateway<Request, Reply> {
  execute(request: Request, options: ExecuteOptions, onOutcome: OnOutcome<Reply>): void
  /** The same for who can wait. */
  call(request: Request, options: ExecuteOptions): Promise<Outcome<Reply>>
}

export function createForwarder<Request, Reply extends { readonly type: string }>(
  options: GatewayOptions<Request, Reply>,
  rules: GatewayRules<Request, Reply>,
): Gateway<Request, Reply> {
  const context: Context<Request, Reply> = {
    ...options,
    rules,
    groups: options.groups ?? (() => ({})),
    movedSince: options.movedSince ?? (() => null),
    nowMs: options.nowMs ?? (() => performance.now()),
    random: options.random ?? Math.random,
    leaderHints: new Map(),
    misses: new Map(),
    ownChecks: new DeadlineList(),
  }
  const execute: Gateway<Request, Reply>['execute'] = (request, routing, onOutcome) => {
    new Errand(context, request, routing, onOutcome).start()
  }
  const call: Gateway<Request, Reply>['call'] = (request, routing) =>
    new Promise(resolve => {
      execute(request, routing, (reply, isDefinite, attempts, tries) => {
        resolve({ reply, isDefinite, attempts, tries })
      })
    })
  return { execute, call }
}

type Context<Request, Reply> = Required<GatewayOptions<Request, Reply>> & {
  readonly rules: GatewayRules<Request, Reply>
  /** gid of another group → position of the server that answered last. */
  readonly leaderHints: Map<number, number>
  /** gid → calls in a row that it did not answer, or answered without a configuration. */
  readonly misses: Map<number, number>
  readonly ownChecks: DeadlineList
}

/** Servers of one group, and which of them to ask next. */
type Visit = {
  readonly gid: number
  /** Base URLs; null for the own group, whose replicas are known by number. */
  readonly servers: readonly string[] | null
  /** Replica numbers, those not asked yet in order. */
  readonly left: number[]
}

/** The calls between a refusal of the own replica and the next pause. */
type Round = { readonly search: GroupSearch; visit: Visit; calls: number }

/** Shared by the requests that their own replica answers. */
const NO_ATTEMPTS: readonly Attempt[] = []
/** The first ones show what went wrong, and the last one until when. */
const ATTEMPTS_NOTED = 32

/** Given up before it answered: it may have an effect yet. */
const LEFT: Unreachable = { type: 'unreachable', isDefinite: false }

class Errand<Request, Reply extends { readonly type: string }> implements Timed {
  before: Timed | null = null
  after: Timed | null = null
  isTimed = false
  readonly deadlineAt: number
  private readonly context: Context<Request, Reply>
  private readonly request: Request
  private readonly isDirect: boolean
  private readonly onOutcome: OnOutcome<Reply>
  private readonly startedAt: number
  private isOver = false
  /** An attempt is under way whose effect is not known yet. */
  private isTrying = true
  /** An earlier attempt ended without saying whether it had an effect. */
  private mayHaveRun: boolean
  /**
   * Unanswered copies of the request that `checkOwn` gave to the own replica, which may have become
   * leader.
   */
  private ownCopies = 0
  private newestConfig = -1
  /**
   * A silent group and the source of its shard take turns: either may be the one that comes back.
   */
  private isSourceNext = true
  private rejection: Reply | null = null
  private attempts: Attempt[] | null = null
  private tries = 0
  private pauses = 0
  /** When the attempt under way began. */
  private sentAt: number

  constructor(
    context: Context<Request, Reply>,
    request: Request,
    options: ExecuteOptions,
    onOutcome: OnOutcome<Reply>,
  ) {
    this.context = context
    this.request = request
    this.isDirect = options.isDirect
    this.mayHaveRun = options.mayHaveRun === true
    this.startedAt = context.nowMs()
    this.sentAt = this.startedAt
    this.deadlineAt = this.startedAt + options.deadlineMs
    this.onOutcome = onOutcome
  }

  start(): void {
    const { backend, deadlines } = this.context
    deadlines.add(this)
    const redirect = this.isDirect ? null : (backend.redirect?.(this.request) ?? null)
    if (redirect === null) return this.askOwn()
    this.tries += 1
    this.onOwnReply(redirect)
  }

  onDeadline(): void {
    if (this.isTrying && this.context.rules.mayChange(this.request)) this.mayHaveRun = true
    this.finish(this.isTrying ? null : this.rejection)
  }

  private fail(error: unknown): void {
    this.context.onFault(error)
    if (this.context.rules.mayChange(this.request)) this.mayHaveRun = true
    this.finish(null)
  }

  private askOwn(): void {
    this.isTrying = true
    this.tries += 1
    this.context.backend.submit(this.request, reply => this.onOwnReply(reply))
  }

  private onOwnReply(reply: Reply): void {
    if (this.isOver) return
    this.isTrying = false
    const decision = this.context.rules.decide(reply)
    if (isTerminal(decision)) return this.finish(reply)
    try {
      this.goOn(reply, decision)
    } catch (error) {
      this.fail(error)
    }
  }

  /** To those whom the own replica's refusal names, unless it is about to know a leader. */
  private goOn(rejection: Reply, decision: RetryDecision): void {
    const { self, backend, groups, random } = this.context
    this.noteAttempt(self.gid, self.replica, rejection)
    this.note(rejection, decision)
    const nextLeader = decision.type === 'group' ? null : backend.nextLeader
    if (nextLeader) return void nextLeader.then(() => this.retry())
    const isOwn = !this.isDirect || (decision.type === 'group' && decision.isComing)
    const search = new GroupSearch(self.gid, groups, random)
    const visit = isOwn ? this.visitAfter(decision, search) : 'nowhere'
    if (visit === 'nowhere') this.finish(rejection)
    else if (visit === null) this.pause()
    else this.callNext({ search, visit, calls: 0 })
  }

  /** Doubling, with jitter. */
  private pause(): void {
    const ceiling = Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** Math.min(this.pauses, 10))
    setTimeout(() => this.retry(), ceiling / 2 + (this.context.random() * ceiling) / 2)
  }

  private retry(): void {
    if (this.isOver) return
    this.pauses += 1
    this.sentAt = this.context.nowMs()
    try {
      this.askOwn()
    } catch (error) {
      this.fail(error)
    }
  }

  /** Asks one replica after the other, following what they say. */
  private callNext(round: Round): void {
    const { peers, nowMs, ownChecks } = this.context
    const { gid, servers, left } = round.visit
    const replica = round.calls < ROUND_CALLS_MAX ? left.shift() : undefined
    if (replica === undefined) return this.pause()
    const url = servers?.[replica]
    const target = url === undefined ? { gid, replica } : { url }
    round.calls += 1
    this.sentAt = nowMs()
    this.isTrying = true
    this.tries += 1
    const timeoutMs = Math.max(1, Math.min(this.deadlineAt - this.sentAt, ATTEMPT_TIMEOUT_MS))
    const asked = peers.call(target, this.request, timeoutMs)
    let isEnded = false
    const end = (reply: Reply | Unreachable): void => {
      if (isEnded) return
      isEnded = true
      check?.stop()
      try {
        this.onCalled(round, replica, reply)
      } catch (error) {
        this.fail(error)
      }
    }
    const check = servers ? null : new OwnCheck(ownChecks, () => this.checkOwn(replica, end))
    asked.then(end, error => {
      check?.stop()
      if (!isEnded) this.fail(error)
    })
  }

  private onCalled(round: Round, replica: number, reply: Reply | Unreachable): void {
    const { context } = this
    const { visit, search } = round
    this.isTrying = false
    if (!this.isOver) this.noteAttempt(visit.gid, replica, reply)
    if (isUnreachable(reply)) {
      if (context.leaderHints.get(visit.gid) === replica) context.leaderHints.delete(visit.gid)
      if (!reply.isDefinite && context.rules.mayChange(this.request)) this.mayHaveRun = true
      this.countMiss(visit.gid, null)
      if (!this.isOver) this.callNext(round)
      return
    }
    const decision = context.rules.decide(reply)
    this.countMiss(visit.gid, decision)
    if (this.isOver) return
    if (decision.type !== 'leader') context.leaderHints.set(visit.gid, replica)
    if (isTerminal(decision)) return this.finish(reply)
    this.note(reply, decision)
    if (decision.type === 'leader') {
      return this.follow(visit, decision.leader) ? this.callNext(round) : this.pause()
    }
    const next = this.visitAfter(decision, search)
    if (next === 'nowhere') return this.finish(reply)
    if (next === null) return this.pause()
    round.visit = next
    this.callNext(round)
  }

  private countMiss(gid: number, decision: RetryDecision | null): void {
    const { misses } = this.context
    if (decision !== null && decision.type !== 'nowhere') misses.delete(gid)
    else misses.set(gid, (misses.get(gid) ?? 0) + 1)
  }

  /** The group that a refusal names or, if none of its replicas responds, the shard's source. */
  private orSource(
    named: Extract<RetryDecision, { type: 'group' }>,
    search: GroupSearch,
  ): typeof named {
    const { gid, servers, source } = named
    const isSilent = (this.context.misses.get(gid) ?? 0) >= servers.length
    if (!isSilent || source === undefined || search.hasVisited(source.gid)) return named
    const next = this.isSourceNext ? { ...named, ...source } : named
    this.isSourceNext = !this.isSourceNext
    return next
  }

  /** Puts the named leader first. False when it is this replica, which is asked after a pause. */
  private follow(visit: Visit, leader: number | null): boolean {
    if (leader === null) return true
    if (visit.servers !== null) {
      if (leader < visit.servers.length) moveFirst(visit.left, leader)
      return true
    }
    if (leader === this.context.self.replica) return false
    moveFirst(visit.left, leader)
    return true
  }

  /**
   * Ends the call to a silent replica if the own one knows better: the outcome, or another leader.
   */
  private checkOwn(called: number, end: (reply: Reply | Unreachable) => void): void {
    if (this.isOver) return end(LEFT)
    this.ownCopies += 1
    this.context.backend.submit(this.request, reply => {
      this.ownCopies -= 1
      const decision = this.context.rules.decide(reply)
      this.mayHaveRun ||= mayHaveEffect(decision)
      if (decision.type === 'final') end(reply)
      const isElsewhere = decision.type === 'leader' && decision.leader !== null
      if (isElsewhere && decision.leader !== called) end(LEFT)
    })
  }

  /** Keeps what a refusal says about the past: an effect that is possible stays possible. */
  private note(reply: Reply, decision: RetryDecision): void {
    this.rejection = reply
    if (decision.type === 'again' && !decision.isDefinite) this.mayHaveRun = true
  }

  private noteAttempt(gid: number, replica: number, reply: Reply | Unreachable): void {
    const outcome = isUnreachable(reply)
      ? reply.type
      : (this.context.rules.outcomeOf?.(reply) ?? reply.type)
    const afterMs = this.sentAt - this.startedAt
    const tookMs = this.context.nowMs() - this.sentAt
    this.attempts ??= []
    const at = Math.min(this.attempts.length, ATTEMPTS_NOTED - 1)
    this.attempts[at] = { gid, replica, afterMs, tookMs, outcome }
  }

  /** Whom to ask after a refusal: a group's servers, nobody for now (null), or nobody at all. */
  private visitAfter(decision: RetryDecision, search: GroupSearch): Visit | null | 'nowhere' {
    const { self, replicas } = this.context
    switch (decision.type) {
      case 'leader': {
        const left = replicas().filter(replica => replica !== self.replica)
        if (decision.leader !== null && decision.leader !== self.replica) {
          moveFirst(left, decision.leader)
        }
        return { gid: self.gid, servers: null, left }
      }
      case 'group': {
        this.newestConfig = Math.max(this.newestConfig, decision.config)
        const next = search.next(this.orSource(decision, search))
        if (next === null) return null
        const moved = this.context.movedSince(decision.config, next.gid)
        return this.visitGroup(next.gid, moved ?? next.servers)
      }
      case 'nowhere': {
        if (decision.config === this.newestConfig) return 'nowhere'
        this.newestConfig = Math.max(this.newestConfig, decision.config)
        return null
      }
      default:
        return null
    }
  }

  private visitGroup(gid: number, servers: readonly string[]): Visit {
    const { leaderHints, random } = this.context
    const start = Math.floor(random() * servers.length)
    const left: number[] = []
    for (let index = 0; index < servers.length; index++) {
      const replica = (start + index) % servers.length
      if (servers[replica] !== '') left.push(replica)
    }
    const hint = leaderHints.get(gid)
    if (hint !== undefined && hint < servers.length) moveFirst(left, hint)
    return { gid, servers, left }
  }

  private finish(reply: Reply | null): void {
    if (this.isOver) return
    this.isOver = true
    this.context.deadlines.remove(this)
    if (this.ownCopies > 0 && this.context.rules.mayChange(this.request)) this.mayHaveRun = true
    const isAnswer = reply !== null && this.context.rules.decide(reply).type === 'final'
    this.onOutcome(reply, isAnswer || !this.mayHaveRun, this.attempts ?? NO_ATTEMPTS, this.tries)
  }
}

function isUnreachable(reply: { readonly type: string }): reply is Unreachable {
  return reply.type === 'unreachable'
}

function moveFirst(list: number[], wanted: number): void {
  const at = list.indexOf(wanted)
  if (at >= 0) list.splice(at, 1)
  list.unshift(wanted)
}

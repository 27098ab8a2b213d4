// A request's way through the cluster: the local replica first, then the leader or the group that a
// refusal names, then a pause and again, with the same request number, until there is an answer or
// the deadline. A called replica runs the request or refuses; nothing is passed on a second time.
// Once an attempt may have had an effect, no later refusal can promise that there was none.

import { setTimeout as pause } from 'node:timers/promises'
import type { Backend, PeerCaller, Unreachable } from '../base/backend.ts'
import type { Address } from '../base/contract.ts'
import type { DeadlineList, Timed } from '../client/deadline-list.ts'
import {
  ATTEMPT_TIMEOUT_MS,
  BACKOFF_MS_MAX,
  BACKOFF_MS_MIN,
  OWN_CHECK_MS,
  VISITS_MAX,
} from './gate/bounds.ts'
import { isEnd, type Judgement, mayHaveEffect } from './judgement.ts'
import type { Attempt } from './request-trace.ts'
import { type Groups, Trail } from './trail.ts'

/** What differs between the kinds of node. */
export type GatewayRules<Request, Reply> = {
  judge(reply: Reply): Judgement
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
 * was none. `isDefinite` false: a write may have happened, or may happen yet. `attempts`: the first few
 * that were not the own replica's answer, in order. `tries`: how often any replica was asked.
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
  ask(request: Request, options: ExecuteOptions): Promise<Outcome<Reply>>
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
  }
  const execute: Gateway<Request, Reply>['execute'] = (request, terms, onOutcome) => {
    new Errand(context, request, terms, onOutcome).start()
  }
  const ask: Gateway<Request, Reply>['ask'] = (request, terms) =>
    new Promise(resolve => {
      execute(request, terms, (reply, isDefinite, attempts, tries) => {
        resolve({ reply, isDefinite, attempts, tries })
      })
    })
  return { execute, ask }
}

type Context<Request, Reply> = Required<GatewayOptions<Request, Reply>> & {
  readonly rules: GatewayRules<Request, Reply>
  /** gid of another group → position of the server that answered last. */
  readonly leaderHints: Map<number, number>
  /** gid → calls in a row that it did not answer, or answered without a configuration. */
  readonly misses: Map<number, number>
}

/** Servers of one group, and which of them to ask next. */
type Visit = {
  readonly gid: number
  /** Base URLs; null for the own group, whose replicas are known by number. */
  readonly servers: readonly string[] | null
  /** Replica numbers, those not asked yet in order. */
  readonly left: number[]
}

/** Nearly all requests share it: their own replica answers. */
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
  /** Unanswered copies of the request that `orOwn` gave to the own replica, which may have become leader. */
  private ownCopies = 0
  private newestConfig = -1
  /** A silent group and the source of its shard take turns: either may be the one that comes back. */
  private isSourceNext = true
  private refusal: Reply | null = null
  private attempts: readonly Attempt[] = NO_ATTEMPTS
  private tries = 1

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
    this.deadlineAt = this.startedAt + options.deadlineMs
    this.onOutcome = onOutcome
  }

  /** Nearly always the own replica answers, and that is all. */
  start(): void {
    const { backend, deadlines, rules } = this.context
    deadlines.add(this)
    backend.submit(this.request, reply => {
      if (this.isOver) return
      this.isTrying = false
      if (isEnd(rules.judge(reply))) this.finish(reply)
      else this.goOn(reply).catch(error => this.fail(error))
    })
  }

  onDeadline(): void {
    if (this.isTrying && this.context.rules.mayChange(this.request)) this.mayHaveRun = true
    this.finish(this.isTrying ? null : this.refusal)
  }

  private fail(error: unknown): void {
    this.context.onFault(error)
    if (this.context.rules.mayChange(this.request)) this.mayHaveRun = true
    this.finish(null)
  }

  /** Others, and the own replica again; that alone where it is about to know a leader. */
  private async goOn(refusal: Reply): Promise<void> {
    const { self, nowMs, backend, rules } = this.context
    let reply = refusal
    let askedAt = this.startedAt
    for (let pauses = 0; ; pauses++) {
      const judgement = rules.judge(reply)
      if (isEnd(judgement)) return this.finish(reply)
      this.noteAttempt(self, reply, askedAt)
      this.note(reply, judgement)
      const nextLeader = judgement.type === 'group' ? null : backend.nextLeader
      await (nextLeader ?? this.askOthers(reply, judgement, pauses))
      if (this.isOver) return
      askedAt = nowMs()
      this.isTrying = true
      this.tries += 1
      reply = await new Promise<Reply>(resolve => backend.submit(this.request, resolve))
      if (this.isOver) return
      this.isTrying = false
    }
  }

  /** Whom a refusal of the own replica names, and then a pause. */
  private async askOthers(refusal: Reply, judgement: Judgement, pauses: number): Promise<void> {
    const { self, groups, random } = this.context
    const isOwn = !this.isDirect || (judgement.type === 'group' && judgement.isComing)
    const trail = new Trail(self.gid, groups, random)
    const visit = isOwn ? this.visitAfter(judgement, trail) : 'nowhere'
    if (visit === 'nowhere') return this.finish(refusal)
    if (visit !== null) await this.visit(visit, trail)
    if (!this.isOver) await pause(this.pauseMs(pauses))
  }

  /** Doubling, with jitter. */
  private pauseMs(pauses: number): number {
    const ceiling = Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** Math.min(pauses, 10))
    return ceiling / 2 + (this.context.random() * ceiling) / 2
  }

  /** Asks one replica after the other, following what they say. */
  private async visit(first: Visit, trail: Trail): Promise<void> {
    let visit = first
    for (let count = 0; count < VISITS_MAX; count++) {
      const replica = visit.left.shift()
      if (replica === undefined) return
      const reply = await this.call(visit, replica)
      this.countMiss(visit.gid, reply)
      if (this.isOver) return
      if (reply === null) continue
      const judgement = this.context.rules.judge(reply)
      if (judgement.type !== 'leader') this.context.leaderHints.set(visit.gid, replica)
      if (isEnd(judgement)) return this.finish(reply)
      this.note(reply, judgement)
      if (judgement.type === 'leader') {
        if (!this.follow(visit, judgement.leader)) return
        continue
      }
      const next = this.visitAfter(judgement, trail)
      if (next === 'nowhere') return this.finish(reply)
      if (next === null) return
      visit = next
    }
  }

  private countMiss(gid: number, reply: Reply | null): void {
    const { misses, rules } = this.context
    if (reply !== null && rules.judge(reply).type !== 'nowhere') misses.delete(gid)
    else misses.set(gid, (misses.get(gid) ?? 0) + 1)
  }

  /** The group that a refusal names or, if none of its replicas responds, the shard's source. */
  private orSource(named: Extract<Judgement, { type: 'group' }>, trail: Trail): typeof named {
    const { gid, servers, source } = named
    const isSilent = (this.context.misses.get(gid) ?? 0) >= servers.length
    if (!isSilent || source === undefined || trail.hasAsked(source.gid)) return named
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

  /** Null when no reply came; whether that is definite has been noted. */
  private async call(visit: Visit, replica: number): Promise<Reply | null> {
    const { context } = this
    const url = visit.servers?.[replica]
    const target = url === undefined ? { gid: visit.gid, replica } : { url }
    const askedAt = context.nowMs()
    const leftMs = this.deadlineAt - askedAt
    this.isTrying = true
    this.tries += 1
    const timeoutMs = Math.max(1, Math.min(leftMs, ATTEMPT_TIMEOUT_MS))
    const asked = context.peers.call(target, this.request, timeoutMs)
    const reply = await (visit.servers === null ? this.orOwn(asked, replica) : asked)
    this.isTrying = false
    this.noteAttempt({ gid: visit.gid, replica }, reply, askedAt)
    if (!isUnreachable(reply)) return reply
    if (context.leaderHints.get(visit.gid) === replica) context.leaderHints.delete(visit.gid)
    if (!reply.isDefinite && context.rules.mayChange(this.request)) this.mayHaveRun = true
    return null
  }

  /**
   * What the called replica of the own group says, unless the own replica knows better by then: the
   * outcome itself, or another leader. Silence may mean a leader that has lost its followers.
   */
  private orOwn(
    asked: Promise<Reply | Unreachable>,
    replica: number,
  ): Promise<Reply | Unreachable> {
    return new Promise((resolve, reject) => {
      const timer = setInterval(() => {
        if (this.isOver) return finish(LEFT)
        this.ownCopies += 1
        this.context.backend.submit(this.request, reply => {
          this.ownCopies -= 1
          const judgement = this.context.rules.judge(reply)
          this.mayHaveRun ||= mayHaveEffect(judgement)
          if (judgement.type === 'final') finish(reply)
          const isElsewhere = judgement.type === 'leader' && judgement.leader !== null
          if (isElsewhere && judgement.leader !== replica) finish(LEFT)
        })
      }, OWN_CHECK_MS)
      const finish = (reply: Reply | Unreachable) => {
        clearInterval(timer)
        resolve(reply)
      }
      asked.then(finish, error => {
        clearInterval(timer)
        reject(error)
      })
    })
  }

  /** Keeps what a refusal says about the past: an effect that is possible stays possible. */
  private note(reply: Reply, judgement: Judgement): void {
    this.refusal = reply
    if (judgement.type === 'again' && !judgement.isDefinite) this.mayHaveRun = true
  }

  private noteAttempt(whom: Address, reply: Reply | Unreachable, askedAt: number): void {
    const outcome = isUnreachable(reply)
      ? reply.type
      : (this.context.rules.outcomeOf?.(reply) ?? reply.type)
    const afterMs = askedAt - this.startedAt
    const tookMs = this.context.nowMs() - askedAt
    this.attempts = [
      ...this.attempts.slice(0, ATTEMPTS_NOTED - 1),
      { ...whom, afterMs, tookMs, outcome },
    ]
  }

  /** Whom to ask after a refusal: a group's servers, nobody for now (null), or nobody at all. */
  private visitAfter(judgement: Judgement, trail: Trail): Visit | null | 'nowhere' {
    const { self, replicas } = this.context
    switch (judgement.type) {
      case 'leader': {
        const left = replicas().filter(replica => replica !== self.replica)
        if (judgement.leader !== null && judgement.leader !== self.replica) {
          moveFirst(left, judgement.leader)
        }
        return { gid: self.gid, servers: null, left }
      }
      case 'group': {
        this.newestConfig = Math.max(this.newestConfig, judgement.config)
        const next = trail.next(this.orSource(judgement, trail))
        if (next === null) return null
        const moved = this.context.movedSince(judgement.config, next.gid)
        return this.visitGroup(next.gid, moved ?? next.servers)
      }
      case 'nowhere': {
        if (judgement.config === this.newestConfig) return 'nowhere'
        this.newestConfig = Math.max(this.newestConfig, judgement.config)
        return null
      }
      default:
        return null
    }
  }

  private visitGroup(gid: number, servers: readonly string[]): Visit {
    const { leaderHints, random } = this.context
    const start = Math.floor(random() * servers.length)
    const all = servers.map((_, index) => (start + index) % servers.length)
    const left = all.filter(replica => servers[replica] !== '')
    const hint = leaderHints.get(gid)
    if (hint !== undefined && hint < servers.length) moveFirst(left, hint)
    return { gid, servers, left }
  }

  private finish(reply: Reply | null): void {
    if (this.isOver) return
    this.isOver = true
    this.context.deadlines.remove(this)
    if (this.ownCopies > 0 && this.context.rules.mayChange(this.request)) this.mayHaveRun = true
    const isAnswer = reply !== null && this.context.rules.judge(reply).type === 'final'
    this.onOutcome(reply, isAnswer || !this.mayHaveRun, this.attempts, this.tries)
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

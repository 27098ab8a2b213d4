// Admission by time: decides when a client's request enters the core, and refuses it if it could
// not finish before its deadline. A refused attempt never reached the core, so it had no effect.
//
//   submit ── nobody waits, and the window has room ─────────────▶ core (window.ts)
//     ├─────▶ fair-queue.ts ── its turn, and room ───────────────▶
//     │            └── too little time left ──▶ refused
//     └── the predicted wait is too long ─────▶ refused
//
// Reads and writes have separate windows and queues, so that a slow disk delays no read. There is
// no timer or I/O here: the driver drives admission in real time, and the simulation in virtual time.

import { assert, isStrict } from '../../base/assert.ts'
import type { Requester } from '../../base/backend.ts'
import type { Backlog, Event } from '../../base/contract.ts'
import { RETRY_AFTER_MS_MAX, RETRY_AFTER_MS_MIN } from '../../base/limits.ts'
import { type Demand, FairQueue } from './fair-queue.ts'
import { Refusals } from './refusals.ts'
import { TransactionShares } from './transaction-shares.ts'
import { Window } from './window.ts'

/** How admission interprets the requests of one kind of node. */
export type AdmissionPolicy<Request, Reply> = {
  /** Null for a request that bypasses admission. */
  kindOf(request: Request): 'read' | 'write' | 'transaction' | null
  /** A positive whole number: about 1 for the request, 1 for each key, and 1 for each KiB. */
  costOf(request: Request): number
  /** The keys by which a request counts as hot. */
  keysOf(request: Request): readonly string[]
  /** Whether the request may keep a lock alive. Such requests queue apart from others. */
  isRenewal?(request: Request): boolean
  /** Whether the request waits in no queue. Its senders must bound how many there are. */
  goesFirst?(request: Request): boolean
  /** The reply to a request that cannot be served in time. */
  refusal(retryAfterMs: number): Reply
  /** The reply at a limit of size, which may clear at any moment. */
  readonly full: Reply
}

export type AdmissionOptions<Request, Reply> = {
  readonly policy: AdmissionPolicy<Request, Reply>
  /** Passes a request to the core's next step. */
  start(request: Request, done: (reply: Reply) => void, tokenName: string): void
  nowMicros(): number
}

export type AdmissionStats = {
  /** The requests that wait now. */
  readonly queued: number
  /** The total wait of the requests that were admitted, µs. */
  readonly waitedMicros: number
  readonly refused: Readonly<Record<'predicted' | 'expired' | 'full', number>>
}

type Waiting<Request, Reply> = Demand & {
  readonly request: Request
  readonly done: (reply: Reply) => void
}

type Stage<Request, Reply> = {
  readonly window: Window
  readonly queue: FairQueue<Waiting<Request, Reply>>
}

/** How often the queues are searched for requests that have run out of time. */
const SWEEP_MICROS = 10_000
/** A flow that has overflowed is filled to this share of its wait, as its speed varies. */
const FILL_SHARE = 0.8

export class Admission<Request, Reply> {
  private readonly options: AdmissionOptions<Request, Reply>
  private readonly reads: Stage<Request, Reply> = { window: new Window(), queue: new FairQueue() }
  private readonly writes: Stage<Request, Reply> = { window: new Window(), queue: new FairQueue() }
  private readonly transactions = new TransactionShares()
  private readonly refusals = new Refusals<Waiting<Request, Reply>, Reply>()
  private readonly refused = { predicted: 0, expired: 0, full: 0 }
  /** False only if nothing is queued, which spares each step a look at the queues. */
  private mayHaveQueued = false
  private waitedMicros = 0
  private sweepAt = 0
  private stepStartedAt = 0
  /** The time that the latest step spent on refusals, and on all else. */
  private refusingMicros = 0
  private lastStepMicros = 0
  /** The total duration of the steps with admitted requests in the core. */
  private busyMicros = 0

  constructor(options: AdmissionOptions<Request, Reply>) {
    this.options = options
  }

  /** The requests that have neither started nor got their refusal. */
  get queued(): number {
    return this.reads.queue.length + this.writes.queue.length + this.refusals.length
  }

  /** Whether `afterStep` has anything to do. */
  get isBusy(): boolean {
    return this.reads.window.load + this.writes.window.load > 0
  }

  /** When the next step is needed, µs: 0 for at once, Infinity for never. */
  get wakeAt(): number {
    if (isStrict) assert(this.mayHaveQueued || this.queued === 0, 'no request is queued unnoticed')
    if (!this.mayHaveQueued || this.queued === 0) return Number.POSITIVE_INFINITY
    const hasWork = this.refusals.length > 0 || canStart(this.reads) || canStart(this.writes)
    return hasWork ? 0 : this.sweepAt
  }

  stats(): AdmissionStats {
    return { queued: this.queued, waitedMicros: this.waitedMicros, refused: { ...this.refused } }
  }

  /** Starts or queues a request. A step must follow; `done` is not called before. */
  submit(request: Request, done: (reply: Reply) => void, requester: Requester): void {
    const { policy, start, nowMicros } = this.options
    const kind = policy.kindOf(request)
    if (kind === null || policy.goesFirst?.(request))
      return start(request, done, requester.tokenName)
    const stage = kind === 'read' ? this.reads : this.writes
    const cost = policy.costOf(request)
    const isFree = stage.queue.length === 0 && stage.window.hasRoom
    if (isFree && kind !== 'transaction') {
      stage.window.add(cost)
      return start(request, done, requester.tokenName)
    }
    this.mayHaveQueued = true
    const { tokenName, timeoutMs } = requester
    const keys = policy.keysOf(request)
    const timeout = timeoutMs * 1000
    const isRenewal = policy.isRenewal?.(request) ?? false
    const arrivedAt = nowMicros()
    const item = { request, done, tokenName, keys, isRenewal, cost, timeout, arrivedAt }
    if (isFree) this.start(stage, item)
    else this.enqueue(stage, item)
  }

  /**
   * Sends refusals for a share of `workMicros`, and starts the requests that the step at `now` has
   * room for.
   */
  beforeStep(now: number, workMicros = this.lastStepMicros): void {
    this.refusingMicros = 0
    this.mayHaveQueued &&= this.queued > 0
    if (this.mayHaveQueued) {
      this.refuseOverdue(now)
      this.refusals.sendSome(workMicros, this.options.nowMicros)
      this.refusingMicros = this.options.nowMicros() - now
      this.startQueued(this.reads, now)
      this.startQueued(this.writes, now)
    }
    this.stepStartedAt = now
    this.reads.window.beforeStep(now, this.busyMicros)
    this.writes.window.beforeStep(now, this.busyMicros)
  }

  afterStep(now: number, { readsSince, writesSince }: Backlog): void {
    this.lastStepMicros = now - this.stepStartedAt - this.refusingMicros
    this.busyMicros += now - this.stepStartedAt
    this.reads.window.afterStep(now, this.busyMicros, readsSince)
    this.writes.window.afterStep(now, this.busyMicros, writesSince)
  }

  /** Replaces `afterStep` where requests run on another node: so many have ended since the last step. */
  afterReplies(now: number, ended: { readonly reads: number; readonly writes: number }): void {
    this.reads.window.afterReplies(now, ended.reads)
    this.writes.window.afterReplies(now, ended.writes)
  }

  /** Whether the request is refused, and a coming step will say so. */
  isRefused(request: Request): boolean {
    if (this.queued === 0) return false
    this.refuseOverdue(this.options.nowMicros())
    return this.refusals.has(request)
  }

  /** Refuses the requests that have run out of time. */
  private refuseOverdue(now: number): void {
    if (now < this.sweepAt) return
    this.sweepAt = now + SWEEP_MICROS
    for (const { queue, window } of [this.reads, this.writes]) {
      const isLate = (item: Demand, backlog: number): boolean =>
        backlog > shortWait(item) || isOverdue(item, window, now)
      for (const item of queue.expire(now, isLate)) {
        this.refused.expired += 1
        this.refusals.add(item, this.refusal(now - item.arrivedAt), 'dropped')
      }
    }
    this.refusals.promote(item => isOverdue(item, this.writes.window, now))
  }

  /** A deposed leader would take seconds to reject its backlog window by window. */
  onEvents(events: readonly Event[], notLeader: (leader: number | null) => Reply): void {
    if (!this.mayHaveQueued || !events.some(({ type }) => type === 'steppedDown')) return
    const last = events.findLast(({ type }) => type === 'steppedDown' || type === 'leaderChanged')
    this.rejectAll(notLeader(last?.type === 'leaderChanged' ? last.leader : null))
  }

  /** Gives this reply to all requests that wait. */
  rejectAll(reply: Reply): void {
    const now = this.options.nowMicros()
    for (const { queue } of [this.reads, this.writes])
      for (const item of queue.expire(now, () => true)) item.done(reply)
    this.refusals.sendAll()
  }

  private enqueue({ queue }: Stage<Request, Reply>, item: Waiting<Request, Reply>): void {
    const wait = queue.predictWait(item)
    if (wait > FILL_SHARE * shortWait(item)) {
      this.refused.predicted += 1
      this.refusals.add(item, this.refusal(wait))
    } else if (queue.isFullFor(item.tokenName)) this.refuseAsFull(item)
    else queue.push(item)
  }

  private startQueued(stage: Stage<Request, Reply>, now: number): void {
    const { queue, window } = stage
    for (let left = window.stepSize; left > 0 && window.hasRoom;) {
      const item = queue.shift(now)
      if (item === undefined) return
      left -= item.cost
      this.waitedMicros += Math.max(0, now - item.arrivedAt)
      this.start(stage, item)
    }
  }

  private start({ window }: Stage<Request, Reply>, item: Waiting<Request, Reply>): void {
    const { policy, start } = this.options
    const { request, done, tokenName, keys, cost } = item
    const isTransaction = policy.kindOf(request) === 'transaction'
    if (isTransaction && !this.transactions.hasRoom(tokenName, keys)) return this.refuseAsFull(item)
    window.add(cost)
    if (!isTransaction) return start(request, done, tokenName)
    this.transactions.count(tokenName, keys, 1)
    const onReply = (reply: Reply): void => {
      this.transactions.count(tokenName, keys, -1)
      done(reply)
    }
    start(request, onReply, tokenName)
  }

  private refuseAsFull(item: Waiting<Request, Reply>): void {
    this.refused.full += 1
    this.refusals.add(item, this.options.policy.full)
  }

  /** Suggests a retry when half of the backlog is gone, so that the core does not fall idle. */
  private refusal(waitMicros: number): Reply {
    const ms = Math.ceil(waitMicros / 2 / 1000)
    return this.options.policy.refusal(
      Math.max(RETRY_AFTER_MS_MIN, Math.min(RETRY_AFTER_MS_MAX, ms)),
    )
  }
}

function canStart<Request, Reply>({ queue, window }: Stage<Request, Reply>): boolean {
  return queue.length > 0 && window.hasRoom
}

/**
 * How long a request may wait, µs. The rest of its timeout is reserved for the core and the
 * response: a request that starts too late takes capacity and still ends as `unknown`.
 */
function allowedWait(item: Demand, { expectedMicros }: Window): number {
  const reserve = item.timeout / 10 + 1.5 * expectedMicros + SWEEP_MICROS
  return Math.max(shortWait(item), item.timeout - reserve)
}

/**
 * The backlog that a flow keeps once it has overflowed, µs. A longer one would serve no more
 * requests. It would only delay each by most of its timeout, and outlast the overload.
 */
function shortWait({ timeout }: Demand): number {
  return timeout / 4
}

function isOverdue(item: Demand, window: Window, now: number): boolean {
  return now - item.arrivedAt > allowedWait(item, window)
}

// Rebuilds the shardmasters' history from the groups. Configurations may have been lost if the
// shardmasters were forcibly recovered from one replica, or if a group knows a configuration that
// they lack (../witnesses.ts). A change could then reuse a number, so the leader rejects all
// changes until it has completed these steps:
//
// 1. Survey: the groups report their configurations and shards (survey.ts).
// 2. Reserve: each reporting group logs a number well above all known ones. That keeps a later
//    rebuild from using the number again, even if no group adopts this one.
// 3. Continue: one command appends a configuration with that number, which assigns each shard to
//    its holder (placement.ts), and another that restarts unfinished moves (plan.ts).

import type { Message, Sender } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import { wasRecovered } from '../../paxos/forced-recovery.ts'
import { encodeCommand } from '../command.ts'
import { type Config, placesOf } from '../config/config.ts'
import type { ConfigHistory } from '../config/history.ts'
import type { ShardmasterReply, ShardmasterRequest } from '../operation.ts'
import { readIncarnation } from '../recovery/incarnations.ts'
import { Witnesses } from '../recovery/witnesses.ts'
import type { GroupReport, RebuildPlan } from './messages.ts'
import { hasData, hasReported, locateShards } from './placement.ts'
import { formationsOf, nextNumber, previewOf, rebuiltConfigs } from './plan.ts'
import { SURVEY_MICROS, Survey } from './survey.ts'

type Context = MachineContext<ShardmasterReply>
type Request = Extract<ShardmasterRequest, { type: 'rebuild' }>

const NEVER = Number.POSITIVE_INFINITY
const TICK_MICROS = 200_000
/** A request that has not been proposed by then is dropped, and its client retries. */
const REQUEST_MICROS = 8_000_000
const WAITERS_MAX = 100
/**
 * After a forced recovery the operator has this long to request the rebuild. Then the leader starts
 * the rebuild by itself, with the request UNATTENDED.
 */
const UNATTENDED_MICROS = 4_000_000
const UNATTENDED: Request = {
  type: 'rebuild',
  without: [],
  servers: [],
  actor: 'shardmasters',
  reason: 'forced recovery',
}
const RETRY = { type: 'notLeader', leader: null } as const

export class Rebuild {
  readonly survey = new Survey()
  private readonly witnesses: Witnesses
  /** Why this leader rejects changes; null if it does not, and on followers. */
  problem: string | null = null
  wakeAt = NEVER
  private readonly history: ConfigHistory
  private readonly peers: readonly string[]
  private pending: { readonly request: Request; readonly until: number } | null = null
  /** The ids of the requests that wait for the rebuild's outcome. */
  private waiters: number[] = []
  private isProposed = false
  /** When leadership last changed, µs. */
  private leadsSince = 0
  /** The last seen `history.first`, which changes when a rebuild is applied. */
  private first = 0

  /** `peers` are the base URLs of the shardmasters, from this node's flags. */
  constructor(history: ConfigHistory, peers: readonly string[]) {
    this.peers = peers
    this.history = history
    this.witnesses = new Witnesses(history)
  }

  /** Whether the log comes from a forced recovery, and has not been rebuilt since. */
  private isStale({ life, store }: Context): boolean {
    return life !== null && wasRecovered(life) && readIncarnation(store, 0).id !== life
  }

  private need(context: Context): RebuildPlan['need'] {
    if (this.isStale(context)) return 'recovered'
    return this.witnesses.first(context.store) === null ? null : 'behind'
  }

  /** The rejection for a change; null if changes are allowed. */
  refusal(context: Context): ShardmasterReply | null {
    if (this.need(context) === null) return null
    this.review(context)
    return this.problem === null ? RETRY : this.conflict(this.problem)
  }

  /** Updates `problem`, and emits an event when a problem first appears. */
  private review(context: Context): void {
    const { isLeader, now, store, event } = context
    const before = this.problem
    const witness = isLeader ? this.witnesses.confirmed(store, now.micros) : null
    if (isLeader && this.isStale(context)) {
      const isOverdue = now.micros - this.leadsSince >= UNATTENDED_MICROS + SURVEY_MICROS
      this.problem = isOverdue ? UNFINISHED : null
    } else this.problem = witness === null ? null : missing(witness)
    if (before !== null || this.problem === null) return
    const latest = this.history.latestNum
    event({ type: 'historyMissing', gid: witness?.gid ?? 0, config: witness?.config ?? 0, latest })
  }

  /**
   * Checks a group's configuration poll for signs of lost history. Returns false if the history
   * cannot be trusted, so that the group must get no response, not even a rejection.
   */
  onPoll(gid: number, poll: Extract<Message, { type: 'configPoll' }>, context: Context): boolean {
    this.witnesses.observe({ gid }, poll, context)
    this.review(context)
    return !this.isStale(context) && !this.witnesses.differs(poll, context.store)
  }

  onReport(from: Sender, report: GroupReport, context: Context): void {
    const newest = report.configs.at(-1)
    // A report can reveal lost configurations too. A group without a leader reports but never
    // polls.
    if (newest !== undefined)
      this.witnesses.observe(from, { after: newest.num, at: newest.at }, context)
    this.review(context)
    this.survey.onReport(from, report, context)
  }

  onPlan(id: number, context: Context): void {
    const { latest } = this.history
    const isLed = context.leader !== null && context.leaderSilentMicros < SURVEY_MICROS
    if (latest === null) return context.reply(id, RETRY)
    if (isLed && !context.isLeader) return context.reply(id, { ...RETRY, leader: context.leader })
    this.survey.open(null, context)
    const { placement, reports, next, isComplete } = this.assess(latest, context)
    const status = { need: this.need(context), isComplete, own: latest.num, next }
    context.reply(id, {
      type: 'rebuildPlan',
      plan: { ...status, ...previewOf(placement, reports) },
    })
  }

  onRequest(id: number, request: Request, context: Context): void {
    if (this.waiters.length >= WAITERS_MAX) return context.reply(id, { type: 'overloaded' })
    this.waiters.push(id)
    this.pending = { request, until: context.now.micros + REQUEST_MICROS }
    this.advance(context)
  }

  onLeadership(context: Context): void {
    this.respond(this.isProposed ? { type: 'unknown' } : RETRY, context)
    this.isProposed = false
    this.leadsSince = context.now.micros
    this.advance(context)
  }

  onApplied(context: Context): void {
    const { first, latest } = this.history
    if (first === this.first || latest === null) return
    this.first = first
    this.survey.close()
    this.review(context)
    if (!this.isProposed || this.need(context) !== null) return
    this.isProposed = false
    this.respond({ type: 'config', config: latest, isNew: true }, context)
  }

  tick(context: Context): void {
    if (context.now.micros >= this.wakeAt) this.advance(context)
  }

  private advance(context: Context): void {
    const { isLeader, now } = context
    const { latest } = this.history
    this.review(context)
    const isActive = isLeader && (this.pending !== null || this.isStale(context))
    this.wakeAt = isActive ? now.micros + TICK_MICROS : NEVER
    if (!isActive || latest === null) return
    if (this.pending !== null && now.micros >= this.pending.until) {
      this.respond(this.isProposed ? { type: 'unknown' } : RETRY, context)
      this.isProposed = false
    }
    if (this.isProposed) return
    this.survey.open(null, context)
    const isUnattended = this.isStale(context) && now.micros - this.leadsSince >= UNATTENDED_MICROS
    const request = this.pending?.request ?? (isUnattended ? UNATTENDED : null)
    const reply = request === null ? null : this.attempt(request, latest, context)
    if (reply !== null) this.respond(reply, context)
  }

  private assess(latest: Config, { now, life }: Context) {
    const reports = this.survey.reports(now.micros)
    const placement = locateShards(latest, reports)
    const isWhole = placement.absent.length + placement.unlocated.length === 0
    const isComplete =
      (isWhole && [...reports.values()].some(hasReported)) || this.survey.hasWaited(now.micros)
    const next = nextNumber(placement.newest, reports, life ?? '')
    return { reports, placement, next, isComplete }
  }

  /** Advances the rebuild by one step. Returns the reply, or null while it is in progress. */
  private attempt(request: Request, latest: Config, context: Context): ShardmasterReply | null {
    const { reports, placement, next: num, isComplete } = this.assess(latest, context)
    if (!isComplete) return null
    const need = this.need(context)
    if (need === null) return { type: 'config', config: latest, isNew: false }
    const absent = placement.absent.filter(gid => !request.without.includes(gid))
    if (absent.length > 0) return this.conflict(unreported(absent))
    const all = [...reports.values()]
    const witnessed = this.witnesses.first(context.store)?.config ?? 0
    const isBlind = !all.some(hasData) && (need === 'behind' || request === UNATTENDED)
    if (isBlind || witnessed >= num) return this.conflict(NO_REPORTS)
    const by = context.life ?? ''
    this.survey.open({ num, by }, context)
    const voters = all.filter(hasReported)
    if (!voters.every(({ reservation }) => reservation?.num === num && reservation.by === by)) {
      return null
    }
    const isListed = need === 'recovered' || placesOf(placement.newest, 0) !== null
    // List the shardmasters' addresses: a forcibly recovered replica promotes only the replicas
    // that a configuration lists.
    const servers =
      request.servers.length > 0 ? request.servers : (placesOf(latest, 0) ?? this.peers)
    const shardmasters = isListed && servers.length > 0 ? servers : placesOf(latest, 0)
    const options = { ...request, num, shardmasters, at: context.now.wallMs }
    const configs = rebuiltConfigs(placement, options)
    const formations = formationsOf(placement, reports).set(0, by)
    const command = encodeCommand({ type: 'rebuild', configs, formations })
    this.isProposed = context.propose(command, null) === 'taken'
    return null
  }

  private respond(reply: ShardmasterReply, context: Context): void {
    for (const id of this.waiters) context.reply(id, reply)
    this.waiters = []
    this.pending = null
  }

  private conflict(detail: string): ShardmasterReply {
    return { type: 'refused', kind: 'conflict', detail, latest: this.history.latestNum }
  }
}

const UNFINISHED = 'the forced recovery of the shardmasters is unfinished: run `shardctl recover 0`'
const NO_REPORTS =
  'no group with the newest data has reported: start the groups, and check that they reach these shardmasters'

function missing({ gid, config }: { readonly gid: number; readonly config: number }): string {
  return (
    `group ${gid} is at configuration ${config}, which is unknown here: the shardmasters' ` +
    'data is missing, restore their data directories or run `shardctl recover 0`'
  )
}

function unreported(gids: readonly number[]): string {
  return `no report from group ${gids.slice(0, 30).join(', ')}: start it, or preview and confirm the recovery without it`
}

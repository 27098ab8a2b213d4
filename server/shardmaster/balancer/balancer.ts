// The part of the controller that evens out the groups' sizes and loads, and defragments stores. It
// takes one step at a time, and only while every group reports that it is healthy and settled. Its
// reports come from the groups, so it needs no agents. While it is off it only plans, for findings.
//
// A balancer lasts for one leadership. Its successor sees a running move in the groups' polls, and
// waits for longer than an order to defragment stays valid.

import { assert } from '../../base/assert.ts'
import type { Address, Message, Now } from '../../base/contract.ts'
import { HOUR, SECOND } from '../../base/duration.ts'
import { GROUP_SILENT_MS } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import { gidsOf } from '../changes/change.ts'
import type { Guards } from '../changes/gate.ts'
import type { ShardSize } from '../changes/sizes.ts'
import { type Config, placesOf } from '../config/config.ts'
import type { Replicated } from '../fleet/apply.ts'
import { nameAmong } from '../fleet/ports.ts'
import { CONTROLLER, type ReasonedStep } from '../fleet/step.ts'
import { planDefrag, sparseStores } from './defrag-planner.ts'
import { type ReceivedDisks, Room } from './disks.ts'
import { areAllReady, DEFRAG_ORDER_MS, DISK_REPORT_STALE_MS } from './messages.ts'
import { type Assessment, MovePlanner, type Proposal } from './move-planner.ts'
import { RecentMoves } from './recent-moves.ts'
import type { BalancerStatus, BalancerView, Curable } from './settings.ts'
import { EVIDENCE_HOURS, UsageHistory } from './usage-history.ts'

type Context = Pick<MachineContext<never>, 'now' | 'store' | 'send'>
type Poll = Pick<Extract<Message, { type: 'configPoll' }>, 'after' | 'sizes'>
type Disks = ReadonlyMap<number, ReceivedDisks>

/** Bounds the time of a round, and the memory of the usage history. */
export const BALANCED_SHARDS_MAX = 4_096
export const TOO_MANY_SHARDS = `the balancer handles at most ${BALANCED_SHARDS_MAX} shards: use shardctl balance and shardctl defrag`

const ROUND_MICROS = 3 * SECOND
/** How long a reason for a step must have lasted. It covers an order's validity and its report. */
const STEADY_MICROS = (DEFRAG_ORDER_MS + DISK_REPORT_STALE_MS) * 1000 + 5 * SECOND
const EVIDENCE_MICROS = EVIDENCE_HOURS * HOUR
const NOTHING: Curable = { bytesSkew: 0, loadSkew: 0, reclaimableBytes: 0 }
const LISTENING = waiting("the groups' reports have yet to arrive")

export class Balancer {
  private readonly state: Replicated
  private readonly guards: Guards
  private readonly usage = new UsageHistory()
  private readonly usageSince: number
  private readonly recent = new RecentMoves()
  /** Gid → its last poll. All times are µs of the monotonic clock. */
  private readonly polls = new Map<number, Poll & { readonly at: number }>()
  /** A reason for a step → since when each round has found it. */
  private wantedSince = new Map<string, number>()
  /** Since when the shards are known to be where configuration `num` wants them. */
  private settled = { num: -1, at: 0 }
  /** The last order to defragment, with the replica's count of defragmentations before it. */
  private order: (Address & { readonly at: number; readonly defrags: number }) | null = null
  private unhinderedAt = 0
  /** The last search for load that was in vain, with its configuration and its loads. */
  private futile:
    | (Assessment & { readonly num: number; readonly loads: readonly number[] })
    | null = null
  /** Since when each search for load has found a move that would help. */
  private loadCurableSince: number | null = null
  private status = LISTENING
  private curable = NOTHING
  private ranAt = Number.NEGATIVE_INFINITY

  constructor(state: Replicated, guards: Guards) {
    this.state = state
    this.guards = guards
    this.usageSince = state.history.latestNum
  }

  onPoll(gid: number, { after, sizes }: Poll, { micros }: Now): void {
    this.polls.set(gid, { after, sizes, at: micros })
  }

  /** Makes a round due, so that the status follows an operator's action. */
  runSoon(): void {
    this.ranAt = Number.NEGATIVE_INFINITY
  }

  isDue({ micros }: Now): boolean {
    return micros >= this.dueAt
  }

  get dueAt(): number {
    return this.ranAt + ROUND_MICROS
  }

  /** Runs a round. `precedent` names other work that goes first, if there is any. */
  next(config: Config, precedent: string | null, context: Context): ReasonedStep | null {
    this.ranAt = context.now.micros
    this.curable = NOTHING
    const proposal = this.decide(config, precedent, context)
    const isStep = 'step' in proposal
    this.status = isStep ? running(proposal.reason) : proposal
    assert(!isStep || precedent === null, 'the balancer yields to all other work')
    return isStep ? proposal : null
  }

  /** Sends the order of a step that the log has decided. A lost order counts as a failed run. */
  orderDefrag({ gid, replica }: Address, { now, send }: Context): void {
    const group = this.guards.disks.recent(now.micros).get(gid)
    const disk = group?.replicas.find(one => one.replica === replica)?.disk
    if (group === undefined || !disk) return
    this.order = { gid, replica, at: now.micros, defrags: disk.defrags }
    send([group.from], { type: 'defragment', replica, reportedAt: group.sentAt })
  }

  view({ micros }: Now): BalancerView {
    const { balancer } = this.state.fleet
    const isFresh = micros - this.ranAt < STEADY_MICROS
    const found = isFresh ? { ...this.status, ...this.curable } : { ...LISTENING, ...NOTHING }
    return { ...balancer, ...found, ...(!balancer.isOn && { state: 'off' }) }
  }

  private decide(config: Config, precedent: string | null, context: Context): Proposal {
    const { now, store } = context
    if (config.shards.length > BALANCED_SHARDS_MAX)
      return { state: 'blocked', reason: TOO_MANY_SHARDS }
    const disks = this.guards.disks.recent(now.micros)
    const sizes = config.shards.map(
      (_, shard) => this.guards.sizes.of(shard) ?? { shard, keys: 0, bytes: 0 },
    )
    const silence = this.silence(config, disks, now)
    if (silence === null) this.usage.sample(sizes, now.micros)
    const obstacle = precedent ?? silence ?? weakness(config, disks)
    if (obstacle !== null) {
      // In a large cluster some report is often late, which must not put off every step.
      if (now.micros - this.unhinderedAt >= DISK_REPORT_STALE_MS * 1000) this.wantedSince.clear()
      return waiting(obstacle)
    }
    this.unhinderedAt = now.micros
    if (!this.recent.follow(this.state.history, store, now.wallMs))
      return waiting('a new leader is reading the recent configurations')
    return (
      this.runningMove(config, now) ??
      this.runningDefrag(disks, now) ??
      this.choose(this.plan(config, sizes, disks, now), disks, now)
    )
  }

  private silence({ groups }: Config, disks: Disks, { micros }: Now): string | null {
    for (const [gid, { at }] of this.polls)
      if (micros - at >= GROUP_SILENT_MS * 1000) this.polls.delete(gid)
    const gids = gidsOf(groups)
    if (gids.length === 0) return 'no group has joined'
    const silent = gids.find(gid => !this.polls.has(gid) || !disks.has(gid))
    return silent === undefined ? null : `group ${silent} has not reported lately`
  }

  private runningMove({ num, shards, groups, cause }: Config, now: Now): BalancerStatus | null {
    const held = [...this.polls].flatMap(([gid, { sizes }]) =>
      sizes.map(({ shard }) => shards[shard] === gid),
    )
    const isKnown = gidsOf(groups).every(gid => this.polls.get(gid)?.after === num)
    if (isKnown && held.length === shards.length && !held.includes(false)) {
      if (this.settled.num !== num) this.settled = { num, at: now.micros }
      return null
    }
    if (cause.op === 'moves' && cause.actor === CONTROLLER) return running(cause.reason)
    this.wantedSince.clear()
    return waiting(`some shards are not yet where configuration ${num} puts them`)
  }

  private runningDefrag(disks: Disks, { micros }: Now): BalancerStatus | null {
    const order = this.order !== null && micros - this.order.at < STEADY_MICROS ? this.order : null
    const { machines } = this.state.fleet.registry
    for (const [gid, { replicas }] of disks) {
      for (const { replica, disk } of replicas) {
        const isOrdered =
          order?.gid === gid && order.replica === replica && order.defrags === disk?.defrags
        if (isOrdered || disk?.isDefragmenting)
          return running(`${nameAmong(machines, { gid, replica })} is defragmenting`)
      }
    }
    return null
  }

  /** The proposals by their subject. Moves come first, since they leave free pages behind. */
  private plan(
    config: Config,
    sizes: readonly ShardSize[],
    disks: Disks,
    now: Now,
  ): ReadonlyMap<string, Proposal> {
    const { wallMs } = now
    const { usage, usageSince, recent } = this
    const { holdMs } = this.state.fleet.balancer
    const { defrags = [] } = this.state.fleet.settings
    const room = new Room(disks, this.state.fleet.registry.machines)
    const planner = new MovePlanner({
      config,
      sizes,
      usage,
      usageSince,
      recent,
      room,
      holdMs,
      wallMs,
    })
    const [bytes, load] = [planner.plan('bytes'), this.assessLoad(planner, config)]
    const sparse = sparseStores([...disks].filter(([gid]) => gid in config.groups))
    const reclaimableBytes = sparse.reduce((sum, { disk }) => sum + disk.reclaimableBytes, 0)
    this.curable = { bytesSkew: bytes.skew, loadSkew: load.skew, reclaimableBytes }
    const proposals = new Map(
      Object.entries({ bytes: bytes.proposal, load: this.confirmed(load, now) }),
    )
    for (const one of sparse)
      proposals.set(`${one.gid}/${one.replica}`, planDefrag(one, room, defrags, wallMs))
    return proposals
  }

  /** A search in vain is the most expensive, and a day's loads change only once an hour. */
  private assessLoad(planner: MovePlanner, { num }: Config): Assessment {
    const { loads, isComplete } = this.usage
    if (this.futile?.num === num && this.futile.loads === loads) return this.futile
    const found = planner.plan('load')
    const isResting = 'state' in found.proposal && found.proposal.state === 'resting'
    this.futile = isComplete && isResting ? { ...found, num, loads } : null
    return found
  }

  /**
   * Once moves for load have ceased for a day, the next must be wanted for a whole day. The search
   * is repeated each hour, so a marginal move would otherwise pass by chance sooner or later.
   */
  private confirmed({ proposal, skew }: Assessment, { micros, wallMs }: Now): Proposal {
    const since = this.loadCurableSince ?? micros
    this.loadCurableSince = skew > 0 ? since : null
    const hasRested = 1000 * (wallMs - (this.recent.forLoadAt ?? wallMs)) >= EVIDENCE_MICROS
    if (!('step' in proposal) || !hasRested || micros - since >= EVIDENCE_MICROS) return proposal
    return waiting(`next step, if the load stays like this for a day: ${proposal.reason}`)
  }

  private choose(
    proposals: ReadonlyMap<string, Proposal>,
    disks: Disks,
    { micros }: Now,
  ): Proposal {
    const steps = [...proposals].filter(([, proposal]) => 'step' in proposal)
    const sinceOf = (subject: string): number => this.wantedSince.get(subject) ?? micros
    this.wantedSince = new Map(steps.map(([subject]) => [subject, sinceOf(subject)]))
    const [first] = steps
    if (first === undefined) return summaryOf([...proposals.values()].filter(one => 'state' in one))
    const due = steps.find(([subject]) => micros - sinceOf(subject) >= STEADY_MICROS)
    // An earlier report may have been measured before the last move arrived.
    const isMeasured = [...disks.values()].every(
      ({ at }) => at - this.settled.at >= DISK_REPORT_STALE_MS * 1000,
    )
    if (due !== undefined && isMeasured && this.state.fleet.balancer.isOn) return due[1]
    return waiting(`next step, if the reports stay the same: ${first[1].reason}`)
  }
}

/** Which group is short of a healthy voter; null if none is. */
function weakness(config: Config, disks: Disks): string | null {
  const weak = gidsOf(config.groups).find(gid => {
    const group = disks.get(gid)
    const seats = placesOf(config, gid)?.filter(url => url !== '').length ?? 0
    return group === undefined || !areAllReady(group) || group.voters < seats
  })
  return weak === undefined
    ? null
    : `a replica of group ${weak} is down, behind, drained or being added`
}

function summaryOf(all: readonly BalancerStatus[]): BalancerStatus {
  const worst =
    all.find(({ state }) => state === 'blocked') ?? all.find(({ state }) => state === 'waiting')
  const reasons = [...all.map(({ reason }) => reason), 'no store has much free space']
  return worst ?? { state: 'resting', reason: reasons.join('; ') }
}

function waiting(reason: string): BalancerStatus {
  return { state: 'waiting', reason }
}

function running(reason: string): BalancerStatus {
  return { state: 'running', reason }
}

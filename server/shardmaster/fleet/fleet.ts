// The fleet's component in the shardmasters' state machine. On the leader it responds to agents
// (admission.ts) and operators (actions.ts), and runs the controller (driver.ts). While the registry
// is empty and the balancer is off, it has no timer and proposes nothing by itself.

import { unreachable } from '../../base/assert.ts'
import type { Address, Now } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { Rules } from '../../base/rules.ts'
import type { StoreReader } from '../../base/store.ts'
import { Balancer } from '../balancer/balancer.ts'
import type { GroupDisks } from '../balancer/messages.ts'
import type { Guards } from '../changes/gate.ts'
import { encodeCommand } from '../command.ts'
import type { Config } from '../config/config.ts'
import type { FleetRequest, ShardmasterReply } from '../operation.ts'
import { refuseAsFollower, refuseUnlessTaken } from '../refusals.ts'
import { planAction } from './actions.ts'
import { Admission } from './admission.ts'
import { type Replicated, sceneOf } from './apply.ts'
import { assignmentOf, frontsOf } from './assignment.ts'
import type { FleetCommand } from './command.ts'
import type { ControllerInputs } from './controller.ts'
import { hasNews } from './controller-rest.ts'
import { Driver } from './driver.ts'
import { FLEET_HISTORY_MAX, NO_GROWTH_YET, NO_SCHEDULE_YET } from './limits.ts'
import type { Bar, MachineRecord } from './registry.ts'
import { type Orders, REPORT_EVERY_MS } from './report.ts'
import { isBackupAction } from './step.ts'
import type { FleetView, MachineView } from './view.ts'

type Context = MachineContext<ShardmasterReply>
type RequestOf<Type> = Extract<FleetRequest, { type: Type }>

const NEVER = Number.POSITIVE_INFINITY
const ROUND_MICROS = 500_000
/** A new leader needs this long to hear every machine that runs. */
const LISTEN_MICROS = 2 * REPORT_EVERY_MS * 1000

export class Fleet {
  /** When the controller runs next, µs. */
  wakeAt = NEVER
  private readonly state: Replicated
  private readonly guards: Guards
  /** Base URLs of the shardmasters, from this node's flags. */
  private readonly peers: readonly string[]
  private readonly admission: Admission
  /** Null on a follower. */
  private driver: Driver | null = null

  constructor(state: Replicated, guards: Guards, peers: readonly string[]) {
    this.state = state
    this.guards = guards
    this.peers = peers
    this.admission = new Admission(state.fleet)
  }

  onRequest(id: number, request: FleetRequest, context: Context): void {
    const { latest } = this.state.history
    if (request.type === 'fleet' && request.isStale && latest !== null && !isLed(context)) {
      return context.reply(id, {
        type: 'fleet',
        view: this.fullView(context, request.historyLimit),
      })
    }
    if (!context.isLeader || this.driver === null || latest === null)
      return refuseAsFollower(id, context)
    switch (request.type) {
      case 'machineReport':
        return this.onReport(id, request, context)
      case 'fleet':
        return refuseUnlessTaken(id, context.read(id, request), context)
      case 'fleetAction':
        return this.onAction(id, request, latest, context)
      default:
        return unreachable(request)
    }
  }

  /** Without a timer, these reports start the rounds in which the balancer finds work to suggest. */
  onDisks(from: Address, report: GroupDisks, { now }: Context): void {
    this.guards.disks.take(from, report, now.micros)
    if (this.wakeAt === NEVER && this.balancer?.isDue(now)) this.wakeAt = now.micros
  }

  onLeadership({ isLeader, now }: Context): void {
    this.admission.onLeadership(now.micros)
    this.driver = isLeader ? new Driver(this.guards, new Balancer(this.state, this.guards)) : null
    this.wakeAt = NEVER
    this.runSoon(now)
  }

  /** Called when a command has been applied, with its rejection if any. Returns its reply. */
  onCommand(
    command: FleetCommand,
    rejection: ShardmasterReply | null,
    store: StoreReader,
    context: Context,
  ): ShardmasterReply | null {
    // After an action, the next view must already show the work that follows from it.
    if (command.op === 'act') {
      this.balancer?.runSoon()
      this.runSoon(context.now)
    }
    if (command.op === 'steps') {
      const step = command.steps[0]?.step
      if (step?.op === 'defrag' && this.driver?.isInFlight) {
        // A command that was void has left no entry.
        const [entry] = this.state.fleet.newestFirst(1)
        if (entry?.op === 'defrag' && entry.revision === command.revision + 1)
          this.driver.balancer.orderDefrag(step, context)
      }
      if (this.driver !== null) this.driver.isInFlight = false
      return null
    }
    if (rejection !== null) return rejection
    if (command.op === 'act') return { type: 'actionResult', result: command.result }
    const id = command.op === 'admit' ? command.machine.id : command.id
    return { type: 'orders', orders: this.ordersFor(id, store, context.rules.current) }
  }

  onApplied({ now }: Context): void {
    if (this.wakeAt === NEVER) this.runSoon(now)
    const { fleet, history } = this.state
    const rest = this.driver?.rest
    if (rest && (rest.revision !== fleet.registry.revision || rest.config !== history.latestNum))
      this.endRest(now)
  }

  tick(context: Context): void {
    if (context.now.micros >= this.wakeAt) this.runRound(context)
  }

  private runRound(context: Context): void {
    const { now, store } = context
    this.wakeAt = this.hasTimer ? now.micros + ROUND_MICROS : NEVER
    this.admission.prune(now.micros)
    const scene = sceneOf(this.state, store)
    if (scene === null || this.driver === null || this.driver.isInFlight) return
    this.driver.run(this.inputsOf(scene.latest, context), scene, context)
    if (this.hasTimer && this.driver.rest !== null) this.wakeAt = this.driver.balancer.dueAt
  }

  /** The machines as this replica sees them. Only the leader hears from them. */
  view(now: Now, historyLimit: number): FleetView {
    const { fleet } = this.state
    const { revision, repairAfterMs, pausedBy, lastGid, machines } = fleet.registry
    const { backup, backupHost = '' } = fleet.settings
    return {
      ...(this.driver?.status ?? { standstill: null, work: [] }),
      ...{ revision, repairAfterMs, pausedBy, lastGid },
      machines: machines.map(record => this.viewOf(record, now)).sort(byName),
      applicants: this.admission.applicants(now.micros),
      history: fleet.newestFirst(Math.min(historyLimit, FLEET_HISTORY_MAX)),
      ...(fleet.settings.growth && { growth: fleet.settings.growth }),
      ...(backup && { backup }),
      ...(backup && fleet.live(backupHost) && { backupHost }),
    }
  }

  /** The view with the barred machines and the balancer, as clients get it. */
  fullView({ now, rules }: Context, historyLimit: number): FleetView {
    const { fleet } = this.state
    const isBack = (bar: Bar): boolean =>
      fleet.named(bar.name).some(({ state, host }) => state === 'active' && host === bar.host)
    const barred = fleet.bars(rules.current).filter(bar => !isBack(bar))
    const balancer = this.balancer?.view(now)
    return {
      ...this.view(now, historyLimit),
      ...(barred.length > 0 && { barred }),
      ...(balancer && { balancer }),
    }
  }

  get isLeading(): boolean {
    return this.driver !== null
  }

  /** Null on a follower. */
  get balancer(): Balancer | null {
    return this.driver?.balancer ?? null
  }

  private get hasTimer(): boolean {
    return !this.state.fleet.isEmpty || this.state.fleet.balancer.isOn
  }

  private runSoon({ micros }: Now): void {
    if (this.driver !== null && this.hasTimer) this.wakeAt = micros
  }

  private endRest({ micros }: Now): void {
    if (!this.driver?.rest || !this.hasTimer) return
    this.driver.rest = null
    this.wakeAt = Math.min(this.wakeAt, micros + ROUND_MICROS)
  }

  private onReport(id: number, request: RequestOf<'machineReport'>, context: Context): void {
    const { report, verification } = request
    const { current, newest, without } = context.rules
    // A slow shardmaster can leave a new cluster at the floor.
    // No group has joined yet, so there is no data to keep readable for a rollback.
    const isNew = this.state.history.latestNum === 0
    if (current.number < newest && isNew) context.rules.change({ rules: newest, without })
    const doubt = this.doubt(context)
    const last = this.admission.contacts.get(report.id)?.report
    if (this.driver?.rest && this.hasTimer && (doubt !== null || hasNews(last, report))) {
      // This round notes how long all was well. The time to a repair counts from there.
      this.runRound(context)
      this.endRest(context.now)
    }
    const verdict = this.admission.onReport(report, verification, {
      now: context.now,
      rules: current,
      doubt,
      isRebuilt: this.state.history.first > 0,
    })
    if (verdict.type !== 'accepted') return context.reply(id, { type: 'orders', orders: verdict })
    if (verdict.command?.op === 'act') {
      // An action's own reply is not one for an agent, whose next report repeats a lost command.
      context.propose(encodeCommand({ type: 'fleet', command: verdict.command }), null)
      const orders = { type: 'waiting', reason: verdict.command.reason } as const
      return context.reply(id, { type: 'orders', orders })
    }
    if (verdict.command !== null) return propose(id, verdict.command, context)
    context.reply(id, { type: 'orders', orders: this.ordersFor(report.id, context.store, current) })
  }

  private ordersFor(id: string, store: StoreReader, rules: Rules): Orders {
    const { fleet } = this.state
    const scene = sceneOf(this.state, store)
    const record = fleet.live(id)
    if (scene === null || record === undefined || record.revision < fleet.settings.continuedAt) {
      return { type: 'waiting', reason: 'the registry has just changed: the next report decides' }
    }
    const assignment = assignmentOf(record, scene, this.peers, rules)
    if (this.admission.contacts.get(id)?.report.front === undefined)
      return { type: 'assigned', assignment }
    const fronts = frontsOf(fleet.registry.machines)
    return { type: 'assigned', assignment: { ...assignment, fronts } }
  }

  private onAction(
    id: number,
    { action: wanted, actor, isPreview }: RequestOf<'fleetAction'>,
    latest: Config,
    context: Context,
  ): void {
    const { now, rules } = context
    if (wanted.op === 'grow' && !rules.current.growsGroups) {
      const detail = NO_GROWTH_YET
      return context.reply(id, { type: 'refused', kind: 'conflict', detail, latest: latest.num })
    }
    if (isBackupAction(wanted) && !rules.current.schedulesBackups) {
      const detail = NO_SCHEDULE_YET
      return context.reply(id, { type: 'refused', kind: 'conflict', detail, latest: latest.num })
    }
    const needsReports = ['drain', 'decommission', 'addGroup', 'readmit'].includes(wanted.op)
    if (needsReports && this.isListening(now)) return context.reply(id, { type: 'overloaded' })
    // A group whose agents are silent may still run, which only its polls show.
    const alive =
      wanted.op === 'refoundGroup' &&
      this.guards.recovery.refusal({ op: 'abandon', gid: wanted.gid }, latest, context)
    if (alive) return context.reply(id, alive)
    const applicants = this.admission.applicants(now.micros)
    const bars = this.state.fleet.bars(rules.current)
    const plan = planAction(wanted, isPreview, {
      ...this.inputsOf(latest, context),
      applicants,
      bars,
      balancer: this.state.fleet.balancer,
    })
    if (plan.type === 'refused') return context.reply(id, { ...plan, latest: latest.num })
    const { action, machines, reason, result } = plan
    if (isPreview) return context.reply(id, { type: 'actionResult', result })
    propose(id, { op: 'act', action, actor, machines, reason, result }, context)
  }

  /** Whether this leader is too new to know which machines respond. */
  private isListening({ micros }: Now): boolean {
    const { contacts, leadsSince } = this.admission
    return micros - leadsSince < LISTEN_MICROS && contacts.size < this.state.fleet.liveCount
  }

  private inputsOf(config: Config, context: Context): ControllerInputs {
    const { now } = context
    const { holdings, upgrade } = this.guards
    return {
      registry: this.state.fleet.registry,
      config,
      shardmasters: this.peers,
      formerServers: gid => this.state.history.formerServers(context.store, gid),
      hostsOf: service => this.state.fleet.hostsOf(service),
      serviceCopies: context.rules.current.serviceCopies,
      growth: context.rules.current.growsGroups ? (this.state.fleet.settings.growth ?? {}) : null,
      backup: this.state.fleet.settings.backup ?? null,
      backupHost: this.state.fleet.settings.backupHost ?? null,
      contacts: this.admission.contacts,
      arrivals: this.admission.arrivals,
      isHandingOver: holdings.pending(config, {}, now.micros).length > 0,
      isUpgrading: upgrade.isUnderWay(context),
      isRebuilt: this.state.history.first > 0,
      obstacle: this.doubt(context),
      electedAt: this.admission.leadsSince,
      now,
    }
  }

  /** Why the history of configurations may lack something; null if it is whole. */
  private doubt(context: Context): string | null {
    const refusal = this.guards.rebuild.refusal(context)
    if (refusal === null) return null
    return refusal.type === 'refused' ? refusal.detail : 'the shardmasters may have lost data'
  }

  private viewOf(record: MachineRecord, now: Now): MachineView {
    const silentMs = this.admission.silentMs(record.id, now.micros)
    const contact = this.admission.contacts.get(record.id)
    if (contact === undefined) return { ...record, silentMs, last: null }
    const { replicas, services, freeBytes, totalBytes, certificateEnd, version } = contact.report
    const clockOffsetMs = Math.round(contact.report.wallMs - (now.wallMs - silentMs))
    const last = { replicas, services, freeBytes, totalBytes, certificateEnd, version }
    const { keptDirectories = 0, isApiPortClosed, unreadyMs, isOverridden } = contact.report
    const more = { keptDirectories, clockOffsetMs, ...(isApiPortClosed && { isApiPortClosed }) }
    const readiness = { ...(unreadyMs && { unreadyMs }), ...(isOverridden && { isOverridden }) }
    const { front, backup, hasStaleCredentials, isDiskStalled, relayed, unreached } = contact.report
    const signals = {
      ...(front && { front }),
      ...(backup && { backup }),
      ...(hasStaleCredentials && { hasStaleCredentials }),
      ...(isDiskStalled && { isDiskStalled }),
      ...(relayed && { relayed }),
      ...(unreached && { unreached }),
      ...(this.admission.hasJustReturned(record.id, now.micros) && { hasJustReturned: true }),
    }
    return { ...record, silentMs, last: { ...last, ...more, ...readiness, ...signals } }
  }
}

/** Whether another replica leads, and has been heard from lately. */
function isLed({ isLeader, leader, leaderSilentMicros }: Context): boolean {
  return !isLeader && leader !== null && leaderSilentMicros < LISTEN_MICROS
}

function propose(id: number, command: FleetCommand, context: Context): void {
  refuseUnlessTaken(id, context.propose(encodeCommand({ type: 'fleet', command }), id), context)
}

/** The records of one name keep their order by id. */
function byName(one: MachineView, other: MachineView): number {
  return Number(one.name > other.name) - Number(one.name < other.name)
}

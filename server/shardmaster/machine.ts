// The shardmasters' state machine: dispatches requests, messages and timers to its components.
// Changes and session expiry are log commands. Reading the latest configuration needs a quorum's
// confirmation, so a deposed leader never returns an old one as the latest. A numbered
// configuration never changes, so any replica that has applied it can return it.

import { assert, unreachable } from '../base/assert.ts'
import type { ByteReader } from '../base/bytes.ts'
import type { Message, Now, Sender } from '../base/contract.ts'
import { HISTORY_MAX, SHARDS_MAX } from '../base/limits.ts'
import type { Applied, LowerLayerMessage, Machine, MachineContext } from '../base/machine.ts'
import type { Ownership } from '../base/ownership.ts'
import { entriesOf, type Part, type PartAsked, partOf } from '../base/part.ts'
import type { StoreReader, StoreTransaction } from '../base/store.ts'
import { BackgroundTasks } from './background-tasks.ts'
import { ReportedDisks, Room } from './balancer/disks.ts'
import type { BalancerView } from './balancer/settings.ts'
import { planBalance } from './changes/balance.ts'
import type { CancelReport } from './changes/cancel.ts'
import { type Guards, proposeChange } from './changes/gate.ts'
import { planChange } from './changes/plan.ts'
import { ReportedSizes } from './changes/sizes.ts'
import { decodeCommand, encodeCommand } from './command.ts'
import { type Config, idsOf, type Partitioner } from './config/config.ts'
import { isReadRequest, type ReadRequest } from './config/decode.ts'
import { ownershipAt } from './config/digest.ts'
import type { PendingHandoff } from './config/schema.ts'
import { seatsOf } from './config/seats.ts'
import { Fleet } from './fleet/fleet.ts'
import type { Registry } from './fleet/registry.ts'
import type { FleetView } from './fleet/view.ts'
import { jobOfUnnamed } from './last-backup.ts'
import type { ShardmasterReply, ShardmasterRequest } from './operation.ts'
import { DepartedGroups } from './polls/departed-groups.ts'
import { Holdings } from './polls/holdings.ts'
import { Subscribers } from './polls/subscribers.ts'
import { Rebuild } from './rebuild/rebuild.ts'
import { EmptyStarts } from './recovery/empty-start.ts'
import { RecoveryGuard } from './recovery/guard.ts'
import { isOtherIncarnation, LastContacts } from './recovery/incarnations.ts'
import { onWritesLost } from './recovery/rollback.ts'
import { refuseAsFollower, refuseUnlessTaken } from './refusals.ts'
import { ShardmasterState } from './state.ts'
import { laterFeatureOf, type TokenAction } from './tokens.ts'
import { Upgrade } from './upgrade.ts'

/** The settings of a shardmaster. `shardCount` and `partitioner` apply only to a new cluster. */
export type ShardmasterOptions = {
  /** The number of shards, from 1 to SHARDS_MAX. */
  readonly shardCount: number
  readonly partitioner: Partitioner
  /** A newer cluster version is activated only by an operator, never automatically. */
  readonly isUpgradeHeld?: boolean
  /** Base URLs of the shardmasters by replica id. */
  readonly peers?: readonly string[]
}

/** The first key of the state machine. Lower keys are the replica's: see replica/store-meta.ts. */
const FIRST_KEY = '"'

type BackupReport = Extract<ShardmasterRequest, { type: 'backupMade' | 'backupJob' }>
type Context = MachineContext<ShardmasterReply>
type UpgradeRequest = Extract<ShardmasterRequest, { type: 'upgrade' | 'finishUpgrade' }>
type ChangeRequest = Extract<ShardmasterRequest, { type: 'change' }>

/** The state machine of one shardmaster replica. */
export function createShardmasterMachine(options: ShardmasterOptions): ShardmasterMachine {
  const { shardCount } = options
  const isCount = Number.isInteger(shardCount) && shardCount >= 1 && shardCount <= SHARDS_MAX
  assert(isCount, `the number of shards is from 1 to ${SHARDS_MAX}`)
  return new ShardmasterMachine(options)
}

export class ShardmasterMachine implements Machine<ShardmasterRequest, ShardmasterReply> {
  private readonly state = new ShardmasterState()
  private readonly lastContacts = new LastContacts()
  private readonly emptyStarts = new EmptyStarts(this.state.history, this.lastContacts)
  private readonly subscribers = new Subscribers(this.state.history, this.emptyStarts)
  private readonly sizes = new ReportedSizes()
  private readonly holdings = new Holdings()
  readonly departed = new DepartedGroups(this.state.history)
  readonly tokens = this.state.tokens
  private readonly rebuild: Rebuild
  private readonly guard = new RecoveryGuard()
  private readonly tasks: BackgroundTasks
  private readonly upgrade: Upgrade
  private readonly guards: Guards
  private readonly fleet: Fleet

  constructor(options: ShardmasterOptions) {
    this.rebuild = new Rebuild(this.state.history, options.peers ?? [])
    this.tasks = new BackgroundTasks(this.state, options)
    this.upgrade = new Upgrade(this.state.history, options.isUpgradeHeld ?? false)
    const { rebuild, guard: recovery, holdings, sizes, upgrade } = this
    this.guards = { rebuild, recovery, holdings, sizes, upgrade, disks: new ReportedDisks() }
    this.fleet = new Fleet(this.state, this.guards, options.peers ?? [])
  }

  load(store: StoreReader): void {
    this.state.load(store)
  }

  onRequest(id: number, request: ShardmasterRequest, context: Context): void {
    switch (request.type) {
      case 'change':
        this.onChange(id, request, context)
        break
      case 'watch':
        this.subscribers.onWatch(id, request.after, context)
        break
      case 'query':
        this.onQuery(id, request, context)
        break
      case 'plan':
      case 'balance':
      case 'history':
        this.onRead(id, request, context)
        break
      case 'backupMade':
      case 'backupJob':
        this.onBackupReport(id, request, context)
        break
      case 'tokens':
        this.onTokens(id, request.action, context)
        break
      case 'handoffs':
        if (context.isLeader)
          context.reply(id, { type: 'handoffs', handoffs: this.pending(context) })
        else refuseAsFollower(id, context)
        break
      case 'planRebuild':
        this.rebuild.onPlan(id, context)
        break
      case 'rebuild':
        if (context.isLeader && this.config() !== null) this.rebuild.onRequest(id, request, context)
        else refuseAsFollower(id, context)
        break
      case 'upgrade':
      case 'finishUpgrade':
        this.onUpgrade(id, request, context)
        break
      case 'machineReport':
      case 'fleet':
      case 'fleetAction':
        this.fleet.onRequest(id, request, context)
        break
      default:
        unreachable(request)
    }
  }

  read(request: unknown, context: Context): ShardmasterReply {
    if (request === this.tokens) return { type: 'tokens', revision: this.tokens.revision }
    assert(isReadRequest(request), 'only reads wait for a confirmation')
    const { latest } = this.state.history
    assert(latest !== null, 'reads are taken only once there is a configuration')
    const refusal =
      request.type === 'plan' ? this.guard.refusal(request.change, latest, context) : null
    return refusal ?? this.answer(request, latest, context)
  }

  apply(
    command: ByteReader,
    applied: Applied,
    transaction: StoreTransaction,
    context: Context,
  ): ShardmasterReply | null {
    const { isLeader } = context
    const applyContext = { applied, transaction, isLeader, emit: context.event.bind(context) }
    const decoded = decodeCommand(command.rest())
    const reply = this.state.apply(decoded, applyContext)
    if (decoded.type !== 'fleet') return reply
    return this.fleet.onCommand(decoded.command, reply, transaction, context)
  }

  /**
   * Whether a forced recovery drops this command if it is not known to be decided. That holds for
   * commands that make a configuration, because the lost majority may have used the number for
   * another one. If the command was in fact decided, the groups report its result.
   */
  omitsUndecided(command: Uint8Array): boolean {
    const decoded = decodeCommand(command)
    return decoded.type === 'fleet'
      ? decoded.command.op === 'steps'
      : ['change', 'cancelled', 'rebuild', 'beginEmpty', 'rollback'].includes(decoded.type)
  }

  /**
   * The next chunk of the store, for comparing replicas. Skips the replica's own keys, which may
   * differ between replicas at the same slot.
   */
  partOf(transaction: StoreTransaction, { after }: PartAsked): Part {
    const from = after === '' ? FIRST_KEY : `${after}\0`
    return partOf(entriesOf(transaction.cursor({ from, to: '\xff' })))
  }

  onApplied(context: Context): void {
    this.tasks.onApplied(context)
    this.rebuild.onApplied(context)
    this.fleet.onApplied(context)
    this.subscribers.notifyNew(context)
  }

  onMessage(from: Sender, message: Message, context: Context): void {
    switch (message.type) {
      case 'configPoll':
        this.onPoll(from, message, context)
        if (from.gid !== context.self.gid) this.rebuild.survey.ask(from, context)
        return
      case 'groupDisks':
        return this.fleet.onDisks(from, message, context)
      case 'groupRules':
        return this.upgrade.onReport(from, message, context)
      case 'movesCancelled':
        return this.onCancelled({ ...message, gid: from.gid }, context)
      case 'writesLost':
        return onWritesLost(from, message, () => this.isHistoryWhole(context), context)
      case 'groupReport':
        return this.rebuild.onReport(from, message, context)
      case 'survey':
        return this.rebuild.survey.join(message.reservation, context)
      case 'clusterRules':
      case 'configs':
      case 'copyPart':
      case 'lossRecorded':
      case 'moveRate':
      case 'dataMissing':
      case 'locateShards':
      case 'receiveShard':
      case 'receiveShardReply':
      case 'shardsLocated':
      case 'task':
      case 'taskDone':
      case 'renewWaits':
      case 'waitsRenewed':
        return // meant for a shardkv group
      default:
        message satisfies LowerLayerMessage
    }
  }

  private onPoll(
    from: Sender,
    message: Extract<Message, { type: 'configPoll' }>,
    context: Context,
  ): void {
    const gid = from.gid === context.self.gid ? (message.gid ?? 0) : from.gid
    const { latest } = this.state.history
    this.sizes.take(gid, message, latest?.shards.length ?? 0)
    this.holdings.onPoll(gid, message.sizes, context.now.micros)
    this.guard.onPoll(gid, message, context)
    this.departed.onPoll(gid, message.sizes.length, context)
    const isTrusted = this.rebuild.onPoll(gid, message, context)
    if (isTrusted) this.emptyStarts.onPoll(gid, message, context)
    const isUnknown =
      isTrusted && isOtherIncarnation(gid, message, latest, this.pollContext(context))
    if (isTrusted && !isUnknown) this.fleet.balancer?.onPoll(gid, message, context.now)
    // A poll that another shardmaster has forwarded needs no response: that shardmaster responds.
    if (from.gid === context.self.gid) return
    const { leader, self } = context
    if (!context.isLeader && leader !== null) {
      // A group polls any shardmaster, but the leader needs the reports to plan and check changes.
      context.send([{ gid: self.gid, replica: leader }], { ...message, gid })
    }
    if (!isTrusted) return
    if (isUnknown) return this.subscribers.rejectPoll(from, message, context)
    this.subscribers.onPoll({ gid: from.gid, replica: from.replica }, message, context)
  }

  private onCancelled(report: CancelReport, context: Context): void {
    if (!context.isLeader) return
    const { latestNum, first } = this.state.history
    if (report.base !== latestNum || this.rebuild.refusal(context) !== null) return
    // Ignore moves from before the last rebuild of the history, which has already voided them.
    if (report.handoffs.some(({ config }) => config < first)) return
    context.propose(encodeCommand({ ...report, type: 'cancelled' }), null)
  }

  /** A history that is empty or behind must be rebuilt before it gets another configuration. */
  private isHistoryWhole(context: Context): boolean {
    return this.state.history.latestNum > 0 && this.rebuild.refusal(context) === null
  }

  private pending({ now }: Context): readonly PendingHandoff[] {
    const { latest } = this.state.history
    return latest === null
      ? []
      : this.holdings.pending(latest, this.departed.addresses(), now.micros)
  }

  private pollContext({ rules, store, isLeader, now, propose }: Context) {
    return { rules, store, isLeader, now, propose, lastContacts: this.lastContacts }
  }

  onLeadership(context: Context): void {
    this.rebuild.onLeadership(context)
    this.emptyStarts.onLeadership(context)
    this.upgrade.onLeadership(context)
    this.guard.onLeadership(context)
    this.tasks.onLeadership(context)
    this.fleet.onLeadership(context)
  }

  onTick(context: Context): void {
    this.subscribers.notifyNew(context)
    this.subscribers.notifyTimedOut(context)
    this.tasks.onTick(context)
    this.upgrade.tick(context)
    this.rebuild.tick(context)
    this.fleet.tick(context)
  }

  wakeAt(): number {
    return Math.min(
      this.subscribers.wakeAt,
      this.tasks.wakeAt,
      this.upgrade.wakeAt,
      this.rebuild.wakeAt,
      this.fleet.wakeAt,
    )
  }

  replicas(): readonly number[] | null {
    const { latest } = this.state.history
    return latest === null ? null : idsOf(latest, 0)
  }

  seats(): readonly string[] | null {
    const { latest } = this.state.history
    return latest === null ? null : seatsOf(latest, 0)
  }

  /**
   * Always null: a shardmaster needs no URL of a group, since it responds to a message's sender.
   */
  urlOf(): string | null {
    return null
  }

  /** The latest configuration; null before the first. */
  config(): Config | null {
    return this.state.history.latest
  }

  /** Whether the shardmasters have lost data at some time, and were rebuilt from the groups. */
  isRebuilt(): boolean {
    return this.state.history.first > 0
  }

  /** The fleet as the leader sees it, without asking a quorum; null on a follower. */
  fleetView(now: Now, historyLimit = 0): FleetView | null {
    return this.fleet.isLeading ? this.fleet.view(now, historyLimit) : null
  }

  /** Null on a follower. */
  balancerView(now: Now): BalancerView | null {
    return this.fleet.balancer?.view(now) ?? null
  }

  /** The replicated registry of machines. */
  registry(): Registry {
    return this.state.fleet.registry
  }

  ownership(): Ownership | null {
    return ownershipAt(this.state.history.latest, new Map())
  }

  status() {
    const { latest } = this.state.history
    return {
      config: latest?.num ?? null,
      groups: latest === null ? 0 : Object.keys(latest.groups).length,
      shards: latest?.shards.length ?? 0,
      partitioner: latest?.partitioner ?? null,
      ...(latest?.epoch && { epoch: latest.epoch }),
      sessions: this.state.sessionCount,
      ...(this.state.lastBackup && { lastBackup: this.state.lastBackup }),
      ...(this.state.fleet.settings.backup && { backupPlan: this.state.fleet.settings.backup }),
      isDataMissing: this.rebuild.problem !== null,
      problem: this.rebuild.problem,
      ...this.subscribers.counts,
    }
  }

  private onChange(id: number, request: ChangeRequest, context: Context): void {
    const { latest } = this.state.history
    if (!context.isLeader || latest === null) refuseAsFollower(id, context)
    else proposeChange(id, request, latest, this.guards, context)
  }

  private onQuery(
    id: number,
    request: Extract<ShardmasterRequest, { type: 'query' }>,
    context: Context,
  ): void {
    const config = this.state.history.read(context.store, request.num)
    if (config === null) this.onRead(id, request, context)
    else context.reply(id, { type: 'config', config, isNew: false })
  }

  private onRead(id: number, request: ReadRequest, context: Context): void {
    const isKnown = this.state.history.latest !== null
    if (!context.isLeader || !isKnown) refuseAsFollower(id, context)
    else refuseUnlessTaken(id, context.read(id, request), context)
  }

  private onTokens(id: number, action: TokenAction | null, context: Context): void {
    const { latest } = this.state.history
    if (!context.isLeader || latest === null) return refuseAsFollower(id, context)
    if (action === null) return refuseUnlessTaken(id, context.read(id, this.tokens), context)
    const feature = laterFeatureOf(action)
    if (feature !== null && !context.rules.current.hasPermissions) {
      const detail = `${feature} need cluster version 7: see shardctl upgrade`
      return context.reply(id, { type: 'refused', kind: 'conflict', detail, latest: latest.num })
    }
    refuseUnlessTaken(id, context.propose(encodeCommand({ type: 'tokens', action }), id), context)
  }

  private onBackupReport(id: number, request: BackupReport, context: Context): void {
    const { latest } = this.state.history
    if (!context.isLeader || latest === null) return refuseAsFollower(id, context)
    const command: BackupReport =
      request.type === 'backupMade'
        ? { ...request, type: 'backupJob', job: jobOfUnnamed(request.alertAfterMs) }
        : request
    refuseUnlessTaken(id, context.propose(encodeCommand(command), id), context)
  }

  private onUpgrade(id: number, request: UpgradeRequest, context: Context): void {
    const { latest } = this.state.history
    if (!context.isLeader || latest === null) return refuseAsFollower(id, context)
    const refusal =
      request.type === 'upgrade' ? null : this.upgrade.finish(request.without, context)
    if (refusal === null) {
      context.reply(id, { type: 'upgrade', upgrade: this.upgrade.view(context) })
    } else context.reply(id, { type: 'refused', ...refusal, latest: latest.num })
  }

  private answer(request: ReadRequest, latest: Config, context: Context): ShardmasterReply {
    const { store, rules } = context
    const { history } = this.state
    switch (request.type) {
      case 'query': {
        const { problem } = this.rebuild
        // Returning configuration 0 would tell clients that no group has joined.
        if (problem !== null && latest.num === 0)
          return { type: 'refused', kind: 'conflict', detail: problem, latest: 0 }
        const config = history.read(store, request.num)
        if (config === null && request.num >= 0 && request.num < history.first) {
          const detail = `configuration ${request.num} was lost or skipped when the shardmasters were rebuilt`
          return { type: 'refused', kind: 'unknown-group', detail, latest: latest.num }
        }
        return { type: 'config', config: config ?? latest, isNew: false }
      }
      case 'fleet':
        return { type: 'fleet', view: this.fleet.fullView(context, request.historyLimit) }
      case 'history': {
        const limit = Math.min(request.limit, HISTORY_MAX)
        return { type: 'history', configs: history.newestFirst(store, limit) }
      }
      case 'plan':
      case 'balance': {
        const inputs = {
          formerServers: (gid: number) => history.formerServers(store, gid),
          lastLeaveKeys: this.sizes.keys(),
          isSettled: this.sizes.isSettled(latest),
          sizes: this.sizes,
          room: new Room(
            this.guards.disks.recent(context.now.micros),
            this.state.fleet.registry.machines,
          ),
          pending: this.pending(context),
          rules: rules.current,
        }
        const plan =
          request.type === 'plan'
            ? planChange(latest, request.change, inputs)
            : planBalance(latest, request.by, inputs)
        return 'type' in plan ? { ...plan, latest: latest.num } : { type: 'plan', plan }
      }
      default:
        return unreachable(request)
    }
  }
}

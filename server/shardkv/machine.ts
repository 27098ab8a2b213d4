// A shardkv group's state machine. It wires the components together, and dispatches requests, log
// commands and messages to them. Ownership of a shard is decided when a command is applied; the
// leader's check on arrival only saves a useless proposal.

import { assert, isStrict, unreachable } from '../base/assert.ts'
import type { ByteReader } from '../base/bytes.ts'
import type { Address, Message, Sender } from '../base/contract.ts'
import type { Applied, LowerLayerMessage, Machine, MachineContext } from '../base/machine.ts'
import type { Ownership } from '../base/ownership.ts'
import type { Part, PartAsked } from '../base/part.ts'
import type { StoreReader, StoreTransaction } from '../base/store.ts'
import { type Config, idsOf } from '../shardmaster/config/config.ts'
import { seatsOf } from '../shardmaster/config/seats.ts'
import { LockTable } from './atomic/lock-table.ts'
import { LockWaits } from './atomic/lock-waits.ts'
import { TaskApplier } from './atomic/task-applier.ts'
import { TaskDispatcher } from './atomic/task-dispatcher.ts'
import { TaskRunner } from './atomic/task-runner.ts'
import { Transactions } from './atomic/transactions.ts'
import { Backups } from './backup/backups.ts'
import { type Component, Components, leaderWork, onEveryEvent } from './components.ts'
import { type Adoption, expandAdoption } from './config/adoption.ts'
import { applyMembersCommand } from './config/members-config.ts'
import { Reporter } from './config/reporter.ts'
import { ConfigTracker } from './config/tracker.ts'
import { ArrivalChecksums } from './handoff/arrivals.ts'
import { ChangeTracker } from './handoff/changes.ts'
import { HandoffDestination } from './handoff/destination.ts'
import { KeptCopies } from './handoff/kept-copies.ts'
import { Moves } from './handoff/moves.ts'
import { HandoffSource } from './handoff/source.ts'
import { assertContents } from './invariants.ts'
import { KeyCounts } from './key-counts.ts'
import { Keyspaces } from './keyspaces/keyspaces.ts'
import { admitsMessage } from './kv/admission.ts'
import { DueKeys } from './kv/expiry.ts'
import { Growth } from './kv/growth.ts'
import { isRead, type ShardkvRequest } from './kv/operation.ts'
import type { WriteObserver } from './kv/write-feed.ts'
import { Writes } from './kv/writes.ts'
import { countFollowed } from './load/client-requests.ts'
import { Loads } from './load/loads.ts'
import { ownershipOf } from './ownership.ts'
import { isBulk } from './paced-requests.ts'
import { partOfGroup } from './part.ts'
import { applyRecoveryStep } from './recovery/apply.ts'
import { Locator } from './recovery/locator.ts'
import { Reconciler } from './recovery/reconciler.ts'
import type { RecoveryStep } from './recovery/step.ts'
import { Requests } from './requests.ts'
import { RestoreLoader } from './restore/loader.ts'
import { OpenSessions } from './sessions/open-sessions.ts'
import { SessionExpiry } from './sessions/session-expiry.ts'
import type { ShardkvSettings } from './settings.ts'
import { isStranded } from './shard.ts'
import { SnapshotViews } from './snapshot/views.ts'
import { WritePauses } from './snapshot/write-pauses.ts'
import { GroupState } from './state.ts'
import { type ShardkvStatus, statusOf } from './status.ts'
import { Feeds } from './watch/feeds.ts'
import { RecentChanges } from './watch/recent.ts'
import { type LoggedCommand, readCommand } from './wire/command.ts'
import type { ShardkvReply } from './wire/reply.ts'
import { withVoucher } from './wire/voucher.ts'

type Context = MachineContext<ShardkvReply>

/** Commands that leave the session cache open: they use it, or do not touch cached sessions. */
const KEEPS_SESSIONS_OPEN: ReadonlySet<LoggedCommand['type']> = new Set<LoggedCommand['type']>([
  'write',
  'writes',
  'storeCopyChunk',
  'beginCopy',
  'lapse',
  'task',
  'forget',
  'keyspaceCalls',
  'keyspaceUpkeep',
])

/** Commands that may replace the data of a served shard without reporting each key. */
const REPLACES_DATA: ReadonlySet<LoggedCommand['type']> = new Set<LoggedCommand['type']>([
  'recovery',
  'rebase',
  'restore',
  'discardRestore',
])

const KEY_REQUESTS: ReadonlySet<ShardkvRequest['type']> = new Set<ShardkvRequest['type']>([
  'get',
  'gets',
  'write',
  'writes',
])

export type ShardkvMachineOptions = {
  readonly gid: number
  /** The number of shardmasters at startup. Their gid is 0, and their replica ids are 0 … n − 1. */
  readonly shardmasters: number
  readonly settings?: ShardkvSettings
  /**
   * Whether the group may start empty although the shardmasters have another incarnation of it on
   * record. `once` means that the flag `--begin-empty` allows it.
   */
  readonly mayBeginEmpty?: boolean | 'once'
}

export function createShardkvMachine(options: ShardkvMachineOptions): ShardkvMachine {
  return new ShardkvMachine(options)
}

export class ShardkvMachine implements Machine<ShardkvRequest, ShardkvReply> {
  private readonly state: GroupState
  private readonly configs: ConfigTracker
  private readonly reporter: Reporter
  readonly source: HandoffSource
  private readonly destination: HandoffDestination
  private readonly arrivals = new ArrivalChecksums()
  readonly loads = new Loads()
  private readonly changes = new ChangeTracker()
  private readonly moves: Moves
  private readonly requests: Requests
  private readonly recent: RecentChanges
  private readonly backups: Backups
  private readonly pauses = new WritePauses()
  private readonly views: SnapshotViews
  private readonly feeds: Feeds
  private readonly writes: Writes
  readonly keyspaces: Keyspaces
  readonly growth: Growth
  readonly keyCounts: KeyCounts
  private readonly sessionExpiry: SessionExpiry
  readonly dueKeys: DueKeys
  private readonly loader: RestoreLoader
  private readonly held: LockTable
  private readonly applier: TaskApplier
  private readonly lockWaits: LockWaits
  private readonly runner: TaskRunner
  private readonly tasks: TaskDispatcher
  private readonly transactions: Transactions
  private readonly sessions = new OpenSessions()
  private readonly reconciler: Reconciler
  private readonly locator: Locator
  private readonly components: Components
  /** The newest configuration whose moves this group has finished. */
  private settled = -1
  /** The result of `replicas`, which is asked for after every apply. */
  private voters: { readonly config: Config; readonly ids: readonly number[] | null } | null = null

  constructor({ gid, shardmasters, settings, mayBeginEmpty }: ShardkvMachineOptions) {
    this.state = new GroupState(gid, settings)
    this.source = new HandoffSource(this.state, this.changes)
    this.configs = new ConfigTracker(this.state, shardmasters, this, mayBeginEmpty)
    this.reporter = new Reporter(this.state, () => this.configs.newest)
    this.moves = new Moves(this.state, this.changes)
    this.destination = new HandoffDestination(this.state, this.arrivals, this.source.pace)
    this.sessionExpiry = new SessionExpiry(this.state)
    this.backups = new Backups(this.state, this.configs)
    this.held = new LockTable(this.state)
    this.views = new SnapshotViews(this.state, this.held, this.pauses)
    this.recent = new RecentChanges(this.state.journal, this.views)
    this.feeds = new Feeds(this.state, this.recent)
    const { state, sessions, changes, loads, recent, feeds, configs, source } = this
    this.reconciler = new Reconciler(state, configs)
    this.locator = new Locator(state, configs)
    const { held, pauses, views } = this
    this.dueKeys = new DueKeys(state, { recent, changes, held, pauses })
    const { dueKeys } = this
    this.loader = new RestoreLoader(state, dueKeys)
    this.writes = new Writes({ state, sessions, changes, loads, recent, dueKeys, held })
    this.applier = new TaskApplier({ state, sessions, changes, loads, recent, dueKeys, held })
    const growth = new Growth(state)
    this.growth = growth
    this.keyspaces = new Keyspaces({ state, sessions, changes, loads, recent, growth })
    this.configs.upkeep = this.keyspaces.upkeep
    this.keyCounts = new KeyCounts(state, this.keyspaces.upkeep)
    this.lockWaits = new LockWaits(held, state.taskTimeout)
    this.runner = new TaskRunner(state, this.applier, held, this.lockWaits)
    this.tasks = new TaskDispatcher(state, this.runner)
    const transactions = new Transactions({ state, held, pauses, tasks: this.tasks })
    this.transactions = transactions
    this.requests = new Requests({
      ...{ state, sessions, loads, feeds, configs, source, held, transactions, pauses, views },
      waits: this.lockWaits,
      loader: this.loader,
      backups: this.backups,
      keyspaces: this.keyspaces,
      growth,
    })
    this.components = new Components(this.listComponents())
  }

  /** The components and their hooks (components.ts), in the order in which they run. */
  private listComponents(): readonly Component[] {
    const { state, sessions, changes, held, backups, reporter, configs, source, destination } = this
    const { arrivals, loader, reconciler, locator, sessionExpiry, dueKeys, lockWaits } = this
    const { tasks, transactions, requests, feeds, pauses, views, keyspaces, keyCounts } = this
    return [
      { load: store => state.load(store), onApplied: context => this.noteSettled(context) },
      { load: () => sessions.clear() },
      { load: () => changes.clear() },
      { load: () => held.load() },
      {
        load: () => backups.load(),
        reset: context => backups.onLeadership(context),
        tick: context => backups.tick(context),
        wakeAt: () => backups.wakeAt,
      },
      {
        load: () => views.clear(),
        reset: () => views.clear(),
        tick: context => views.tick(context),
        wakeAt: () => views.wakeAt,
      },
      {
        afterReset: context => pauses.endAll(context),
        tick: context => pauses.tick(context),
        wakeAt: () => pauses.wakeAt,
      },
      { tick: context => reporter.tick(context), wakeAt: () => reporter.wakeAt },
      { tick: context => configs.missing.tick(context), wakeAt: () => configs.missing.wakeAt },
      { onApplied: context => source.pace.onApplied(context) },
      {
        reset: () => destination.clear(),
        onAppliedAsLeader: context => destination.onApplied(context),
      },
      { reset: () => arrivals.clear() },
      { reset: () => state.writeFeed.clear() },
      // `loader` and `configs` are listed twice: after an apply the order is loader, handoffs,
      // configs; on a tick it is the reverse.
      { onAppliedAsLeader: context => loader.tick(context) },
      {
        reset: () => configs.clear(),
        tickAsLeader: context => configs.tick(context),
        wakeAt: () => configs.wakeAt(),
      },
      {
        ...leaderWork(context => this.tickHandoffs(context)),
        reset: () => {
          source.clear()
          reconciler.clear()
          locator.clear()
        },
        wakeAt: () => Math.min(source.wakeAt(), locator.wakeAt),
      },
      { onAppliedAsLeader: context => configs.tick(context) },
      {
        reset: () => sessionExpiry.clear(),
        tickAsLeader: context => sessionExpiry.tick(context),
        wakeAt: () => sessionExpiry.wakeAt(),
      },
      { reset: () => loader.clear(), tickAsLeader: context => loader.tick(context) },
      // The order of the next entries matters: when a key is unlocked, it first expires if it is
      // due, then the waiting requests get it, and only then the next transaction.
      {
        ...leaderWork(context => dueKeys.tick(context)),
        load: () => dueKeys.load(),
        reset: () => dueKeys.clear(),
        wakeAt: () => dueKeys.wakeAt(),
      },
      {
        afterReset: context => lockWaits.tick(context),
        onAppliedAsLeader: context => lockWaits.tick(context),
        tick: context => lockWaits.tick(context),
        wakeAt: () => lockWaits.wakeAt,
      },
      { onAppliedAsLeader: context => tasks.onApplied(context) },
      {
        ...leaderWork(context => transactions.tick(context)),
        reset: context => transactions.clear(context),
        wakeAt: () => transactions.wakeAt(),
      },
      {
        ...onEveryEvent(context => requests.respondToHeld(context)),
        wakeAt: () => requests.wakeAt(),
      },
      { tick: context => requests.paced.tick(context), wakeAt: () => requests.paced.wakeAt },
      { ...onEveryEvent(context => feeds.tick(context)), wakeAt: () => feeds.wakeAt },
      {
        ...leaderWork(context => keyspaces.upkeep.tick(context)),
        load: () => keyspaces.upkeep.clear(),
        reset: () => keyspaces.upkeep.clear(),
        wakeAt: () => keyspaces.upkeep.wakeAt,
      },
      {
        ...leaderWork(context => keyCounts.tick(context)),
        load: () => keyCounts.clear(),
        reset: () => keyCounts.clear(),
        wakeAt: () => keyCounts.wakeAt,
      },
      {
        ...onEveryEvent(context => keyspaces.respondToPolls(context)),
        wakeAt: () => keyspaces.polls.wakeAt,
      },
    ]
  }

  load(store: StoreReader): void {
    this.components.load(store)
  }

  observeWrites(observer: WriteObserver): void {
    this.state.writeFeed.observer = observer
  }

  /** The adopted configuration; null before the first. */
  config(): Config | null {
    return this.state.config
  }

  /** The configuration whose seats and addresses are in effect: the adopted one, or a later one. */
  membersConfig(): Config | null {
    return this.state.membersConfig
  }

  /** A group's newest base URLs by replica id, even if it has left. */
  serversOf(gid: number): readonly string[] | undefined {
    return this.state.servers.get(gid)
  }

  /** The group that had the shard before its owner; null: none is known. */
  sourceOf(shard: number): number | null {
    return this.state.previousOwners.of(shard, [this.state.config?.shards[shard] ?? 0])
  }

  /** Whether moves of the adopted configuration are unfinished, which may delay the next one. */
  hasMoves(): boolean {
    return (this.state.config?.num ?? -1) > this.settled
  }

  onRequest(id: number, request: ShardkvRequest, context: Context, tokenName?: string): void {
    if (this.configs.missing.isMissing) {
      const config = this.state.config?.num ?? 0
      return context.reply(id, { type: 'noGroup', config, missing: this.state.gid })
    }
    if (this.mayWait(request) || isBulk(request)) this.components.invalidateTimers()
    this.requests.handle(id, request, context, tokenName)
  }

  /** Whether the request may start a timer. Gets and writes do so only for a handoff or a lock. */
  private mayWait({ type }: ShardkvRequest): boolean {
    const { moving, inTransactions } = this.state
    return !KEY_REQUESTS.has(type) || moving.size + inTransactions.size > 0
  }

  redirect(request: ShardkvRequest, context: Context): ShardkvReply | null {
    return this.configs.missing.isMissing ? null : this.requests.redirect(request, context)
  }

  readonly withVoucher = withVoucher

  read(request: unknown, context: Context): ShardkvReply {
    if (!isRead(request)) this.components.invalidateTimers()
    return this.requests.read(request, context)
  }

  defersRead(id: number, request: unknown, reply: ShardkvReply, context: Context): boolean {
    const isDeferred = this.requests.defersRead(id, request, reply, context)
    if (isDeferred) this.components.invalidateTimers()
    return isDeferred
  }

  apply(
    bytes: ByteReader,
    applied: Applied,
    transaction: StoreTransaction,
    context: Context,
    waiter: number | null = null,
  ): ShardkvReply | null {
    if (isStrict)
      assert(applied.slot >= this.state.slot, 'commands are applied in log order', applied.slot)
    this.components.invalidateTimers()
    this.state.slot = applied.slot
    this.state.writeFeed.beginCommand(applied, waiter)
    const command = readCommand(bytes)
    if (command.type === 'backup') return this.backups.apply(command, transaction, context)
    this.backups.changedAt = applied.slot
    // The other commands may read, change or delete sessions in the store.
    if (!KEEPS_SESSIONS_OPEN.has(command.type)) this.sessions.close(transaction)
    if (REPLACES_DATA.has(command.type)) this.views.clear()
    switch (command.type) {
      case 'write':
        countFollowed(applied, context)
        return this.writes.run(command, applied, transaction, context)
      case 'writes': {
        const { writes } = command
        countFollowed(applied, context, writes.length)
        const replies = writes.map(write => this.writes.run(write, applied, transaction, context))
        return { type: 'each', replies }
      }
      case 'config':
      case 'configExcept':
      case 'configDelta':
        this.adopt(command, applied, transaction, context)
        return null
      case 'membersConfig':
      case 'membersDelta':
        this.configs.onMembersApplied()
        applyMembersCommand(this.state, command, { applied, transaction }, context)
        return null
      case 'recovery':
        this.applyRecovery(command.step, transaction, context)
        return null
      case 'cancel':
        this.configs.cancellations.onApplied()
        this.moves.cancel(command, applied, context)
        return null
      case 'rebase':
        this.moves.applyRebase(command.step, applied, transaction, context)
        return null
      case 'storeChunk':
        this.destination.storeChunk(command, applied, transaction, context)
        if (isStrict && command.total) assertContents(this.state, command.shard, transaction)
        return null
      case 'storeCopyChunk':
        this.destination.storeCopyChunk(command, applied, transaction, context)
        if (isStrict && command.total) assertContents(this.state, command.shard, transaction)
        return null
      case 'discardCopy':
        this.destination.discardCopy(command)
        return null
      case 'beginCopy':
        this.moves.beginCopy(command, applied)
        return null
      case 'freeze':
        this.moves.freeze(command, applied, context)
        if (isStrict) assertContents(this.state, command.shard, transaction)
        return null
      case 'retain':
        this.moves.retain(command)
        return null
      case 'release':
        this.moves.release(command, applied, context)
        return null
      case 'sweep':
        this.source.onSwept(command.shard)
        this.moves.sweep(command, applied, transaction, context)
        return null
      case 'expire':
        this.sessionExpiry.apply(command, applied, transaction, context)
        return null
      case 'task': {
        const { task, time } = command
        if (task.type === 'decide') countFollowed(applied, context)
        const result = this.applier.apply(task, time, { applied, transaction }, context)
        this.runner.note(task, result, context)
        this.views.onTask(task, result)
        return null
      }
      case 'forget':
        this.applier.forget(command.finished, { applied, transaction })
        return null
      case 'restore':
      case 'discardRestore':
        return this.loader.apply(command, { applied, transaction }, context)
      case 'keyspaceCalls':
        countFollowed(applied, context)
        return this.keyspaces.apply(command, { applied, transaction }, context)
      case 'keyspaceUpkeep':
        return this.keyspaces.apply(command, { applied, transaction }, context)
      case 'lapse':
        this.dueKeys.apply(command, applied, transaction, context)
        return null
      default:
        return unreachable(command)
    }
  }

  takeExtraCommands(): number {
    return this.keyspaces.takeCommands()
  }

  private adopt(
    adoption: Adoption,
    applied: Applied,
    transaction: StoreTransaction,
    context: Context,
  ): void {
    const command = expandAdoption(this.state.config, adoption)
    if (command === null) return
    this.moves.adopt(command, applied, transaction, context)
    this.applier.inDoubt.onConfig(command.config, transaction)
  }

  private applyRecovery(step: RecoveryStep, store: StoreReader, context: Context): void {
    applyRecoveryStep(this.state, step, context)
    this.reconciler.clear()
    if (step.type !== 'begin') return
    this.changes.clear()
    this.applier.inDoubt.onRecovery(this.state.gid, store)
  }

  partOf(transaction: StoreTransaction, asked: PartAsked): Part {
    return partOfGroup(this.state, transaction, asked)
  }

  finish(transaction: StoreTransaction): void {
    this.sessions.write(transaction)
    this.state.writeDirty(transaction)
  }

  onApplied(context: Context, slot: number): void {
    this.state.slot = slot
    this.components.onApplied(context)
  }

  private tickHandoffs(context: Context): void {
    this.reconciler.tick(context)
    if (this.reconciler.mayHandOver) {
      this.source.tick(context)
      this.locator.tick(context)
    } else {
      this.source.clear()
      this.locator.clear()
    }
  }

  /** Emits `configSettled` once this group has finished all moves of the adopted configuration. */
  private noteSettled(context: Context): void {
    const num = this.state.config?.num ?? -1
    if (num <= this.settled) return
    for (const shard of this.state.moving) if (!isStranded(this.state.shard(shard))) return
    this.settled = num
    context.event({ type: 'configSettled', config: num, isLeader: context.isLeader })
  }

  onMessage(from: Sender, message: Message, context: Context): void {
    this.components.invalidateTimers()
    if (!admitsMessage(message, this.state, context)) return
    if (this.state.recovery.isFenced && from.gid !== 0) return
    const { isLeader } = context
    switch (message.type) {
      case 'receiveShard':
        return this.destination.onChunk(from, message, context)
      case 'copyPart':
        return this.destination.onCopyChunk(from, message, context)
      case 'moveRate':
        if (from.gid !== this.state.gid) return
        return this.source.pace.onReport(from.replica, message.rate, context.now.micros)
      case 'receiveShardReply':
        if (!isLeader || !this.reconciler.mayHandOver) return
        this.configs.cancellations.onResponse(from.gid, message, context.now.micros)
        this.source.onReply(from, message, context)
        return this.requests.respondToHeld(context)
      case 'task':
        if (isLeader) this.state.writeFeed.onTask(message.task, message.tokenName)
        return this.tasks.onTask(from, message.task, context)
      case 'taskDone':
        if (isLeader) this.tasks.onDone(from, message, context)
        return
      case 'renewWaits':
        return this.tasks.onRenew(from, message.names, context)
      case 'waitsRenewed':
        if (isLeader) this.tasks.onRenewed(message, context)
        return
      case 'configs':
        if (!isLeader) return
        this.reporter.onConfigs(message.latest)
        this.configs.onConfigs(from, message, context)
        return this.tickHandoffs(context)
      case 'clusterRules':
        if (isLeader) this.configs.onClusterVersion(message, context)
        return
      case 'dataMissing':
        if (!isLeader) this.configs.missing.set(message.isMissing, context)
        return
      case 'survey':
        if (isLeader) this.reporter.onSurvey(message.reservation)
        return
      case 'locateShards':
      case 'shardsLocated':
        if (isLeader) this.locator.onMessage(from, message, context)
        return
      case 'configPoll':
      case 'groupReport':
      case 'groupRules':
      case 'movesCancelled':
      case 'writesLost':
        return // meant for the shardmasters
      case 'lossRecorded':
        return // meant for runtime/disk/loss-reporter.ts
      default:
        message satisfies LowerLayerMessage
    }
  }

  onLeadership(context: Context): void {
    this.components.onLeadership(context)
    if (context.isLeader) this.onTick(context)
  }

  onTick(context: Context): void {
    this.components.tick(context)
  }

  wakeAt(): number {
    return this.components.wakeAt()
  }

  /** From this call on, no kept copy of a shard is deleted before the caller has saved it. */
  guardKeptCopies(): KeptCopies {
    this.configs.keptCopies ??= new KeptCopies(this.state)
    return this.configs.keptCopies
  }

  replicas(): readonly number[] | null {
    const { membersConfig: config, gid } = this.state
    if (config === null) return null
    if (this.voters?.config !== config) this.voters = { config, ids: idsOf(config, gid) }
    return this.voters.ids
  }

  seats(): readonly string[] | null {
    const { membersConfig: config, gid } = this.state
    return config === null ? null : seatsOf(config, gid)
  }

  urlOf({ gid, replica }: Address): string | null {
    // A group that replays configurations looks for its shards in groups that joined later.
    const servers = this.state.servers.get(gid) ?? this.configs.pending.at(-1)?.groups[gid]
    return servers?.[replica] ?? null
  }

  ownership(): Ownership | null {
    return this.configs.missing.isMissing ? null : ownershipOf(this.state)
  }

  status(): ShardkvStatus {
    return statusOf(this.state, this.keyCounts, {
      handoffs: this.source.progress(),
      shardmasterSilentMicros: this.configs.silentMicros,
      isDataMissing: this.configs.missing.isMissing,
      problem: this.configs.missing.problem,
    })
  }
}

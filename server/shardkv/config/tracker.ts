// Follows the cluster's configurations, on a group's leader. The tracker polls the shardmasters for
// new configurations, buffers them, and proposes the next one as soon as the shards that it affects
// are ready (`canAdopt`). Configurations are adopted in order. Only a group's first configuration,
// and one that the shardmasters have rebuilt after losing their state, may skip numbers. Seats
// and addresses do not wait for the shards (members-config.ts).
//
// A new group first takes the shardmasters' cluster version, and only then adopts a configuration,
// so it never serves at an older one.

import type { Sender } from '../../base/contract.ts'
import { CONFIG_POLL_REPEAT_MS, CONFIG_POLL_TIMEOUT_MS } from '../../base/limits.ts'
import type { MachineContext, WantedRules } from '../../base/machine.ts'
import type { Rules } from '../../base/rules.ts'
import { withHolders } from '../../shardmaster/changes/cancel.ts'
import { isPresent } from '../../shardmaster/changes/change.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { applyDeltas, canBeBase } from '../../shardmaster/config/delta.ts'
import { Cancellations } from '../handoff/cancellations.ts'
import type { KeptCopies } from '../handoff/kept-copies.ts'
import type { RateEstimator } from '../handoff/rate-estimator.ts'
import { undoneBy, voidedIn } from '../handoff/voided-moves.ts'
import { keysOf } from '../inventory.ts'
import type { KeyCounts } from '../key-counts.ts'
import type { Upkeep } from '../keyspaces/upkeep.ts'
import type { Loads } from '../load/loads.ts'
import { isNewRecovery } from '../recovery/reconciler.ts'
import { changeOf, isReadyFor, isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import { encodeCommand } from '../wire/command.ts'
import type { ShardkvMessage, ShardSize } from '../wire/message.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { adoptionOf } from './adoption.ts'
import { canLogCause, membersCommandOf } from './members-config.ts'
import { MissingData } from './missing-data.ts'
import { possibleReplicas } from './possible-replicas.ts'
import { ShardmasterRotation } from './shardmaster-rotation.ts'
import { VersionReporter } from './version-reporter.ts'

const MS = 1000
const NONE: readonly Config[] = []
/** The poll timeout doubles after each run of this many polls without a new configuration. */
const QUIET_POLLS = 8
/** After this long without a response, a poll goes to every possible shardmaster id. */
const LOST_MICROS = 2 * CONFIG_POLL_TIMEOUT_MS * MS

/** The sources of the statistics that a poll carries beside the shard sizes. */
type PollSources = {
  readonly loads: Loads
  readonly source: { readonly rates: RateEstimator }
  readonly keyCounts: Pick<KeyCounts, 'of'>
}

export class ConfigTracker {
  readonly cancellations: Cancellations
  private readonly state: GroupState
  private readonly shardmasters: ShardmasterRotation
  private readonly versionReporter: VersionReporter
  private readonly sources: PollSources
  /** Configurations that were received and not adopted yet, by number. */
  private readonly received = new Map<number, Config>()
  /** The unanswered poll: it asks for the configurations after `after`, and was sent at `at`. */
  private openPoll: { readonly after: number; readonly at: number } | null = null
  /**
   * The newest configuration that this leader has proposed; −1 for none, since 0 is a valid number.
   */
  private proposed = -1
  /** A members configuration is proposed, and not applied yet. */
  private areMembersProposed = false
  /** Consecutive polls that brought no configuration. */
  private quietPolls = 0
  /** A delta has failed, so polls ask for whole configurations until one arrives. */
  private needsWhole = false
  private wake = Number.POSITIVE_INFINITY
  /** The time of the last response, or else of the first poll, in µs. */
  private contactAt: number | null = null
  /** The time of the last tick, in µs. */
  private checkedAt = 0
  /** The shardmasters' cluster version, as they last told this leader; null until they have. */
  private clusterVersion: number | null = null

  /**
   * The shardmasters have another incarnation of this group on record: shardmaster/recovery/incarnations.ts.
   */
  isDataMissing = false
  /** A recovery has replaced this group's log by another. */
  isSuperseded = false
  readonly missing: MissingData
  /** Null unless the replica has a disk to save them on. */
  keptCopies: KeptCopies | null = null
  upkeep: Pick<Upkeep, 'prepareForConfig'> | null = null
  /** Whether the group may start without its earlier data; `once` is set by `--begin-empty`. */
  private readonly mayBeginEmpty: boolean | 'once'
  /**
   * If the group's data was declared lost: the number of a configuration at or before which the
   * shardmasters decided to start the group empty. Otherwise −1.
   */
  private decidedBy = -1

  constructor(
    state: GroupState,
    shardmasters: number,
    sources: PollSources,
    mayBeginEmpty: boolean | 'once' = false,
  ) {
    this.mayBeginEmpty = mayBeginEmpty
    this.missing = new MissingData(state)
    this.state = state
    this.sources = sources
    this.cancellations = new Cancellations(state)
    this.shardmasters = new ShardmasterRotation(state, shardmasters)
    this.versionReporter = new VersionReporter(state, shardmasters)
  }

  clear(): void {
    this.isDataMissing = false
    this.isSuperseded = false
    this.versionReporter.reportSoon()
    this.received.clear()
    this.cancellations.clear()
    this.keptCopies?.clear()
    this.openPoll = null
    this.proposed = -1
    this.areMembersProposed = false
    this.needsWhole = false
    this.quietPolls = 0
    this.wake = Number.POSITIVE_INFINITY
    this.contactAt = null
    this.clusterVersion = null
  }

  /** Whether the group has never had a shard. */
  private get isNew(): boolean {
    return this.state.shards.size === 0
  }

  onClusterVersion({ rules, without }: WantedRules, context: MachineContext<ShardkvReply>): void {
    this.clusterVersion = rules
    context.rules.change({ rules, without, isNewGroup: this.isNew })
    if (this.isNew && this.received.size > 0) this.proposeNext(context)
  }

  wakeAt(): number {
    return Math.min(this.wake, this.cancellations.wakeAt)
  }

  /** Time since a shardmaster last responded, as of the last tick, in µs; 0 on a follower. */
  get silentMicros(): number {
    return this.contactAt === null ? 0 : this.checkedAt - this.contactAt
  }

  /** Proposes the next configuration and polls, when due. Called only on the leader. */
  tick(context: MachineContext<ShardkvReply>): void {
    this.wake = Number.POSITIVE_INFINITY
    const isCancelling = this.cancellations.tick(this.received, context)
    if (!isCancelling && this.received.size > 0) this.proposeNext(context)
    this.poll(context)
    this.wake = Math.min(this.wake, this.versionReporter.tick(context))
  }

  private get adopted(): number {
    return this.state.config?.num ?? -1
  }

  /** The number of the newest configuration, adopted or not. */
  get known(): number {
    if (this.received.size === 0) return this.adopted
    return Math.max(this.adopted, ...this.received.keys())
  }

  /** The configurations after the adopted one, in order. */
  get pending(): readonly Config[] {
    if (this.received.size === 0) return NONE
    return [...this.received.values()].filter(({ num }) => num > this.adopted)
  }

  /** The newest configuration, adopted or not. */
  get newest(): Config | null {
    return this.received.get(this.known) ?? this.state.config
  }

  /** The newest configuration up to which this group has finished all moves. */
  private get settled(): number {
    let settled = this.adopted
    for (const shard of this.state.moving) {
      const { phase, config } = this.state.shard(shard)
      if (phase !== 'releasing') settled = Math.min(settled, config - 1)
    }
    return Math.max(0, settled)
  }

  /**
   * Whether an empty group must wait before it adopts any configuration. It first has to log the
   * shardmasters' decision to recover it, which raises its key versions and suspends the shards of
   * replayed configurations.
   */
  private awaitsDecision({ life }: MachineContext<ShardkvReply>): boolean {
    if (this.state.config !== null) return false
    const isOwn = ({ cause }: Config) => cause.op === 'recover' && cause.formation === life
    return (
      this.known < this.decidedBy ||
      this.pending.some(next => isOwn(next) && isNewRecovery(this.state, next))
    )
  }

  private proposeNext(context: MachineContext<ShardkvReply>): void {
    const { adopted } = this
    for (const num of this.received.keys()) if (num <= adopted) this.received.delete(num)
    const [next] = this.received.values()
    if (next === undefined || this.proposed === next.num) return
    if (this.known < this.state.recovery.config) return
    if (this.awaitsDecision(context)) return
    const rules = context.rules.current
    if (this.isNew && rules.number < (this.clusterVersion ?? context.rules.newest)) return
    const skipped = voidedIn(next.num, this.received.values())
    if (!canAdopt(this.state, next, rules, skipped) || this.keptCopies?.holdsBack(next, skipped))
      return this.proposeMembers(context)
    if (this.upkeep?.prepareForConfig(context) === false) return
    const command = adoptionOf(this.state.config, { config: next, skipped: [...skipped] })
    if (context.propose(encodeCommand(command), null) === 'taken') this.proposed = next.num
  }

  private proposeMembers({ rules, propose }: MachineContext<ShardkvReply>): void {
    if (this.areMembersProposed) return
    const command = membersCommandOf(this.state, this.pending, rules.current)
    this.areMembersProposed = command !== null && propose(encodeCommand(command), null) === 'taken'
  }

  onMembersApplied(): void {
    this.areMembersProposed = false
  }

  private poll(context: MachineContext<ShardkvReply>): void {
    const { micros } = context.now
    this.checkedAt = micros
    this.contactAt ??= micros
    const after = this.known
    if (this.openPoll !== null) {
      const repeatAt = this.openPoll.at + this.pollTimeoutMicros(context)
      if (micros < repeatAt) {
        this.wake = repeatAt
        return
      }
      this.shardmasters.next()
      this.quietPolls += 1
      // The group waits for the cluster version, and its report or the response may be lost.
      if (this.isNew && this.received.size > 0) this.versionReporter.reportSoon()
    }
    this.openPoll = { after, at: micros }
    this.wake = micros + this.pollTimeoutMicros(context)
    const sizes = this.sizes(this.sources.loads.at(micros))
    const extended = this.extendedFields(after, context)
    const recipients =
      this.silentMicros < LOST_MICROS ? [this.shardmasters.current] : possibleReplicas(0)
    context.send(recipients, { type: 'configPoll', after, sizes, ...extended })
  }

  private extendedFields(
    after: number,
    { life, now, answerMicros, pacer }: MachineContext<ShardkvReply>,
  ): object {
    const { rates } = this.sources.source
    rates.noteRoundTrip(answerMicros)
    const takesDeltas = canBeBase(this.newest) && !this.needsWhole
    return {
      pace: rates.at(pacer.hasBusyClients(now.micros) ? 'busy' : 'idle'),
      ...(this.newest === null ? {} : { at: this.newest.at }),
      ...(life === null ? {} : { life }),
      ...(after <= 0 && this.mayBeginEmpty ? { isNew: true } : {}),
      ...(this.mayBeginEmpty === 'once' ? { hasFlag: true } : {}),
      ...(this.state.shards.size > 0 ? { settled: this.settled } : {}),
      ...(takesDeltas ? { takesDeltas } : {}),
    }
  }

  /**
   * How long to wait before repeating a poll. The timeout is short at startup and after a change,
   * when another change is likely. It is long in a quiet cluster, since each poll wakes two
   * processes. It grows by 1 ms per group, so that thousands of groups do not overload the
   * shardmasters, and it is long on a slow cluster.
   */
  private pollTimeoutMicros(context: MachineContext<ShardkvReply>): number {
    const groups = Object.keys(this.state.config?.groups ?? {}).length
    const backoffMs =
      (CONFIG_POLL_REPEAT_MS + groups) * 2 ** Math.floor(this.quietPolls / QUIET_POLLS)
    const micros = Math.max(backoffMs * MS, this.state.handoffTimeout.micros(context))
    return Math.min(CONFIG_POLL_TIMEOUT_MS * MS, micros)
  }

  private sizes(loads: ReadonlyMap<number, number>): ShardSize[] {
    const sizes: ShardSize[] = []
    for (const [shard, state] of this.state.shards) {
      const { phase, keys, bytes } = state
      if (!isServed(state) && phase !== 'leaving') continue
      const clientKeys = keysOf({ keys, ...this.sources.keyCounts.of(shard) })
      const size = { shard, keys, bytes, ...(clientKeys !== keys && { clientKeys }) }
      sizes.push({ ...size, load: Math.round(loads.get(shard) ?? 0) })
    }
    return sizes
  }

  /**
   * Handles a response that names another incarnation of this group. The poll stays open and is
   * repeated, since an operator may restore the group's data or allow an empty start.
   */
  private onDataMismatch(context: MachineContext<ShardkvReply>): void {
    this.contactAt = context.now.micros
    this.missing.announce(true, context)
    this.isDataMissing = true
  }

  onConfigs(
    from: Sender,
    message: Extract<ShardkvMessage, { type: 'configs' }>,
    context: MachineContext<ShardkvReply>,
  ): void {
    if (from.gid !== 0 || this.openPoll === null || this.openPoll.after !== message.after) return
    const { deltas } = message
    const configs = deltas === undefined ? message.configs : applyDeltas(this.newest, deltas)
    const { length: sent } = deltas ?? configs
    if (sent > 0) this.needsWhole = configs.length < sent
    // Each accepted response starts a new poll, so an empty one from an earlier recipient only shows
    // that the shardmasters are within reach.
    if (sent === 0 && from.replica !== this.shardmasters.current.replica) {
      if (message.data === undefined) this.contactAt = context.now.micros
      return
    }
    this.isSuperseded = message.isSuperseded === true
    if (this.isSuperseded) return
    if (message.data === 'other') return this.onDataMismatch(context)
    this.missing.announce(false, context)
    if (message.data === 'lost') this.decidedBy = message.latest
    this.isDataMissing = false
    this.openPoll = null
    this.contactAt = context.now.micros
    this.quietPolls = sent === 0 ? this.quietPolls + 1 : 0
    for (const config of configs) {
      // A new group may skip early configurations, but must not start with one that already
      // includes it: the group would serve its shards as empty. That is right only if its data was
      // declared lost.
      const mayFollow =
        this.known >= 0
          ? config.num === this.known + 1
          : message.data === 'lost' || !isPresent(config, this.state.gid)
      const isRebuilt = config.cause.op === 'rebuild' && config.num > this.known
      if (isRebuilt) this.received.clear()
      else if (!mayFollow) continue
      this.received.set(config.num, config)
      this.versionReporter.reportSoon({ gid: 0, replica: from.replica })
      context.event({ type: 'configHeard', config: config.num })
    }
    this.tick(context)
  }
}

/**
 * Whether the group can adopt `next`. Every shard that `next` moves into or out of the group must
 * be ready for that move. Other shards may still be moving, and do not delay the configuration.
 */
export function canAdopt(
  state: GroupState,
  next: Config,
  rules: Rules,
  skipped: ReadonlySet<number> = new Set(),
): boolean {
  const { config, gid } = state
  const isCancellation = next.cause.op === 'cancel' || next.cause.op === 'cancelled'
  if (isCancellation && !rules.cancelsMoves) return false
  // A replica of an older release would ignore the epoch, and would not store identity or seats.
  if (next.epoch !== undefined && !rules.recovers) return false
  if (!canLogCause(next, rules)) return false
  if (next.identity !== undefined && !rules.hasIdentity) return false
  if (next.seats !== undefined && rules.machinesMax === 0) return false
  if (state.recovery.isFenced || (config !== null && isNewRecovery(state, next))) return false
  if (state.isDiscardingRestore) return false
  if (next.cause.op === 'rebuild') return rules.rebuildsHistory && next.num > (config?.num ?? -1)
  // The shardmasters choose a group's first configuration: shardmaster/config/history.ts and
  // incarnations.ts.
  if (config === null) return next.num === 0 || rules.movesMany
  if (next.num !== config.num + 1) return false
  const before = withHolders(config, next)
  const undone = undoneBy(next, state, skipped)
  for (let shard = 0; shard < next.shards.length; shard++) {
    if (skipped.has(shard)) continue
    const record = undone.get(shard) ?? state.shard(shard)
    if (!isReadyFor(record, changeOf(gid, shard, before, next))) return false
  }
  return true
}

// Following the shardmaster, on the group's leader: asks for the configurations after its own, keeps
// what comes, and puts the next one into the log as soon as the shards that it concerns allow it.
// Configurations are adopted one by one, none is left out. Rules: cluster-rules.ts.

import type { Sender } from '../../base/contract.ts'
import { CONFIG_POLL_REPEAT_MS, CONFIG_POLL_TIMEOUT_MS } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { Rules } from '../../base/rules.ts'
import { withHolders } from '../../shardmaster/cancel.ts'
import { isPresent } from '../../shardmaster/change.ts'
import type { Config } from '../../shardmaster/config.ts'
import { Cancellations } from '../handoff/cancellations.ts'
import type { Paces } from '../handoff/paces.ts'
import { undoneBy, voidedIn } from '../handoff/voided-moves.ts'
import type { Loads } from '../load/loads.ts'
import { isNewRecovery } from '../recovery/reconciler.ts'
import { changeOf, isReadyFor, isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import { type Command, encodeCommand } from '../wire/command.ts'
import type { ShardkvMessage, ShardSize } from '../wire/message.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { MissingData } from './missing-data.ts'
import { possibleReplicas } from './possible-replicas.ts'
import { ShardmasterRotation } from './shardmaster-rotation.ts'
import { VersionReporter } from './version-reporter.ts'

const MS = 1000
const NONE: readonly Config[] = []
/** So many polls without news, and the next ones wait twice as long. */
const QUIET_POLLS = 8
/** Where no shardmaster has answered for so long, all that there may be are asked. */
const LOST_MICROS = 2 * CONFIG_POLL_TIMEOUT_MS * MS

/** What the shardmasters are told beside the sizes of shards. */
type PollSources = { readonly loads: Loads; readonly giver: { readonly paces: Paces } }

export class ConfigTracker {
  readonly cancellations: Cancellations
  private readonly state: GroupState
  private readonly shardmasters: ShardmasterRotation
  private readonly versionReporter: VersionReporter
  private readonly sources: PollSources
  /** Known and not yet adopted, by number. */
  private readonly received = new Map<number, Config>()
  private openPoll: { readonly after: number; readonly at: number } | null = null
  /** The newest that was put into the log by this leader, −1 for none: 0 is a number too. */
  private proposed = -1
  /** Polls in a row that brought nothing, up to a few. */
  private quietPolls = 0
  private wake = Number.POSITIVE_INFINITY
  /** When a shardmaster last answered, or else when it was first asked; and when that was looked at. */
  private contactAt: number | null = null
  private checkedAt = 0

  /** The shardmasters know this group by other data: see shardmaster/incarnations.ts. */
  isDataMissing = false
  isSuperseded = false
  readonly missing: MissingData
  private readonly mayBeginEmpty: boolean | 'once'
  /** The decision that it begins empty is among the configurations up to this one. */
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
    this.openPoll = null
    this.proposed = -1
    this.quietPolls = 0
    this.wake = Number.POSITIVE_INFINITY
    this.contactAt = null
  }

  wakeAt(): number {
    return Math.min(this.wake, this.cancellations.wakeAt)
  }

  /** µs without an answer of a shardmaster, as of the last poll; 0 where this replica does not lead. */
  get silentMicros(): number {
    return this.contactAt === null ? 0 : this.checkedAt - this.contactAt
  }

  /** Only on a leader. */
  tick(context: MachineContext<ShardkvReply>): void {
    this.wake = Number.POSITIVE_INFINITY
    const isCancelling = this.cancellations.tick(this.received, context)
    if (!isCancelling) this.proposeNext(context)
    this.poll(context)
    this.wake = Math.min(this.wake, this.versionReporter.tick(context))
  }

  private get adopted(): number {
    return this.state.config?.num ?? -1
  }

  /** The newest that is known; those after the adopted one are without gaps. */
  get known(): number {
    return Math.max(this.adopted, ...this.received.keys())
  }

  /** Those after the adopted one, in order. */
  get pending(): readonly Config[] {
    if (this.received.size === 0) return NONE
    return [...this.received.values()].filter(({ num }) => num > this.adopted)
  }

  /** The newest that was received, adopted or not. */
  get newest(): Config | null {
    return this.received.get(this.known) ?? this.state.config
  }

  private get settled(): number {
    let settled = this.adopted
    for (const shard of this.state.moving) {
      const { phase, config } = this.state.shard(shard)
      if (phase !== 'releasing') settled = Math.min(settled, config - 1)
    }
    return Math.max(0, settled)
  }

  /** An empty group logs the decision first: that raises its versions and suspends what it replays. */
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
    const skipped = voidedIn(next.num, rules.cancelsMoves ? this.received.values() : [])
    if (!canAdopt(this.state, next, rules, skipped)) return
    const command: Command =
      skipped.size === 0
        ? { type: 'config', config: next }
        : { type: 'configExcept', config: next, skipped: [...skipped] }
    if (context.propose(encodeCommand(command), null) === 'taken') this.proposed = next.num
  }

  private poll(context: MachineContext<ShardkvReply>): void {
    const { micros } = context.now
    this.checkedAt = micros
    this.contactAt ??= micros
    const after = this.known
    if (this.openPoll !== null) {
      const repeatAt = this.openPoll.at + this.pollTimeoutMicros
      if (micros < repeatAt) {
        this.wake = repeatAt
        return
      }
      this.shardmasters.next()
      this.quietPolls += 1
    }
    this.openPoll = { after, at: micros }
    this.wake = micros + this.pollTimeoutMicros
    // Shardmasters of the first release take a message only as they know it.
    const isNew = context.rules.current.movesMany
    const sizes = this.sizes(isNew ? this.sources.loads.at(micros) : null)
    const extended = isNew ? this.extendedFields(after, context) : {}
    const recipients =
      this.silentMicros < LOST_MICROS ? [this.shardmasters.current] : possibleReplicas(0)
    context.send(recipients, { type: 'configPoll', after, sizes, ...extended })
  }

  private extendedFields(
    after: number,
    { life, now, answerMicros }: MachineContext<ShardkvReply>,
  ): object {
    const { paces } = this.sources.giver
    paces.noteAnswers(answerMicros)
    return {
      pace: paces.at(now.micros),
      ...(this.newest === null ? {} : { at: this.newest.at }),
      ...(life === null ? {} : { life }),
      ...(after <= 0 && this.mayBeginEmpty ? { isNew: true } : {}),
      ...(this.mayBeginEmpty === 'once' ? { hasFlag: true } : {}),
      ...(this.state.shards.size > 0 ? { settled: this.settled } : {}),
    }
  }

  /**
   * µs: short at the start and after a change, when another is likely, and long when nothing has
   * happened for a while: each poll wakes two processes. Thousands of groups together must not ask
   * more often than they are answered.
   */
  private get pollTimeoutMicros(): number {
    const groups = Object.keys(this.state.config?.groups ?? {}).length
    const backoffMs =
      (CONFIG_POLL_REPEAT_MS + groups) * 2 ** Math.floor(this.quietPolls / QUIET_POLLS)
    return Math.min(CONFIG_POLL_TIMEOUT_MS, backoffMs) * MS
  }

  private sizes(loads: ReadonlyMap<number, number> | null): ShardSize[] {
    const sizes: ShardSize[] = []
    for (const [shard, state] of this.state.shards) {
      const { phase, keys, bytes } = state
      if (!isServed(state) && phase !== 'leaving') continue
      const size = { shard, keys, bytes }
      sizes.push(loads === null ? size : { ...size, load: Math.round(loads.get(shard) ?? 0) })
    }
    return sizes
  }

  /** It asks again as if there had been no answer: somebody may give it back its data, or let it begin. */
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
    // That nothing is new is for the one to say that was asked last: each answer asks once more.
    if (message.configs.length === 0 && from.replica !== this.shardmasters.current.replica) return
    this.isSuperseded = message.isSuperseded === true
    if (this.isSuperseded && context.rules.current.recovers) return
    if (message.data === 'other') return this.onDataMismatch(context)
    this.missing.announce(false, context)
    if (message.data === 'lost') this.decidedBy = message.latest
    this.isDataMissing = false
    this.openPoll = null
    this.contactAt = context.now.micros
    this.quietPolls = message.configs.length === 0 ? this.quietPolls + 1 : 0
    for (const config of message.configs) {
      // A new group may begin with a later one than the first, but with none that has it: it would hold
      // its shards for empty. Only what was lost is.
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
 * Whether every shard that the configuration takes from or gives to this group is where that can
 * start. Shards that it does not concern may still be on their way: no more is held up than that.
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
  // A replica of an older release would ignore the epoch.
  if (next.epoch !== undefined && !rules.recovers) return false
  if (state.recovery.isFenced || (config !== null && isNewRecovery(state, next))) return false
  if (state.isDiscardingRestore) return false
  if (next.cause.op === 'rebuild') return rules.rebuildsHistory && next.num > (config?.num ?? -1)
  // Which one a group begins with is the shardmasters' word: see history.ts and incarnations.ts.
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

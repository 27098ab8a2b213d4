// Decides, on the leader, when a keyspace needs a `keyspaceUpkeep` command: for the slices of a large
// delete, for leases and history that expire, and for sweeps. A group has one such command in flight,
// and an idle keyspace needs none. Nothing here is replicated.

import { assert } from '../../base/assert.ts'
import { CATALOG_ID, keyspaceOfRow, ROW_MARK, rowPrefix } from '../../base/keyspace-rows.ts'
import type { MachineContext } from '../../base/machine.ts'
import { prefixRange, type Store } from '../../base/store.ts'
import { dataKey } from '../layout.ts'
import { DecayingRate } from '../load/decaying-rate.ts'
import { isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import { encodeCommand } from '../wire/command.ts'
import { type Header, nameOf, retainedUntil } from './header.ts'
import { firstTimerAt } from './leases.ts'
import { compactionForRoom, isNearlyFull } from './long-history.ts'
import { RENEWALS_MAX, Renewals } from './renewals.ts'
import { Rows } from './rows.ts'
import { Segments } from './segments.ts'
import { SweepHolds } from './sweep-holds.ts'

type Context = MachineContext<never>

/** Times are the group's, in ms. */
type Plan = {
  /** A lower bound on when the keyspace next needs a command. */
  at: number
  /** The revision that the next sweep goes to, and when it may begin. */
  sweepTo: number
  sweepAt: number
  /** As it was last read or written; null until then. */
  header: Header | null
  readonly segments: Segments
  readonly renewals: Renewals
  readonly holds: SweepHolds
  /** The cost of its calls and commands (budget.ts), and its leases that have expired. */
  readonly work: DecayingRate
  readonly lapses: DecayingRate
}

export type KeyspaceFigures = Readonly<
  Pick<Header, 'name' | 'revision' | 'bytes' | 'quota' | 'leases'>
> & {
  readonly isClosed: boolean
  /** Both are per second. */
  readonly work: number
  readonly lapses: number
}

const NEVER = Number.POSITIVE_INFINITY
const NOW = Number.NEGATIVE_INFINITY
/** Watchers and paged reads that a compaction overtakes have this long to finish. */
const SWEEP_DELAY_MS = 2_000
/** The pause between two commands, in which clients have the thread. */
const PAUSE_MICROS = 3_000
/** The same while a follower or the store lags. Sweeps must still outpace the writers. */
const LAGGING_PAUSE_MICROS = 30_000
/** A command costs about as much as logging this many renewals. */
const RENEWALS_PER_COMMAND = 20
/** The most shards that one tick searches for keyspaces. */
const SEARCHES_PER_TICK = 32

export class Upkeep {
  wakeAt = NEVER
  private readonly state: GroupState
  /** By keyspace id. */
  private readonly plans = new Map<number, Plan>()
  /** The least `at` of the plans. */
  private earliest = NEVER
  private isProposed = false
  private pausedUntil = 0
  /** As of the last tick, which the poll for configurations causes about once a second. */
  private isDiskTight = false
  /** The epoch as of the last search of all shards; −1 if this leader has made none. */
  private epoch = -1
  /** The number of the last configuration whose successor this leader has been about to propose. */
  private endingConfig: number | undefined

  constructor(state: GroupState) {
    this.state = state
  }

  clear(): void {
    this.plans.clear()
    this.state.gracePeriods.clear()
    this.earliest = NEVER
    this.wakeAt = NEVER
    this.isProposed = false
    this.epoch = -1
    this.endingConfig = undefined
  }

  /** Has the ids of all keyspaces with a row in the shards that this leader serves. */
  get ids(): ReadonlyMap<number, unknown> {
    return this.plans
  }

  /** What only this leader knows of the keyspace; undefined if it has no row. */
  memoryOf(
    id: number,
  ): Pick<Plan, 'segments' | 'renewals' | 'holds' | 'work' | 'lapses'> | undefined {
    return this.plans.get(id)
  }

  /**
   * A shard that may leave must have all its renewals in the log. The command that logs them also ends
   * leases, so the shard's grace period must have begun.
   */
  defersRenewals(id: number, shard: number, { rules, isLeader }: Context): boolean {
    const { state } = this
    const staysHere = state.shard(shard).gid === 0 && state.config?.num !== this.endingConfig
    const isSearched = this.epoch !== -1 && !state.unsearched.has(shard) && this.plans.has(id)
    return rules.current.defersRenewals && isLeader && staysHere && isSearched
  }

  /**
   * Defers no more renewals, and proposes a portion of the deferred ones. Returns whether none is
   * left, so that a configuration may follow.
   */
  prepareForConfig(context: Context): boolean {
    this.endingConfig = this.state.config?.num
    let left = this.isProposed ? 0 : RENEWALS_MAX
    for (const [id, plan] of this.plans) {
      if (!plan.renewals.hasUnproposed) continue
      const time = this.state.time.at(context.now.micros)
      if (left <= 0 || !this.propose(id, plan, time, context)) return false
      this.isProposed = true
      left -= RENEWALS_PER_COMMAND + plan.renewals.size
    }
    return true
  }

  /** When the grace period of the keyspace's leases began, in ms of the group's time. */
  servedSince(id: number): number {
    const { state } = this
    const shard = state.shardOfKey(rowPrefix(id))
    const beganAt = shard === null ? undefined : state.gracePeriods.beganAt(shard)
    return shard === null || beganAt === undefined ? 0 : beganAt - state.shard(shard).timeOffset
  }

  /** The keyspaces that this replica serves as the leader. */
  figures(nowMicros: number): readonly KeyspaceFigures[] {
    const { state } = this
    return [...this.plans].flatMap(([id, { header, work, lapses }]) => {
      const shard = state.shardOfKey(rowPrefix(id))
      const isHere = shard !== null && isServed(state.shard(shard))
      if (!isHere || !header?.exists || id === CATALOG_ID) return []
      const { revision, bytes, quota, leases } = header
      const rates = { work: work.perSecond(nowMicros), lapses: lapses.perSecond(nowMicros) }
      const isClosed = header.load !== null
      return { name: nameOf(id, header), revision, bytes, quota, leases, isClosed, ...rates }
    })
  }

  /** Notes what a command has left to do. `dueAt` is the earliest expiry that it has set. */
  onChanged(id: number, shard: number, header: Header, dueAt: number): void {
    const plan = this.planOf(id)
    const { time } = this.state
    plan.header = header
    this.schedule(plan, Math.min(plan.at, this.nextWork(plan, shard, header, dueAt, time.latest)))
  }

  onUpkeepApplied({ now, hasStraggler, store }: Context): void {
    const isLagging = hasStraggler || store.isFlushBehind
    this.isProposed = false
    this.pausedUntil = now.micros + (isLagging ? LAGGING_PAUSE_MICROS : PAUSE_MICROS)
  }

  /** Called only on the leader. */
  tick(context: Context): void {
    const { state } = this
    const { micros } = context.now
    this.wakeAt = NEVER
    if (state.isRestoring) return
    if (!this.search(context)) {
      this.wakeAt = micros
      return
    }
    if (context.hasTightDisk && !this.isDiskTight)
      for (const plan of this.plans.values()) this.schedule(plan, NOW)
    this.isDiskTight = context.hasTightDisk
    if (this.isProposed || this.earliest === NEVER) return
    const time = state.time.at(micros)
    if (this.earliest <= time && micros >= this.pausedUntil) this.proposeDue(time, context)
    if (this.isProposed) return
    this.wakeAt = Math.max(this.pausedUntil, state.time.microsAt(this.earliest))
  }

  /** Looks for keyspaces in the shards that are newly served. Returns whether it has seen all. */
  private search({ store, now }: Context): boolean {
    const { state } = this
    const { unsearched } = state
    if (this.epoch !== state.recovery.epoch) {
      this.epoch = state.recovery.epoch
      for (const shard of state.shards.keys()) unsearched.add(shard)
    }
    let left = SEARCHES_PER_TICK
    for (const shard of unsearched) {
      if (left === 0) return false
      unsearched.delete(shard)
      const record = state.shard(shard)
      if (!isServed(record)) continue
      state.gracePeriods.onServed(shard, state.timeAt(shard, now.micros))
      if (record.keys === 0) continue
      left -= 1
      for (const id of keyspacesIn(shard, store)) this.schedule(this.planOf(id), NOW)
    }
    return true
  }

  /** Examines the plans that are due, and proposes for the first that has work. */
  private proposeDue(time: number, context: Context): void {
    for (const [id, plan] of this.plans) {
      if (plan.at > time) continue
      plan.at = this.examine(id, plan, time, context)
      if (plan.at > time) continue
      this.isProposed = this.propose(id, plan, time, context)
      this.pausedUntil = context.now.micros + PAUSE_MICROS
      // The keyspace goes to the end, so that a long sweep delays no other's leases.
      this.plans.delete(id)
      this.plans.set(id, plan)
      break
    }
    this.earliest = NEVER
    for (const { at } of this.plans.values()) this.earliest = Math.min(this.earliest, at)
  }

  private propose(id: number, plan: Plan, time: number, context: Context): boolean {
    const servedSince = this.servedSince(id)
    assert(
      servedSince >= 0 || context.rules.current.movesAddOnlyPause,
      'a negative time is logged only from cluster version 7 on',
    )
    const command = {
      type: 'keyspaceUpkeep',
      id,
      time,
      servedSince,
      sweepTo: this.sweepDueAt(plan) <= time ? plan.sweepTo : 0,
      isDiskTight: (this.isDiskTight && plan.header?.history !== undefined) || undefined,
      renewals: plan.renewals.all(),
    } as const
    const isTaken = context.propose(encodeCommand(command), null) === 'taken'
    if (isTaken) plan.renewals.hasUnproposed = false
    return isTaken
  }

  private examine(id: number, plan: Plan, time: number, { store, rules }: Context): number {
    const { state } = this
    const shard = state.shardOfKey(rowPrefix(id))
    const isHere = shard !== null && state.refusal(shard, rules.current) === null
    const rows = isHere ? new Rows(shard, id, store) : null
    const header = rows?.header() ?? null
    if (shard === null || rows === null || header === null) {
      this.plans.delete(id)
      return NEVER
    }
    plan.header = header
    if (header.floor < state.epochOf(shard)) return NOW
    return this.nextWork(plan, shard, header, firstTimerAt({ rows, header }), time)
  }

  private nextWork(plan: Plan, shard: number, header: Header, dueAt: number, time: number): number {
    const { deletion, wipeFrom, sweepAt, sweptTo, compacted } = header
    if (deletion !== null || wipeFrom !== null || sweepAt !== null) return NOW
    if (plan.renewals.isFull) return NOW
    if (header.load !== null) return NEVER
    if (compactionForRoom(header, this.isDiskTight) !== null) return NOW
    const isFull = header.bytes >= header.quota
    if (plan.sweepTo <= sweptTo || plan.sweepTo > compacted || isFull) {
      plan.sweepTo = Math.max(0, compacted)
      plan.sweepAt = compacted <= sweptTo ? NEVER : time + (isFull ? 0 : SWEEP_DELAY_MS)
    }
    const expiresAt = Math.min(dueAt, retainedUntil(header))
    return Math.min(this.sweepDueAt(plan), expiresAt - this.state.shard(shard).timeOffset)
  }

  /** A snapshot holds a sweep back only while there is room. */
  private sweepDueAt({ header, holds, sweepAt, sweepTo }: Plan): number {
    const needsRoom = this.isDiskTight || header === null || isNearlyFull(header)
    return needsRoom ? sweepAt : Math.max(sweepAt, holds.endFor(sweepTo))
  }

  private planOf(id: number): Plan {
    const plan = this.plans.get(id) ?? {
      at: NEVER,
      sweepTo: 0,
      sweepAt: NEVER,
      header: null,
      segments: new Segments(),
      renewals: new Renewals(),
      holds: new SweepHolds(),
      work: new DecayingRate(),
      lapses: new DecayingRate(),
    }
    this.plans.set(id, plan)
    return plan
  }

  private schedule(plan: Plan, at: number): void {
    plan.at = at
    this.earliest = Math.min(this.earliest, at)
  }
}

/** The ids of the keyspaces that have a row in the shard. */
export function* keyspacesIn(shard: number, store: Pick<Store, 'cursor'>): Generator<number> {
  const start = dataKey(shard, '')
  const { to } = prefixRange(start)
  for (let from = start + ROW_MARK; ;) {
    const first = store.cursor({ from, to, isForKeys: true })
    if (!first.next()) return
    const id = keyspaceOfRow(first.key.slice(start.length))
    yield id
    from = prefixRange(start + rowPrefix(id)).to
  }
}

// Deletes keys whose TTL has run out. A key exists until a log command deletes it, so reads compare
// no clocks. The leader tracks the next expiry of each shard, and then proposes a `lapse` command
// with the group's time (group-time.ts). Each replica applies it by deleting a bounded number of
// the keys that are due at that time.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { Applied, MachineContext } from '../../base/machine.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import type { LockTable } from '../atomic/lock-table.ts'
import type { ChangeTracker } from '../handoff/changes.ts'
import { dataKey, dueRange, findVersioned, readDueKey, relativeKey } from '../layout.ts'
import { isServed } from '../shard.ts'
import type { WritePauses } from '../snapshot/write-pauses.ts'
import type { GroupState } from '../state.ts'
import type { RecentChanges } from '../watch/recent.ts'
import { type Command, encodeCommand } from '../wire/command.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { replace } from './value.ts'

type Context = MachineContext<ShardkvReply>
type Dependencies = {
  readonly recent: RecentChanges
  readonly changes: ChangeTracker
  readonly held: LockTable
  readonly pauses: WritePauses
}

/** Shards with keys that are past their TTL, and by how much the oldest of those keys is. */
export type ExpiryBacklog = { readonly shards: number; readonly overdueMs: number }

const MS = 1000
/**
 * The pause between two commands, so that one slot deletes all keys that expired meanwhile. A key
 * may outlive its TTL by this much, which must be little beside a rate limit's window.
 */
const PAUSE_MICROS = 10 * MS
/** How often an overdue key is tried again while it is locked, which may be for long. */
const LOCKED_RETRY_MS = 250
/** The time is logged at least this often: unlogged time is lost when all replicas restart. */
const LOG_TIME_MICROS = 10_000 * MS
/** The most shards in one `lapse` command. */
const SHARDS_PER_COMMAND = 1_000
/** The most TTL indexes that one tick scans. */
const SCANS_PER_TICK = 32

export class DueKeys {
  private readonly state: GroupState
  private readonly dependencies: Dependencies
  /** For each shard with expiring keys: a lower bound on its next expiry, in the group's time. */
  private readonly firstDueAt = new Map<number, number>()
  /** For each shard with overdue keys that were locked: the expiry of the oldest. */
  private readonly lockedDueAt = new Map<number, number>()
  private earliest = Number.POSITIVE_INFINITY
  private isProposed = false
  private isLeading = false
  private proposedAt = 0
  private nextAt = 0
  private wake = Number.POSITIVE_INFINITY

  constructor(state: GroupState, dependencies: Dependencies) {
    this.state = state
    this.dependencies = dependencies
  }

  load(): void {
    this.firstDueAt.clear()
    this.lockedDueAt.clear()
    this.earliest = Number.POSITIVE_INFINITY
    this.clear()
  }

  /** Resets the leader's state, on a change of leadership. */
  clear(): void {
    this.isLeading = false
    this.isProposed = false
    this.nextAt = 0
    this.wake = Number.POSITIVE_INFINITY
  }

  wakeAt(): number {
    return this.wake
  }

  /** Records that a key of the shard expires at `at`, in ms of the group's time. */
  note(shard: number, at: number): void {
    if (at >= (this.firstDueAt.get(shard) ?? Number.POSITIVE_INFINITY)) return
    this.firstDueAt.set(shard, at)
    this.earliest = Math.min(this.earliest, at)
  }

  /**
   * Called when a lock in the shard is released. Lets overdue keys expire without the usual pause,
   * before the next transaction can lock them.
   */
  onReleased(shard: number): void {
    this.note(shard, this.lockedDueAt.get(shard) ?? Number.POSITIVE_INFINITY)
    const first = this.firstDueAt.get(shard)
    if (first !== undefined && first <= this.state.time.latest) this.nextAt = 0
  }

  /** Proposes a `lapse` command when one is due. Called only on the leader. */
  tick(context: Context): void {
    this.wake = Number.POSITIVE_INFINITY
    const { micros } = context.now
    if (this.state.newlyServed.size > 0) this.scanNewShards(context.store, micros)
    if (this.firstDueAt.size === 0 || this.isProposed) return
    const { time } = this.state
    const now = time.at(micros)
    this.isLeading = true
    const dueAt = Math.min(time.microsAt(this.earliest), this.proposedAt + LOG_TIME_MICROS)
    const at = Math.max(this.nextAt, dueAt)
    if (micros < at) {
      this.wake = Math.min(this.wake, at)
      return
    }
    this.proposedAt = micros
    const command = { type: 'lapse', time: now, shards: this.dueBy(now) } as const
    const propose = (later: Context) => {
      this.isProposed = this.isLeading && later.propose(encodeCommand(command), null) === 'taken'
    }
    if (this.dependencies.pauses.holdsExpiry(propose)) this.isProposed = true
    else propose(context)
  }

  /** The keys that are overdue. Empty on a follower, which does not measure the group's time. */
  backlog(micros: number): ExpiryBacklog {
    const backlog = { shards: 0, overdueMs: 0 }
    if (!this.isLeading) return backlog
    for (const [shard, first] of this.firstDueAt) {
      const at = this.lockedDueAt.get(shard) ?? first
      const overdueMs = (micros - this.state.time.microsAt(at)) / MS
      if (overdueMs < 0 || !isServed(this.state.shard(shard))) continue
      backlog.shards += 1
      backlog.overdueMs = Math.max(backlog.overdueMs, overdueMs)
    }
    return backlog
  }

  private dueBy(now: number): readonly number[] {
    const shards: number[] = []
    for (const [shard, at] of this.firstDueAt) {
      if (!isServed(this.state.shard(shard))) this.firstDueAt.delete(shard)
      else if (at <= now && shards.length < SHARDS_PER_COMMAND) shards.push(shard)
    }
    return shards
  }

  /** Finds the next expiry of shards that have arrived, or were loaded from the store. */
  private scanNewShards(store: StoreReader, micros: number): void {
    const { newlyServed } = this.state
    let left = SCANS_PER_TICK
    for (const shard of newlyServed) {
      newlyServed.delete(shard)
      this.lockedDueAt.delete(shard)
      this.noteFirst(shard, store)
      left -= 1
      if (left > 0) continue
      this.wake = micros
      return
    }
  }

  private noteFirst(shard: number, store: StoreReader): void {
    for (const [at] of store.range(dueRange(shard))) {
      return this.note(
        shard,
        readDueKey(relativeKey(at)).dueAt - this.state.shard(shard).timeOffset,
      )
    }
  }

  apply(
    { time, shards }: Extract<Command, { type: 'lapse' }>,
    applied: Applied,
    transaction: StoreTransaction,
    context: Context,
  ): void {
    this.state.time.advance(time, context)
    let left = applied.rules.expiredKeys
    for (const shard of shards) {
      if (left === 0 || !isServed(this.state.shard(shard))) continue
      const { version } = this.state.shard(shard)
      left -= this.expireIn(shard, left, applied, transaction)
      assert(left >= 0, 'one command expires a bounded number of keys', shard)
      // Each deletion takes a version; locked keys and outdated entries take none.
      const expired = this.state.shard(shard).version - version
      if (expired > 0) context.event({ type: 'keysExpired', shard, count: expired })
    }
    this.earliest = Number.POSITIVE_INFINITY
    for (const at of this.firstDueAt.values()) this.earliest = Math.min(this.earliest, at)
    this.isProposed = false
    this.nextAt = context.now.micros + (left === 0 ? 0 : PAUSE_MICROS)
  }

  /** Expires the shard's due keys, and returns how many index entries count against `max`. */
  private expireIn(
    shard: number,
    max: number,
    applied: Applied,
    transaction: StoreTransaction,
  ): number {
    const { due, counted } = this.dueIn(shard, max, applied, transaction)
    const state = this.state.shard(shard)
    const changed: ByteString[] = []
    const target = { shard, applied, transaction, recent: this.dependencies.recent, changed }
    for (const [at, { dueAt, key }] of due) {
      if (this.dependencies.held.of(shard, key, transaction) !== null) {
        // A locked key expires once it is released.
        if (!this.lockedDueAt.has(shard)) this.lockedDueAt.set(shard, dueAt - state.timeOffset)
        this.note(shard, this.state.time.latest + LOCKED_RETRY_MS)
        continue
      }
      const current = findVersioned(transaction, dataKey(shard, key), false)
      if (current?.dueAt === dueAt) {
        assert(dueAt <= this.state.timeOf(shard), 'no key expires early', shard)
        const version = state.version + 1
        replace(target, state, key, { current, next: null, version, isExpired: true })
        this.state.writeFeed.add('expire', shard, key)
        continue
      }
      // The index entry is stale: a put has replaced the value without reading the old expiry.
      transaction.delete(at)
      changed.push(relativeKey(at))
    }
    if (due.length > 0) this.state.countChanged(shard)
    if (state.phase === 'copying') this.dependencies.changes.note(shard, changed)
    return counted
  }

  /** The entries of the shard's TTL index that are due. Also records the shard's next expiry. */
  private dueIn(shard: number, max: number, { rules }: Applied, transaction: StoreTransaction) {
    const due: (readonly [at: ByteString, ReturnType<typeof readDueKey>])[] = []
    const now = this.state.timeOf(shard)
    const locks = this.dependencies.held.in(shard, transaction)
    let counted = 0
    this.firstDueAt.delete(shard)
    this.lockedDueAt.delete(shard)
    for (const [at] of transaction.range(dueRange(shard))) {
      const entry = readDueKey(relativeKey(at))
      if (entry.dueAt > now || counted === max) {
        this.firstDueAt.set(shard, entry.dueAt - this.state.shard(shard).timeOffset)
        break
      }
      due.push([at, entry])
      if (!rules.expirySkipsLocked || !locks.has(entry.key)) counted += 1
    }
    return { due, counted }
  }
}

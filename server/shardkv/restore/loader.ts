// Loads batches of a backup into shards that clients cannot reach: all shards while the cluster is
// being restored, or else lost shards. A group accepts the first batch of a cluster's restore only
// if the group is empty, so discarding an abandoned restore never deletes what a client wrote.

import { assert, isStrict } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { Applied, MachineContext } from '../../base/machine.ts'
import { prefixRange, type StoreTransaction } from '../../base/store.ts'
import type { DueKeys } from '../kv/expiry.ts'
import { refusalOf } from '../kv/list.ts'
import { isInSample } from '../kv/shard-counts.ts'
import { putBlindly, replace } from '../kv/value.ts'
import { dataKey, findVersioned, Versioned } from '../layout.ts'
import { isMoving, isServed, isWhole, type ShardState } from '../shard.ts'
import type { GroupState } from '../state.ts'
import { encodeCommand } from '../wire/command.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import {
  type RestoreBatch,
  type RestoreCommand,
  type RestoreEntry,
  type RestoreRequest,
  type RestoreStatus,
  readEntries,
} from './batch.ts'
import { remainsIn } from './remains.ts'

type Context = MachineContext<ShardkvReply>
type ApplyScope = { readonly applied: Applied; readonly transaction: StoreTransaction }
/** The batch that an entry was read from. */
type Origin = Pick<RestoreBatch, 'elapsedMs' | 'entries'>

const NO_BATCH: Origin = { elapsedMs: 0, entries: new Uint8Array(0) }

export class RestoreLoader {
  private readonly state: GroupState
  private readonly dueKeys: DueKeys
  /**
   * The last key deleted from a shard, so that the next step need not pass all the tombstones
   * before it.
   */
  private deletedTo = new WeakMap<ShardState, ByteString>()
  private isDiscardProposed = false
  /** Where the batches that this leader has proposed in order will leave the group. */
  private proposed: Pick<RestoreBatch, 'since' | 'upTo'> | null = null

  constructor(state: GroupState, dueKeys: DueKeys) {
    this.state = state
    this.dueKeys = dueKeys
  }

  onRequest(id: number, batch: RestoreRequest, context: Context): void {
    const refusal = refusalOf(batch, this.state)
    if (refusal !== null) return context.reply(id, refusal)
    const notLeader = { type: 'notLeader', leader: context.leader } as const
    if (!context.isLeader) return context.reply(id, notLeader)
    if (batch.entries.length > 0 && context.space !== 'free')
      return context.reply(id, { type: 'diskFull' })
    const time = this.state.time.at(context.now.micros)
    const taken = context.propose(encodeCommand({ type: 'restore', batch, time }), id)
    if (taken !== 'taken') context.reply(id, taken === 'notLeader' ? notLeader : { type: taken })
    else if (batch.after === this.nextPosition(batch.since))
      this.proposed = { since: batch.since, upTo: batch.upTo }
  }

  /** Whether the batch has overtaken an earlier one, so that it would be logged in vain. */
  isEarly({ since, after }: RestoreBatch): boolean {
    return after > this.nextPosition(since)
  }

  private nextPosition(since: number): number {
    const { proposed, state } = this
    return Math.max(state.restored.of(since), proposed?.since === since ? proposed.upTo : 0)
  }

  /** Proposes the next step of discarding an abandoned restore. Called only on the leader. */
  tick(context: Context): void {
    if (this.isDiscardProposed || !this.state.isDiscardingRestore) return
    const taken = context.propose(encodeCommand({ type: 'discardRestore' }), null)
    this.isDiscardProposed = taken === 'taken'
  }

  /** Forgets the proposals in flight, on a change of leadership. */
  clear(): void {
    this.proposed = null
    this.isDiscardProposed = false
  }

  apply(command: RestoreCommand, place: ApplyScope, context: Context): ShardkvReply | null {
    if (command.type === 'discardRestore') {
      this.discard(place)
      return null
    }
    const { batch, time } = command
    const entries = readEntries(batch.entries)
    if (entries !== null && this.accepts(batch, entries) && this.makeRoom(batch, place)) {
      this.state.time.advance(time, context)
      this.deleteSome(batch.clear, place)
      if (entries.length > 0) this.deletedTo = new WeakMap()
      for (const entry of entries) this.load(entry, batch, place)
      this.state.restored.set(batch.since, batch.upTo, place.transaction)
    }
    const status = { ...this.status(batch.since, context), ...this.keyspaceStatus(batch, place) }
    return { type: 'restoreStatus', status }
  }

  /** Only a probe looks at the rows, since each shard takes a seek. */
  private keyspaceStatus({ upTo }: RestoreBatch, place: ApplyScope): Partial<RestoreStatus> {
    if (!place.applied.rules.hasKeyspaces) return {}
    if (upTo > 0) return { takesKeyspaces: true }
    const remains = this.remains(place)
    const isEmpty = typeof remains !== 'string'
    const leases = place.applied.rules.loadsKeepLeases && { keepsLeases: true }
    return { takesKeyspaces: true, hasKeyspaces: remains === 'keyspaces', isEmpty, ...leases }
  }

  /** Empties the group for the first batch of a cluster's restore. False if it has clients' data. */
  private makeRoom({ since, after }: RestoreBatch, place: ApplyScope): boolean {
    if (since === 0 || after > 0) return true
    const remains = this.remains(place)
    if (typeof remains === 'string') return false
    for (const key of remains) this.load({ key, value: null, ttlMs: 0 }, NO_BATCH, place)
    if (isStrict) assert(this.isEmpty(), 'a restore begins in an empty group')
    return true
  }

  private remains({ applied, transaction }: ApplyScope): ReturnType<typeof remainsIn> {
    return remainsIn(this.wholeShards(), transaction, applied.rules)
  }

  private accepts(batch: RestoreBatch, entries: readonly RestoreEntry[]): boolean {
    const { state } = this
    const { since, after, upTo, clear } = batch
    if (upTo <= after || after !== state.restored.of(since)) return false
    const shards = new Set([...clear, ...entries.map(({ key }) => state.shardOfKey(key) ?? 0)])
    const records = [...shards].map(shard => state.shard(shard))
    if (!records.every(record => isServed(record) && !isMoving(record))) return false
    if (since === 0) return !state.isRestoring && records.every(({ isLost }) => isLost)
    const restore = state.config?.restore
    if (restore?.phase !== 'loading' || restore.since !== since) return false
    return after > 0 || this.isSettled()
  }

  private load(entry: RestoreEntry, batch: Origin, at: ApplyScope): void {
    const shard = this.state.shardOfKey(entry.key) ?? 0
    const { version } = this.state.shard(shard)
    this.store(shard, entry, batch, at)
    if (this.state.shard(shard).version === version) return
    const isGone = entry.value === null || hasExpired(entry.ttlMs, batch.elapsedMs)
    this.state.writeFeed.add(isGone ? 'restore-delete' : 'restore', shard, entry.key)
  }

  private store(
    shard: number,
    { key, value, ttlMs }: RestoreEntry,
    { elapsedMs, entries }: Origin,
    at: ApplyScope,
  ): void {
    const { state } = this
    const record = state.shard(shard)
    const place = { shard, applied: at.applied, transaction: at.transaction }
    const version = record.version + 1
    const isGone = value === null || hasExpired(ttlMs, elapsedMs)
    const dueAt = isGone || ttlMs === 0 ? 0 : state.timeOf(shard) + ttlMs - elapsedMs
    // The store keeps a range of the batch, since a view takes as much memory as a small value.
    const start = isGone ? 0 : value.byteOffset - entries.byteOffset
    const next = isGone ? null : new Versioned(version, entries, start, start + value.length, dueAt)
    state.countChanged(shard)
    const isUncounted = record.counting === 'sample' && !isInSample(key, record.sample)
    if (next?.dueAt === 0 && isUncounted) return putBlindly(place, record, key, next)
    if (dueAt > 0) this.dueKeys.note(shard, dueAt - record.timeOffset)
    const current = findVersioned(place.transaction, dataKey(shard, key), false)
    if (current !== null || next !== null) replace(place, record, key, { current, next, version })
  }

  private discard(place: ApplyScope): void {
    const { state } = this
    this.isDiscardProposed = false
    if (!state.isDiscardingRestore) return
    this.deleteSome(
      this.wholeShards().map(([shard]) => shard),
      place,
    )
    if (this.isEmpty()) state.restored.set(0, 0, place.transaction)
  }

  private deleteSome(shards: readonly number[], place: ApplyScope): void {
    let left = place.applied.rules.sweepKeys
    for (const shard of shards) {
      if (left > 0 && this.state.shard(shard).keys > 0) left -= this.deleteFrom(shard, left, place)
    }
  }

  /** Deletes up to `max` keys of the shard, and returns how many it deleted. */
  private deleteFrom(shard: number, max: number, place: ApplyScope): number {
    const record = this.state.shard(shard)
    const { from, to } = prefixRange(dataKey(shard, ''))
    const range = { from: from + (this.deletedTo.get(record) ?? ''), to, isForKeys: true }
    const keys: ByteString[] = []
    for (const [key] of place.transaction.range(range)) {
      if (keys.push(key.slice(from.length)) === max) break
    }
    for (const key of keys) this.load({ key, value: null, ttlMs: 0 }, NO_BATCH, place)
    this.deletedTo.set(record, record.keys === 0 ? '' : (keys.at(-1) ?? ''))
    return keys.length
  }

  /**
   * The shards whose data is all here. Those that a recovery has suspended are included, so that
   * they do not resume with the data of an abandoned restore.
   */
  private wholeShards(): readonly (readonly [number, ShardState])[] {
    return [...this.state.shards].filter(([, record]) => isWhole(record))
  }

  /** Whether the group holds no data. A large shard's count is an estimate, but 0 is exact. */
  private isEmpty(): boolean {
    return this.wholeShards().every(
      ([, { keys, transactionEntries }]) => keys === 0 && transactionEntries === 0,
    )
  }

  private isSettled(): boolean {
    const { state } = this
    if (state.config === null || state.moving.size > 0 || state.isDiscardingRestore) return false
    return state.config.shards.every(
      (gid, shard) => gid !== state.gid || isServed(state.shard(shard)),
    )
  }

  private status(since: number, { hasStraggler }: Context): RestoreStatus {
    const lost = this.wholeShards().filter(([, { isLost }]) => isLost)
    return {
      config: this.state.config?.num ?? 0,
      position: this.state.restored.of(since),
      isEmpty: this.isEmpty(),
      isSettled: this.isSettled(),
      hasStraggler,
      lost: lost.map(([shard, { keys }]) => ({ shard, isEmpty: keys === 0 })),
    }
  }
}

function hasExpired(ttlMs: number, elapsedMs: number): boolean {
  return ttlMs > 0 && ttlMs <= elapsedMs
}

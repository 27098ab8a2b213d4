// A group's replicated state, as held in memory: the adopted configuration, the addresses of
// groups, and each shard's record. The store has a copy, which `writeDirty` brings up to date.

import { assert, isStrict } from '../base/assert.ts'
import { ByteReader, type ByteString, ByteWriter, DecodeError } from '../base/bytes.ts'
import { HANDOFF_TIMEOUT_MS, TASK_TIMEOUT_MS } from '../base/limits.ts'
import type { Rules } from '../base/rules.ts'
import type { StoreReader, StoreTransaction } from '../base/store.ts'
import { readApplied } from '../replica/store-meta.ts'
import { fillGaps } from '../shardmaster/changes/change.ts'
import { type Config, shardOf } from '../shardmaster/config/config.ts'
import { decodeConfig, encodeConfig } from '../shardmaster/config/decode.ts'
import { isRestoring } from '../shardmaster/recovery/restore.ts'
import { Journal } from './backup/journal.ts'
import { GracePeriods } from './handoff/grace-periods.ts'
import { PreviousOwners } from './handoff/previous-owners.ts'
import { Rebase } from './handoff/rebase.ts'
import { assertRecord, assertTransition } from './invariants.ts'
import { GroupTime } from './kv/group-time.ts'
import { OutcomeChecksum } from './kv/outcomes.ts'
import { StepReads } from './kv/step-reads.ts'
import { WriteFeed } from './kv/write-feed.ts'
import {
  CONFIG_KEY,
  GROUPS_KEY,
  MEMBERS_CONFIG_KEY,
  RECOVERY_KEY,
  SHARD_RECORDS,
  shardOfStoreKey,
  shardRecordKey,
} from './layout.ts'
import { decodeRecovery, encodeRecovery, NEVER_RECOVERED } from './recovery/state.ts'
import { ResponseTimeout } from './response-timeout.ts'
import { RestorePosition } from './restore/position.ts'
import { SessionCounts } from './sessions/session-counts.ts'
import { DEFAULT_SHARDKV_SETTINGS, type ShardkvSettings } from './settings.ts'
import {
  ABSENT,
  decodeShard,
  encodeShard,
  isAwaited,
  isFrozenForHandoff,
  isMoving,
  isServed,
  isWhole,
  type ShardState,
} from './shard.ts'
import type { RefusedReply } from './wire/reply.ts'

export class GroupState {
  readonly gid: number
  readonly settings: ShardkvSettings
  /** The adopted configuration; null before the first. */
  config: Config | null = null
  /** The members configuration while it is newer than the adopted one; else null. */
  membersAhead: Config | null = null
  /** gid → newest base URLs, for every group ever in a configuration: some still hand shards over. */
  readonly servers = new Map<number, readonly string[]>()
  /** The stored part of `servers`: the base URLs in the adopted configurations. */
  private readonly adoptedServers = new Map<number, readonly string[]>()
  /** The records of the shards that this group has or once had. */
  readonly shards = new Map<number, ShardState>()
  /**
   * The shards for which `isMoving` holds. Moves of older configurations come first, because their
   * destination may need the shard before it can adopt a newer configuration.
   */
  readonly moving = new Set<number>()
  readonly sessions = new SessionCounts()
  readonly previousOwners = new PreviousOwners()
  readonly outcomes = new OutcomeChecksum()
  readonly time = new GroupTime()
  readonly gracePeriods = new GracePeriods()
  readonly restored = new RestorePosition()
  /** The changes for a running backup. Not replicated. */
  readonly journal: Journal
  /** Reports writes for the history of keys. Not replicated. */
  readonly writeFeed: WriteFeed = new WriteFeed(this)
  readonly rebase: Rebase
  readonly stepReads = new StepReads()
  readonly handoffTimeout = new ResponseTimeout(HANDOFF_TIMEOUT_MS)
  readonly taskTimeout = new ResponseTimeout(TASK_TIMEOUT_MS)
  /** The last applied slot. */
  slot = 0
  /** Rises whenever the set of served shards, or of lost ones, changes. Not replicated. */
  servedChanges = 0
  /** Shards that have become served here, and whose TTL index the leader has not scanned yet. */
  readonly newlyServed = new Set<number>()
  /** The same for the leader's search for keyspaces. A reopened shard counts as newly served. */
  readonly unsearched = new Set<number>()
  /** Shards with locks or decisions of unfinished transactions. */
  readonly inTransactions = new Set<number>()
  /** Shards that are whole here, but suspended until a recovery has reconciled them. */
  readonly suspended = new Set<number>()
  recovery = NEVER_RECOVERED
  private storedRecovery = NEVER_RECOVERED
  private readonly dirty = new Set<number>()

  constructor(gid: number, settings = DEFAULT_SHARDKV_SETTINGS) {
    this.gid = gid
    this.rebase = new Rebase(gid)
    this.settings = settings
    this.journal = new Journal(this, settings.journalBytes)
  }

  load(store: StoreReader): void {
    this.shards.clear()
    this.adoptedServers.clear()
    this.moving.clear()
    this.dirty.clear()
    this.newlyServed.clear()
    this.inTransactions.clear()
    this.suspended.clear()
    const config = store.get(CONFIG_KEY)
    this.config = config === undefined ? null : decodeConfig(config)
    const records: [number, ShardState][] = []
    for (const [key, value] of store.range(SHARD_RECORDS)) {
      records.push([shardOfStoreKey(key), decodeShard(value)])
    }
    records.sort(([, a], [, b]) => a.config - b.config)
    for (const [shard, state] of records) this.index(shard, state)
    const held = records.filter(([, { phase }]) => phase !== 'absent')
    this.sessions.load(
      store,
      held.map(([shard]) => shard),
    )
    const groups = store.get(GROUPS_KEY)
    if (groups !== undefined) readGroups(groups, this.adoptedServers)
    const ahead = store.get(MEMBERS_CONFIG_KEY)
    this.membersAhead = ahead === undefined ? null : decodeConfig(ahead)
    this.indexServers()
    this.outcomes.load(store)
    this.previousOwners.load(store)
    this.time.load(store)
    this.restored.load(store)
    this.rebase.load(store)
    this.recovery = decodeRecovery(store.get(RECOVERY_KEY))
    this.storedRecovery = this.recovery
    this.slot = readApplied(store)
  }

  shard(shard: number): ShardState {
    return this.shards.get(shard) ?? ABSENT
  }

  /** Replaces the shard's record. It reaches the store with the next `writeDirty`. */
  setShard(shard: number, state: ShardState): void {
    if (isStrict) assertTransition(shard, this.shard(shard), state)
    this.journal.onShard(shard, this.shard(shard), state)
    this.index(shard, isWhole(state) ? this.admitted(shard, state) : state)
    this.dirty.add(shard)
  }

  /**
   * Adjusts the record of a shard whose data is all here, after a recovery. Raises its version to
   * the recovery's floor (`epoch`). Suspends the shard if a recovery has replaced this log
   * (`isFenced`), or if the shard arrives while `isReplaying`.
   */
  private admitted(shard: number, state: ShardState): ShardState {
    const { epoch, isFenced } = this.recovery
    const isInDoubt = isFenced || (this.isReplaying && !isWhole(this.shard(shard)))
    const raised = state.version < epoch ? { ...state, version: epoch } : state
    return isInDoubt ? { ...raised, isSuspended: true } : raised
  }

  /**
   * Whether the group is catching up on the configurations from before its forced recovery. The log
   * entries that were lost may have adopted them already.
   */
  get isReplaying(): boolean {
    return (this.config?.num ?? 0) < this.recovery.config
  }

  /** Raises the floor for key versions, for all shards here and all that arrive later. */
  raiseEpoch(epoch: number): void {
    if (epoch <= this.recovery.epoch) return
    this.recovery = { ...this.recovery, epoch }
    for (const [shard, state] of this.shards) if (isWhole(state)) this.setShard(shard, state)
  }

  /** The floor for the revisions of the shard's keyspaces. */
  epochOf(shard: number): number {
    return Math.max(this.recovery.epoch, this.shard(shard).epoch ?? 0)
  }

  /** Call this after changing the counters of a shard's record in place. */
  countChanged(shard: number): void {
    this.dirty.add(shard)
  }

  /** Adds `by`, which may be negative, to the shard's number of locks and decisions. */
  countTransactionEntries(shard: number, by: number): void {
    const state = this.shard(shard)
    if (isStrict) assert(isServed(state), 'only a served shard takes or releases locks', shard)
    if (isStrict)
      assert(state.transactionEntries + by >= 0, 'no lock or decision is removed twice', shard)
    state.transactionEntries += by
    if (state.transactionEntries > 0) this.inTransactions.add(shard)
    else this.inTransactions.delete(shard)
    this.dirty.add(shard)
  }

  private index(shard: number, state: ShardState): void {
    const before = this.shard(shard)
    const isMovedAgain = before.config !== state.config
    if (isServed(state) && !isServed(before)) this.newlyServed.add(shard)
    const isServedAlike = isServed(state) === isServed(before) && state.isLost === before.isLost
    if (!isServedAlike) this.servedChanges += 1
    if (!isServedAlike) this.unsearched.add(shard)
    if (state.transactionEntries > 0) this.inTransactions.add(shard)
    else this.inTransactions.delete(shard)
    this.shards.set(shard, state)
    if (state.isSuspended && isWhole(state)) this.suspended.add(shard)
    else this.suspended.delete(shard)
    if (isMovedAgain) this.moving.delete(shard)
    if (isMoving(state)) this.moving.add(shard)
    else this.moving.delete(shard)
  }

  setConfig(config: Config, transaction: StoreTransaction): void {
    if (isStrict)
      assert(
        config.num > (this.config?.num ?? -1),
        'configurations are adopted in order',
        config.num,
      )
    this.config = config
    this.raiseEpoch(config.epoch ?? 0)
    transaction.put(CONFIG_KEY, encodeConfig(config))
    let isChanged = false
    for (const [gid, servers] of Object.entries(config.groups)) {
      if (this.adoptedServers.get(Number(gid))?.join() === servers.join()) continue
      this.adoptedServers.set(Number(gid), servers)
      isChanged = true
    }
    if (isChanged) transaction.put(GROUPS_KEY, writeGroups(this.adoptedServers))
    const { membersAhead: ahead } = this
    if (ahead !== null && (config.num >= ahead.num || config.cause.op === 'rebuild')) {
      this.membersAhead = null
      transaction.delete(MEMBERS_CONFIG_KEY)
    }
    this.indexServers()
  }

  /** The configuration whose seats and addresses are in effect: config/members-config.ts. */
  get membersConfig(): Config | null {
    return this.membersAhead ?? this.config
  }

  setMembersConfig(config: Config, transaction: StoreTransaction): void {
    const { num } = config
    assert(num > (this.membersConfig?.num ?? num), "a members configuration's number rises", num)
    this.membersAhead = config
    transaction.put(MEMBERS_CONFIG_KEY, encodeConfig(config))
    this.indexServers()
  }

  private indexServers(): void {
    const { servers, membersAhead: ahead, config } = this
    if (isStrict && ahead !== null)
      assert(config !== null && ahead.num > config.num, 'members are stored only while ahead')
    servers.clear()
    for (const [gid, urls] of this.adoptedServers) servers.set(gid, urls)
    for (const [gid, urls] of Object.entries(ahead?.groups ?? {})) {
      // Other URLs without a change of members belong to a new group under a reused gid, which
      // knows nothing of the moves that are still to be finished here.
      const mayBeReused = servers.has(Number(gid)) && ahead?.addresses?.[gid] === undefined
      if (!mayBeReused) servers.set(Number(gid), urls)
    }
    // Only `addresses` has the changes of a group that has left.
    for (const [gid, urls] of Object.entries(this.membersConfig?.addresses ?? {})) {
      if (gid !== '0') servers.set(Number(gid), fillGaps(urls, servers.get(Number(gid)) ?? []))
    }
  }

  writeDirty(transaction: StoreTransaction): void {
    if (isStrict) for (const shard of this.dirty) assertRecord(this, shard)
    this.outcomes.write(transaction)
    this.time.write(transaction)
    if (this.recovery !== this.storedRecovery) {
      transaction.put(RECOVERY_KEY, encodeRecovery(this.recovery))
      this.storedRecovery = this.recovery
    }
    for (const shard of this.dirty)
      transaction.put(shardRecordKey(shard), encodeShard(this.shard(shard)))
    this.dirty.clear()
  }

  /** The shard's clock for TTLs, in ms, as of the latest time in the log. */
  timeOf(shard: number): number {
    return this.time.latest + this.shard(shard).timeOffset
  }

  /** The shard's clock at `micros`, including the time that this replica has measured since. */
  timeAt(shard: number, micros: number): number {
    return this.time.at(micros) + this.shard(shard).timeOffset
  }

  /** Whether the store may hold only part of a backup, in which case all clients are refused. */
  get isRestoring(): boolean {
    if (this.config?.restore === undefined) return false
    return isRestoring(this.config) || this.isDiscardingRestore
  }

  get isDiscardingRestore(): boolean {
    const restore = this.config?.restore
    return restore?.phase === 'abandoned' && this.restored.of(restore.since) > 0
  }

  /** The key's shard; null while no configuration is known. */
  shardOfKey(key: ByteString): number | null {
    const { config } = this
    return config === null ? null : shardOf(key, config.partitioner, config.shards.length)
  }

  /**
   * Why this group rejects a request for the shard; null if it serves the shard. `hasArrived`: the
   * destination is known to serve the shard.
   */
  refusal(
    shard: number | null,
    { servesWhileCopied }: Rules,
    hasArrived = false,
  ): RefusedReply | null {
    if (shard === null || this.config === null) return { type: 'noGroup', config: 0 }
    if (this.isRestoring) return { type: 'restoring' }
    const state = this.shard(shard)
    if (isServed(state)) return state.isLost ? { type: 'shardLost', shard } : null
    if (this.recovery.isFenced) return { type: 'notLeader', leader: null }
    const { num: config, shards } = this.config
    const gid = shards[shard] ?? 0
    if (gid === 0) return { type: 'noGroup', config }
    if (gid !== this.gid) {
      if (servesWhileCopied && isFrozenForHandoff(state) && !hasArrived)
        return { type: 'shardMoving', config }
      return this.withSource(shard, {
        type: 'wrongGroup',
        config,
        gid,
        servers: this.servers.get(gid) ?? [],
      })
    }
    // The source most likely still serves the shard.
    const servers = servesWhileCopied && isAwaited(state) ? this.servers.get(state.gid) : undefined
    if (servers === undefined) return { type: 'shardMoving', config }
    return this.withSource(shard, {
      type: 'wrongGroup',
      config,
      gid: state.gid,
      servers,
      isComing: true,
    })
  }

  private withSource(
    shard: number,
    reply: Extract<RefusedReply, { type: 'wrongGroup' }>,
  ): RefusedReply {
    const gid = this.previousOwners.of(shard, [this.gid, reply.gid])
    if (gid === null) return reply
    return { ...reply, source: { gid, servers: this.servers.get(gid) ?? [] } }
  }
}

function writeGroups(servers: ReadonlyMap<number, readonly string[]>): Uint8Array {
  return new ByteWriter().json([...servers]).done()
}

function readGroups(bytes: Uint8Array, into: Map<number, readonly string[]>): void {
  const value = new ByteReader(bytes).json()
  if (!Array.isArray(value)) throw new DecodeError('groups')
  for (const [gid, urls] of value) {
    if (typeof gid !== 'number' || !Array.isArray(urls)) throw new DecodeError('groups')
    into.set(gid, urls.map(String))
  }
}

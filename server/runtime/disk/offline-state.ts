// Reads the data in the data directory of a stopped replica. The result is its store with the rest
// of its log applied in memory. Neither the store nor the log is changed on disk.

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import type { ByteString } from '../../base/bytes.ts'
import { prefixRange } from '../../base/store.ts'
import { isLocked } from '../../node/identity-lock.ts'
import { decodeRecord, type LogRecord } from '../../paxos/record.ts'
import { recover } from '../../paxos/recovery.ts'
import { DEFAULT_SETTINGS } from '../../paxos/settings.ts'
import { createReplica } from '../../replica/replica.ts'
import { readApplied } from '../../replica/store-meta.ts'
import { type Inventory, keyspacesOfShard } from '../../shardkv/inventory.ts'
import { dataKey, decodeVersioned, lockRange, nativeRange } from '../../shardkv/layout.ts'
import { createShardkvMachine } from '../../shardkv/machine.ts'
import { isWhole } from '../../shardkv/shard.ts'
import { GroupState } from '../../shardkv/state.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { DATA_FILE, ReadOnlyStore } from '../../storage/lmdb/lmdb-store.ts'
import { nodeWalFiles } from '../../storage/log/files.ts'
import { readPayloads } from '../../storage/log/log-writer.ts'
import { mayHoldLostWrites } from '../quarantine.ts'

export type OfflineKey = {
  readonly key: ByteString
  readonly value: Uint8Array
  /** The TTL that remained at the last logged time; null if the key does not expire. */
  readonly ttlMs: number | null
}

/** A native key or a row of a keyspace. `dueAt` is in ms of the shard's clock; 0: never. */
export type OfflineEntry = {
  readonly shard: number
  readonly key: ByteString
  readonly value: Uint8Array
  readonly dueAt: number
}

type Place = {
  readonly dir: string
  readonly storeDir: string
  /** Null for a store that was moved aside alone. */
  readonly logDir: string | null
  readonly gid: number
  readonly cluster: string
}

/** Stands in if the replica had not adopted a configuration, and so has no shards. */
const NO_CONFIG = { num: 0, shards: [0], partitioner: 'hash' } as const

export class OfflineState {
  readonly dir: string
  readonly cluster: string
  readonly config: Pick<Config, 'num' | 'shards' | 'partitioner'>
  /** The shards whose data is all here, in order. */
  readonly shards: readonly number[]
  readonly inventory: Inventory
  /** When the replica last wrote here, ms since 1970. */
  readonly modifiedAt: number
  /** The directories within this one that may hold other writes, which are not read. */
  readonly nested: readonly string[]
  /**
   * Slots that were applied although this replica had not recorded them as decided. Their writes
   * may have been acknowledged.
   */
  readonly undecidedSlots: number
  private readonly store: ReadOnlyStore
  private readonly state = new GroupState(0)

  private constructor(place: Place, store: ReadOnlyStore, records: readonly LogRecord[]) {
    this.dir = place.dir
    this.cluster = place.cluster
    this.modifiedAt = modifiedAt(place)
    this.nested = nestedIn(place.dir)
    this.store = store
    this.undecidedSlots = replay(store, place.gid, records)
    // Taking a snapshot makes the state machine write what it still holds in memory to the store.
    store.snapshot().close()
    this.state.load(store)
    this.config = this.state.config ?? NO_CONFIG
    this.shards = [...this.state.shards]
      .filter(([, state]) => isWhole(state) || state.phase === 'kept')
      .map(([shard]) => shard)
      .sort((one, other) => one - other)
    const [firstKey] = this.keys('')
    const keyspaces = this.shards.flatMap(shard => keyspacesOfShard(shard, store))
    this.inventory = { hasNativeKeys: firstKey !== undefined, keyspaces }
  }

  /**
   * Opens `dir`: a data directory, or a directory or store that was moved aside (quarantine.ts).
   */
  static async open(dir: string): Promise<OfflineState> {
    const place = await placeOf(resolve(dir))
    const payloads = place.logDir === null ? [] : await readPayloads(nodeWalFiles(place.logDir))
    const records = payloads.map(decodeRecord)
    return new OfflineState(place, new ReadOnlyStore(place.storeDir), records)
  }

  /** Yields all that a backup needs: both kinds of key, also those that have expired. */
  *entries(): Generator<OfflineEntry> {
    for (const shard of this.shards) {
      const start = dataKey(shard, '')
      for (const [at, stored] of this.store.range(prefixRange(start))) {
        const { value, dueAt } = decodeVersioned(stored)
        yield { shard, key: at.slice(start.length), value, dueAt }
      }
    }
  }

  /** The highest version of any shard. */
  get version(): number {
    return this.shards.reduce((most, shard) => Math.max(most, this.state.shard(shard).version), 0)
  }

  /** The shard's clock at the last logged time, in ms. */
  timeOf(shard: number): number {
    return this.state.timeOf(shard)
  }

  /** Yields the unexpired native keys with this prefix: shard by shard, and in key order within each. */
  *keys(prefix: ByteString): Generator<OfflineKey> {
    const end = prefix === '' ? '' : prefixRange(prefix).to
    for (const shard of this.shards) {
      const { length } = dataKey(shard, '')
      for (const [key, stored] of this.store.range(nativeRange(shard, prefix, end))) {
        const { value, dueAt } = decodeVersioned(stored)
        const ttlMs = dueAt === 0 ? null : dueAt - this.state.timeOf(shard)
        if (ttlMs === null || ttlMs > 0) yield { key: key.slice(length), value, ttlMs }
      }
    }
  }

  /** How many keys are locked by unfinished transactions, whose writes are not applied. */
  get lockedKeys(): number {
    return this.shards.flatMap(shard => [...this.store.range(lockRange(shard))]).length
  }

  close(): Promise<void> {
    return this.store.close()
  }
}

async function placeOf(dir: string): Promise<Place> {
  const isStore = existsSync(join(dir, DATA_FILE))
  const storeDir = isStore ? dir : join(dir, 'store')
  if (!existsSync(join(storeDir, DATA_FILE))) {
    const nested = existsSync(dir) ? nestedIn(dir) : []
    const hint =
      nested.length === 0 ? '' : `, but contains ${nested.join(', ')}: give each of these`
    throw new Error(`it is not a data directory${hint}`)
  }
  const owner = dirname(storeDir)
  if (basename(storeDir) === 'store' && (await isLocked(owner)))
    throw new Error('its replica is running')
  const { gid, cluster } = identityOf(owner)
  if (gid === 0) throw new Error('it belongs to a shardmaster, which has no keys')
  return { dir, storeDir, logDir: isStore ? null : join(dir, 'log'), gid, cluster }
}

/** The agent keeps a quarantined store without its replica's files, in a folder such as `kv1-…`. */
function identityOf(dir: string): Pick<Place, 'gid' | 'cluster'> {
  const file = join(dir, 'identity.json')
  const named = /^(?:shardmaster|kv(\d+))/.exec(basename(dir))
  if (named !== null && !existsSync(file)) return { gid: Number(named[1] ?? 0), cluster: 'unknown' }
  const { gid, cluster } = JSON.parse(readFileSync(file, 'utf8'))
  return { gid: Number(gid), cluster: String(cluster) }
}

function nestedIn(dir: string): readonly string[] {
  return readdirSync(dir).filter(mayHoldLostWrites).sort()
}

function modifiedAt({ storeDir, logDir }: Place): number {
  const segments = logDir === null ? [] : readdirSync(logDir).map(name => join(logDir, name))
  const times = [join(storeDir, DATA_FILE), ...segments].map(path => statSync(path).mtimeMs)
  return Math.floor(Math.max(...times))
}

/**
 * Applies all accepted values up to the first gap. Returns how many were not known to be decided.
 */
function replay(store: ReadOnlyStore, gid: number, records: readonly LogRecord[]): number {
  const { log } = recover(records, readApplied(store))
  const assumed = log
    .acceptedFrom(log.decided + 1)
    .filter(({ slot }, index) => slot === log.decided + 1 + index)
    .map(({ slot, value }): LogRecord => ({ type: 'learn', slot, value }))
  // Creating a replica applies the decided slots of its log. This replica never takes a step.
  createReplica({
    gid,
    self: { replica: 0, incarnation: '' },
    peers: [0],
    settings: DEFAULT_SETTINGS,
    random: Math.random,
    nowMicros: 0,
    store,
    records: [...records, ...assumed],
    machine: createShardkvMachine({ gid, shardmasters: 1 }),
  })
  return assumed.length
}

// Reads the keys in the data directory of a stopped replica. The result is its store with the rest
// of its log applied in memory. Neither the store nor the log is changed on disk.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ByteString } from '../../base/bytes.ts'
import { prefixRange } from '../../base/store.ts'
import { isLocked } from '../../node/identity-lock.ts'
import { decodeRecord, type LogRecord } from '../../paxos/record.ts'
import { recover } from '../../paxos/recovery.ts'
import { DEFAULT_SETTINGS } from '../../paxos/settings.ts'
import { createReplica } from '../../replica/replica.ts'
import { readApplied } from '../../replica/store-meta.ts'
import { dataKey, decodeVersioned, lockRange, nativeRange } from '../../shardkv/layout.ts'
import { createShardkvMachine } from '../../shardkv/machine.ts'
import { isAwaited } from '../../shardkv/shard.ts'
import { GroupState } from '../../shardkv/state.ts'
import { DATA_FILE, ReadOnlyStore } from '../../storage/lmdb/lmdb-store.ts'
import { nodeWalFiles } from '../../storage/log/files.ts'
import { readPayloads } from '../../storage/log/log-writer.ts'

export type OfflineKey = {
  readonly key: ByteString
  readonly value: Uint8Array
  /** The TTL that remained at the last logged time; null if the key does not expire. */
  readonly ttlMs: number | null
}

export class OfflineState {
  /**
   * Slots that were applied although this replica had not recorded them as decided. Their writes
   * may have been acknowledged.
   */
  readonly undecidedSlots: number
  private readonly store: ReadOnlyStore
  private readonly state = new GroupState(0)

  private constructor(store: ReadOnlyStore, undecidedSlots: number) {
    this.store = store
    this.undecidedSlots = undecidedSlots
    // Taking a snapshot makes the state machine write what it still holds in memory to the store.
    store.snapshot().close()
    this.state.load(store)
  }

  /**
   * Opens `dir`: a data directory, or a directory or store that was moved aside (quarantine.ts).
   */
  static async open(dir: string): Promise<OfflineState> {
    const isStore = existsSync(join(dir, DATA_FILE))
    const storeDir = isStore ? dir : join(dir, 'store')
    if (!existsSync(join(storeDir, DATA_FILE))) throw new Error('it is not a data directory')
    const owner = join(storeDir, '..')
    const isCurrent = join(storeDir, DATA_FILE) === join(owner, 'store', DATA_FILE)
    if (isCurrent && (await isLocked(owner))) throw new Error('its replica is running')
    const { gid } = JSON.parse(readFileSync(join(owner, 'identity.json'), 'utf8'))
    if (gid === 0) throw new Error('it belongs to a shardmaster, which has no keys')
    const payloads = isStore ? [] : await readPayloads(nodeWalFiles(join(dir, 'log')))
    const store = new ReadOnlyStore(storeDir)
    return new OfflineState(store, replay(store, Number(gid), payloads.map(decodeRecord)))
  }

  /** Yields the unexpired keys with this prefix: shard by shard, and in key order within each. */
  *keys(prefix: ByteString): Generator<OfflineKey> {
    const end = prefix === '' ? '' : prefixRange(prefix).to
    for (const shard of this.completeShards()) {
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
    return this.completeShards().flatMap(shard => [...this.store.range(lockRange(shard))]).length
  }

  close(): Promise<void> {
    return this.store.close()
  }

  private completeShards(): readonly number[] {
    return [...this.state.shards]
      .filter(([, state]) => !isAwaited(state) && state.phase !== 'releasing')
      .map(([shard]) => shard)
      .sort((one, other) => one - other)
  }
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

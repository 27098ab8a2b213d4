// Counts the clients' keys (inventory.ts) in the shards that have rows of keyspaces. A shard's own
// count (kv/shard-counts.ts) takes each row for a key. That measures the work of a move, but not the
// data. Only the leader counts, at a pace of its own, and nothing here is replicated.

import { ROW_MARK, rowPrefix } from '../base/keyspace-rows.ts'
import type { MachineContext } from '../base/machine.ts'
import { prefixRange, type Store, type StoreRange } from '../base/store.ts'
import { entriesOf, type KeyCount } from './inventory.ts'
import { Rows } from './keyspaces/rows.ts'
import { keyspacesIn, type Upkeep } from './keyspaces/upkeep.ts'
import { ValueScan } from './kv/value-scan.ts'
import { dataKey, nativeRange } from './layout.ts'
import { isWhole, type ShardState } from './shard.ts'
import type { GroupState } from './state.ts'

type Context = MachineContext<never>
type Counted = KeyCount & { readonly version: number }
/** `isComplete`: the range has no further key. */
type Scanned = { readonly keys: number; readonly bytes: number; readonly isComplete: boolean }

const NEVER = Number.POSITIVE_INFINITY
/** A scan ends after this many keys or bytes, as a page of a list does. */
const SCAN_KEYS_MAX = 1_000
const SCAN_BYTES_MAX = 1024 * 1024
/** The pause between two shards, which leaves the thread to clients. */
const PAUSE_MICROS = 250_000

export class KeyCounts {
  wakeAt = NEVER
  private readonly state: GroupState
  private readonly upkeep: Upkeep
  /** By shard, the oldest count first. */
  private readonly counts = new Map<number, Counted>()
  private pausedUntil = 0

  constructor(state: GroupState, upkeep: Upkeep) {
    this.state = state
    this.upkeep = upkeep
  }

  clear(): void {
    this.counts.clear()
    this.wakeAt = NEVER
  }

  /** Null if the shard has no rows, or has not been counted yet. */
  of(shard: number): KeyCount | null {
    const counted = isWhole(this.state.shard(shard)) ? this.counts.get(shard) : undefined
    return counted ? { nativeKeys: counted.nativeKeys, keyspaceKeys: counted.keyspaceKeys } : null
  }

  /** Counts one shard that has changed. Called only on the leader. */
  tick({ now, store }: Context): void {
    if (this.upkeep.ids.size === 0 && this.counts.size === 0) return
    if (now.micros < this.pausedUntil) {
      this.wakeAt = this.pausedUntil
      return
    }
    const shard = this.nextShard()
    this.pausedUntil = now.micros + PAUSE_MICROS
    this.wakeAt = NEVER
    if (shard === null) return
    const record = this.state.shard(shard)
    this.counts.delete(shard)
    this.counts.set(shard, { ...countKeys(shard, record, store), version: record.version })
    this.wakeAt = this.pausedUntil
  }

  private nextShard(): number | null {
    const { state, counts } = this
    for (const id of this.upkeep.ids.keys()) {
      const shard = state.shardOfKey(rowPrefix(id))
      if (shard !== null && !counts.has(shard) && isWhole(state.shard(shard))) return shard
    }
    for (const [shard, { version }] of counts) {
      if (!isWhole(state.shard(shard))) counts.delete(shard)
      else if (state.shard(shard).version !== version) return shard
    }
    return null
  }
}

/** The native keys are an estimate if the shard has both many of them and many rows. */
function countKeys(shard: number, record: ShardState, store: Store): KeyCount {
  let keyspaceKeys = 0
  let rowBytes = 0
  for (const id of keyspacesIn(shard, store)) {
    const header = new Rows(shard, id, store).header()
    for (const { keys } of entriesOf(id, header)) keyspaceKeys += keys
    rowBytes += header?.bytes ?? 0
  }
  const native = scan(shard, nativeRange(shard, '', ''), store)
  if (native.isComplete) return { nativeKeys: native.keys, keyspaceKeys }
  const rows = scan(shard, prefixRange(dataKey(shard, ROW_MARK)), store)
  const nativeKeys = rows.isComplete
    ? record.keys - rows.keys
    : Math.round(((record.bytes - rowBytes) * native.keys) / native.bytes)
  return { nativeKeys: Math.max(native.keys, nativeKeys), keyspaceKeys }
}

function scan(shard: number, range: StoreRange, store: Store): Scanned {
  const values = new ValueScan(store, false)
  const { length } = dataKey(shard, '')
  let keys = 0
  let bytes = 0
  let readBytes = 0
  for (const [at, stored] of values.range(range)) {
    if (keys === SCAN_KEYS_MAX || readBytes >= SCAN_BYTES_MAX)
      return { keys, bytes, isComplete: false }
    const { size, loadedBytes } = values.load(at, stored)
    keys += 1
    bytes += at.length - length + size
    readBytes += loadedBytes
  }
  return { keys, bytes, isComplete: true }
}

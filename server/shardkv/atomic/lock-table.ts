// An in-memory index of the locks in the store. Every read and write checks it, and nearly always
// finds no lock.

import { assert, isStrict } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { Rules } from '../../base/rules.ts'
import type { StoreReader } from '../../base/store.ts'
import type { Write } from '../kv/operation.ts'
import { lockRange, relativeKey } from '../layout.ts'
import { isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import { decodeLock, type StoredLock } from './task.ts'

export type Lock = StoredLock & {
  readonly shard: number
  /**
   * The slot that took the lock; 0 after a restart or a handoff. It is not replicated, so applying
   * a command must not depend on it.
   */
  readonly slot: number
}

/**
 * Whether a read that was confirmed at slot `asOf` must wait. The transaction may have committed
 * and been acknowledged already, unless it took the lock later: then it commits after the read
 * began, and the read can be ordered first.
 */
export function blocksRead({ item, slot }: Lock, asOf: number): boolean {
  return item.write !== null && slot <= asOf
}

/**
 * Whether a write of a single key must wait. A touch passes a check, which depends only on the key's
 * version. So the holder of a lease can renew it while a transaction that it guards is in doubt.
 */
export function blocksWrite({ item }: Lock, op: Write['op'], rules: Rules): boolean {
  return !(rules.touchPassesChecks && op === 'touch' && item.write === null)
}

/** One shard's locks. `installed` is the configuration in which the shard last arrived here. */
type ShardLocks = { readonly installed: number; readonly keys: Map<ByteString, Lock> }
type Ranges = Pick<StoreReader, 'range'>

const NONE: ReadonlyMap<ByteString, Lock> = new Map()

export class LockTable {
  /** Called with the key of each lock that is released. */
  onReleased: (key: ByteString) => void = () => undefined
  private readonly state: GroupState
  /** The locks of each shard, loaded on first use and valid until the shard is installed again. */
  private readonly shards = new Map<number, ShardLocks>()

  constructor(state: GroupState) {
    this.state = state
  }

  load(): void {
    this.shards.clear()
  }

  in(shard: number, store: Ranges): ReadonlyMap<ByteString, Lock> {
    return this.state.shard(shard).transactionEntries === 0 ? NONE : this.locksOf(shard, store)
  }

  of(shard: number, key: ByteString, store: Ranges): Lock | null {
    return this.in(shard, store).get(key) ?? null
  }

  /** Whether the lock is still held: false once it is released or its shard has left. */
  has(lock: Lock, store: Ranges): boolean {
    const { shard, item } = lock
    return isServed(this.state.shard(shard)) && this.of(shard, item.key, store) === lock
  }

  /** Indexes a lock that the caller writes to the store. */
  add(shard: number, { txn, item }: StoredLock, store: Ranges): void {
    if (isStrict) assert(this.of(shard, item.key, store) === null, 'a key has one lock', shard)
    this.locksOf(shard, store).set(item.key, { txn, item, shard, slot: this.state.slot })
  }

  remove(shard: number, key: ByteString, store: Ranges): void {
    if (isStrict) assert(this.of(shard, key, store) !== null, 'only a held lock is released', shard)
    this.locksOf(shard, store).delete(key)
    this.onReleased(key)
  }

  private locksOf(shard: number, store: Ranges): Map<ByteString, Lock> {
    const { installed, transactionEntries } = this.state.shard(shard)
    const cached = this.shards.get(shard)
    if (cached?.installed === installed) return cached.keys
    const keys = new Map<ByteString, Lock>()
    const entries = transactionEntries === 0 ? [] : store.range(lockRange(shard))
    for (const [at, value] of entries) {
      keys.set(relativeKey(at).slice(1), { ...decodeLock(value), shard, slot: 0 })
    }
    this.shards.set(shard, { installed, keys })
    return keys
  }
}

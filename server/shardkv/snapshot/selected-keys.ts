// A snapshot's selection within one group: which keys belong to it, and their entries in the store.

import type { ByteString } from '../../base/bytes.ts'
import { LIST_BYTES_MAX } from '../../base/limits.ts'
import { isHiddenEntry } from '../../base/lock-entries.ts'
import type { MachineContext } from '../../base/machine.ts'
import { ValueScan } from '../kv/value-scan.ts'
import { dataKey, findVersioned, nativeRange, type Versioned } from '../layout.ts'
import { isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { ScanPosition, Selection, SnapshotEntry } from './protocol.ts'

type Context = Pick<MachineContext<never>, 'store' | 'now'>
type Page = { readonly entries: readonly SnapshotEntry[]; readonly next: ScanPosition | null }

const NO_VALUE = new Uint8Array(0)
/** A page is bounded in keys and range scans, because the leader does nothing else meanwhile. */
const PAGE_KEYS = 2_500
const PAGE_RANGES = 32
/** What a value counts against a page if it is loaded from the store, but not sent. */
const UNSENT_WEIGHT = 1 / 32

export class SelectedKeys {
  private readonly selection: Selection
  private readonly state: GroupState
  /** For a selection of keys: key → whether its value is wanted. */
  private readonly named: ReadonlyMap<ByteString, boolean>

  constructor(selection: Selection, state: GroupState) {
    this.selection = selection
    this.state = state
    this.named = new Map(selection.type === 'keys' ? selection.keys : [])
  }

  has(key: ByteString): boolean {
    if (this.selection.type === 'keys') return this.named.has(key)
    const { from, to, prefix, shard } = this.selection
    if (key < from || (to !== '' && key >= to) || isHiddenEntry(key, prefix)) return false
    return shard === null || shard === this.shardOf(key)
  }

  read(key: ByteString, context: Context): SnapshotEntry {
    return this.entryOf(key, this.find(key, context), context)
  }

  private find(key: ByteString, { store }: Context): Versioned | null {
    return findVersioned(store, dataKey(this.shardOf(key), key), this.hasValue(key))
  }

  private hasValue(key: ByteString): boolean {
    const { selection } = this
    return selection.type === 'range' ? selection.hasValues : this.named.get(key) === true
  }

  /** The next existing keys in the shards that the group serves. */
  scan(position: ScanPosition, context: Context): Page {
    const entries: SnapshotEntry[] = []
    const source = this.storedFrom(position, context)
    let [count, bytes] = [0, 0]
    for (let next = source.next(); ; next = source.next()) {
      if (next.done) return { entries, next: next.value }
      const [key, stored] = next.value
      if (count >= PAGE_KEYS || bytes >= LIST_BYTES_MAX) {
        source.return(null)
        return { entries, next: [this.shardOf(key), key] }
      }
      count += 1
      const entry = this.entryOf(key, stored, context)
      bytes += key.length + Math.max(entry.value.length, stored.loadedBytes * UNSENT_WEIGHT)
      if (this.has(key)) entries.push(entry)
    }
  }

  /** Yields stored keys, and returns where to continue. Named keys go by key, ranges by shard. */
  private *storedFrom(
    [first, start]: ScanPosition,
    context: Context,
  ): Generator<readonly [ByteString, Versioned], ScanPosition | null> {
    const { selection, state } = this
    if (selection.type === 'keys') {
      for (const key of [...this.named.keys()].filter(key => key >= start).sort()) {
        const stored = this.hasData(this.shardOf(key)) ? this.find(key, context) : null
        if (stored !== null) yield [key, stored]
      }
      return null
    }
    const last = selection.shard ?? (state.config?.shards.length ?? 0) - 1
    let ranges = 0
    for (let shard = selection.shard ?? first; shard <= last; shard++) {
      if (!this.hasData(shard)) continue
      if (ranges++ === PAGE_RANGES) return [shard, '']
      const base = dataKey(shard, '')
      const begin = shard === first && start !== '' ? start : selection.from
      const { from, to } = nativeRange(shard, begin, selection.to)
      if (from >= to) continue
      const scan = new ValueScan(context.store, selection.hasValues, [state.shard(shard)])
      for (const [at, stored] of scan.range({ from, to }))
        yield [at.slice(base.length), scan.load(at, stored)]
    }
    return null
  }

  /** A lost shard has no keys to show: it may hold part of a backup that is being restored. */
  private hasData(shard: number): boolean {
    const record = this.state.shard(shard)
    return isServed(record) && !record.isLost
  }

  private shardOf(key: ByteString): number {
    return this.state.shardOfKey(key) ?? 0
  }

  private entryOf(key: ByteString, stored: Versioned | null, { now }: Context): SnapshotEntry {
    if (stored === null) return { key, version: 0, value: NO_VALUE }
    const { state } = this
    const { version, dueAt, loadedBytes } = stored
    state.stepReads.add(loadedBytes, { now })
    const entry = { key, version, value: this.hasValue(key) ? stored.value : NO_VALUE }
    if (dueAt === 0) return entry
    return { ...entry, ttlMs: Math.max(0, dueAt - state.timeAt(this.shardOf(key), now.micros)) }
  }
}

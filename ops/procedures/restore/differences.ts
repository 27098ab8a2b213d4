// Compares a part of a backup with the same part of a live cluster, key by key.

import { type ByteString, bytesOf, textOf } from '../../../server/base/bytes.ts'
import { isRow } from '../../../server/base/keyspace-rows.ts'
import { isHiddenEntry } from '../../../server/base/lock-entries.ts'
import type { Clerk, ConfigView, ListedKey } from '../../../server/client/clerk.ts'
import type { RestoreEntry } from '../../../server/shardkv/restore/batch.ts'
import { shardOf } from '../../../server/shardmaster/config/config.ts'
import { entryOf, type Source } from './replay.ts'
import { SortedEntries } from './sorted-entries.ts'

export type Selection = {
  /** A key is selected if it begins with any of these prefixes; '' selects all keys. */
  readonly prefixes: readonly string[]
  /** Shard numbers refer to `config`, the live cluster's configuration. Null selects all shards. */
  readonly shards: {
    readonly config: ConfigView
    readonly selected: readonly number[]
    /** The selected shards that are lost. */
    readonly lost: ReadonlySet<number>
  } | null
}

/** A value in the backup. `expiresAt` is in the cluster's wall time; null if it never expires. */
type Saved = { readonly value: Uint8Array; readonly expiresAt: number | null }

/**
 * How one key differs between backup and cluster. `version` is its version in the cluster. A key is
 * `leased` if it differs, but has a TTL in the cluster: it may be a lock that a client holds.
 */
export type Difference = { readonly key: string } & (
  | { readonly type: 'missing'; readonly saved: Saved }
  | { readonly type: 'changed'; readonly saved: Saved; readonly version: number }
  | { readonly type: 'extra'; readonly version: number }
  | { readonly type: 'unchanged' | 'leased' | 'expired' | 'lost' }
)

/** Sort keys begin with the shard's number, since selected shards are listed one by one. */
const SHARD_DIGITS = 7
const sortKey = (shard: number, key: ByteString) => String(shard).padStart(SHARD_DIGITS, '0') + key

export class Comparison {
  private readonly clerk: Pick<Clerk, 'list'>
  private readonly source: Source
  private readonly selection: Selection
  private readonly saved = new SortedEntries()
  private readonly now: () => number
  private readonly cutAt: number
  /**
   * The selected prefixes that match no key of the backup. Complete after `differences` has run.
   */
  readonly unmatched: Set<string>

  /** `now` returns the cluster's wall time. */
  constructor(clerk: Pick<Clerk, 'list'>, source: Source, selection: Selection, now: () => number) {
    this.clerk = clerk
    this.source = source
    this.selection = selection
    this.now = now
    this.cutAt = Math.min(source.cut.at, now())
    this.unmatched = new Set(selection.prefixes.filter(Boolean))
  }

  /**
   * Reads the selected keys from the backup. Like a list request, it omits the rows of keyspaces,
   * and the hidden keys that queue the waiters of a lock.
   */
  async load(onRead?: (bytes: number) => void): Promise<void> {
    const { shards } = this.selection
    const prefixes = outermost(this.selection.prefixes).map(bytesOf)
    const selected = new Set(shards?.selected ?? [0])
    for await (const records of this.source.writes(onRead)) {
      const entries: RestoreEntry[] = []
      for (const record of records) {
        const { key } = record
        if (isRow(key)) continue
        if (!prefixes.some(prefix => key.startsWith(prefix) && !isHiddenEntry(key, prefix)))
          continue
        const shard = shards
          ? shardOf(key, shards.config.partitioner, shards.config.shards.length)
          : 0
        if (selected.has(shard))
          entries.push({ ...entryOf(record, this.source.cut), key: sortKey(shard, key) })
      }
      await this.saved.add(entries)
    }
  }

  /** Yields the difference for every selected key. Each call lists the cluster's keys anew. */
  async *differences(): AsyncGenerator<Difference> {
    const live = this.liveKeys()
    let next = await live.next()
    for await (const { key, value, ttlMs } of this.saved.all()) {
      if (value === null) continue
      for (; !next.done && next.value[0] < key; next = await live.next()) yield extra(next.value[1])
      const listed = !next.done && next.value[0] === key ? next.value[1] : null
      yield this.compare(key, { value, expiresAt: ttlMs === 0 ? null : this.cutAt + ttlMs }, listed)
      if (listed !== null) next = await live.next()
    }
    for (; !next.done; next = await live.next()) yield extra(next.value[1])
  }

  close(): Promise<void> {
    return this.saved.close()
  }

  private compare(sorted: ByteString, saved: Saved, listed: ListedKey | null): Difference {
    const key = textOf(sorted.slice(SHARD_DIGITS))
    for (const prefix of this.unmatched) if (key.startsWith(prefix)) this.unmatched.delete(prefix)
    // An expired key is skipped even if it exists in the cluster: then a client has renewed it, as
    // with a lock.
    if (saved.expiresAt !== null && saved.expiresAt <= this.now()) return { type: 'expired', key }
    const shard = Number(sorted.slice(0, SHARD_DIGITS))
    if (this.selection.shards?.lost.has(shard)) return { type: 'lost', key }
    if (listed === null) return { type: 'missing', key, saved }
    const isSame =
      listed.value?.equals(saved.value) && (listed.ttlMs === null) === (saved.expiresAt === null)
    if (isSame) return { type: 'unchanged', key }
    if (listed.ttlMs !== null) return { type: 'leased', key }
    return { type: 'changed', key, saved, version: listed.version }
  }

  private async *liveKeys(): AsyncGenerator<readonly [sorted: ByteString, ListedKey], void> {
    const { prefixes, shards } = this.selection
    for (const shard of shards?.selected ?? [0]) {
      if (shards?.lost.has(shard)) continue
      for (const prefix of outermost(prefixes)) {
        for await (const listed of this.clerk.list({
          prefix,
          values: true,
          ...(shards && { shard }),
        })) {
          yield [sortKey(shard, bytesOf(listed.key)), listed]
        }
      }
    }
  }
}

/** Drops the prefixes that another one covers, and sorts the rest in byte order. */
function outermost(prefixes: readonly string[]): readonly string[] {
  return [...new Set(prefixes)]
    .filter(prefix => !prefixes.some(other => other !== prefix && prefix.startsWith(other)))
    .sort((one, other) => (bytesOf(one) < bytesOf(other) ? -1 : 1))
}

function extra({ key, version, ttlMs }: ListedKey): Difference {
  return ttlMs === null ? { type: 'extra', key, version } : { type: 'leased', key }
}

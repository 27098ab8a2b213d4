// Keeps every configuration in the store, so an old one is returned exactly as it was decided. The
// newest are cached in decoded form, since groups and clients mostly ask for those.
//
// Store:
//   `c` + num (8 bytes, big-endian) → the configuration as JSON
//   `l` → the latest num
//   `g` + gid (4 bytes, big-endian) → the num of the group's last join, followed by its number of
//       joins if more than one; never deleted
//   `e` → the gaps in the numbering, each left by a rebuild after the shardmasters lost data

import { assert, isStrict } from '../../base/assert.ts'
import { ByteReader, type ByteString, ByteWriter } from '../../base/bytes.ts'
import {
  CONFIG_CACHE_BYTES_MAX,
  CONFIG_CACHE_MAX,
  CONFIGS_PER_POLL,
  CONFIGS_REPLY_BYTES_MAX,
  HISTORY_BYTES_MAX,
} from '../../base/limits.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import type { Config } from './config.ts'
import { decodeConfig, encodeConfig } from './decode.ts'

type CacheEntry = { readonly config: Config; readonly bytes: number }

const LATEST = 'l'
const GAPS = 'e'

export class ConfigHistory {
  private newest: Config | null = null
  /** Number → decoded configuration. When the cache is full, the highest numbers are kept. */
  private readonly cache = new Map<number, CacheEntry>()
  private cachedBytes = 0
  /** The gaps in ascending order. Numbers between `after` and `next` were lost, or never issued. */
  private gaps: { readonly after: number; readonly next: number }[] = []

  /** The number from which the history has no gap: that of the last rebuild, or 0. */
  get first(): number {
    return this.gaps.at(-1)?.next ?? 0
  }

  /** The configuration number that follows `num`, skipping a gap. */
  successor(num: number): number {
    return this.gaps.find(({ after, next }) => num >= after && num < next)?.next ?? num + 1
  }

  private predecessor(num: number): number {
    return this.gaps.find(({ next }) => next === num)?.after ?? num - 1
  }

  /** The latest configuration; null until configuration 0 has been applied. */
  get latest(): Config | null {
    return this.newest
  }

  /** The number of the latest configuration; −1 if there is none. */
  get latestNum(): number {
    return this.newest?.num ?? -1
  }

  load(store: StoreReader): void {
    this.cache.clear()
    this.cachedBytes = 0
    this.newest = null
    this.gaps = []
    const gaps = new ByteReader(store.get(GAPS) ?? new Uint8Array())
    while (gaps.remaining > 0) this.gaps.push({ after: gaps.uint(), next: gaps.uint() })
    const latest = store.get(LATEST)
    if (latest !== undefined)
      this.newest = this.entryOf(store, new ByteReader(latest).uint()).config
  }

  append(transaction: StoreTransaction, config: Config): void {
    if (config.cause.op === 'rebuild') this.appendGap(transaction, config)
    assert(
      config.num === this.successor(this.latestNum),
      'configurations are numbered without gaps',
    )
    if (isStrict)
      assert(
        transaction.get(configKey(config.num)) === undefined,
        'a decided configuration never changes',
        config.num,
      )
    const encoded = encodeConfig(config)
    transaction.put(configKey(config.num), encoded)
    transaction.put(LATEST, new ByteWriter(8).uint(config.num).done())
    if (config.cause.op === 'join') this.appendJoin(transaction, config.cause.gid, config.num)
    // Keep the decoded form, as a restarted replica would: the next configuration may copy its
    // fields, and their order affects the stored bytes.
    this.newest = decodeConfig(encoded)
    this.keep(config.num, { config: this.newest, bytes: encoded.length })
  }

  /** Records the gap before a rebuilt configuration, whose groups count as having joined in it. */
  private appendGap(transaction: StoreTransaction, { num, groups }: Config): void {
    this.gaps.push({ after: this.latestNum, next: num })
    const writer = new ByteWriter()
    for (const { after, next } of this.gaps) writer.uint(after).uint(next)
    transaction.put(GAPS, writer.done())
    for (const gid of Object.keys(groups)) {
      transaction.put(groupKey(Number(gid)), new ByteWriter(8).uint(num).done())
    }
  }

  private appendJoin(transaction: StoreTransaction, gid: number, num: number): void {
    const { joins } = readJoins(transaction, gid)
    const writer = new ByteWriter(8).uint(num)
    transaction.put(groupKey(gid), (joins === 0 ? writer : writer.uint(joins + 1)).done())
  }

  /** The servers with which a group last joined, even if it has left; null if it never joined. */
  formerServers(store: StoreReader, gid: number): readonly string[] | null {
    const { num, joins } = readJoins(store, gid)
    if (joins === 0) return null
    const { cause, groups } = this.entryOf(store, num).config
    if (cause.op === 'rebuild') return groups[gid] ?? null
    assert(cause.op === 'join', 'a group joined where it is said to have')
    return cause.servers
  }

  /**
   * The number of the first configuration to send to a group that has none yet. That is 0, unless
   * the gid was used before: then it is the last configuration without the group, since earlier
   * ones concern a former incarnation whose data is gone.
   */
  firstFor(store: StoreReader, gid: number): number {
    const { num, joins } = readJoins(store, gid)
    const isPresent = Object.hasOwn(this.newest?.groups ?? {}, String(gid))
    if (joins === 0 || (joins === 1 && isPresent)) return 0
    return isPresent ? num - 1 : this.latestNum
  }

  /** A decided configuration; null if the number does not exist yet, or lies in a gap. */
  read(store: StoreReader, num: number): Config | null {
    if (!(Number.isInteger(num) && num >= 0 && num <= this.latestNum)) return null
    if (this.successor(num - 1) !== num) return null
    return num === this.newest?.num ? this.newest : this.entryOf(store, num).config
  }

  /**
   * The configurations after `num`, as many as fit in one message. If the last rebuild came after
   * `num`, they start at that rebuild.
   */
  after(store: StoreReader, num: number): readonly Config[] {
    const configs: Config[] = []
    let bytes = 0
    for (let next = Math.max(num + 1, this.first); next <= this.latestNum; next++) {
      const entry = this.entryOf(store, next)
      bytes += entry.bytes
      const isFull = bytes > CONFIGS_REPLY_BYTES_MAX || configs.length >= CONFIGS_PER_POLL
      if (isFull && configs.length > 0) break
      configs.push(entry.config)
    }
    return configs
  }

  /** Up to `limit` configurations, newest first; fewer if they are very large. */
  newestFirst(store: StoreReader, limit: number): readonly Config[] {
    const configs: Config[] = []
    let bytes = 0
    for (
      let num = this.latestNum;
      num >= 0 && configs.length < limit;
      num = this.predecessor(num)
    ) {
      const entry = this.entryOf(store, num)
      bytes += entry.bytes
      if (bytes > HISTORY_BYTES_MAX && configs.length > 0) break
      configs.push(entry.config)
    }
    return configs
  }

  private entryOf(store: StoreReader, num: number): CacheEntry {
    const known = this.cache.get(num)
    if (known !== undefined) return known
    const encoded = store.get(configKey(num))
    assert(encoded !== undefined, 'no configuration is missing up to the latest')
    const entry = { config: decodeConfig(encoded), bytes: encoded.length }
    assert(entry.config.num === num, 'a configuration stands under its number')
    this.keep(num, entry)
    return entry
  }

  /** Caches a configuration, evicting the lowest numbers but never the latest. */
  private keep(num: number, entry: CacheEntry): void {
    this.cache.set(num, entry)
    this.cachedBytes += entry.bytes
    while (this.cachedBytes > CONFIG_CACHE_BYTES_MAX || this.cache.size > CONFIG_CACHE_MAX) {
      const lowest = Math.min(...this.cache.keys())
      if (lowest === this.latestNum) return
      this.cachedBytes -= this.cache.get(lowest)?.bytes ?? 0
      this.cache.delete(lowest)
    }
  }
}

/** Reads how often a group has joined (`joins`), and the configuration of its last join (`num`). */
function readJoins(
  store: StoreReader,
  gid: number,
): { readonly num: number; readonly joins: number } {
  const value = store.get(groupKey(gid))
  if (value === undefined) return { num: 0, joins: 0 }
  const reader = new ByteReader(value)
  return { num: reader.uint(), joins: reader.remaining === 0 ? 1 : reader.uint() }
}

function configKey(num: number): ByteString {
  const bytes = Buffer.alloc(8)
  bytes.writeBigUInt64BE(BigInt(num))
  return `c${bytes.toString('latin1')}`
}

function groupKey(gid: number): ByteString {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(gid)
  return `g${bytes.toString('latin1')}`
}

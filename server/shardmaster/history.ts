// All configurations for ever, in the store: an old one is answered exactly as it was decided.
// The newest are kept decoded, since they are what groups and clients ask for.
//
// Store: `c` + num (8 bytes, big-endian) → JSON of the configuration; `l` → the latest num;
// `g` + gid (4 bytes, big-endian) → the num in which that group joined last, never deleted; and
// behind it, once it has come again, how often it joined; `e` → the gaps that rebuilds have left.

import { assert } from '../base/assert.ts'
import { ByteReader, type ByteString, ByteWriter } from '../base/bytes.ts'
import {
  CONFIG_CACHE_BYTES_MAX,
  CONFIG_CACHE_MAX,
  CONFIGS_PER_POLL,
  CONFIGS_REPLY_BYTES_MAX,
  HISTORY_BYTES_MAX,
} from '../base/limits.ts'
import type { StoreReader, StoreTransaction } from '../base/store.ts'
import type { Config } from './config.ts'
import { decodeConfig, encodeConfig } from './decode.ts'

type Held = { readonly config: Config; readonly bytes: number }

const LATEST = 'l'
const GAPS = 'e'

export class ConfigHistory {
  private newest: Config | null = null
  /** num → configuration, of the highest numbers. */
  private readonly cache = new Map<number, Held>()
  private cachedBytes = 0
  /** Ascending: the configurations between `after` and `next` were lost, or never issued. */
  private gaps: { readonly after: number; readonly next: number }[] = []

  /** From this number on there is no gap: the last rebuilt configuration, or 0. */
  get first(): number {
    return this.gaps.at(-1)?.next ?? 0
  }

  /** The number that follows `num`. */
  successor(num: number): number {
    return this.gaps.find(({ after, next }) => num >= after && num < next)?.next ?? num + 1
  }

  private predecessor(num: number): number {
    return this.gaps.find(({ next }) => next === num)?.after ?? num - 1
  }

  /** Null until the group's log has made configuration 0. */
  get latest(): Config | null {
    return this.newest
  }

  /** The latest's number, −1 when there is none. */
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
    if (latest !== undefined) this.newest = this.held(store, new ByteReader(latest).uint()).config
  }

  append(transaction: StoreTransaction, config: Config): void {
    if (config.cause.op === 'rebuild') this.appendGap(transaction, config)
    assert(
      config.num === this.successor(this.latestNum),
      'configurations are numbered without gaps',
    )
    const encoded = encodeConfig(config)
    transaction.put(configKey(config.num), encoded)
    transaction.put(LATEST, new ByteWriter(8).uint(config.num).done())
    if (config.cause.op === 'join') this.appendJoin(transaction, config.cause.gid, config.num)
    // As a restarted replica reads it: the next one may copy its fields, and their order is stored.
    this.newest = decodeConfig(encoded)
    this.keep(config.num, { config: this.newest, bytes: encoded.length })
  }

  /** Its groups count as having joined there. */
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

  /** The servers with which a group has joined last, also if it has left; null: it never has. */
  formerServers(store: StoreReader, gid: number): readonly string[] | null {
    const { num, joins } = readJoins(store, gid)
    if (joins === 0) return null
    const { cause, groups } = this.held(store, num).config
    if (cause.op === 'rebuild') return groups[gid] ?? null
    assert(cause.op === 'join', 'a group joined where it is said to have')
    return cause.servers
  }

  /**
   * The configuration with which a group begins that knows none. Where its gid was used before, that is the
   * last without it: what came earlier concerns another life of the gid, whose data is gone.
   */
  firstFor(store: StoreReader, gid: number): number {
    const { num, joins } = readJoins(store, gid)
    const isPresent = Object.hasOwn(this.newest?.groups ?? {}, String(gid))
    if (joins === 0 || (joins === 1 && isPresent)) return 0
    return isPresent ? num - 1 : this.latestNum
  }

  /** A configuration that was decided; null for a number that there is not (yet), or that was lost. */
  read(store: StoreReader, num: number): Config | null {
    if (!(Number.isInteger(num) && num >= 0 && num <= this.latestNum)) return null
    if (this.successor(num - 1) !== num) return null
    return num === this.newest?.num ? this.newest : this.held(store, num).config
  }

  /** From `num` + 1 on, or from the last rebuild if that is later: as many as one message may carry. */
  after(store: StoreReader, num: number): readonly Config[] {
    const configs: Config[] = []
    let bytes = 0
    for (let next = Math.max(num + 1, this.first); next <= this.latestNum; next++) {
      const held = this.held(store, next)
      bytes += held.bytes
      const isFull = bytes > CONFIGS_REPLY_BYTES_MAX || configs.length >= CONFIGS_PER_POLL
      if (isFull && configs.length > 0) break
      configs.push(held.config)
    }
    return configs
  }

  /** The newest first, up to `limit`; fewer where they are very large. */
  newestFirst(store: StoreReader, limit: number): readonly Config[] {
    const configs: Config[] = []
    let bytes = 0
    for (
      let num = this.latestNum;
      num >= 0 && configs.length < limit;
      num = this.predecessor(num)
    ) {
      const held = this.held(store, num)
      bytes += held.bytes
      if (bytes > HISTORY_BYTES_MAX && configs.length > 0) break
      configs.push(held.config)
    }
    return configs
  }

  private held(store: StoreReader, num: number): Held {
    const known = this.cache.get(num)
    if (known !== undefined) return known
    const encoded = store.get(configKey(num))
    assert(encoded !== undefined, 'no configuration is missing up to the latest')
    const held = { config: decodeConfig(encoded), bytes: encoded.length }
    assert(held.config.num === num, 'a configuration stands under its number')
    this.keep(num, held)
    return held
  }

  /** The highest numbers stay; the latest always does. */
  private keep(num: number, held: Held): void {
    this.cache.set(num, held)
    this.cachedBytes += held.bytes
    while (this.cachedBytes > CONFIG_CACHE_BYTES_MAX || this.cache.size > CONFIG_CACHE_MAX) {
      const lowest = Math.min(...this.cache.keys())
      if (lowest === this.latestNum) return
      this.cachedBytes -= this.cache.get(lowest)?.bytes ?? 0
      this.cache.delete(lowest)
    }
  }
}

/** `joins`: how often the group has joined; `num`: when last. */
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

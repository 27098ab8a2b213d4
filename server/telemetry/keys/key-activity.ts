// The load and contention of single keys on this node over the last few seconds: one bounded table
// per second, summed on request. No other part of telemetry keeps key names.

import type { ByteString } from '../../base/bytes.ts'
import { isRow } from '../../base/keyspace-rows.ts'
import type { Rights } from '../../base/rights.ts'
import type { KeyEvent } from '../../shardkv/load/key-event.ts'
import {
  addStats,
  contentionOf,
  emptyStats,
  KEY_WINDOW_SECONDS,
  type KeyReport,
  operationsOf,
  type Stats,
  topBy,
} from './key-report.ts'

/**
 * The most keys that enter one second's table, counted separately for load and for contention. A
 * busy key appears early, so the limit rarely excludes one.
 */
export const KEYS_PER_SECOND_MAX = 256
/**
 * The samples needed before a key's load is reported. Under an even load many keys are sampled once
 * or twice by chance, and their estimates would be far too high.
 */
const SAMPLES_MIN = 4
const SECOND = 1e6

/**
 * One key's activity. `stats` holds totals instead of rates, with `waiters` in seconds waited.
 * `samples` counts the key's sampled operations, and `exact` those sampled at a rate of 1 in 1.
 */
type Entry = { readonly shard: number; readonly stats: Stats; samples: number; exact: number }

type Table = {
  readonly second: number
  readonly keys: Map<ByteString, Entry>
  readonly shards: Map<number, Stats>
  /** How many keys entered this table for each of the two reasons. */
  readonly added: { load: number; contention: number }
}

export type KeyQuery = {
  readonly limit: number
  readonly shard?: number | undefined
  /**
   * Reports only the keys that these allow. Shard totals are then omitted, as they cover other keys.
   */
  readonly rights?: Rights | null
  /** Omits the keys of keyspaces, each of which is ROW_MARK and `keyspace:key`. */
  readonly isNative?: boolean
}

export class KeyActivity {
  private tables: Table[] = []

  on(event: KeyEvent, micros: number): void {
    const table = this.tableAt(micros)
    count(statsOf(table.shards, event.shard), event)
    const entry = table.keys.get(event.key) ?? admit(table, event)
    if (entry === null) return
    count(entry.stats, event)
    if (event.type !== 'keySampled') return
    entry.samples += 1
    if (event.weight === 1) entry.exact += 1
  }

  /**
   * Sums the window into a report. Its keys are byte strings, and `limit` does not cut `shards`.
   */
  report({ limit, shard: only, rights = null, isNative }: KeyQuery, micros: number): KeyReport {
    this.tableAt(micros)
    const perSecond = 1 / (KEY_WINDOW_SECONDS - 1 + ((micros / SECOND) % 1))
    const isWanted = (shard: number): boolean => only === undefined || shard === only
    const rows = [...this.sumKeys(perSecond)]
      .filter(([, entry]) => isWanted(entry.shard) && isNotable(entry))
      .filter(([key]) => rights?.allowsKey('read', key) ?? true)
      .filter(([key]) => !(isNative && isRow(key)))
      .map(([key, entry]) => {
        const load = isMeasured(entry) ? {} : { reads: 0, writes: 0 }
        return { key, shard: entry.shard, ...entry.stats, ...load }
      })
    const shards = [...this.sumShards(perSecond)]
      .filter(([shard]) => rights === null && isWanted(shard))
      .map(([shard, stats]) => ({ shard, ...stats }))
      .sort((one, other) => operationsOf(other) - operationsOf(one))
    const hottest = topBy(rows, operationsOf, limit)
    return {
      seconds: KEY_WINDOW_SECONDS,
      shards,
      hottest,
      contended: topBy(rows, contentionOf, limit),
    }
  }

  private sumKeys(factor: number): ReadonlyMap<ByteString, Entry> {
    const sums = new Map<ByteString, Entry>()
    for (const { keys } of this.tables) {
      for (const [key, { shard, stats, samples, exact }] of keys) {
        const sum = sums.getOrInsertComputed(key, () => newEntry(shard))
        addStats(sum.stats, stats, factor)
        sum.samples += samples
        sum.exact += exact
      }
    }
    return sums
  }

  private sumShards(factor: number): ReadonlyMap<number, Stats> {
    const sums = new Map<number, Stats>()
    for (const { shards } of this.tables) {
      for (const [shard, stats] of shards) addStats(statsOf(sums, shard), stats, factor)
    }
    return sums
  }

  /** Returns the current second's table, and drops the tables that have left the window. */
  private tableAt(micros: number): Table {
    const second = Math.floor(micros / SECOND)
    const last = this.tables.at(-1)
    if (last !== undefined && last.second >= second) return last
    const table: Table = {
      second,
      keys: new Map(),
      shards: new Map(),
      added: { load: 0, contention: 0 },
    }
    this.tables = [...this.tables.filter(old => old.second > second - KEY_WINDOW_SECONDS), table]
    return table
  }
}

function admit({ keys, added }: Table, { type, key, shard }: KeyEvent): Entry | null {
  const kind = type === 'keySampled' ? 'load' : 'contention'
  if (added[kind] >= KEYS_PER_SECOND_MAX) return null
  added[kind] += 1
  const entry = newEntry(shard)
  // Copy the key: it may be a slice of its request, and would keep the whole request alive.
  keys.set(Buffer.from(key, 'latin1').toString('latin1'), entry)
  return entry
}

function newEntry(shard: number): Entry {
  return { shard, stats: emptyStats(), samples: 0, exact: 0 }
}

function statsOf(shards: Map<number, Stats>, shard: number): Stats {
  return shards.getOrInsertComputed(shard, () => emptyStats())
}

function count(stats: Stats, event: KeyEvent): void {
  if (event.type === 'keySampled') stats[event.isWrite ? 'writes' : 'reads'] += event.weight
  else if (event.type === 'keyConflicted') stats.conflicts += 1
  else {
    stats.lockWaits += 1
    stats.waiters += (event.until - event.since) / SECOND
  }
}

function isMeasured({ samples, exact }: Entry): boolean {
  return samples >= SAMPLES_MIN || samples === exact
}

function isNotable(entry: Entry): boolean {
  return isMeasured(entry) || contentionOf(entry.stats) > 0
}

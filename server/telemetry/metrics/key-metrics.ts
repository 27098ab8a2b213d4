// Counts conflicts, lock waits and aborts, and provides the sources of families-keys.ts.

import { Histogram } from '../../base/histogram.ts'
import { type Traffic, WATCH_STATES, type WatchBacklog } from '../../http/traffic.ts'
import type { AbortReason } from '../../shardkv/event.ts'
import type { ExpiryBacklog } from '../../shardkv/kv/expiry.ts'
import type { KeyEvent } from '../../shardkv/load/key-event.ts'
import { KeyActivity } from '../keys/key-activity.ts'
import { type KeyReport, operationsOf } from '../keys/key-report.ts'
import { type KEY_FAMILIES, LOCK_WAIT } from './families-keys.ts'
import { by, cachedFor, histogramsBy, type SourcesOf } from './metric-sources.ts'

/** How long a reading is cached, so that all metrics of one scrape share it. */
const READING_MS = 50

export class KeyMetrics {
  readonly activity = new KeyActivity()
  conflicts = 0
  readonly waits = {
    read: new Histogram(LOCK_WAIT),
    write: new Histogram(LOCK_WAIT),
    transaction: new Histogram(LOCK_WAIT),
  } as const
  readonly timeouts = { read: 0, write: 0, transaction: 0 }
  readonly aborts = new Map<AbortReason, number>()
  readonly pauses = new Histogram(LOCK_WAIT)
  pausedWrites = 0

  on(event: KeyEvent, micros: number): void {
    this.activity.on(event, micros)
    if (event.type === 'keyConflicted') this.conflicts += 1
    if (event.type !== 'lockWaited') return
    this.waits[event.waiter].add((event.until - event.since) / 1e6)
    if (event.isTimedOut) this.timeouts[event.waiter] += 1
  }

  onPaused({ micros, writes }: { readonly micros: number; readonly writes: number }): void {
    this.pauses.add(micros / 1e6)
    this.pausedWrites += writes
  }

  onAborted(reason: AbortReason): void {
    this.aborts.set(reason, (this.aborts.get(reason) ?? 0) + 1)
  }
}

export type KeyNumbers = {
  readonly traffic: Traffic
  readonly expiryBacklog: () => ExpiryBacklog
  /** Reads the clock that the events' timestamps come from. */
  readonly nowMicros: () => number
}

export function keySources(
  keys: KeyMetrics,
  { traffic, expiryBacklog, nowMicros }: KeyNumbers,
): SourcesOf<keyof typeof KEY_FAMILIES> {
  const report = cachedFor(READING_MS, () => keys.activity.report({ limit: 1 }, nowMicros()))
  const watches = cachedFor(READING_MS, () => [...traffic.watches].map(watch => watch.backlog()))
  const largest = (read: (backlog: WatchBacklog) => number): number =>
    watches().reduce((most, backlog) => Math.max(most, read(backlog)), 0)
  return {
    hot_key_operations_per_second: () => loadOf(report().hottest),
    hot_key_load_ratio: () => loadOf(report().hottest) / (loadOf(report().shards) || 1),
    hot_key_shard: () => report().hottest[0]?.shard ?? -1,
    contended_key_conflicts_per_second: () => report().contended[0]?.conflicts ?? 0,
    contended_key_waiters: () => report().contended[0]?.waiters ?? 0,
    contended_key_shard: () => report().contended[0]?.shard ?? -1,
    key_conflicts_total: () => keys.conflicts,
    lock_wait_seconds: () => histogramsBy('waiter', Object.entries(keys.waits)),
    lock_wait_timeouts_total: () => by('waiter', Object.entries(keys.timeouts)),
    snapshot_read_pause_seconds: () => keys.pauses,
    snapshot_read_delayed_writes_total: () => keys.pausedWrites,
    transaction_aborts_total: () => by('reason', keys.aborts),
    watches: () =>
      by(
        'state',
        WATCH_STATES.map(state => [state, watches().filter(one => one.state === state).length]),
      ),
    watch_lag_seconds: () => largest(({ lagMs }) => lagMs / 1000),
    watch_buffered_bytes: () => largest(({ bytes }) => bytes),
    expiry_backlog_seconds: () => expiryBacklog().overdueMs / 1000,
    expiry_backlog_shards: () => expiryBacklog().shards,
  }
}

function loadOf(rows: KeyReport['shards']): number {
  return rows.reduce((sum, row) => sum + operationsOf(row), 0)
}

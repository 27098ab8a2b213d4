// Metrics of hot and contended keys, transactions, watches and expiry. None of them names a key.

import { powers } from '../../base/histogram.ts'
import { WATCH_STATES } from '../../http/traffic.ts'
import { ABORT_REASONS } from '../../shardkv/event.ts'
import { WAITERS } from '../../shardkv/load/key-event.ts'
import { KEY_WINDOW_SECONDS } from '../keys/key-report.ts'
import { counter, GROUPS, gauge, histogram } from './metric-family.ts'

/** Histogram buckets for lock waits, in seconds: 1 ms to 4.096 s. */
export const LOCK_WAIT = powers({ first: 0.001, factor: 4, count: 7 })

const RECENTLY = `in the last ${KEY_WINDOW_SECONDS} s`

export const KEY_FAMILIES = {
  hot_key_operations_per_second: gauge(
    GROUPS,
    `Load on this node's busiest key ${RECENTLY}; sampled`,
  ),
  hot_key_load_ratio: gauge(
    GROUPS,
    `The busiest key's share of this node's key operations ${RECENTLY}`,
  ),
  hot_key_shard: gauge(GROUPS, "The shard of this node's busiest key; -1: none"),
  contended_key_conflicts_per_second: gauge(
    GROUPS,
    `Version checks lost on the most contended key ${RECENTLY}`,
  ),
  contended_key_waiters: gauge(
    GROUPS,
    `Mean number of requests waiting for the most contended key ${RECENTLY}`,
  ),
  contended_key_shard: gauge(GROUPS, "The shard of this node's most contended key; -1: none"),
  key_conflicts_total: counter(
    GROUPS,
    'Conditional writes and transactions that lost a version check to another writer',
  ),
  lock_wait_seconds: histogram(GROUPS, LOCK_WAIT, "Time spent waiting for a transaction's lock", {
    waiter: WAITERS,
  }),
  lock_wait_timeouts_total: counter(GROUPS, 'Lock waits that ended with the key still locked', {
    waiter: WAITERS,
  }),
  snapshot_read_pause_seconds: histogram(
    GROUPS,
    LOCK_WAIT,
    'Time for which a snapshot read held back the writers of its keys',
  ),
  snapshot_read_delayed_writes_total: counter(
    GROUPS,
    'Writes and commits that waited for a snapshot read, once per read',
  ),
  transaction_aborts_total: counter(
    GROUPS,
    'Transactions that this replica aborted as leader, by reason',
    { reason: ABORT_REASONS },
  ),
  watches: gauge(GROUPS, 'Open key watches, by state', { state: WATCH_STATES }),
  watch_lag_seconds: gauge(
    GROUPS,
    'Age of the oldest change that this node has buffered for a watch',
  ),
  watch_buffered_bytes: gauge(
    GROUPS,
    'Largest buffer of one watch; above 8 MiB the watch is reset',
  ),
  expiry_backlog_seconds: gauge(
    GROUPS,
    'On the leader: time since the TTL of the oldest key still to delete ended',
  ),
  expiry_backlog_shards: gauge(
    GROUPS,
    'On the leader: shards with expired keys that are not deleted yet',
  ),
} as const

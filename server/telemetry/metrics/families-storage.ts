// Metrics of the write-ahead log and the store. With `--storage memory`, those of the log stay 0.

import { counter, gauge, histogram, LATENCY, NODES } from './metric-family.ts'

export const STORAGE_FAMILIES = {
  wal_sync_duration_seconds: histogram(
    NODES,
    LATENCY,
    'Duration of a log write, including fdatasync',
  ),
  wal_written_bytes_total: counter(NODES, 'Bytes written to the log'),
  wal_records_total: counter(NODES, 'Records made durable in the log'),
  wal_waiting_records: gauge(NODES, 'Records that are not durable yet'),
  wal_segments: gauge(NODES, 'Files of the log that hold records'),
  wal_bytes: gauge(NODES, 'Size of all log files, including preallocated ones'),
  wal_is_full: gauge(
    NODES,
    '1 while the disk is too full for the log; records are kept and retried',
  ),
  retained_log_bytes: gauge(
    NODES,
    'Size of the decided log that is kept on disk for lagging peers',
  ),
  retained_log_slots: gauge(NODES, 'Slots that a peer can miss and still fetch from this disk'),
  store_flush_duration_seconds: histogram(
    NODES,
    LATENCY,
    'Time to make the store durable up to a requested slot',
  ),
  store_round_duration_seconds: histogram(NODES, LATENCY, 'Duration of store flushes'),
  store_round_bytes_total: counter(NODES, 'Bytes of changes flushed'),
  store_full_rounds_total: counter(NODES, 'Flushes retried because the disk was full'),
  store_layer_bytes: gauge(NODES, 'Bytes of changes in memory that are not on disk yet'),
  store_unmerged_changes: gauge(NODES, 'Changes on disk that await compaction into the main tree'),
  store_bytes: gauge(NODES, 'Size of the store, changes in memory included'),
  disk_free_bytes: gauge(
    NODES,
    "Free space on the data directory's disk; absent with in-memory storage",
  ),
  disk_is_full: gauge(NODES, '1 while the disk has no space left except its reserve'),
  disk_is_tight: gauge(NODES, '1 while the disk has less than twice its reserve left'),
  disk_lost_writes_directories: gauge(
    NODES,
    'Quarantined directories that may hold acknowledged writes which the group has lost',
  ),
  store_reclaimable_bytes: gauge(
    NODES,
    'Free pages of the store, which shardctl defrag returns to the file system',
  ),
  disk_size_bytes: gauge(NODES, "Size of the data directory's disk"),
} as const

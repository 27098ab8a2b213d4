// The board on storage: the write-ahead log and the store.

import type { Board, Panel } from '../board.ts'
import {
  bucketsOf,
  DOWN,
  inCluster,
  maxBy,
  quantileOf,
  rateOf,
  selected,
  stateOrDown,
  sumBy,
} from '../query.ts'

const WHO = '{{role}} {{group}}-{{replica}}'
const BY_WHO = 'role, group, replica'

const log: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'WAL fsync latency',
    description:
      'p99 latency of a WAL write with its fdatasync. Every client write waits for one on a quorum of disks. Empty with --storage memory.',
    unit: 'seconds',
    width: 12,
    page: '/nodes',
    alerts: ['ShardglassFsyncSlow'],
    badFrom: 0.1,
    queries: [{ expr: quantileOf(0.99, 'wal_sync_duration_seconds', { by: BY_WHO }), legend: WHO }],
  },
  {
    kind: 'heat',
    title: 'WAL fsyncs by duration',
    description:
      'Distribution of fsync latency. A second band means that something shares the disk.',
    unit: 'seconds',
    width: 12,
    page: '/nodes',
    alerts: ['ShardglassFsyncSlow'],
    queries: [{ expr: bucketsOf('wal_sync_duration_seconds'), legend: '{{le}}' }],
  },
  {
    kind: 'lines',
    title: 'WAL write throughput',
    description: 'Bytes per second that are made durable before they are acknowledged.',
    unit: 'bytesPerSecond',
    width: 8,
    page: '/nodes',
    queries: [{ expr: sumBy(BY_WHO, rateOf('wal_written_bytes_total')), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Records per fsync',
    description: 'Average records per fdatasync. Batching should raise it under load.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    queries: [
      {
        expr: `${sumBy(BY_WHO, rateOf('wal_records_total'))} / ${sumBy(BY_WHO, rateOf('wal_sync_duration_seconds_count'))}`,
        legend: WHO,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Records awaiting fsync',
    description: 'Written and not durable yet. Grows when the disk does not keep up.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassFsyncSlow', 'ShardglassDiskFull'],
    queries: [{ expr: selected('wal_waiting_records'), legend: WHO }],
  },
  {
    kind: 'states',
    title: 'Disk full',
    description:
      'At most the reserve is left, or the WAL cannot grow. A group refuses new data unless a majority has space.',
    unit: 'state',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassDiskFull'],
    words: [DOWN, [0, 'ok', 'green'], [1, 'full', 'red']],
    queries: [
      {
        expr: stateOrDown(`${selected('disk_is_full')} == 1 or ${selected('wal_is_full')}`),
        legend: WHO,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Free disk space',
    keepsZeros: true,
    description: 'Free share of the disk with the data directory. Replicas may share a disk.',
    unit: 'ratio',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassDiskFilling', 'ShardglassDiskFull'],
    queries: [
      { expr: `${selected('disk_free_bytes')} / ${selected('disk_size_bytes')}`, legend: WHO },
    ],
  },
  {
    kind: 'lines',
    title: 'WAL size',
    description:
      'All WAL files, including preallocated ones. The WAL is truncated after the store is flushed.',
    unit: 'bytes',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassStoreBehind'],
    queries: [{ expr: selected('wal_bytes'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'WAL segments',
    description: 'Segments that hold records which are still needed.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    queries: [{ expr: selected('wal_segments'), legend: WHO }],
  },
]

const slots: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Store flush backlog',
    description:
      'Applied slots that would be replayed from the WAL after a crash. Drops with each store flush.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassStoreBehind'],
    queries: [
      {
        expr: `${selected('paxos_applied_slot')} - ${selected('paxos_durable_slot')}`,
        legend: WHO,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Flushed slots still in the WAL',
    description: 'Slots that can be truncated once the other replicas have them.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassStoreBehind'],
    queries: [
      {
        expr: `${selected('paxos_durable_slot')} - ${selected('paxos_trimmed_slot')}`,
        legend: WHO,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Log in memory: bytes',
    description: 'Values cached for replicas that need to catch up.',
    unit: 'bytes',
    width: 8,
    page: '/nodes',
    queries: [{ expr: maxBy(BY_WHO, selected('paxos_log_bytes')), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Log in memory: slots',
    description:
      'Slots held, and how far back they reach. A replica that is further behind gets a snapshot.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    queries: [
      { expr: selected('paxos_log_entries'), legend: `${WHO} held` },
      {
        expr: `${selected('paxos_decided_slot')} - ${selected('paxos_first_slot')}`,
        legend: `${WHO} back`,
      },
    ],
  },
]

const store: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Store flush duration',
    description: 'p99 duration of a background flush, which is one disk transaction.',
    unit: 'seconds',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassStoreBehind'],
    queries: [
      { expr: quantileOf(0.99, 'store_round_duration_seconds', { by: BY_WHO }), legend: WHO },
    ],
  },
  {
    kind: 'lines',
    title: 'Store flush wait',
    description: 'p99 time from requesting a flush up to a slot until that slot is durable.',
    unit: 'seconds',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassStoreBehind'],
    queries: [
      { expr: quantileOf(0.99, 'store_flush_duration_seconds', { by: BY_WHO }), legend: WHO },
    ],
  },
  {
    kind: 'lines',
    title: 'Bytes written by the store',
    description: 'Bytes of changes flushed per second.',
    unit: 'bytesPerSecond',
    width: 8,
    page: '/nodes',
    queries: [{ expr: sumBy(BY_WHO, rateOf('store_round_bytes_total')), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Unflushed changes',
    description: 'Bytes of changes that the store has not written to disk yet.',
    unit: 'bytes',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassStoreBehind'],
    queries: [{ expr: selected('store_layer_bytes'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Changes awaiting compaction',
    description:
      'Scattered changes are written separately and compacted into the tree once about four share a page. 0 for small stores.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    queries: [{ expr: selected('store_unmerged_changes'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Store size',
    description: 'Store size per replica, including unflushed changes.',
    unit: 'bytes',
    width: 8,
    page: '/nodes',
    queries: [{ expr: selected('store_bytes'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Flushes failed on a full disk',
    description: 'Per 10 minutes: flushes retried because the disk was full. Should be 0.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassDiskFull'],
    badFrom: 1,
    queries: [
      {
        expr: `max by (role, group, replica) (increase(${selected('store_full_rounds_total')}[10m]))`,
        legend: WHO,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Reclaimable space',
    description:
      'Free pages in the store. New data reuses them, and shardctl defrag returns them to the file system.',
    unit: 'bytes',
    width: 12,
    page: '/nodes',
    queries: [{ expr: selected('store_reclaimable_bytes'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Possibly lost writes',
    description:
      'Quarantined directories that may hold acknowledged writes which the group has lost. Should be 0.',
    unit: 'count',
    width: 12,
    page: '/nodes',
    alerts: ['ShardglassWritesMayBeLost'],
    queries: [{ expr: selected('disk_lost_writes_directories'), legend: WHO }],
  },
]

const backups: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Age of the last backup',
    description:
      'Time since each job last reported a finished backup, and its deadline. No line: none was ever made.',
    unit: 'seconds',
    width: 12,
    page: '/overview',
    alerts: ['ShardglassBackupOverdue'],
    queries: [
      {
        expr: `min(${inCluster('backup_age_seconds')} >= 0)`,
        legend: 'any job',
        emptyWhile: 'no backup was made',
      },
      {
        expr: `min by (backup_job) (${inCluster('backup_job_age_seconds')})`,
        legend: '{{backup_job}}',
        emptyWhile: 'no backup was made',
      },
      {
        expr: `max by (backup_job) (${inCluster('backup_job_alert_after_seconds')} > 0)`,
        legend: '{{backup_job}} overdue after',
        emptyWhile: 'no backup was made',
      },
      { expr: `max(${inCluster('backup_alert_after_seconds')})`, legend: 'first deadline' },
    ],
  },
  {
    kind: 'lines',
    title: 'Restore in progress',
    description:
      '1 while a backup is restored into the whole cluster. Clients are refused meanwhile.',
    unit: 'count',
    width: 12,
    page: '/overview',
    alerts: ['ShardglassRestoreUnfinished'],
    queries: [{ expr: `max(${inCluster('restore_in_progress')})`, legend: 'restoring' }],
  },
]

export const STORAGE: Board = {
  name: 'storage',
  title: 'Shardglass: storage',
  description: 'The write-ahead log that makes promises durable, and the store behind it.',
  rows: [
    { title: 'Write-ahead log', panels: log },
    { title: 'Slots', panels: slots },
    { title: 'Store', panels: store },
    { title: 'Backups', panels: backups },
  ],
}

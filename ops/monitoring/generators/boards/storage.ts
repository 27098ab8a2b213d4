// The board on storage: the write-ahead log and the store.

import type { Board, Panel } from '../board.ts'
import { bucketsOf, DOWN, inCluster, quantileOf, selected, stateOrDown } from '../query.ts'

const WHO = '{{name}}'
const BY_WHO = 'role, group, replica'

const log: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'WAL fsync latency',
    question: 'Which disk delays writes?',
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
    question: 'Does something else use the disk?',
    description:
      'Distribution of fsync latency. A second band means that something shares the disk.',
    unit: 'seconds',
    width: 12,
    page: '/nodes',
    alerts: ['ShardglassFsyncSlow'],
    queries: [{ expr: bucketsOf('wal_sync_duration_seconds'), legend: '{{le}}' }],
  },
  {
    kind: 'states',
    title: 'Disk full',
    question: 'Which disk is full?',
    description:
      'At most the reserve is left, or the WAL cannot grow. A group refuses new data unless a majority has space. A tight disk holds off incoming shards.',
    unit: 'state',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassDiskFull'],
    words: [DOWN, [0, 'ok', 'green'], [1, 'full', 'red'], [2, 'tight', 'yellow']],
    queries: [
      {
        expr: stateOrDown(
          `${selected('disk_is_full')} == 1 or ${selected('wal_is_full')} == 1 or 2 * ${selected('disk_is_tight')} or ${selected('wal_is_full')}`,
        ),
        legend: WHO,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Free disk space',
    question: 'Which disk fills up next?',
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
    question: 'Does the log take up the space?',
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
    title: 'Retained log size',
    question: 'How much can a replica miss without copying a store?',
    description:
      'Decided slots kept on disk for lagging peers: up to half the store, and less as the disk fills.',
    unit: 'bytes',
    width: 8,
    page: '/nodes',
    queries: [{ expr: selected('retained_log_bytes'), legend: WHO }],
  },
]

const store: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Store flush backlog',
    question: 'Does the store keep up with the log?',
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
    title: 'Store flush duration',
    question: 'Are flushes slow?',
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
    title: 'Store size',
    question: 'How fast does the data grow?',
    description: 'Store size per replica, including unflushed changes.',
    unit: 'bytes',
    width: 8,
    page: '/nodes',
    queries: [{ expr: selected('store_bytes'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Flushes failed on a full disk',
    question: 'Does a full disk block the store?',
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
    question: 'How much would a defragmentation free?',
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
    question: 'May a quarantined directory hold lost writes?',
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
    question: 'Which backup job is overdue?',
    description:
      'Time since each job last reported a finished backup, and its deadline. No line: none was ever made.',
    unit: 'seconds',
    width: 12,
    page: '/overview',
    alerts: ['ShardglassBackupOverdue', 'ShardglassBackupHousekeepingFailing'],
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
      {
        expr: `min by (backup_job) (${inCluster('backup_job_housekeeping_failing')}) == 1`,
        legend: '{{backup_job}} housekeeping fails',
        emptyWhile: "no job's housekeeping fails",
      },
      { expr: `max(${inCluster('backup_alert_after_seconds')})`, legend: 'first deadline' },
    ],
  },
  {
    kind: 'lines',
    title: 'Restore in progress',
    question: 'Is a restore keeping clients out?',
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
    { title: 'Store', panels: store },
    { title: 'Backups', panels: backups },
  ],
}

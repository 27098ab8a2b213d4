// The Grafana row for faults that the processes report themselves, such as freezes, slow disks and
// corrupt stores.

import type { Panel, Row } from '../board.ts'
import { selected } from '../query.ts'

const WHO = '{{name}}'
const PEER = '{{peer_name}}'
const LINES = { kind: 'lines', width: 8, page: '/nodes' } as const

const panels: readonly Panel[] = [
  {
    ...LINES,
    title: 'Time frozen',
    question: 'Was a process suspended or blocked?',
    description:
      'Share of the last 15 s in which a process was suspended or blocked, not counting waits for a CPU.',
    unit: 'ratio',
    alerts: ['ShardglassProcessFrozen'],
    badFrom: 0.4,
    queries: [{ expr: selected('event_loop_frozen_ratio'), legend: WHO }],
  },
  {
    ...LINES,
    title: 'Median of recent fsyncs',
    question: 'Which disk is slow now?',
    description: 'Of the last 31 log writes within 20 s. It is 0 while there are too few writes.',
    unit: 'seconds',
    alerts: ['ShardglassDiskSlow'],
    badFrom: 0.1,
    queries: [{ expr: selected('wal_sync_median_seconds'), legend: WHO }],
  },
  {
    ...LINES,
    title: 'Corrupt replicas',
    emptyText: 'Empty until the replicas have been compared',
    question: 'Which replica has corrupt data?',
    description:
      '1 for a replica that differed in its last consistency check, or keeps a quarantined store.',
    unit: 'count',
    alerts: ['ShardglassReplicaCorrupt'],
    queries: [
      {
        expr: `max by (role, group, peer) (${selected('state_is_diverged')})`,
        legend: `${PEER} diverged`,
      },
      {
        expr: `count by (role, group, replica) (${selected('store_quarantine_age_seconds')} >= 0)`,
        legend: `${WHO} quarantined`,
        emptyWhile: 'no store is quarantined',
      },
    ],
  },
]

export const FAULTS: Row = { title: 'Faults', panels }

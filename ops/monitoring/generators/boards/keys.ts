// Panels of hot and contended keys, transaction locks, watches and expiry.

import { CONTENDED_KEY, HOT_KEY } from '../../../../server/telemetry/keys/key-report.ts'
import type { Row } from '../board.ts'
import { maxBy, quantileOf, rateOf, selected, sumBy } from '../query.ts'

const GROUP = 'group {{group}}'

export const HOT_KEYS: Row = {
  title: 'Hot and contended keys',
  panels: [
    {
      kind: 'lines',
      title: 'Load on the hottest key',
      question: 'Does one key cause the load?',
      warnFrom: HOT_KEY.operationsPerSecond,
      alerts: ['ShardglassHotKey'],
      description: "Operations per second on each group's busiest key. shardctl top names it.",
      unit: 'operationsPerSecond',
      width: 8,
      page: '/shards',
      queries: [{ expr: maxBy('group', selected('hot_key_operations_per_second')), legend: GROUP }],
    },
    {
      kind: 'lines',
      title: 'Conflicts',
      question: 'Do writers compete for one key?',
      alerts: ['ShardglassContendedKey'],
      description:
        'Version checks lost to another writer. Where the two lines of a group meet, one key causes them all.',
      unit: 'perSecond',
      width: 8,
      page: '/shards',
      queries: [
        { expr: sumBy('group', rateOf('key_conflicts_total')), legend: `${GROUP} all keys` },
        {
          expr: maxBy('group', selected('contended_key_conflicts_per_second')),
          legend: `${GROUP} worst key`,
        },
      ],
    },
    {
      kind: 'lines',
      title: 'Waiters for the most contended key',
      question: 'Do requests queue for one key?',
      warnFrom: CONTENDED_KEY.waiters,
      description:
        "Mean number of requests waiting for a transaction's lock on one key. Above 1 there is a queue.",
      unit: 'count',
      width: 8,
      page: '/shards',
      queries: [{ expr: maxBy('group', selected('contended_key_waiters')), legend: GROUP }],
    },
  ],
}

export const TRANSACTIONS: Row = {
  title: 'Transactions and their locks',
  panels: [
    {
      kind: 'lines',
      title: 'Lock wait time, p99',
      question: 'How long do transactions block other requests?',
      description: 'A read or write waits up to 200 ms per attempt, a transaction several seconds.',
      unit: 'seconds',
      width: 8,
      page: '/shards',
      queries: [
        {
          expr: quantileOf(0.99, 'lock_wait_seconds', { by: 'waiter' }),
          legend: '{{waiter}}',
          emptyWhile: 'no request waits for a lock',
        },
      ],
    },
    {
      kind: 'lines',
      title: 'Snapshot read pauses',
      question: 'Do snapshot reads delay writers?',
      description:
        'A snapshot read pauses the writers of its keys only if they keep changing them.',
      unit: 'perSecond',
      width: 8,
      page: '/shards',
      queries: [
        { expr: `sum(${rateOf('snapshot_read_pause_seconds_count')})`, legend: 'pauses' },
        { expr: `sum(${rateOf('snapshot_read_delayed_writes_total')})`, legend: 'delayed writes' },
      ],
    },
    {
      kind: 'lines',
      title: 'Transaction aborts',
      question: 'Why do transactions abort?',
      description:
        'Clients retry failed checks. A timeout means that locks were not granted in time; abandoned, that the coordinator stalled or changed.',
      unit: 'perSecond',
      width: 8,
      page: '/shards',
      queries: [
        { expr: sumBy('reason', rateOf('transaction_aborts_total')), legend: '{{reason}}' },
      ],
    },
  ],
}

export const WATCHES: Row = {
  title: 'Watches and expiry',
  panels: [
    {
      kind: 'lines',
      title: 'Watch lag',
      question: 'Do watchers keep up?',
      description:
        'Age of the oldest change buffered for a watch. More than a second means a slow client.',
      unit: 'seconds',
      width: 8,
      page: '/shards',
      queries: [{ expr: maxBy('group', selected('watch_lag_seconds')), legend: GROUP }],
    },
    {
      kind: 'lines',
      title: 'Watch resets',
      question: 'Have watchers missed changes?',
      description:
        'Watches that list their keys again. Any reason but start means that a client missed changes.',
      unit: 'perSecond',
      width: 8,
      page: '/shards',
      queries: [{ expr: sumBy('reason', rateOf('watch_resets_total')), legend: '{{reason}}' }],
    },
    {
      kind: 'lines',
      title: 'Expiry backlog',
      question: 'Are expired keys deleted on time?',
      description:
        'How long ago the oldest undeleted key expired. It is normally under a second; such keys can still be read.',
      unit: 'seconds',
      width: 8,
      page: '/shards',
      queries: [{ expr: maxBy('group', selected('expiry_backlog_seconds')), legend: GROUP }],
    },
  ],
}

// Panels of hot and contended keys, transaction locks, watches and expiry.

import { CONTENDED_KEY, HOT_KEY } from '../../../server/telemetry/keys/key-report.ts'
import type { Row } from '../board.ts'
import { maxBy, quantileOf, rateOf, type SeriesName, selected, sumBy } from '../query.ts'

const GROUP = 'group {{group}}'

const shardOf = (metric: SeriesName): string => maxBy('group', `${selected(metric)} >= 0`)

export const HOT_KEYS: Row = {
  title: 'Hot and contended keys',
  panels: [
    {
      kind: 'lines',
      title: 'Load on the hottest key',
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
      title: 'Share of the hottest key',
      warnFrom: HOT_KEY.share,
      description:
        "That key's share of its node's operations. A high share matters only under load.",
      unit: 'ratio',
      width: 8,
      page: '/shards',
      queries: [{ expr: maxBy('group', selected('hot_key_load_ratio')), legend: GROUP }],
    },
    {
      kind: 'lines',
      title: 'Shards of the hottest and most contended keys',
      description:
        'The shard number to give to shardctl top --shard. No line while there is no such key.',
      unit: 'state',
      width: 8,
      page: '/shards',
      keepsZeros: true,
      queries: [
        {
          expr: shardOf('hot_key_shard'),
          legend: `${GROUP} hottest`,
          emptyWhile: 'no key is in use',
        },
        {
          expr: shardOf('contended_key_shard'),
          legend: `${GROUP} contended`,
          emptyWhile: 'no key is contended',
        },
      ],
    },
    {
      kind: 'lines',
      title: 'Conflicts',
      alerts: ['ShardglassContendedKey'],
      description:
        'Version checks lost to another writer. Where the two lines of a group meet, one key causes them all.',
      unit: 'perSecond',
      width: 12,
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
      warnFrom: CONTENDED_KEY.waiters,
      description:
        "Mean number of requests waiting for a transaction's lock on one key. Above 1 there is a queue.",
      unit: 'count',
      width: 12,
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
      title: 'Transactions',
      description:
        'Transactions per second, by outcome: committed (done), failed a check, or timed out on locked keys (late).',
      unit: 'perSecond',
      width: 12,
      page: '/shards',
      queries: [
        {
          expr: maxBy('group, outcome', rateOf('atomic_changes_total')),
          legend: `${GROUP} {{outcome}}`,
        },
      ],
    },
    {
      kind: 'lines',
      title: 'Lock waits',
      description: "Requests that waited for a transaction's lock, and those whose wait timed out.",
      unit: 'perSecond',
      width: 12,
      page: '/shards',
      queries: [
        { expr: sumBy('waiter', rateOf('lock_wait_seconds_count')), legend: '{{waiter}}' },
        {
          expr: sumBy('waiter', rateOf('lock_wait_timeouts_total')),
          legend: '{{waiter}} timed out',
        },
      ],
    },
    {
      kind: 'lines',
      title: 'Lock wait time, p99',
      description: 'A read or write waits up to 200 ms per attempt, a transaction several seconds.',
      unit: 'seconds',
      width: 12,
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
      description:
        'A snapshot read pauses the writers of its keys only if they keep changing them.',
      unit: 'perSecond',
      width: 12,
      page: '/shards',
      queries: [
        { expr: `sum(${rateOf('snapshot_read_pause_seconds_count')})`, legend: 'pauses' },
        { expr: `sum(${rateOf('snapshot_read_delayed_writes_total')})`, legend: 'delayed writes' },
      ],
    },
    {
      kind: 'lines',
      title: 'Snapshot read pause time, p99',
      description: 'A pause ends with its read, or after 100 to 700 ms if the read stalls.',
      unit: 'seconds',
      width: 12,
      page: '/shards',
      queries: [
        {
          expr: quantileOf(0.99, 'snapshot_read_pause_seconds'),
          legend: 'p99',
          emptyWhile: 'no snapshot read meets a writer',
        },
      ],
    },
    {
      kind: 'lines',
      title: 'Transaction aborts',
      description:
        'Clients retry failed checks. A timeout means that locks were not granted in time; abandoned, that the coordinator stalled or changed.',
      unit: 'perSecond',
      width: 12,
      page: '/shards',
      queries: [
        { expr: sumBy('reason', rateOf('transaction_aborts_total')), legend: '{{reason}}' },
      ],
    },
  ],
}

export const WATCHES: Row = {
  title: 'Watches',
  panels: [
    {
      kind: 'stacked',
      title: 'Watches by state',
      description:
        'A watch catches up after it starts or resumes. It is stalled while a group that it needs does not respond.',
      unit: 'count',
      width: 12,
      page: '/shards',
      queries: [{ expr: sumBy('state', selected('watches')), legend: '{{state}}' }],
    },
    {
      kind: 'lines',
      title: 'Watch lag',
      description:
        'Age of the oldest change buffered for a watch. More than a second means a slow client.',
      unit: 'seconds',
      width: 12,
      page: '/shards',
      queries: [{ expr: maxBy('group', selected('watch_lag_seconds')), legend: GROUP }],
    },
    {
      kind: 'lines',
      title: 'Largest watch buffer',
      description:
        'Changes that the slowest client has not read yet. Above 8 MiB its watch is reset.',
      unit: 'bytes',
      width: 12,
      page: '/shards',
      queries: [{ expr: maxBy('group', selected('watch_buffered_bytes')), legend: GROUP }],
    },
    {
      kind: 'lines',
      title: 'Watch resets',
      description:
        'Watches that list their keys again. Any reason but start means that a client missed changes.',
      unit: 'perSecond',
      width: 12,
      page: '/shards',
      queries: [{ expr: sumBy('reason', rateOf('watch_resets_total')), legend: '{{reason}}' }],
    },
  ],
}

export const EXPIRY: Row = {
  title: 'Expiry',
  panels: [
    {
      kind: 'lines',
      title: 'Keys expired',
      description: 'Keys deleted per second because their TTL expired.',
      unit: 'perSecond',
      width: 8,
      page: '/shards',
      queries: [{ expr: maxBy('group', rateOf('keys_expired_total')), legend: GROUP }],
    },
    {
      kind: 'lines',
      title: 'Expiry backlog',
      description:
        'How long ago the oldest undeleted key expired. It is normally under a second; such keys can still be read.',
      unit: 'seconds',
      width: 8,
      page: '/shards',
      queries: [{ expr: maxBy('group', selected('expiry_backlog_seconds')), legend: GROUP }],
    },
    {
      kind: 'lines',
      title: 'Shards with expired keys to delete',
      description:
        'A single shard that stays here suggests a locked key; many, that keys expire faster than they are deleted.',
      unit: 'count',
      width: 8,
      page: '/shards',
      queries: [{ expr: maxBy('group', selected('expiry_backlog_shards')), legend: GROUP }],
    },
  ],
}

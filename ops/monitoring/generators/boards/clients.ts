// The Grafana row on single clients, by the names of their tokens.

import type { Row } from '../board.ts'
import { inCluster, selected, sumBy, topOf } from '../query.ts'

const SHARED = { kind: 'lines', width: 6, page: '/clients' } as const

export const TOKENS: Row = {
  title: 'Clients by token',
  panels: [
    {
      ...SHARED,
      title: 'Busiest clients',
      emptyText: 'Empty without requests',
      question: 'Which client causes the load?',
      description: 'Accepted requests per second. Each operation of a batch counts.',
      unit: 'operationsPerSecond',
      queries: [
        {
          expr: topOf('token', sumBy('token', selected('client_requests_per_second'))),
          legend: '{{token}}',
        },
      ],
    },
    {
      ...SHARED,
      title: 'Refused clients',
      question: 'Which client is locked out?',
      description: 'Requests per second that are refused because of their token.',
      unit: 'operationsPerSecond',
      alerts: ['ShardglassClientRefused', 'ShardglassUnknownTokens'],
      queries: [
        {
          expr: sumBy('token, reason', selected('client_refusals_per_second')),
          legend: '{{token}}: {{reason}}',
          emptyWhile: 'no request is refused',
        },
      ],
    },
    {
      ...SHARED,
      title: 'Failing clients',
      question: 'Which client fails, and why?',
      description: 'Failed requests in the last 20 s.',
      unit: 'count',
      alerts: ['ShardglassClientRejected', 'ShardglassClientFailing'],
      queries: [
        {
          expr: sumBy('token, cause', selected('client_recent_failures')),
          legend: '{{token}}: {{cause}}',
          emptyWhile: 'no request fails',
        },
      ],
    },
    {
      ...SHARED,
      title: 'Bytes by client',
      emptyText: 'Empty without requests',
      question: 'Which client moves the data?',
      description: 'Bodies of requests and responses, with the events of watches.',
      unit: 'bytesPerSecond',
      queries: [
        {
          expr: topOf('token', sumBy('token', selected('client_throughput_bytes'))),
          legend: '{{token}}',
        },
      ],
    },
    {
      ...SHARED,
      title: 'Watch lag by client',
      question: 'Which watcher falls behind?',
      description: 'The age of the oldest change that a watch has not read.',
      unit: 'seconds',
      alerts: ['ShardglassWatchBehind'],
      queries: [
        {
          expr: `max by (token) (${selected('client_watch_lag_seconds')})`,
          legend: '{{token}}',
          emptyWhile: 'every watch keeps up',
        },
      ],
    },
    {
      ...SHARED,
      title: 'Cut-offs and lost locks',
      question: 'Which client was too slow?',
      description:
        'Watches and responses that were cut off, and locks that were lost, in the last 20 s.',
      unit: 'count',
      alerts: ['ShardglassClientDropped'],
      queries: [
        {
          expr: sumBy('token, cause', selected('client_recent_drops')),
          legend: '{{token}}: {{cause}}',
          emptyWhile: 'every client keeps up',
        },
      ],
    },
    {
      ...SHARED,
      title: 'Tokens that expire soon',
      question: 'Which token must be replaced?',
      description: 'The time left for long-lived tokens that expire within 14 days.',
      unit: 'age',
      alerts: ['ShardglassTokenExpiring'],
      queries: [
        {
          expr: `min by (token) (${inCluster('token_expiry_timestamp_seconds')}) - time()`,
          legend: '{{token}}',
          emptyWhile: 'no token is about to expire',
        },
      ],
    },
    {
      ...SHARED,
      title: 'Waiters for locks',
      question: 'Do clients queue for a lock?',
      description:
        'Clients in the queues of all locks, and in the longest queue that does not move.',
      unit: 'count',
      alerts: ['ShardglassLockStuck'],
      queries: [
        { expr: sumBy('group', selected('client_lock_waiters')), legend: 'group {{group}}' },
        { expr: sumBy('token', selected('stuck_lock_waiters')), legend: 'stuck behind {{token}}' },
      ],
    },
  ],
}

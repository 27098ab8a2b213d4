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

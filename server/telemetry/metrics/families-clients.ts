// Metrics by the name of a token. Each scrape names only the tokens that matter at that moment, so
// series come and go. The rates are therefore gauges, which are right from their first sample.

import { REFUSAL_REASONS } from '../../http/clients/client-report.ts'
import { ENDINGS, endingsOf } from '../../http/clients/endings.ts'
import { counter, GROUPS, gauge, NODES } from './metric-family.ts'

/** The most tokens that one family names. */
export const TOKEN_SERIES_MAX = 8
/** The most causes of failure that one token has series for. */
export const CAUSE_SERIES_MAX = 3
/** The most tokens whose requests a node reports, for comparison with their failures at others. */
export const COMPARED_TOKENS_MAX = 32
export const EXPIRY_WARNING_DAYS = 14
/** A token that was created for at most this long is meant to expire, and gets no warning. */
export const SHORT_LIVED_DAYS = 7

const token = { bound: 'name of a token, or (other)', max: TOKEN_SERIES_MAX + 1 }
const cause = { bound: 'error code or other ending', max: Object.keys(ENDINGS).length }

export const CLIENT_FAMILIES = {
  client_requests_per_second: gauge(
    NODES,
    'Accepted requests of the 8 busiest tokens over 10 s; each operation of a batch counts',
    { token },
  ),
  client_errors_per_second: gauge(
    NODES,
    'Requests that the cluster failed over 10 s, for the 8 tokens with the most',
    { token },
  ),
  client_refusals_per_second: gauge(
    NODES,
    'Requests refused for their token over 10 s, for the 8 tokens with the most',
    { token, reason: REFUSAL_REASONS },
  ),
  client_failures_total: counter(
    NODES,
    'Failures of requests, locks and watches with a known token',
    { cause },
  ),
  client_failures_per_second: gauge(
    NODES,
    'Failures of every class but refused over 10 s, for the 8 tokens with the most',
    { token },
  ),
  client_recent_failures: gauge(
    NODES,
    'Failed requests in the last 20 s: the 3 main causes of the 8 tokens with the highest share',
    { token, cause },
  ),
  client_recent_requests: gauge(
    NODES,
    'Requests in the last 20 s, of the tokens that fail and then the busiest',
    { token: { bound: 'name of a token', max: COMPARED_TOKENS_MAX } },
  ),
  client_recent_retries: gauge(
    NODES,
    'Of those requests, the ones that repeat a failed attempt of the same call',
    { token: { bound: 'name of a token', max: COMPARED_TOKENS_MAX } },
  ),
  client_failure_age_seconds: gauge(
    NODES,
    "Time since the first and the last of a token's failures that are less than a minute apart",
    { token, edge: ['first', 'last'] },
  ),
  client_recent_drops: gauge(
    NODES,
    'Watches and responses cut off and locks lost in the last 20 s, for the 8 tokens with the most',
    { token, cause: endingsOf('dropped') },
  ),
  client_watch_lag_seconds: gauge(
    NODES,
    'Age of the oldest change that a watch has not read, for the 8 slowest tokens',
    { token },
  ),
  client_throughput_bytes: gauge(
    NODES,
    'Bytes per second of request and response bodies over 10 s, for the 8 tokens with the most',
    { token },
  ),
  client_bytes_total: counter(
    NODES,
    'Bytes of request and response bodies, for the 8 tokens with the most in the last 10 s',
    { token },
  ),
  client_latency_p99_seconds: gauge(NODES, 'p99 latency of the 8 busiest tokens over 10 s', {
    token,
  }),
  token_ended_timestamp_seconds: gauge(
    NODES,
    'When a token that is being refused expired or was revoked',
    { token },
  ),
  token_expiry_timestamp_seconds: gauge(
    NODES,
    'The next 8 expiries within 14 days, of tokens that were created for more than 7 days',
    { token },
  ),
} as const

export const LOCK_FAMILIES = {
  client_lock_waiters: gauge(GROUPS, 'On the leader: clients in the queues of all locks'),
  stuck_lock_waiters: gauge(GROUPS, "The longest queue of a stuck lock, by its holder's token", {
    token,
  }),
  stuck_lock_age_seconds: gauge(
    GROUPS,
    'How long the stuck lock with the longest queue has been held, at least',
  ),
  stuck_lock_shard: gauge(
    GROUPS,
    'The shard of the stuck lock with the longest queue; -1 for none',
  ),
} as const

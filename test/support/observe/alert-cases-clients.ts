// The cases of the alerts on tokens and locks.

import { type AlertCase, of } from './alert-series.ts'

const refusals = (what: string, reason: string, values: string) => ({
  what,
  series: { [of('client_refusals_per_second', {}, `token="billing", reason="${reason}"`)]: values },
  at: '2m',
})
const ofToken = (what: string, name: string, values: string) => ({
  what,
  series: { [of(name, {}, 'token="billing"')]: values },
  at: '6m',
})

/** Of 200 requests, `count` fail over `seconds`. */
const failures = (what: string, cause: string, count: number, seconds = 30, retries = 0) => ({
  what,
  series: {
    [of('client_recent_failures', {}, `token="billing", cause="${cause}"`)]: `${count}x99`,
    [of('client_recent_requests', {}, 'token="billing"')]: '200x99',
    ...(retries > 0 && { [of('client_recent_retries', {}, 'token="billing"')]: `${retries}x99` }),
    [of('client_failure_age_seconds', {}, 'token="billing", edge="first"')]: `${seconds}x99`,
    [of('client_failure_age_seconds', {}, 'token="billing", edge="last"')]: '0x99',
  },
  at: '2m',
})

export const TOKEN_CASES: readonly AlertCase[] = [
  {
    alert: 'ShardglassClientRejected',
    fires: failures('every write of a reader', 'too-large', 20),
    spares: failures('a stray value', 'too-large', 3),
    sparesToo: failures('a burst', 'too-large', 200, 1),
  },
  {
    alert: 'ShardglassClientFailing',
    fires: failures('a short timeout', 'abandoned', 150),
    spares: failures('an election', 'no-leader', 40),
    sparesToo: [
      failures('rejections', 'too-large', 200),
      failures('retries that succeed', 'no-leader', 190, 30, 190),
    ],
  },
  {
    alert: 'ShardglassClientDropped',
    fires: {
      what: 'a cut-off',
      series: { [of('client_recent_drops', {}, 'token="billing", cause="unread"')]: '1x99' },
      at: '2m',
    },
    spares: failures('an old cursor', 'watch-expired', 1),
  },
  {
    alert: 'ShardglassWatchBehind',
    fires: ofToken('a slow reader', 'client_watch_lag_seconds', '43x99'),
    spares: ofToken('throttled events', 'client_watch_lag_seconds', '1x99'),
  },
  {
    alert: 'ShardglassClientRefused',
    fires: refusals('an application with an expired token', 'expired', '80x99'),
    spares: refusals('a mistake now and then', 'forbidden', '0.12x99'),
    sparesToo: refusals('unknown secrets', 'unknown', '80x99'),
  },
  {
    alert: 'ShardglassUnknownTokens',
    fires: refusals('a flood', 'unknown', '80x99'),
    spares: refusals('typos', 'unknown', '0.5x99'),
  },
  {
    alert: 'ShardglassTokenExpiring',
    fires: ofToken('ten days left', 'token_expiry_timestamp_seconds', '864000x99'),
    spares: ofToken(
      'expired, but not by the clock of one node',
      'token_expiry_timestamp_seconds',
      '60x99',
    ),
  },
  {
    alert: 'ShardglassLockStuck',
    fires: ofToken('five waiters', 'stuck_lock_waiters', '5x99'),
    spares: ofToken('released after a minute', 'stuck_lock_waiters', '5x12 0x87'),
  },
]

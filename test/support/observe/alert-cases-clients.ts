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

export const TOKEN_CASES: readonly AlertCase[] = [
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

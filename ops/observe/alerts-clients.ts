// Alerts on single clients: their tokens and their locks. They name tokens, but never keys.

import { CLIENT_WINDOW_SECONDS } from '../../server/http/clients/client-report.ts'
import { clientRefused, lockStuck } from '../health/client-findings.ts'
import type { Alert } from './alert.ts'
import { GROUP_LABELS } from './recording-rules.ts'

/** A single burst stays in the gauges for their window, so a finding must outlast that. */
const REFUSED = {
  forSeconds: 60,
  findingSeconds: CLIENT_WINDOW_SECONDS,
  kind: 'workload',
  severity: 'warning',
  panel: ['overview', 'Refused clients'],
} as const

export const TOKEN_ALERTS: readonly Alert[] = [
  {
    ...REFUSED,
    name: 'ShardglassClientRefused',
    // Three refusals within the window.
    expr: 'sum by (cluster, token, reason) (shardglass_client_refusals_per_second{reason!="unknown"}) > 0.28',
    impact: 'failing',
    isMerged: true,
    summary: 'Requests of the client {{ $labels.token }} are refused: {{ $labels.reason }}',
    description:
      '{{ $value | humanize }} requests per second get 401 or 403. Other clients are not affected.',
    action:
      'Give it a new token with shardctl token create, or stop it; shardctl clients {{ $labels.token }} shows its address.',
    page: '/clients?token={{ $labels.token }}',
    explain: clientRefused,
  },
  {
    ...REFUSED,
    name: 'ShardglassUnknownTokens',
    expr: 'sum by (cluster) (shardglass_client_refusals_per_second{reason="unknown"}) >= 2',
    impact: 'failing',
    summary:
      '{{ $value | humanize }} requests/s to {{ $labels.cluster }} are refused, because their token is unknown or missing',
    description:
      'An application has a wrong secret or calls the wrong cluster, or somebody guesses.',
    action: "Find the sender's address with shardctl clients, and correct its token or block it.",
    page: '/clients?sort=refused',
  },
  {
    name: 'ShardglassTokenExpiring',
    expr: 'min by (cluster, token) (shardglass_token_expiry_timestamp_seconds) - time() > 0',
    forSeconds: 300,
    findingSeconds: 0,
    kind: 'maintenance',
    severity: 'warning',
    isMerged: true,
    isLowerWorse: true,
    summary: 'The token {{ $labels.token }} expires in {{ $value | humanizeDuration }}',
    description: 'From then on, all requests with this token are refused.',
    action:
      'Give its clients a new one from shardctl token create, then run shardctl token revoke {{ $labels.token }}.',
    page: '/clients?token={{ $labels.token }}',
    panel: ['overview', 'Tokens that expire soon'],
  },
  {
    name: 'ShardglassLockStuck',
    // The leader has already waited for the lock to move: lock-report.ts.
    expr: `max by (${GROUP_LABELS}, token) (shardglass_stuck_lock_waiters) > 0`,
    forSeconds: 300,
    findingSeconds: 0,
    kind: 'workload',
    impact: 'slow',
    severity: 'warning',
    isMerged: true,
    summary:
      'Group {{ $labels.group }} has a lock that {{ $labels.token }} does not release, and {{ $value }} clients wait for it',
    description:
      'The waiters cannot continue until the holder releases the lock or stops renewing it.',
    action:
      "Find it with shardctl clients; if its holder hangs, stop that process or delete the lock's key.",
    page: '/clients#locks',
    explain: lockStuck,
    panel: ['overview', 'Waiters for locks'],
  },
]

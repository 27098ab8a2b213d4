// Alerts on single clients: their tokens, failures, watches and locks. They name tokens, but never keys.

import {
  CLIENT_WINDOW_SECONDS,
  STREAK,
  WATCH_BEHIND_SECONDS,
} from '../../../../server/http/clients/client-report.ts'
import { type EndingClass, endingsOf } from '../../../../server/http/clients/endings.ts'
import type { Alert } from '../alert.ts'
import {
  clientDropped,
  clientFailures,
  clientRefused,
  lockStuck,
} from '../findings/client-findings.ts'
import { GROUP_LABELS } from '../recording-rules.ts'

/** A single burst stays in the gauges for their window, so a finding must outlast that. */
const REFUSED = {
  forSeconds: 60,
  findingSeconds: CLIENT_WINDOW_SECONDS,
  kind: 'workload',
  severity: 'warning',
  panel: ['overview', 'Refused clients'],
} as const

/** The nodes have already waited for these conditions to last. */
const OF_CLIENT = {
  forSeconds: 60,
  findingSeconds: 0,
  kind: 'workload',
  severity: 'warning',
  page: '/clients?token={{ $labels.token }}',
} as const

const BY_TOKEN = 'by (cluster, token)'
const REQUESTS = `sum ${BY_TOKEN} (shardglass_client_recent_requests)`
/** A call counts once, however many attempts it takes. Not every token has retries. */
const CALLS = `(${REQUESTS} - sum ${BY_TOKEN} (shardglass_client_recent_retries) > 0 or ${REQUESTS})`
const SUCCESSES = `(${REQUESTS} - sum ${BY_TOKEN} (shardglass_client_recent_failures))`
const AGE = 'shardglass_client_failure_age_seconds'
const IS_STREAK = `max ${BY_TOKEN} (${AGE}) - min ${BY_TOKEN} (${AGE}) >= ${STREAK.secondsMin}`
/** ShardglassClientRefused covers a token that is refused every other second. */
const UNLESS_REFUSED = `unless ${failures('refused')} >= 10`
const REJECTED_SHARE = `${failures('rejected', 'refused')} / ${CALLS}`

function failures(...classes: readonly EndingClass[]): string {
  return `sum ${BY_TOKEN} (shardglass_client_recent_failures{cause=~"${endingsOf(...classes).join('|')}"})`
}

export const TOKEN_ALERTS: readonly Alert[] = [
  {
    ...REFUSED,
    name: 'ShardglassClientRefused',
    // Three refusals within the window.
    expr: 'sum by (cluster, token, reason) (shardglass_client_refusals_per_second{reason!="unknown"}) > 0.28',
    impact: 'failing',
    summary: 'Requests of the client {{ $labels.token }} are refused: {{ $labels.reason }}',
    description:
      '{{ $value | humanize }} requests per second get 401 or 403. Other clients are not affected.',
    action:
      'Give it a new token with shardctl token create, or stop it; shardctl clients {{ $labels.token }} shows its address.',
    page: '/clients?token={{ $labels.token }}',
    explain: clientRefused,
  },
  {
    ...OF_CLIENT,
    name: 'ShardglassClientRejected',
    // The lower share catches an application that mostly reads, and whose every write is rejected.
    expr: `(${REJECTED_SHARE} > 0.5 or ${REJECTED_SHARE} > 0.05 and ${failures('rejected')} >= 10)\nand ${IS_STREAK}\n${UNLESS_REFUSED}`,
    impact: 'failing',
    summary:
      '{{ $value | humanizePercentage }} of the requests of the client {{ $labels.token }} are rejected',
    description: 'Retrying them does not help. Other clients are not affected.',
    action: 'Correct the application; shardctl clients {{ $labels.token }} shows the operation.',
    explain: clientFailures('are rejected', ['rejected', 'refused']),
    panel: ['overview', 'Failing clients'],
  },
  {
    ...OF_CLIENT,
    name: 'ShardglassClientFailing',
    expr: `1 - ${SUCCESSES} / ${CALLS} > 0.5\nand ${IS_STREAK}\nunless ${REJECTED_SHARE} > 0.5`,
    impact: 'failing',
    kind: 'symptom',
    summary:
      '{{ $value | humanizePercentage }} of the requests of the client {{ $labels.token }} fail',
    description: 'Its timeout is too short, or the keys that it uses are unavailable.',
    action:
      'Compare its timeout with the latency in shardctl clients, and run shardctl trace slow.',
    explain: clientFailures('fail', ['failed', 'unserved', 'rejected', 'refused']),
    panel: ['overview', 'Failing clients'],
  },
  {
    ...OF_CLIENT,
    name: 'ShardglassClientDropped',
    expr: 'sum by (cluster, token, cause) (shardglass_client_recent_drops) > 0',
    forSeconds: 0,
    impact: 'slow',
    summary:
      'The client {{ $labels.token }} was too slow to keep a watch, a response or a lock: {{ $labels.cause }}',
    description: 'It has to start over. Other clients are not affected.',
    action: 'Make the application read faster, or ask for fewer keys.',
    explain: clientDropped,
    panel: ['overview', 'Cut-offs and lost locks'],
  },
  {
    ...OF_CLIENT,
    name: 'ShardglassWatchBehind',
    expr: `max ${BY_TOKEN} (shardglass_client_watch_lag_seconds) > ${WATCH_BEHIND_SECONDS}`,
    forSeconds: 30,
    impact: 'slow',
    summary: 'A watch of the client {{ $labels.token }} is {{ $value | humanizeDuration }} behind',
    description: 'The application acts on old values, and will be cut off unless it catches up.',
    action: 'Make the application read faster, or watch a narrower prefix.',
    panel: ['overview', 'Watch lag by client'],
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

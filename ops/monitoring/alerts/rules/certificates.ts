// Alerts on TLS certificates that have expired or soon will.

import type { Alert } from '../alert.ts'
import { certificateExpired } from '../findings/explanations.ts'

const WHO = '{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }}'
const SECONDS_LEFT = 'shardglass_tls_expiry_timestamp_seconds - time()'
const SHARED = {
  findingSeconds: 0,
  isMerged: true,
  isLowerWorse: true,
  panel: ['runtime-and-tracing', 'Certificate expiry'],
} as const

export const CERTIFICATE_ALERTS: readonly Alert[] = [
  {
    ...SHARED,
    name: 'ShardglassCertificateExpired',
    expr: `${SECONDS_LEFT} <= 0`,
    forSeconds: 0,
    impact: 'failing',
    kind: 'outage',
    severity: 'critical',
    summary: `${WHO} uses a certificate ({{ $labels.certificate }}) that has expired`,
    description:
      'Open connections still work, but no client or peer can connect, and the process cannot restart.',
    action:
      'Renew the files in --tls-dir, or the CA with shardglass secret --rotate and --files-only. Restart nothing: processes reload it within 5 s.',
    explain: certificateExpired,
    page: '/machines',
  },
  {
    ...SHARED,
    name: 'ShardglassCertificateExpiring',
    expr: `(${SECONDS_LEFT} > 0) < 14 * 86400`,
    forSeconds: 300,
    kind: 'maintenance',
    severity: 'warning',
    summary: `${WHO} uses a certificate ({{ $labels.certificate }}) that expires in {{ $value | humanizeDuration }}`,
    description:
      'Once it has expired, no client or peer can connect, and the process cannot restart.',
    action:
      'Renew the files in --tls-dir, or the CA with shardglass secret --rotate. No restart is needed.',
  },
]

// The cluster's status in the header of every page. dashboard.js keeps it current from /status.json.

import type { Verdict } from '../../ops/monitoring/alerts/findings/verdict.ts'

export type Status = Verdict['status']

export const STATUS_WORDS: Readonly<Record<Status, string>> = {
  good: 'Good',
  warning: 'Warning',
  critical: 'Critical',
  unknown: 'Unknown',
}

export function StatusLink({ status }: { readonly status: Status }) {
  return (
    <a id="status" class="status" href="/" data-status={status} aria-live="polite">
      {STATUS_WORDS[status]}
    </a>
  )
}

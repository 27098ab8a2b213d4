// The one declaration of a condition. It gives the Prometheus rule and, evaluated by ops/health/, the
// finding on the overview and in `shardctl health`. Its entry in ops/RUNBOOK.md has its name as heading.

import type { Evidence } from '../health/evidence.ts'
import type { Explanation } from '../health/explanations.ts'

/** Findings are ranked in this order, so that a specific cause comes before what any busy machine shows. */
export const KINDS = [
  'integrity', // data may be wrong or lost
  'outage', // keys are unavailable, for a known reason
  'fault', // one component has failed
  'degraded', // replication or service is impaired, for a reason that this condition does not tell
  'workload',
  'telemetry',
  'capacity',
  'symptom',
  'maintenance',
] as const

export type Severity = 'critical' | 'warning' | 'info'

export type Alert = {
  readonly name: `Shardglass${string}`
  /** Fires when it has a result for so long. */
  readonly expr: string
  readonly forSeconds: number
  readonly severity: Severity
  /** One line, with what it is about. */
  readonly summary: string
  /** What it means for clients, and what is known. */
  readonly description: string
  /** What to do, in a sentence or two. */
  readonly action: string
  readonly kind: (typeof KINDS)[number]
  /** It is a finding after this long; default `forSeconds`. Showing it costs less than paging for it. */
  readonly findingSeconds?: number
  /** The finding's level until it has been seen for `forSeconds`, if not that of its severity. */
  readonly pendingLevel?: 'note' | 'bad'
  /** A few seconds give too few samples to judge it, even if it holds when observation starts. */
  readonly skipsProbation?: true
  /** Its window keeps it firing after the trouble has ended. A minute later the finding becomes a note. */
  readonly lingers?: true
  /** All its instances are one finding, which quotes the highest value, or else the lowest. */
  readonly isMerged?: true
  readonly isLowerWorse?: true
  /** Template of the dashboard path with the details; default: that of its node or group. */
  readonly page?: string
  readonly mayNeedRecovery?: true
  readonly explain?: (evidence: Evidence) => Explanation
  /** Dashboard and title of the panel that shows it. */
  readonly panel: readonly [board: string, title: string]
}

export type AlertGroup = { readonly name: string; readonly alerts: readonly Alert[] }

/** The heading's anchor in the runbook. */
export function anchorOf(alert: string): string {
  return alert.toLowerCase()
}

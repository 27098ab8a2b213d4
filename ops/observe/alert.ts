// The single declaration of an alert. It yields the Prometheus rule and, evaluated by ops/health/,
// the finding on the overview and in `shardctl health`. Its name is its heading in ops/RUNBOOK.md.

import type { Evidence } from '../health/evidence.ts'
import type { Explanation } from '../health/explanations.ts'

/** Findings are ranked in this order, so that a specific cause precedes signs of general load. */
export const KINDS = [
  'integrity', // data may be wrong or lost
  'outage', // keys are unavailable, for a known reason
  'fault', // one component has failed
  'degraded', // replication or service is impaired, and the condition does not say why
  'workload',
  'telemetry',
  'capacity',
  'symptom',
  'maintenance',
] as const

export type Severity = 'critical' | 'warning' | 'info'

export type Alert = {
  readonly name: `Shardglass${string}`
  /** The alert fires once `expr` has had a result for `forSeconds`. */
  readonly expr: string
  readonly forSeconds: number
  readonly severity: Severity
  /** One line that names the affected component. */
  readonly summary: string
  /** The effect on clients, and what else is known. */
  readonly description: string
  /** What to do, in a sentence or two. */
  readonly action: string
  readonly kind: (typeof KINDS)[number]
  /**
   * The delay before a finding; default `forSeconds`. Often shorter: showing costs less than
   * paging.
   */
  readonly findingSeconds?: number
  /** The finding's level until `forSeconds` have passed; default: the level of its severity. */
  readonly pendingLevel?: 'note' | 'bad'
  /**
   * Wait the full delay even if the condition holds at startup: a few seconds give too few samples.
   */
  readonly skipsProbation?: true
  /**
   * The rule's window keeps it firing after the problem ends. A minute later the finding becomes a
   * note.
   */
  readonly lingers?: true
  /**
   * Merge all instances into one finding, with the highest value (the lowest if `isLowerWorse`).
   */
  readonly isMerged?: true
  readonly isLowerWorse?: true
  /** Template for the dashboard path with the details; default: the page of the node or group. */
  readonly page?: string
  readonly mayNeedRecovery?: true
  readonly explain?: (evidence: Evidence) => Explanation
  /** The Grafana board and the title of the panel that shows the condition. */
  readonly panel: readonly [board: string, title: string]
}

export type AlertGroup = { readonly name: string; readonly alerts: readonly Alert[] }

/** The heading's anchor in the runbook. */
export function anchorOf(alert: string): string {
  return alert.toLowerCase()
}

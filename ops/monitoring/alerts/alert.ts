// The single declaration of an alert. It yields the Prometheus rule and, evaluated by ops/monitoring/health/,
// the finding on the overview and in `shardctl health`. Its name is its heading in ops/RUNBOOK.md.
//
// To add a condition:
//
// 1. Declare it in rules/, and its causes or symptoms in inhibitions.ts. Give it an `impact`
//    if clients feel it, and a `managedAction` if agents change the advice. Exclude label values
//    with `!~` rather than listing them, so that a later operation is covered.
// 2. Add its runbook entry, and a case in test/support/observe/alert-cases-*.ts. Each case runs
//    through both promtool and the evaluator in ops/monitoring/promql/, which rejects PromQL that it
//    does not implement. A new function also needs a row in test/ops/monitoring/health/promql.test.ts.
// 3. Run `npm run grafana`. It adds the filter for dead targets to each selector.

import type { Evidence } from './findings/evidence.ts'
import type { Explanation } from './findings/explanations.ts'
import type { Impact } from './findings/verdict.ts'

/**
 * Findings with the same impact and level are ranked in this order, so that a specific cause
 * precedes signs of general load.
 */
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
  /** Replaces `action` in a cluster with agents, which start and replace processes themselves. */
  readonly managedAction?: string
  /**
   * What clients feel while the condition holds; absent if they feel nothing. Findings are ranked by
   * impact first (health/ranking.ts). `explain` may override it, and a cause inherits the impact of
   * its symptoms.
   */
  readonly impact?: Impact
  readonly kind: (typeof KINDS)[number]
  /**
   * How long `expr` must hold before it is shown as a finding; default `forSeconds`. It is often
   * shorter, because a finding wakes nobody up.
   */
  readonly findingSeconds?: number
  /** The finding's level until `forSeconds` have passed; default: the level of its severity. */
  readonly pendingLevel?: 'note' | 'unknown' | 'bad'
  /** Never a finding. A p99 of the few samples that an observer has seen would come and go. */
  readonly isAlertOnly?: true
  /**
   * Set if the rule's range window keeps it matching after the problem ends. A minute after the
   * end, the finding is then downgraded to a note.
   */
  readonly lingers?: true
  /**
   * Merge all instances into one finding, with the highest value (the lowest if `isLowerWorse`).
   */
  readonly isMerged?: true
  /** The failure of a host process raises it for each replica, so those of a machine are merged. */
  readonly isMergedByMachine?: true
  /** A lower value of `expr` is worse, as with free disk space. */
  readonly isLowerWorse?: true
  /** Template for the dashboard path with the details; default: the page of the node or group. */
  readonly page?: string
  /** The finding links to the group's recovery page. */
  readonly mayNeedRecovery?: true
  /** Builds the finding's text where the templates above are not enough. */
  readonly explain?: (evidence: Evidence) => Explanation
  /** The Grafana board and the title of the panel that shows the condition. */
  readonly panel: readonly [board: string, title: string]
}

export type AlertGroup = { readonly name: string; readonly alerts: readonly Alert[] }

/** The heading's anchor in the runbook. */
export function anchorOf(alert: string): string {
  return alert.toLowerCase()
}

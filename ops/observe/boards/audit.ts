// The Grafana row that shows the archive's safety audit: its violations and how much it checked.

import type { Panel, Row } from '../board.ts'
import { inCluster } from '../query.ts'

function byCheck(title: string, description: string, expr: string): Panel {
  const queries = [{ expr: `sum by (check) (${expr})`, legend: '{{check}}' }]
  return { kind: 'lines', title, description, unit: 'count', width: 8, page: '/audit', queries }
}

export const AUDIT: Row = {
  title: 'Audit',
  panels: [
    {
      badFrom: 1,
      alerts: ['ShardglassAuditViolation'],
      ...byCheck(
        'Open audit violations',
        'Violations that nobody has acknowledged.',
        inCluster('audit_open_violations'),
      ),
    },
    byCheck(
      'Audit checks per second',
      'Decisions, ownership reports, configurations, state comparisons and handoffs.',
      `rate(${inCluster('audit_checks_total')}[$__rate_interval])`,
    ),
    byCheck(
      'Not seen by the audit',
      'Decisions, shards, configurations, logs and handoffs for which evidence is missing.',
      inCluster('audit_unseen'),
    ),
  ],
}

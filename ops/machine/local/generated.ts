// All files generated from this folder. They are committed, so that Grafana and Prometheus can use
// them directly; a test regenerates and compares them.

import { ALERT_GROUPS } from '../../monitoring/alerts/alert-rules.ts'
import { RECORDING_GROUPS } from '../../monitoring/alerts/recording-rules.ts'
import { alertmanagerConfig } from '../../monitoring/generators/alertmanager-config.ts'
import { BOARDS } from '../../monitoring/generators/boards/all.ts'
import { dashboardOf } from '../../monitoring/generators/dashboard.ts'
import { DASHBOARD_URL } from '../../monitoring/generators/dashboard-url.ts'
import { prometheusConfig } from '../../monitoring/generators/prometheus-config.ts'
import { alertsText, recordingsText } from '../../monitoring/generators/rules-text.ts'
import { localCluster } from './defaults.ts'
import { committedPlan } from './local-prometheus.ts'

/** Returns each file's content by its path. `pages` is the base URL of the admin dashboard. */
export function generatedFiles(pages = DASHBOARD_URL): ReadonlyMap<string, string> {
  const boards = BOARDS.map(board => {
    const json = `${JSON.stringify(dashboardOf(board, pages), null, 2)}\n`
    return [`grafana/dashboards/${board.name}.json`, json] as const
  })
  return new Map([
    ...boards,
    ['ops/alerts.yml', alertsText(ALERT_GROUPS, pages)],
    ['ops/recording.yml', recordingsText(RECORDING_GROUPS)],
    ['ops/alertmanager.yml', alertmanagerConfig()],
    ['ops/prometheus.yml', prometheusConfig(committedPlan(localCluster({})))],
  ])
}

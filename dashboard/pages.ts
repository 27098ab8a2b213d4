// The lists of all pages and all actions.

import type { Action, AnyPage } from './page.ts'
import { acknowledgeAction, auditPage } from './pages/audit.tsx'
import { retireJobAction } from './pages/backup-jobs.tsx'
import { clientsPage } from './pages/clients.tsx'
import { comparePage, configPage, configs } from './pages/configs.tsx'
import { defragPage, startDefragAction, stopDefragAction } from './pages/defragment.tsx'
import { electionPage } from './pages/election.tsx'
import { groupPage, stepDownAction } from './pages/groups.tsx'
import { guideAction } from './pages/guide-actions.tsx'
import { handoffPage } from './pages/handoffs.tsx'
import { incidentPage } from './pages/incident.tsx'
import { instancePage } from './pages/instances.tsx'
import { joiningPage } from './pages/joining.tsx'
import { deletePrefixAction, deletePrefixPage } from './pages/key-delete.tsx'
import { exportAction } from './pages/key-export.tsx'
import { createKeyAction, newKeyPage } from './pages/key-new.tsx'
import { writeAction } from './pages/key-write.tsx'
import { keysPage } from './pages/keys.tsx'
import { keyspacePage, revertAction } from './pages/keyspace.tsx'
import { fleetAction, fleetPlanPage } from './pages/machine-actions.tsx'
import { machinePage, machinesPage } from './pages/machines.tsx'
import { networkPage } from './pages/network.tsx'
import { nodesPage } from './pages/nodes.tsx'
import { overview } from './pages/overview.tsx'
import { applyAction, planPage, reconfigure } from './pages/reconfigure.tsx'
import { recoverAction, recoveryPage, reopenAction } from './pages/recovery.tsx'
import { reportAction } from './pages/report.ts'
import { requestsPage } from './pages/requests.tsx'
import { runbook } from './pages/runbook.tsx'
import { createTokenAction, revokeTokenAction, settings } from './pages/settings.tsx'
import { shardPage, shardsPage } from './pages/shards.tsx'
import { configureTenantAction, credentialsAction, tenantPage } from './pages/tenant.tsx'
import { timeline } from './pages/timeline.tsx'
import { tracePage } from './pages/trace.tsx'
import { traces } from './pages/traces.tsx'
import { undoPage } from './pages/undo.tsx'
import { finishUpgradeAction, upgradePage } from './pages/upgrade.tsx'

export const PAGES: readonly AnyPage[] = [
  overview,
  clientsPage,
  tenantPage,
  timeline,
  incidentPage,
  requestsPage,
  reconfigure,
  planPage,
  configs,
  configPage,
  comparePage,
  undoPage,
  groupPage,
  machinesPage,
  machinePage,
  fleetPlanPage,
  joiningPage,
  nodesPage,
  defragPage,
  networkPage,
  shardsPage,
  shardPage,
  upgradePage,
  recoveryPage,
  instancePage,
  electionPage,
  handoffPage,
  traces,
  tracePage,
  auditPage,
  keysPage,
  newKeyPage,
  deletePrefixPage,
  keyspacePage,
  settings,
  runbook,
]

export const ACTIONS: readonly Action[] = [
  applyAction,
  stepDownAction,
  guideAction,
  fleetAction,
  startDefragAction,
  stopDefragAction,
  retireJobAction,
  reportAction,
  finishUpgradeAction,
  recoverAction,
  reopenAction,
  acknowledgeAction,
  writeAction,
  createKeyAction,
  deletePrefixAction,
  exportAction,
  revertAction,
  configureTenantAction,
  credentialsAction,
  createTokenAction,
  revokeTokenAction,
]

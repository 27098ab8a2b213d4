// The credentials, telemetry and budgets that exist once for all replicas of a process.

import { recentCrashes } from '../process/crash-streak.ts'
import { version } from '../process/version.ts'
import type { NodeNumbers } from '../telemetry/metrics/node-metrics.ts'
import { utilizationMeter, watchProcess } from '../telemetry/metrics/process-metrics.ts'
import type { NodeRun } from './node-run.ts'
import { SharedPart } from './shared-part.ts'

const PROCESS_METRICS = new SharedPart<NodeNumbers['process']>()

export function processMetricsOf(run: NodeRun): NodeNumbers['process'] {
  const shared = PROCESS_METRICS.of(run, host => {
    const { sources, stop } = watchProcess(version)
    host.onAbort(stop)
    return sources
  })
  return {
    ...shared,
    recent_crashes: () => recentCrashes(run.crashes),
    event_loop_utilization_ratio: utilizationMeter(),
  }
}

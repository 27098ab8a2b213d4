// The telemetry and the budgets that exist once for all replicas of a process.

import { followArchive } from '../credentials/services-file.ts'
import { ResponseBudget } from '../http/responses/budget.ts'
import { Traffic } from '../http/traffic.ts'
import type { PeerTokens } from '../network/transport.ts'
import { HostPacer } from '../node/host-pacer.ts'
import { recentCrashes } from '../process/crash-streak.ts'
import { version } from '../process/version.ts'
import { historyConnections } from '../telemetry/history/archive-link.ts'
import type { NodeNumbers } from '../telemetry/metrics/node-metrics.ts'
import { utilizationMeter, watchProcess } from '../telemetry/metrics/process-metrics.ts'
import { ArchiveConnection } from '../telemetry/traces/archive-connection.ts'
import type { TracingOptions } from '../telemetry/traces/tracing.ts'
import type { NodeRun } from './node-run.ts'
import type { ShardkvOptions } from './options.ts'
import { SharedPart } from './shared-part.ts'

type ArchiveAccess = Pick<TracingOptions, 'archive' | 'spanConnection' | 'historyConnections'>

const ARCHIVE = new SharedPart<ArchiveAccess>()
const RESPONSES = new SharedPart<ResponseBudget>()
const TRAFFICS = new SharedPart<Set<Traffic>>()
const PROCESS_METRICS = new SharedPart<NodeNumbers['process']>()
const PACER = new SharedPart<HostPacer>()

export function pacerOf(run: NodeRun): HostPacer {
  return PACER.of(run, () => new HostPacer())
}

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

/** Creates a replica's request counters, under the budgets of its host. */
export function createTraffic(run: NodeRun, gid: number): Traffic {
  const responses = RESPONSES.of(run, () => new ResponseBudget())
  const all = TRAFFICS.of(run, () => new Set())
  const traffic = new Traffic(gid, responses, all)
  run.onAbort(() => all.delete(traffic))
  return traffic
}

export function archiveOf(
  run: NodeRun,
  flags: Pick<ShardkvOptions, 'archive' | 'servicesFile'>,
  peerTokens: PeerTokens,
): ArchiveAccess {
  return ARCHIVE.of(run, host => {
    const archive =
      flags.servicesFile === undefined ? flags.archive : followArchive(flags, host.log)
    if (archive === undefined) return { archive: null }
    const connections = historyConnections()
    host.defer(() => void connections.close())
    const spanConnection = new ArchiveConnection(archive, peerTokens)
    return { archive, spanConnection, historyConnections: connections }
  })
}

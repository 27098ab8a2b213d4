// The route tables of the two kinds of node. A process builds its table once, whatever replicas it
// runs, and each route takes what it needs from the entry of its request.

import { actRoutes, type WithActStore } from '../http/acts/routes.ts'
import type { Entries, KvEntry } from '../http/entries.ts'
import { hostReadsRoute } from '../http/host-reads.ts'
import type { ResponseBudget } from '../http/responses/budget.ts'
import type { Route } from '../http/route.ts'
import type { Entry, RouteTable } from '../http/route-table.ts'
import { kvRoutes } from '../http/routes/kv-routes.ts'
import { type LeaderRoutesOptions, leaderRoutes } from '../http/routes/leader-routes.ts'
import { linksRoute } from '../http/routes/links-route.ts'
import {
  type ShardmasterRoutesOptions,
  shardmasterRoutes,
} from '../http/routes/shardmaster-routes.ts'
import { nodeTable } from '../http/routes/status-routes.ts'
import { limitRoutes } from '../http/tokens/limit-routes.ts'
import { type TokenRoutesOptions, tokenRoutes } from '../http/tokens/token-routes.ts'
import type { Traffic } from '../http/traffic.ts'
import { ClusterFeed } from '../http/watch/cluster-feed.ts'
import type { NetworkReport } from '../network/links/report.ts'
import type { KeyspaceFigures } from '../shardkv/keyspaces/upkeep.ts'
import { clientLocksRoute, clientRoutes } from '../telemetry/clients/client-routes.ts'
import type { LockActivity } from '../telemetry/clients/lock-activity.ts'
import type { ArchiveLink } from '../telemetry/history/archive-link.ts'
import { historyRoute } from '../telemetry/history/history-route.ts'
import { type TopOptions, topRoute } from '../telemetry/keys/top-route.ts'
import type { MetricRegistry } from '../telemetry/metrics/metric-registry.ts'
import { metricsRoute } from '../telemetry/metrics/metrics-route.ts'
import { type TraceRoutesOptions, traceRoutes } from '../telemetry/traces/trace-routes.ts'
import { type Addresses, membersRoute } from './discovery/addresses.ts'
import { type TargetOptions, targetsRoute } from './discovery/targets-route.ts'
import { type Defrag, defragRoute } from './disk/defrag.ts'
import { type RecoveryOptions, recoveryRoute } from './forced-recovery.ts'

/** What every replica offers its routes. */
export type NodeEntry = Entry &
  LeaderRoutesOptions & {
    readonly traffic: Traffic
    readonly registry: MetricRegistry
    readonly traces: TraceRoutesOptions | null
    /** Looks up the history of keys; null without an archive. */
    readonly archive: ArchiveLink | null
    readonly links: () => NetworkReport
    readonly defrag: Defrag | null
    readonly addresses: Addresses
    readonly recovery: RecoveryOptions
    readonly targets: TargetOptions
  }

export type ShardkvEntry = NodeEntry &
  KvEntry & {
    readonly locks: LockActivity
    readonly top: TopOptions
    readonly servedKeyspaces: () => readonly KeyspaceFigures[]
    readonly statusHeaders: readonly string[]
  }

type ShardmasterEntry = NodeEntry &
  ShardmasterRoutesOptions &
  WithActStore & { readonly tokens: TokenRoutesOptions }

export function shardkvTable(
  entries: Entries<ShardkvEntry>,
  budget: ResponseBudget,
): RouteTable<ShardkvEntry> {
  const routes: readonly Route<ShardkvEntry>[] = [
    ...kvRoutes(new ClusterFeed(entries, budget)),
    ...nodeRoutes(),
    clientLocksRoute(),
    historyRoute(),
    topRoute(),
    hostReadsRoute(entries, (exchange, entry) =>
      table.serve(exchange, table.find(exchange), entry),
    ),
  ]
  const table: RouteTable<ShardkvEntry> = nodeTable(routes, 'shardkv')
  return table
}

export function shardmasterTable(): RouteTable<ShardmasterEntry> {
  const routes: readonly Route<ShardmasterEntry>[] = [
    ...shardmasterRoutes(),
    ...nodeRoutes(),
    ...tokenRoutes(),
    ...limitRoutes(),
    ...actRoutes(),
  ]
  return nodeTable(routes, 'shardmaster')
}

function nodeRoutes(): readonly Route<NodeEntry>[] {
  return [
    ...leaderRoutes(),
    ...traceRoutes(),
    metricsRoute((entry: NodeEntry) => entry.registry),
    ...clientRoutes(),
    linksRoute(),
    defragRoute(),
    membersRoute(),
    recoveryRoute(),
    targetsRoute(),
  ]
}

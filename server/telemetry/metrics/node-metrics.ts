// Builds a node's registry from the sources that both kinds of node have, and those of its own kind
// (shardkv-metrics.ts, shardmaster-metrics.ts).

import type { Histogram } from '../../base/histogram.ts'
import type { Pacer } from '../../base/pacer.ts'
import type { NodeStatus } from '../../base/status.ts'
import type { Traffic } from '../../http/traffic.ts'
import type { NetworkReport } from '../../network/links/report.ts'
import type { Transport } from '../../network/transport.ts'
import type { AdmissionStats } from '../../node/admission/admission.ts'
import type { DriverCounters } from '../../node/driver.ts'
import type { DurableStore } from '../../storage/durable-store.ts'
import type { LmdbStore } from '../../storage/lmdb/lmdb-store.ts'
import type { WalStats } from '../../storage/log/log-writer.ts'
import type { TraceCounters } from '../traces/tracing.ts'
import { clientSources } from './client-metrics.ts'
import type { EventMetrics } from './event-metrics.ts'
import { healthSources } from './health-signals.ts'
import { linkSources } from './link-sources.ts'
import type { FamilyNameOn } from './metric-catalog.ts'
import { createRegistry, type MetricRegistry } from './metric-registry.ts'
import type { SourcesOf } from './metric-sources.ts'
import { hostSources, requestSources, spanSources, storageSources } from './node-sources.ts'
import { instanceSources, paxosSources } from './paxos-sources.ts'
import type { ProcessFamilyName } from './process-metrics.ts'
import type { StorageMetrics } from './storage-metrics.ts'

type OnShardkv = FamilyNameOn<'shardkv'>
type OnShardmaster = FamilyNameOn<'shardmaster'>
export type ShardkvSources = SourcesOf<Exclude<OnShardkv, CommonName>>
export type ShardmasterSources = SourcesOf<Exclude<OnShardmaster, CommonName>>
/** The metric sources that are specific to one kind of node. */
export type OwnSources =
  | { readonly kind: 'shardkv'; readonly sources: ShardkvSources }
  | { readonly kind: 'shardmaster'; readonly sources: ShardmasterSources }

/**
 * The families that both kinds of node read from the same source. `client_sessions` is excluded,
 * because each state machine counts its own.
 */
export type CommonName = Exclude<Extract<OnShardkv, OnShardmaster>, 'client_sessions'>

/** The parts of a node that its metrics are read from. */
export type NodeNumbers = {
  readonly name: string
  readonly status: () => NodeStatus
  /** Returns the number of requests that wait for the replica's reply. */
  readonly waiting: () => number
  /** Null on a shardmaster, which admits every request. */
  readonly admission?: () => AdmissionStats | null
  readonly pacer?: Pacer
  readonly counters: DriverCounters
  readonly traffic: Traffic
  readonly events: EventMetrics
  readonly transport: Pick<Transport<unknown, unknown>, 'counters' | 'peers'>
  readonly links?: () => NetworkReport
  readonly roundTrips: Histogram
  readonly storage: StorageMetrics
  readonly store: DurableStore & Partial<Pick<LmdbStore, 'layerBytes' | 'unmergedChanges'>>
  /** The write-ahead log, or null with `--storage memory`. */
  readonly wal: { stats(): WalStats } | null
  /** Returns the counters of the span export, or null if this node exports no traces. */
  readonly traces: () => TraceCounters | null
  readonly process: SourcesOf<ProcessFamilyName>
}

/** Builds a node's metric registry. Call it once the node is assembled. */
export function nodeRegistry(numbers: NodeNumbers, own: OwnSources): MetricRegistry {
  const common: SourcesOf<CommonName> = {
    ...requestSources(numbers),
    ...clientSources(numbers.traffic.clients),
    ...paxosSources(numbers),
    ...instanceSources(numbers),
    ...storageSources(numbers),
    ...hostSources(numbers),
    ...spanSources(numbers),
    ...healthSources(numbers),
    ...linkSources(numbers.links),
    ...numbers.process,
  }
  return own.kind === 'shardkv'
    ? createRegistry('shardkv', { ...common, ...own.sources })
    : createRegistry('shardmaster', { ...common, ...own.sources })
}

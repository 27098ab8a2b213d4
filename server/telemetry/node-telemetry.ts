// Holds the counters of one node. They are created first, so that the node's parts can count from
// the start; the metric registry is built once those parts exist.

import { Histogram, ROUND_TRIP_SECONDS } from '../base/histogram.ts'
import { Traffic } from '../http/traffic.ts'
import { systemClock } from '../process/clock.ts'
import { EventMetrics } from './metrics/event-metrics.ts'
import type { MetricRegistry } from './metrics/metric-registry.ts'
import { cachedFor } from './metrics/metric-sources.ts'
import { type NodeNumbers, nodeRegistry, type OwnSources } from './metrics/node-metrics.ts'
import { StorageMetrics } from './metrics/storage-metrics.ts'

/** How long the replica's status is cached, so that all metrics of one scrape share it. */
export const READING_MS = 5

/** The counters from which each kind of node builds its own sources. */
export type Counted = {
  readonly traffic: Traffic
  readonly events: EventMetrics
  readonly nowMicros: () => number
}

export class NodeTelemetry implements Counted {
  readonly traffic: Traffic
  readonly events: EventMetrics
  readonly storage = new StorageMetrics()
  /** Round trips of pings and POSTs to peers. */
  readonly roundTrips = new Histogram(ROUND_TRIP_SECONDS)
  readonly nowMicros = () => systemClock.now().micros
  private readonly process: NodeNumbers['process']

  constructor(gid: number, process: NodeNumbers['process'], traffic = new Traffic(gid)) {
    this.process = process
    this.traffic = traffic
    this.events = new EventMetrics(gid, this.nowMicros)
  }

  onRoundTrip(micros: number): void {
    this.roundTrips.add(micros / 1e6)
  }

  /** Builds the node's metric registry. Call it once the node is assembled. */
  registry(
    parts: Omit<NodeNumbers, keyof Counted | 'storage' | 'roundTrips' | 'process'>,
    own: OwnSources,
  ): MetricRegistry {
    const { traffic, events, storage, roundTrips, process } = this
    const status = cachedFor(READING_MS, parts.status)
    return nodeRegistry({ ...parts, status, traffic, events, storage, roundTrips, process }, own)
  }
}

// Connects the recorder and the prober to the polls of the cluster.

import type { MetricRegistry } from '../../server/telemetry/metrics/metric-registry.ts'
import { groupsOf } from '../model/groups.ts'
import { HostBatches } from '../model/host-batches.ts'
import { type OwnFacts, ownMetrics } from './own-metrics.ts'
import { Prober } from './prober.ts'
import { Recorder, type RecorderOptions } from './recorder.ts'
import { RenewedConnections } from './renewed-connections.ts'

export type Recording = {
  readonly recorder: Recorder
  readonly metrics: MetricRegistry
  close(): Promise<void>
}

type RecordingOptions = Omit<RecorderOptions, 'prober'> &
  OwnFacts & {
    /** False if statuses are simulated, in which case there are no nodes to probe. */
    readonly isProbing: boolean
    readonly onFault: (error: unknown) => void
  }

/** A little less than the 10 s that a node's rates cover, since polls come 5 s apart. */
const CLIENTS_MS = 9_000

export function createRecording(options: RecordingOptions): Recording {
  const { reader, token, nowMs, onFault } = options
  const connections = new RenewedConnections(nowMs)
  const prober = new Prober(new HostBatches(connections, reader.hosts, nowMs), nowMs)
  const recorder = new Recorder({ ...options, prober })
  let clientsAt = Number.NEGATIVE_INFINITY
  const onPoll = (): void => {
    const { view } = reader
    token.note(view.nodes, view.at).catch(onFault)
    const current = token.current()
    if (options.isProbing && !recorder.isStandby && current !== null)
      prober.probe(view, groupsOf(view), current).catch(onFault)
    if (!recorder.isStandby && current !== null && Math.abs(view.at - clientsAt) >= CLIENTS_MS) {
      clientsAt = view.at
      reader
        .clients(current)
        .then(list => list && recorder.clients.note(list, nowMs()))
        .catch(onFault)
    }
    recorder.onPoll()
  }
  const onVerdict = (): void => recorder.onVerdict()
  const metrics = ownMetrics(prober, recorder, options)
  reader.health.recorded = () => recorder.changed
  reader.health.ownMetrics = () => metrics.scrape('text')
  if (recorder.events(0).length === 0 && recorder.oldestAt === null) reader.health.awaitCluster()
  reader.changes.on('poll', onPoll).on('verdict', onVerdict)
  return {
    recorder,
    metrics,
    close: async () => {
      reader.changes.off('poll', onPoll).off('verdict', onVerdict)
      await Promise.all([connections.close(), recorder.close()])
    },
  }
}

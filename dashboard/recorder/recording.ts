// Connects the recorder and the prober to the polls of the cluster.

import type { TokenEntry } from '../../server/base/tokens.ts'
import type { MetricRegistry } from '../../server/telemetry/metrics/metric-registry.ts'
import { groupsOf } from '../model/groups.ts'
import { HostBatches } from '../model/host-batches.ts'
import type { ActCollector } from './act-collector.ts'
import { type OwnFacts, ownMetrics } from './own-metrics.ts'
import { Prober } from './prober.ts'
import { Recorder, type RecorderOptions } from './recorder.ts'
import { RenewedConnections } from './renewed-connections.ts'
import { noteTokens } from './token-changes.ts'

export type Recording = {
  readonly recorder: Recorder
  readonly metrics: MetricRegistry
  close(): Promise<void>
}

type RecordingOptions = Omit<RecorderOptions, 'prober'> &
  OwnFacts & {
    /** False if statuses are simulated, in which case there are no nodes to probe. */
    readonly isProbing: boolean
    /** The cluster's tokens; the same array until they change. */
    readonly tokens: () => readonly TokenEntry[]
    readonly actCollector: ActCollector
    readonly onFault: (error: unknown) => void
  }

/** A little less than the 10 s that a node's rates cover, since polls come 5 s apart. */
const CLIENTS_MS = 9_000

export function createRecording(options: RecordingOptions): Recording {
  const { reader, token, nowMs, onFault } = options
  const collect = collector(options)
  const connections = new RenewedConnections(nowMs)
  const prober = new Prober(new HostBatches(connections, reader.hosts, nowMs), nowMs)
  const recorder = new Recorder({ ...options, prober })
  let clientsAt = Number.NEGATIVE_INFINITY
  const readClients = async (secret: string): Promise<void> => {
    const list = await reader.clients(secret)
    if (list !== null) recorder.clients.note(list, nowMs())
    if (!list?.hasKeyspaces) return
    const [keyspaces, methods] = await Promise.all([
      reader.clients(secret, 'keyspaces'),
      reader.clients(secret, 'methods'),
    ])
    if (keyspaces && methods) recorder.keyspaces.note({ keyspaces, methods }, nowMs())
  }
  const onPoll = (): void => {
    const { view } = reader
    token.note(view.nodes, view.at).catch(onFault)
    const current = token.current()
    if (!recorder.isStandby && current !== null) collect(recorder, current).catch(onFault)
    if (options.isProbing && !recorder.isStandby && current !== null)
      prober.probe(view, groupsOf(view), current).catch(onFault)
    if (!recorder.isStandby && current !== null && Math.abs(view.at - clientsAt) >= CLIENTS_MS) {
      clientsAt = view.at
      readClients(current).catch(onFault)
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

/** Returns the step of a poll that records changes of tokens, acts, and the agents' log lines. */
function collector({ reader, tokens, actCollector, nowMs }: RecordingOptions) {
  let noted: readonly TokenEntry[] = []
  return async ({ eventLog: log, logs }: Recorder, token: string): Promise<void> => {
    const all = tokens()
    if (all !== noted) noteTokens(all, log, nowMs())
    noted = all
    actCollector.poll()
    await logs.poll(reader.fleet, (url, cursor) => reader.logged(url, cursor, token))
  }
}

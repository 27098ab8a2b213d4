// A process that runs replicas: the owner of everything that exists once for all of them. A node by
// hand is a host with one replica. Nothing here may keep a part of a replica, which can end earlier.

import { type FollowedPeerTokens, followPeerTokens } from '../credentials/peer-tokens.ts'
import { followArchive } from '../credentials/services-file.ts'
import { Bodies } from '../http/gate/bodies.ts'
import { ResponseBudget } from '../http/responses/budget.ts'
import { Listener } from '../http/server.ts'
import type { Traffic } from '../http/traffic.ts'
import { PeerNetwork } from '../network/transport.ts'
import { HostPacer } from '../node/host-pacer.ts'
import { Turns } from '../node/turns.ts'
import { systemClock } from '../process/clock.ts'
import { version } from '../process/version.ts'
import { WriterThreads } from '../storage/lmdb/lmdb-store.ts'
import { SyncTurns } from '../storage/log/log-writer.ts'
import { historyConnections } from '../telemetry/history/archive-link.ts'
import { watchProcess } from '../telemetry/metrics/process-metrics.ts'
import { ArchiveConnection } from '../telemetry/traces/archive-connection.ts'
import type { TracingOptions } from '../telemetry/traces/tracing.ts'
import { type AddressPoller, startPoller } from './discovery/address-poller.ts'
import type { Caller } from './discovery/fetch-members.ts'
import { HostCredentials } from './host-credentials.ts'
import type { NodeRun } from './node-run.ts'
import type { ShardkvOptions } from './options.ts'

type ArchiveAccess = Pick<TracingOptions, 'archive' | 'spanConnection' | 'historyConnections'>
type Flags = Pick<ShardkvOptions, 'archive' | 'servicesFile' | 'tokensFile' | 'peerTokenFile'>

/** Create it once TLS is set up. The parts that depend on flags take those of the first replica. */
export class Host {
  /** The run of the process. That of a node by hand is also its replica's. */
  readonly run: NodeRun
  readonly listener = new Listener()
  readonly network = new PeerNetwork()
  readonly turns = new Turns(systemClock)
  readonly pacer = new HostPacer()
  readonly writerThreads = new WriterThreads()
  readonly syncTurns = new SyncTurns()
  readonly responses = new ResponseBudget()
  readonly traffics = new Set<Traffic>()
  readonly bodies = new Bodies()
  readonly processMetrics: ReturnType<typeof watchProcess>['sources']
  private peerTokens: FollowedPeerTokens | undefined
  private credentials: HostCredentials | undefined
  private archive: ArchiveAccess | undefined
  private poller: AddressPoller | undefined

  constructor(run: NodeRun) {
    this.run = run
    const { sources, stop } = watchProcess(version)
    this.processMetrics = sources
    run.onAbort(stop)
  }

  peerTokensIn(file: string): FollowedPeerTokens {
    this.peerTokens ??= followPeerTokens(file, this.run, this.run.signal)
    return this.peerTokens
  }

  /** Throws if the files cannot be used. The next call then tries again. */
  credentialsFor({ tokensFile, peerTokenFile }: Flags): HostCredentials {
    this.credentials ??= new HostCredentials(tokensFile, this.peerTokensIn(peerTokenFile), this.run)
    return this.credentials
  }

  archiveFor(flags: Flags): ArchiveAccess {
    this.archive ??= this.connectToArchive(flags)
    return this.archive
  }

  pollerFor(caller: Caller): AddressPoller {
    this.poller ??= startPoller(caller, this.run)
    return this.poller
  }

  private connectToArchive(flags: Flags): ArchiveAccess {
    const { run } = this
    const archive = flags.servicesFile === undefined ? flags.archive : followArchive(flags, run.log)
    if (archive === undefined) return { archive: null }
    const connections = historyConnections()
    run.defer(() => void connections.close())
    const spanConnection = new ArchiveConnection(archive, this.peerTokensIn(flags.peerTokenFile))
    return { archive, spanConnection, historyConnections: connections }
  }
}

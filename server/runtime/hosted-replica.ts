// One replica inside a process: its core, storage, transport, driver and routes. It opens no port
// and reads no credentials: those belong to the process (node-process.ts).

import { InvariantError } from '../base/assert.ts'
import type { Address, CopiedFrom } from '../base/contract.ts'
import type { GroupReply } from '../base/machine.ts'
import { FLOOR_VERSION } from '../base/rules.ts'
import type { NodeStatus } from '../base/status.ts'
import { DeadlineList } from '../client/calls/deadline-list.ts'
import { callNode } from '../client/connection/call-node.ts'
import { followServices } from '../credentials/services-file.ts'
import type { HttpApp } from '../http/app.ts'
import { newShared } from '../http/exchange.ts'
import { Transport } from '../network/transport.ts'
import { Driver } from '../node/driver.ts'
import { encodeHead, encodeRecord, slotOf, tailOf } from '../paxos/record.ts'
import { DEFAULT_SETTINGS } from '../paxos/settings.ts'
import { every } from '../process/aligned-timer.ts'
import { systemClock } from '../process/clock.ts'
import { describe } from '../process/lifecycle.ts'
import { PlannedRestart } from '../process/planned-restart.ts'
import { commit, version } from '../process/version.ts'
import { createReplica, type GroupReplica } from '../replica/replica.ts'
import { DISK_REPORT_EVERY_MS } from '../shardmaster/balancer/messages.ts'
import { shardmasterCalls } from '../shardmaster/calls.ts'
import { eventLines } from '../telemetry/logs/event-lines.ts'
import type { MetricRegistry } from '../telemetry/metrics/metric-registry.ts'
import { type EventSink, fanOut } from '../telemetry/telemetry.ts'
import { idsIn } from './discovery/addresses.ts'
import { withReplacement } from './discovery/join.ts'
import type { ShardmasterTransport } from './discovery/shardmaster-calls.ts'
import { StrayLearners } from './discovery/stray-learners.ts'
import { checkReserve } from './disk/disk-monitor.ts'
import { DiskReporter } from './disk/disk-reporter.ts'
import { ReplicaDisk } from './disk/replica-disk.ts'
import { clearPendingRecovery, type RecoveryOptions, storedTicket } from './forced-recovery.ts'
import { LeaderPlacement, PLACEMENT_CHECK_MS } from './leader-placement.ts'
import type { NodeParts } from './node-parts.ts'
import type { NodeProcess, Service } from './node-process.ts'
import type { NodeEntry } from './node-routes.ts'
import { MAY_HOLD_LOST_WRITES, type QuarantineCause } from './quarantine.ts'
import type { Storage } from './storage.ts'
import { DiskCatchUp } from './store-copy/disk-catch-up.ts'
import { Donor } from './store-copy/donor.ts'

/** Time for the leadership transfer at shutdown. */
const TRANSFER_MS = 1_500

export class HostedReplica<Request, Reply> {
  readonly driver: Driver<Request, Reply | GroupReply>
  readonly transport: Transport<Request, Reply | GroupReply>
  private readonly core: GroupReplica<Request, Reply>
  private readonly parts: NodeParts<Request, Reply>
  private readonly process: NodeProcess
  private readonly storage: Storage
  /** Serves copies of the store file to new replicas; null with storage in memory. */
  private readonly donor: Donor | null
  private readonly catchUp: DiskCatchUp | null
  private readonly placement: LeaderPlacement
  private readonly stopPlacement: () => void
  private readonly disk: ReplicaDisk | null
  private readonly reporter: DiskReporter
  private readonly deadlines = new DeadlineList()
  private isQuarantined = false

  /**
   * Builds and starts the replica. Its first step, and so the first write to the log, comes in a
   * later turn of the event loop.
   */
  constructor(
    parts: NodeParts<Request, Reply>,
    process: NodeProcess,
    storage: Storage,
    copied: CopiedFrom | null,
  ) {
    this.parts = parts
    this.process = process
    this.storage = storage
    const { gid, options, machine } = parts
    const { store, onDisk, records, incarnation, isForcedRecovery } = storage
    const { replica, cluster } = options
    this.recordWrites()
    this.catchUp = this.createCatchUp()
    const core = createReplica<Request, Reply>({
      gid,
      self: { replica, incarnation },
      peers: idsIn(options.peers),
      machineId: options.machineId,
      // A group that begins empty needs a bootstrap, whatever its agent has passed.
      isLearner: options.learner && !('beginEmpty' in options && options.beginEmpty),
      settings: { ...DEFAULT_SETTINGS, readPath: options.reads },
      random: Math.random,
      pacer: process.host.pacer.core,
      defersReplay: true,
      recovery: isForcedRecovery && options.data !== undefined ? storedTicket(options.data) : null,
      nowMicros: systemClock.now().micros,
      ...{ store, records, machine, isForcedRecovery, copied, io: this.catchUp },
    })
    this.core = core
    this.disk = this.createDisk()
    this.transport = this.createTransport()
    this.driver = this.createDriver()
    this.disk?.monitor.start()
    process.tracing?.reportOwnership(() => process.run.guard(() => core.attest()))
    this.placement = this.createPlacement()
    this.stopPlacement = every(PLACEMENT_CHECK_MS, () =>
      process.run.guard(() => this.placement.check(performance.now())),
    )
    this.reporter = this.startReporter()
    this.donor =
      onDisk === null
        ? null
        : new Donor({
            cluster,
            store: onDisk,
            core,
            driver: this.driver,
            pacer: process.host.pacer,
          })
    process.run.onAbort(() => this.silence())
    process.run.defer(() => this.release())
  }

  /** The records with which a new log segment starts. */
  header(): readonly Uint8Array[] {
    return this.core.durableState().map(encodeRecord)
  }

  /** Receives the log's report that its records up to `upTo` are durable. */
  onDurable(upTo: number): void {
    this.disk?.onDurable()
    this.driver.onDurable(upTo)
  }

  /** The handlers that the process serves on its ports for this replica. */
  service(): Service {
    const { transport, donor } = this
    const registry = this.createRegistry()
    return {
      registry,
      app: this.createApp(registry),
      onPeerPost: (type, headers, body) =>
        donor?.respond(type, body) ??
        this.disk?.losses.respond(type, body) ??
        transport.handlePost(type, headers, body),
      onUpgrade: (...upgrade) => transport.handleUpgrade(...upgrade),
    }
  }

  /** Opens a transport that only sends requests to the shardmasters. */
  readonly openShardmasters = (): ShardmasterTransport =>
    new Transport({
      self: {
        gid: this.parts.gid,
        replica: this.parts.options.replica,
        incarnation: this.storage.incarnation,
      },
      start: this.process.run.startId,
      cluster: this.parts.options.cluster,
      peerTokens: this.process.peerTokens,
      // A channel would be taken for that of the replica itself, and get its messages.
      mode: 'post',
      network: this.process.host.network,
      sharesPosts: true,
      calls: shardmasterCalls,
      resolve: ({ replica }) => this.resolve({ gid: 0, replica }),
      onMessage: () => undefined,
      onCall: () => undefined,
      onNote: this.process.peerLines.onNote,
    })

  /**
   * Why a held upgrade keeps this replica from starting, or null. Its group would raise itself to
   * the floor, which ends the rollback that the operator wants to keep. A new group has no
   * configuration yet, and nothing to roll back to.
   */
  holdConflict(): string | null {
    if (!this.parts.options.holdUpgrade || this.core.marked >= FLOOR_VERSION) return null
    const { rules, machine } = this.driver.status()
    if (machine.config === null) return null
    return `the upgrade is held at cluster version ${rules.current}, and this release would raise it to ${FLOOR_VERSION}: run shardctl upgrade finish under 0.6.0 first, or start without --hold-upgrade and SHARDGLASS_HOLD_UPGRADE, which ends the rollback to releases before 0.6.0`
  }

  connectToPeers(): void {
    const { gid, addresses } = this.parts
    this.transport.meet(idsIn(addresses.of(gid)).map(replica => ({ gid, replica })))
  }

  /** Transfers leadership and closes the log and the store. Forwarding goes on meanwhile. */
  async stop(): Promise<void> {
    this.stopTimers()
    await this.driver.stop({ graceMs: TRANSFER_MS })
  }

  private stopTimers(): void {
    this.stopPlacement()
    this.reporter.stop()
    this.disk?.monitor.stop()
    void this.disk?.saver?.stop()
  }

  private silence(): void {
    this.driver.abort()
    this.transport.close({ isAbrupt: true })
    this.stopTimers()
    this.disk?.witness.stop()
  }

  /** Comes before the store is closed, whose file the donor may hold. */
  private async release(): Promise<void> {
    // A request that merely lost its deadline would be retried forever.
    this.deadlines.expireAll()
    this.deadlines.close()
    this.disk?.close()
    await this.disk?.saver?.stop()
    await this.catchUp?.close()
    await this.donor?.close()
  }

  /** Runs before the log is replayed, which may hold writes that a crash kept from the archive. */
  private recordWrites(): void {
    const recorder = this.process.tracing?.history?.recorder
    if (recorder === undefined) return
    const onWrite = recorder.onWrite.bind(recorder)
    this.parts.observeWrites?.({ onWrite, tokenOf: id => this.driver.tokenOf(id) })
  }

  private createCatchUp(): DiskCatchUp | null {
    const { onDisk: store, retained, directory } = this.storage
    if (store === null || retained === null || directory === null) return null
    const { run, peerTokens, telemetry } = this.process
    return new DiskCatchUp({
      ...{ store, retained, pacer: this.process.host.pacer, onFatal: run.onFatal },
      complete: input => this.driver.complete(input),
      copier: () => ({
        ...{ ...directory.identity, folders: directory, peerTokens, log: run.log },
        urls: this.parts.addresses.of(this.parts.gid) ?? [],
        reserveBytes: this.disk?.status().reserveBytes ?? 0,
        onChunk: telemetry.storage.onCopied,
      }),
    })
  }

  private createDisk(): ReplicaDisk | null {
    const { gid, options } = this.parts
    const { data: dir, replica, diskReserve: reserveMib } = options
    const { onDisk: store, wal, retained, incarnation, startCounts } = this.storage
    if (store === null || wal === null || retained === null || dir === undefined) return null
    checkReserve(dir, reserveMib, this.process.run.log)
    return new ReplicaDisk({
      ...{ dir, store, wal, retained, reserveMib, log: this.process.run.log },
      self: { replica, incarnation },
      count: startCounts.count,
      copies: this.parts.guardKeptCopies?.(),
      status: () => this.driver.status(),
      onChange: level => this.driver.setDiskLevel(level),
      send: (ids, message) => {
        const peers = ids.map(id => ({ gid, replica: id }))
        this.transport.sendAfterTurn(
          peers.filter(peer => this.resolve(peer) !== null),
          message,
        )
      },
      sendToShardmasters: message => {
        const all = idsIn(this.parts.addresses.of(0)).map(id => ({ gid: 0, replica: id }))
        this.transport.send(all, message)
      },
      onLostWrites: ({ replica: peer }) => {
        const why = `the group continued with replica ${gid}/${peer}, which was rolled back`
        this.quarantine('peerRolledBack', why)
      },
    })
  }

  private startReporter(): DiskReporter {
    const defrag = this.disk?.defrag
    const reporter = new DiskReporter({
      status: () => this.driver.status(),
      isDraining: () => this.placement.isDraining(performance.now()),
      usage: () => defrag?.usage() ?? null,
      defragment: () => defrag?.start(),
      shardmasters: () => idsIn(this.parts.addresses.of(0)),
      send: (to, message) =>
        this.transport.send(
          to.filter(peer => this.resolve(peer) !== null),
          message,
        ),
      nowMs: () => performance.now(),
    })
    const report = (): void => void this.process.run.guard(() => reporter.report())
    if (defrag !== undefined) defrag.onEnd = report
    const reportAll = (): void => {
      report()
      this.process.run.guard(() => this.disk?.tick())
    }
    this.process.run.defer(every(DISK_REPORT_EVERY_MS, reportAll))
    return reporter
  }

  private diskStatus(): Pick<NodeStatus, 'disk'> {
    return this.disk === null ? {} : { disk: this.disk.status() }
  }

  private createTransport(): Transport<Request, Reply | GroupReply> {
    const { gid, options, calls } = this.parts
    const { peerTokens, peerLines, telemetry } = this.process
    const { incarnation, startCounts } = this.storage
    const strays = new StrayLearners({
      strayOf: peer => this.transport.strayOf(peer),
      voters: () => this.driver.status().members,
      log: this.process.run.log,
    })
    return new Transport<Request, Reply | GroupReply>({
      ...peerLines,
      self: { gid, replica: options.replica, incarnation },
      start: this.process.run.startId,
      cluster: options.cluster,
      peerTokens,
      leastRules: () => Math.max(FLOOR_VERSION, this.core.marked),
      isListed: (this.parts.found?.formerUrl ?? null) === null,
      network: this.process.host.network,
      mode: options.peerTransport,
      calls,
      startCounts:
        this.disk === null ? startCounts : { ...startCounts, witness: this.disk.witness },
      resolve: address => this.resolve(address),
      groups: () => Object.values(this.parts.addresses.all().groups),
      measuring: {
        members: () => this.parts.addresses.all(),
        wallMs: () => Date.now(),
        onClock: offset => this.process.tracing?.correctClock(offset),
      },
      onMessage: (from, message) => {
        if (strays.intercepts(from, message) || this.reporter.intercepts(from, message)) return
        telemetry.storage.onMessage(message)
        if (!this.disk?.intercepts(from, message)) this.driver.deliver(from, message)
      },
      onCall: (request, done, _, requester) => this.driver.submit(request, done, requester),
      onFrontBatch: this.parts.onFrontBatch ?? null,
      onRoundTrip: (_, micros) => telemetry.onRoundTrip(micros),
      // A rolled-back directory has forgotten promises, so its vote could undo a decision.
      onRolledBack: () => this.quarantine('rolledBack', 'its data directory was rolled back'),
    })
  }

  private createDriver(): Driver<Request, Reply | GroupReply> {
    const { core, transport } = this
    const { kind, options, overloaded, admission } = this.parts
    const { telemetry, run } = this.process
    const { store, wal } = this.storage
    return new Driver<Request, Reply | GroupReply>({
      replica: core,
      log: wal,
      store: {
        flush: () => telemetry.storage.timed(() => store.flush()),
        close: async () => {
          await this.donor?.close()
          await this.catchUp?.close()
          await this.storage.retained?.close()
          await store.close()
        },
      },
      transport: { send: transport.queue, flush: transport.flush },
      clock: systemClock,
      turns: this.process.host.turns,
      pacer: this.process.host.pacer,
      overloaded,
      admission,
      observe: this.parts.createObserver?.(this.process.tracing?.callers),
      notLeader: leader => ({ type: 'notLeader', leader }),
      node: { kind, cluster: options.cluster, version, commit },
      appliedSlot: () => core.applied,
      encodeHead,
      tailOf,
      slotOf,
      onEvents: fanOut([...this.sinks(), this.directoryEvents()]),
      onHalt: () => void this.catchUp?.close(),
      onFatal: run.onFatal,
    })
  }

  private createPlacement(): LeaderPlacement {
    const { gid, options, addresses } = this.parts
    const claimFrom = (leader: number): void => {
      const url = this.resolve({ gid, replica: leader })
      if (url === null) return
      this.process.run.log('info', 'asking for leadership, to spread leaders over the machines')
      const path = `/v1/leader/transfer?to=${options.replica}`
      const [token] = this.process.peerTokens()
      void callNode(url, { method: 'POST', path, token, timeoutMs: TRANSFER_MS })
    }
    const groups = options.spreadLeaders ? () => addresses.all().groups : null
    const driver = { status: () => this.driver.status(), handOver: () => this.driver.handOver() }
    return new LeaderPlacement({ ...driver, groups, claimFrom }, performance.now())
  }

  private createRegistry(): MetricRegistry {
    const { driver, transport } = this
    const { telemetry, tracing } = this.process
    const { store, wal } = this.storage
    const parts = {
      name: this.parts.options.name,
      status: () => ({ ...driver.status(), ...this.diskStatus() }),
      waiting: () => driver.waiting,
      admission: () => driver.admissionStats(),
      pacer: this.process.host.pacer.core,
      counters: driver.counters,
      transport,
      links: () => transport.links.report(),
      store,
      wal,
      traces: () => tracing?.counters() ?? null,
    }
    return telemetry.registry(parts, this.parts.ownMetrics(telemetry))
  }

  private createApp(registry: MetricRegistry): HttpApp {
    const { driver, transport } = this
    const { auth, telemetry, tracing, host } = this.process
    const { gid, options, addresses } = this.parts
    const { traffic } = telemetry
    const onFault = (error: unknown): void => this.onFault(error)
    const entry: NodeEntry = {
      shared: newShared({
        auth,
        onFault,
        acts: { recorder: this.process.acts, name: options.name },
        traffic,
        trace: tracing?.requests,
        bodies: host.bodies,
        ownHosts: [new URL(options.advertise).host],
        corsOrigins: options.corsOrigin ?? [],
      }),
      status: () => ({
        ...withReplacement(driver.status(), this.parts.found),
        ...this.diskStatus(),
        name: options.name,
        peers: transport.peers(),
        links: transport.links.groupStates(),
        ...(this.placement.isDraining(performance.now()) && { isDraining: true }),
      }),
      handOver: to => driver.handOver(to),
      drain: forMs => this.placement.drain(forMs, performance.now()),
      traffic,
      registry,
      addresses,
      targets: {
        ...this.parts.targets,
        cluster: options.cluster,
        shardmasters: () => addresses.of(0) ?? [],
        services: followServices(options.servicesFile),
      },
      traces: tracing?.routeOptions ?? null,
      archive: tracing?.history?.archive ?? null,
      links: () => transport.links.report(),
      defrag: this.disk?.defrag ?? null,
      recovery: this.recoveryOptions(),
    }
    return this.parts.createApp(entry, {
      counted: telemetry,
      gatewayOptions: {
        backend: driver,
        peers: transport,
        self: { gid, replica: options.replica },
        replicas: () => idsIn(addresses.of(gid)),
        deadlines: this.deadlines,
        onFault,
      },
    })
  }

  private recoveryOptions(): RecoveryOptions {
    const { driver, transport } = this
    const { gid, options } = this.parts
    const { storage, data } = options
    const end = (why: string): void => this.driver.fail(new PlannedRestart(why))
    return {
      reached: () => {
        const own = transport.peers().filter(peer => peer.gid === gid && peer.isConnected)
        // A peer that returned with an empty directory is connected, but is not a voter.
        const voters = driver
          .status()
          .members.filter(({ incarnation }) => own.some(peer => peer.incarnation === incarnation))
        return voters.map(({ replica }) => replica)
      },
      openShardmasters: this.openShardmasters,
      dir: storage === 'disk' ? data : undefined,
      status: () => driver.status(),
      end,
    }
  }

  private sinks(): readonly EventSink[] {
    const { run, telemetry, tracing } = this.process
    const { incarnation } = this.storage
    const { gid, options, onEvents } = this.parts
    const lines = eventLines({ log: run.log, gid, replica: options.replica, incarnation })
    const sinks = [telemetry.events.sink, onEvents, this.disk?.onEvents, tracing?.onEvents, lines]
    return sinks.filter(sink => sink !== undefined)
  }

  /**
   * Acts on the events that concern the data directory. A state that differs from the group's must
   * not be served, led with or copied, so it is quarantined and the run ends.
   */
  private directoryEvents(): EventSink {
    const { storage } = this
    const { data } = this.parts.options
    return events => {
      for (const { type } of events) {
        if (type === 'electionWon' && storage.isForcedRecovery && data !== undefined)
          clearPendingRecovery(data)
        if (type === 'outdated')
          this.quarantine('groupRecovered', 'its group was recovered with a different log')
        if (type !== 'stateDiffers') continue
        storage.quarantineStore()
        this.driver.fail(new Error('state diverged from the group: restarting as a learner'))
      }
    }
  }

  private quarantine(cause: QuarantineCause, why: string): void {
    if (this.isQuarantined) return
    this.isQuarantined = true
    const kept = this.storage.quarantine(cause)
    const loss = MAY_HOLD_LOST_WRITES[cause] ? 'acknowledged writes may be lost: ' : ''
    const place = kept === null ? '' : `this replica's data is kept in ${kept}; `
    this.driver.fail(new PlannedRestart(`${loss}${why}; ${place}restarting empty, as a learner`))
  }

  private resolve(address: Address): string | null {
    const known = this.parts.addresses.of(address.gid)
    if (known !== null)
      return known[address.replica] || this.parts.addresses.removedShardmasterUrl(address)
    return this.core.urlOf(address)
  }

  /** A broken invariant in a handler ends the run. Other errors affect only their request. */
  private onFault(error: unknown): void {
    if (error instanceof InvariantError) this.driver.fail(error)
    else
      this.process.run.log('error', 'a request failed unexpectedly', {
        error: describe(error),
      })
  }
}

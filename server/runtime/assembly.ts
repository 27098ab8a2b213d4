// Puts one node together: the replica's core, transport, host, gateway and HTTP server, and takes it apart
// again in the right order. What differs between the kinds of node is passed in.

import { InvariantError } from '../base/assert.ts'
import type { Backend, PeerCaller } from '../base/backend.ts'
import type { Address, CopiedFrom, Replica, ReplicaStatus } from '../base/contract.ts'
import type { GroupReply, Machine } from '../base/machine.ts'
import type { CallSchema } from '../base/schema.ts'
import { DeadlineList } from '../client/deadline-list.ts'
import type { AppOptions, HttpApp } from '../http/app.ts'
import type { GatewayOptions } from '../http/gateway.ts'
import type { RequestTrace } from '../http/request-trace.ts'
import type { Route } from '../http/route.ts'
import { leaderRoutes } from '../http/routes/leader-routes.ts'
import type { StatusRoutesOptions } from '../http/routes/status-routes.ts'
import type { HttpServer } from '../http/server.ts'
import { type PeerTokens, refusedNote, Transport } from '../network/transport.ts'
import { systemClock } from '../node/clock.ts'
import { Host } from '../node/host.ts'
import { encodeHead, encodeRecord, slotOf, tailOf } from '../paxos/record.ts'
import { DEFAULT_SETTINGS } from '../paxos/settings.ts'
import { describe, type Life, type Running } from '../process/lifecycle.ts'
import { listen } from '../process/listen.ts'
import { version } from '../process/version.ts'
import { createReplica, type GroupReplica } from '../replica/replica.ts'
import { eventLines } from '../telemetry/logs/event-lines.ts'
import { type PeerLines, peerLines } from '../telemetry/logs/peer-lines.ts'
import type { MetricRegistry } from '../telemetry/metrics/metric-registry.ts'
import { metricsRoute } from '../telemetry/metrics/metrics-route.ts'
import type { OwnSources } from '../telemetry/metrics/node-metrics.ts'
import type { Counted, NodeTelemetry } from '../telemetry/node-telemetry.ts'
import { type EventSink, fanOut } from '../telemetry/telemetry.ts'
import type { Tracing } from '../telemetry/traces/tracing.ts'
import { type Addresses, idsIn } from './discovery/addresses.ts'
import { hasGoneOn, recoveryRoute } from './forced-recovery.ts'
import type { ShardkvOptions, ShardmasterOptions } from './options.ts'
import type { Storage } from './storage.ts'
import { Lender } from './store-copy/donor.ts'

/** What the routes of a node stand on. */
export type AppParts<Request, Reply> = AppOptions &
  StatusRoutesOptions & {
    readonly gatewayOptions: GatewayOptions<Request, Reply>
    readonly backend: Backend<Request, Reply>
    readonly trace: RequestTrace | undefined
  }

export type NodeParts<Request, Reply> = {
  readonly kind: 'shardmaster' | 'shardkv'
  readonly gid: number
  readonly options: ShardmasterOptions | ShardkvOptions
  readonly machine: Machine<Request, Reply>
  readonly calls: CallSchema<Request, Reply | GroupReply>
  readonly overloaded: Reply
  readonly addresses: Addresses
  /** It was started with `--join`. */
  readonly isJoining: boolean
  readonly createApp: (parts: AppParts<Request, Reply | GroupReply>) => HttpApp
  /** The metrics that this kind of node alone has. */
  readonly ownMetrics: (counted: Counted) => OwnSources
  /** Routes of this kind of node beside its API. */
  readonly moreRoutes?: readonly Route[]
  /** Once its data is read: why it must not run like this; null when it may. */
  readonly misfit?: () => string | null
  /** Who else is told what happens. */
  readonly onEvents?: EventSink
}

export type StartedNode<Request, Reply> = Running & {
  readonly host: Host<Request, Reply>
  readonly peers: PeerCaller<Request, Reply>
  readonly incarnation: string
  readonly status: () => ReplicaStatus
  readonly peerTokens: PeerTokens
  /** Says what is to be said of peers, for all who speak to some. */
  readonly peerLines: PeerLines
  readonly port: number
}

/** What was made beside the storage. */
type Beside = {
  readonly tracing: Tracing | null
  readonly peerTokens: PeerTokens
  readonly copied: CopiedFrom | null
}

/** Time for handing the leadership over, and then for requests under way, in ms. */
const HAND_OVER_MS = 1_500
const REQUESTS_MS = 500
/** For the last spans, ms. */
const SPANS_MS = 600

/** The parts know each other through it while they are made. */
export class Assembly<Request, Reply> {
  host: Host<Request, Reply | GroupReply> | null = null
  private replica: Replica<Request, Reply | GroupReply> | null = null
  private transport: Transport<Request, Reply | GroupReply> | null = null
  private readonly parts: NodeParts<Request, Reply>
  private readonly life: Life
  private readonly telemetry: NodeTelemetry
  private readonly peerLines: PeerLines
  private tracing: Tracing | null = null
  private lender: Lender | null = null
  private readonly deadlines = new DeadlineList()
  private isOld = false

  constructor(parts: NodeParts<Request, Reply>, life: Life, telemetry: NodeTelemetry) {
    this.parts = parts
    this.life = life
    this.telemetry = telemetry
    this.peerLines = peerLines(life.log)
  }

  header(): readonly Uint8Array[] {
    return this.replica?.durableState().map(encodeRecord) ?? []
  }

  fail(error: unknown): void {
    if (this.host === null) this.life.onFatal(error)
    else this.host.fail(error)
  }

  assemble(storage: Storage, { tracing, peerTokens, copied }: Beside): void {
    this.tracing = tracing
    const { gid, options, machine, calls } = this.parts
    const { store, onDisk, records, incarnation, isAlone } = storage
    const { replica, cluster } = options
    const core = createReplica<Request, Reply>({
      gid,
      self: { replica, incarnation },
      peers: idsIn(options.peers),
      settings: { ...DEFAULT_SETTINGS, readPath: options.reads },
      random: Math.random,
      nowMicros: systemClock.now().micros,
      ...{ store, records, machine, isAlone, copied },
    })
    this.replica = core
    const transport = new Transport<Request, Reply | GroupReply>({
      self: { gid, replica, incarnation },
      cluster,
      peerTokens,
      leastRules: () => core.marked,
      mode: options.peerTransport,
      calls,
      resolve: address => this.resolve(address),
      onMessage: (from, message) => this.host?.deliver(from, message),
      onCall: (request, done) => this.host?.submit(request, done),
      onRoundTrip: (_, micros) => this.telemetry.onRoundTrip(micros),
      ...this.notes(storage),
    })
    this.transport = transport
    const host = this.hostOf(storage, core, transport)
    this.host = host
    this.lender = onDisk === null ? null : new Lender({ cluster, store: onDisk, core, host })
  }

  private hostOf(
    storage: Storage,
    core: GroupReplica<Request, Reply>,
    transport: Transport<Request, Reply | GroupReply>,
  ): Host<Request, Reply | GroupReply> {
    const { kind, options, overloaded } = this.parts
    const { store, wal, incarnation } = storage
    return new Host<Request, Reply | GroupReply>({
      replica: core,
      log: wal,
      store: {
        flush: () => this.telemetry.storage.timed(() => store.flush()),
        close: async () => {
          await this.lender?.close()
          await store.close()
        },
      },
      transport,
      clock: systemClock,
      overloaded,
      notLeader: leader => ({ type: 'notLeader', leader }),
      node: { kind, cluster: options.cluster, version },
      appliedSlot: () => core.applied,
      encodeHead,
      tailOf,
      slotOf,
      onEvents: fanOut([...this.sinks(incarnation), this.endIfWrong(storage)]),
      onFatal: this.life.onFatal,
    })
  }

  registry({ store, wal }: Storage): MetricRegistry {
    const { host, transport } = this
    if (host === null || transport === null) throw new Error('the node is not assembled')
    const parts = {
      name: this.parts.options.name,
      status: () => host.status(),
      waiting: () => host.waiting,
      counters: host.counters,
      transport,
      store,
      wal,
      traces: () => this.tracing?.counters() ?? null,
    }
    return this.telemetry.registry(parts, this.parts.ownMetrics(this.telemetry))
  }

  async serve(auth: AppOptions['auth'], registry: MetricRegistry): Promise<HttpServer> {
    const { host, transport } = this
    if (host === null || transport === null) throw new Error('the node is not assembled')
    const { gid, options } = this.parts
    const onFault = (error: unknown): void => this.onFault(error)
    const app = this.parts.createApp({
      auth,
      onFault,
      ownHosts: [new URL(options.advertise).host],
      ...(options.corsOrigin && { corsOrigins: options.corsOrigin }),
      status: () => ({ ...host.status(), peers: transport.peers() }),
      version,
      backend: host,
      traffic: this.telemetry.traffic,
      trace: this.tracing?.requests,
      moreRoutes: [
        ...leaderRoutes({ status: () => host.status(), handOver: () => host.handOver() }),
        ...(this.tracing?.routes ?? []),
        metricsRoute(registry),
        this.parts.addresses.route(),
        this.recoveryRoute(host, transport),
        ...(this.parts.moreRoutes ?? []),
      ],
      gatewayOptions: {
        backend: host,
        peers: transport,
        self: { gid, replica: options.replica },
        replicas: () => idsIn(this.parts.addresses.of(gid)),
        deadlines: this.deadlines,
        onFault,
      },
    })
    return await listen({
      app,
      ...options.listen,
      onPeerRefused: ({ headers, socket }, { detail }) => {
        const refused = { status: 401, detail }
        this.peerLines.onNote(refusedNote(refused, headers, socket.remoteAddress ?? null))
      },
      onPeerPost: (type, headers, body) =>
        this.lender?.answer(type, body) ?? transport.handlePost(type, headers, body),
      onUpgrade: (request, socket, head) => transport.handleUpgrade(request, socket, head),
    })
  }

  started(
    storage: Storage,
    server: HttpServer,
    peerTokens: PeerTokens,
  ): StartedNode<Request, Reply | GroupReply> {
    const { host, transport } = this
    if (host === null || transport === null) throw new Error('the node is not assembled')
    const stop = async (): Promise<void> => {
      await host.stop({ graceMs: HAND_OVER_MS })
      await server.close({ graceMs: REQUESTS_MS })
      await this.tracing?.stop(SPANS_MS)
      transport.close()
      this.deadlines.close()
      this.telemetry.stop()
      await storage.release()
    }
    const { incarnation } = storage
    const { peerLines: lines } = this
    const { port } = server
    const { gid, addresses } = this.parts
    transport.meet(idsIn(addresses.of(gid)).map(replica => ({ gid, replica })))
    const status = () => host.status()
    const parts = { host, peers: transport, incarnation, status, peerTokens, peerLines: lines }
    return { ...parts, port, stop }
  }

  private recoveryRoute(
    host: Pick<StatusRoutesOptions, 'status'>,
    transport: Transport<Request, Reply | GroupReply>,
  ): Route {
    const { gid, options } = this.parts
    const { storage, data } = options
    const end = (why: string): void => this.fail(new Error(why))
    return recoveryRoute({
      reached: () => {
        const own = transport.peers().filter(peer => peer.gid === gid && peer.isConnected)
        return own.map(({ replica }) => replica)
      },
      dir: storage === 'disk' ? data : undefined,
      status: () => host.status(),
      end,
    })
  }

  private sinks(incarnation: string): readonly EventSink[] {
    const { gid, options, onEvents } = this.parts
    const lines = eventLines({ log: this.life.log, gid, replica: options.replica, incarnation })
    const sinks = [this.telemetry.events.sink, onEvents, this.tracing?.onEvents, lines]
    return sinks.filter(sink => sink !== undefined)
  }

  /** What others hold is right: nothing of this state may be read, led with or passed on. */
  private endIfWrong(storage: Storage): EventSink {
    const { data } = this.parts.options
    return events => {
      for (const { type } of events) {
        if (type === 'electionWon' && storage.isAlone && data !== undefined) hasGoneOn(data)
        if (type === 'outdated') this.endLife(storage, 'its group goes on by another log')
        if (type !== 'stateDiffers') continue
        storage.setStateAside()
        this.fail(new Error('its state is not that of its group: it starts again, and learns'))
      }
    }
  }

  /** Where others remember what it has promised since, its vote could undo what was decided. */
  private notes(storage: Storage) {
    const onOld = (): void => this.endLife(storage, 'its data directory is an old copy')
    return { ...this.peerLines, pasts: storage.pasts, onOld }
  }

  private endLife({ setLifeAside }: Storage, why: string): void {
    if (this.isOld) return
    this.isOld = true
    setLifeAside()
    this.fail(new Error(`${why}: it starts again without, and learns`))
  }

  private resolve(address: Address): string | null {
    const known = this.parts.addresses.of(address.gid)
    if (known !== null) return known[address.replica] || this.parts.addresses.leaverUrl(address)
    return this.replica?.urlOf(address) ?? null
  }

  /** A handler failed: a broken invariant ends the process, anything else concerns one request. */
  private onFault(error: unknown): void {
    if (error instanceof InvariantError) this.fail(error)
    else this.life.log('error', 'a request failed unexpectedly', { error: describe(error) })
  }
}

// Assembles the dashboard, for its process and for tests.

import { createHash, randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { readStatus } from '../ops/cluster-state/cluster-view.ts'
import type { TokenEntry } from '../server/base/tokens.ts'
import { Connections } from '../server/client/connection/connections.ts'
import { createOnce } from '../server/credentials/secrets.ts'
import { followArchive } from '../server/credentials/services-file.ts'
import { newShared } from '../server/http/exchange.ts'
import { type Auth, createAuth } from '../server/http/gate/auth.ts'
import { listenerOf } from '../server/http/listener.ts'
import type { HttpServerOptions } from '../server/http/server.ts'
import type { Log } from '../server/process/log.ts'
import type { ReceiverOptions } from '../server/telemetry/traces/receivers.ts'
import { Dashboard } from './app.ts'
import { Assets } from './assets.ts'
import { Audit } from './auth/audit.ts'
import { hostsOf } from './auth/gate.ts'
import type { LoginLink } from './auth/login-link.ts'
import { SignIn } from './auth/oidc/sign-in.ts'
import { Sessions } from './auth/session.ts'
import { ClusterReader, type ClusterSource } from './model/cluster-reader.ts'
import { Defragmenter } from './model/defragmenter.ts'
import { FolderMeter } from './model/folder-sizes.ts'
import { Guide } from './model/guide.ts'
import { KeyExports } from './model/key-export.ts'
import { WrittenSlots } from './model/written-slots.ts'
import type { Options } from './options.ts'
import { ACTIONS, PAGES } from './pages.ts'
import { ActCollector } from './recorder/act-collector.ts'
import { ReaderToken } from './recorder/reader-token.ts'
import { createRecording } from './recorder/recording.ts'
import { Clients, type Services } from './services.ts'
import { Pairing, type PairingOptions } from './standby/pairing.ts'
import { ActionTracer } from './tracing/action-tracer.ts'

export type AssemblyOptions = Omit<
  Options,
  'listen' | 'peerUrl' | 'linkTokenFile' | 'linkFile' | 'peerTokenFile' | 'readerTokenFile'
> & {
  readonly auth: Auth
  readonly onFault: (error: unknown) => void
  readonly nowMs: () => number
  readonly loginLink: LoginLink | null
  /**
   * Returns the token with which the dashboard polls the cluster; null if it has none of its own.
   */
  readonly ownToken?: () => string | null
  /** How to find the cluster's other dashboards; absent if this is the only one. */
  readonly partners?: Pick<PairingOptions, 'ownUrl' | 'urls' | 'peerTokens'> | undefined
  /** Without peer tokens, the spans of actions do not go to the archive. */
  readonly peerTokens?: ReceiverOptions['peerTokens'] | null
  /** The cluster's list of tokens, as far as this process has it. */
  readonly clusterTokens?: () => readonly TokenEntry[]
  readonly log?: Log
  /** Replaces the network in tests. */
  readonly source?: ClusterSource
  /** The shardmasters' current URLs, which may differ from the flags. */
  readonly currentShardmasters?: () => readonly string[]
}

export type AssembledDashboard = {
  readonly app: Dashboard
  readonly services: Services
  readonly sessions: Sessions
  readonly pairing: Pairing | undefined
  /** Options for the HTTP server. Nodes use the same server, so the same limits apply. */
  readonly http: Omit<HttpServerOptions, 'host' | 'port'>
  close(): Promise<void>
}

export function createDashboard(options: AssemblyOptions): AssembledDashboard {
  const { auth, onFault, nowMs, advertise, shardmasters, nodes, log = () => undefined } = options
  const archive = followArchive(options, log)
  const { oidc, peerTokens } = options
  const personKeys = (): readonly string[] => (oidc && peerTokens ? peerTokens() : [])
  const sessions = new Sessions(auth, nowMs, personKeys)
  const source = options.source === undefined ? {} : { source: options.source }
  const readerToken = new ReaderToken({
    own: options.ownToken ?? (() => null),
    ofSession: () => sessions.readingToken() ?? sessions.readingToken('monitor'),
    isAccepted: async (url, own) =>
      (await readStatus(url, { token: own, timeoutMs: 1_000 })).status !== null,
  })
  const token = () => readerToken.current()
  const { currentShardmasters = () => shardmasters, partners } = options
  const ownUrl = partners?.ownUrl ?? advertise
  const reader: ClusterReader = new ClusterReader({
    ownUrl,
    shardmasters,
    currentShardmasters,
    archive,
    nodes,
    token,
    nowMs,
    onFault,
    isStandby: (): boolean => recording.recorder.isStandby,
    ...source,
  })
  const audit = new Audit(join(options.data, 'audit.jsonl'), nowMs)
  const connections = new Connections({ perNode: 4 })
  const actCollector = new ActCollector({
    audit,
    shardmasters: options.source === undefined ? currentShardmasters : () => [],
    credential: () => peerTokens?.()[0] ?? sessions.readingToken('admin'),
    connections,
    nowMs,
    onFault,
  })
  const recording = createRecording({
    actCollector,
    tokens: options.clusterTokens ?? (() => []),
    folder: join(options.data, 'history'),
    reader,
    token: readerToken,
    ownUrl: partners?.ownUrl ?? null,
    advertise,
    uncopied: (): number => pairing?.failover.uncopied ?? 0,
    isProbing: options.source === undefined,
    nowMs,
    onFault,
    log,
  })
  const services: Services = {
    reader,
    recorder: recording.recorder,
    guide: new Guide({ nowMs, onFault }),
    nowMs,
    clients: new Clients({ shardmasters: currentShardmasters, archive }),
    connections,
    bulkConnections: connections.share(16),
    folderMeter: new FolderMeter(),
    keyExports: new KeyExports(),
    keyNodes: nodes.map(({ url }) => url).filter(url => !shardmasters.includes(url)),
    audit,
    actCollector,
    defragmenter: new Defragmenter(audit, onFault),
    written: new WrittenSlots(),
    grafana: options.grafana,
  }
  // It accepts no token, and only signs and checks the addresses of visitors.
  const forwarders = createAuth({ tokens: [], peerTokens: partners?.peerTokens ?? (() => []) })
  const pairing =
    partners && new Pairing({ ...services, ...partners, auth: forwarders, sessions, log, onFault })
  const address = new URL(advertise)
  const hasArchive = Boolean(options.archive ?? options.servicesFile)
  const receivers: ReceiverOptions =
    peerTokens && hasArchive
      ? { archive, peerTokens, log }
      : { archive: null, peerTokens: () => [''], log }
  const tracer = new ActionTracer({ receivers, reader, name: new URL(ownUrl).host, nowMs, onFault })
  const signIn =
    oidc &&
    new SignIn({ setup: oidc, advertise, personKeys, nodes: () => reader.view.nodes, nowMs, log })
  const app = new Dashboard({
    signIn: signIn ?? null,
    tracer,
    auth,
    forwarders,
    services,
    sessions,
    pages: PAGES,
    actions: ACTIONS,
    assets: new Assets(),
    metrics: recording.metrics,
    cookie: {
      name: `shardglass_${cookieId(options)}`,
      isSecure: address.protocol === 'https:',
      base: address.pathname.replace(/\/+$/, ''),
    },
    ownHosts: [address, new URL(ownUrl)].flatMap(hostsOf),
    partnerRoutes: pairing?.routes,
    loginLink: options.loginLink,
    onFault,
  })
  return {
    app,
    services,
    sessions,
    pairing,
    http: { app: httpApp(app, pairing, options), hasPeers: false },
    close: async () => {
      app.endStreams()
      await services.guide.traffic.stop()
      await services.defragmenter.close()
      await pairing?.close()
      await tracer.close()
      await recording.close()
      await Promise.all([reader.close(), services.clients.close(), services.connections.close()])
      await services.bulkConnections.close()
      await services.audit.close()
    },
  }
}

/**
 * A persistent id for the cookie's name. Browsers share cookies among all ports of a host,
 * and with port forwarding every cluster is at localhost, so dashboards with the same cookie name
 * would end each other's sessions. The dashboards of one cluster share theirs.
 */
function cookieId({ cluster, data }: AssemblyOptions): string {
  if (cluster) return createHash('sha256').update(cluster).digest('hex').slice(0, 16)
  return createOnce(join(data, 'name'), () => randomBytes(8).toString('hex'))
}

function httpApp(app: Dashboard, pairing: Pairing | undefined, { auth, onFault }: AssemblyOptions) {
  const serve = listenerOf(app.hono.fetch, onFault)
  return {
    listener: pairing?.inFrontOf(serve) ?? serve,
    routes: [],
    shared: newShared({ auth, onFault }),
    endStreams: () => app.endStreams(),
    router: null,
  }
}

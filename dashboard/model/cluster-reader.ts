// Polls the latest configuration and every node's status: each second while a page is open,
// otherwise every five seconds. All viewers share one poll. A node that misses the timeout is
// marked with an error, and keeps its last status together with that status's age.

import { EventEmitter } from 'node:events'
import { type ClientList, type ClientQuery, readClients } from '../../ops/cluster-state/clients.ts'
import { readStatus } from '../../ops/cluster-state/cluster-view.ts'
import {
  decodeLoggedLines,
  LOGGED_PATH,
  type LoggedLines,
} from '../../ops/cluster-state/logged-lines.ts'
import { leaversIn } from '../../ops/cluster-state/model/pending-removals.ts'
import { hostnameOf, Names } from '../../ops/cluster-state/names.ts'
import { type NodeReport, readLinks } from '../../ops/cluster-state/network.ts'
import type { NodeStatus } from '../../ops/cluster-state/node-status.ts'
import { agentsAmong } from '../../ops/cluster-state/reach/agent-states.ts'
import { registeredMachines } from '../../ops/cluster-state/reach/registered-machines.ts'
import { waitingAmong } from '../../ops/cluster-state/reach/waiting-machines.ts'
import {
  type ScrapeResult,
  scrape,
  selecting,
  type Target,
} from '../../ops/monitoring/alerts/scrape.ts'
import { LearnedTimeout } from '../../server/base/learned-timeout.ts'
import { KEYSPACES_MAX } from '../../server/base/limits.ts'
import {
  type ConfigView,
  nodesOf,
  placesOf,
  ShardglassError,
  ShardmasterClient,
} from '../../server/client/clerk.ts'
import { callJson } from '../../server/client/connection/call-node.ts'
import { Connections } from '../../server/client/connection/connections.ts'
import { type FleetView, isSilent } from '../../server/client/shardmaster/fleet.ts'
import { CLIENTS_READ } from '../recorder/client-sample.ts'
import { hostOf } from '../views/format.ts'
import type { ClusterView } from './cluster-view.ts'
import { FleetReader } from './fleet-reader.ts'
import { HandoffTracker } from './handoff-tracker.ts'
import { ClusterHealth, type MachineWitnesses } from './health.ts'
import { HostBatches, type HostDirectory } from './host-batches.ts'
import { MetricsReader } from './metrics-reader.ts'
import { NetworkReader } from './network-reader.ts'
import { isResponding, type NodeView } from './node-status.ts'
import { DRAWN_SAMPLES } from './scrape.ts'
import { SteadyFigures } from './steady-figures.ts'

export type KnownNode = { readonly name: string; readonly url: string }

export type ClusterReaderOptions = {
  readonly shardmasters: readonly string[]
  readonly currentShardmasters?: () => readonly string[]
  /** The archives' current base URLs. */
  readonly archive?: () => readonly string[]
  /**
   * The nodes named in the flags. They supply display names, and add spare nodes that are in no
   * configuration.
   */
  readonly nodes: readonly KnownNode[]
  /** The URL at which this dashboard is reached. */
  readonly ownUrl?: string
  /** The token to poll with; null suspends polling. */
  readonly token: () => string | null
  readonly nowMs: () => number
  readonly onFault: (error: unknown) => void
  /** Whether another dashboard records, so that rare polls are enough. */
  readonly isStandby?: () => boolean
  /** Timeout of one status request. */
  readonly timeoutMs?: number
  /** Replaces the network, so that tests can simulate large clusters. */
  readonly source?: ClusterSource
}

export type ClusterSource = {
  config(token: string): Promise<ConfigView>
  clients?(urls: readonly string[], token: string, of?: ClientQuery['of']): Promise<ClientList>
  /** The newest configurations, newest first. */
  history(token: string, limit: number): Promise<readonly ConfigView[]>
  links(url: string, token: string): Promise<NodeReport>
  machines(token: string): Promise<FleetView>
  logged?(url: string, cursor: string, token: string): Promise<LoggedLines | null>
  waiting?: typeof waitingAmong
  agents?: typeof agentsAmong
  metrics(target: Target, token: string): Promise<ScrapeResult>
  status(url: string, token: string): Promise<{ status: NodeStatus } | StatusFailure>
}

type StatusFailure = Pick<NodeView, 'rejectsToken'> & { readonly error: string }

/**
 * How long a poll waits for a status. A node that counts as silent is asked on new connections and
 * scraped early, which would add to the load of one that is only slow.
 */
const STATUS_TIMEOUT = { minMs: 1_000, maxMs: 5_000 }
/** The poll interval while a page is open. */
const WATCHED_MS = 1_000
/** The poll interval while no page is open; the recorder still needs polls. */
const UNWATCHED_MS = 5_000
/** The poll interval of a standby, which must know the nodes when it takes over. */
const STANDBY_MS = 60_000
/** The cluster counts as watched for this long after a page's last request. */
const WATCH_EXPIRY_MS = 12_000
/** How long a page waits for a poll before it shows the last view. */
const PAGE_WAIT_MS = 1_500
/** A view up to this age is shown without waiting. Views get this old if a node times out. */
const RECENT_MS = 3_000
/** The maximum length of `ClusterView.recent`. */
const RECENT_CONFIGS = 50
/** How many entries of the fleet's history a poll reads. */
const FLEET_HISTORY = 50
/** A node whose group has left is polled for this long after its last response. */
const DEPARTED_MS = 30_000

export class ClusterReader {
  /** Emits `poll` after each poll, and `verdict` after each health check. */
  readonly changes = new EventEmitter()
  readonly handoffs = new HandoffTracker()
  readonly steady = new SteadyFigures()
  readonly network = new NetworkReader((url, token) => this.source.links(url, token))
  /** Which replicas share a process. */
  readonly hosts: HostDirectory = new Map()
  readonly fleet: FleetReader
  readonly metrics: MetricsReader
  readonly health: ClusterHealth
  view: ClusterView = { version: 0, at: 0, config: null, configError: null, recent: [], nodes: [] }
  /** The names of nodes and machines, as of the last poll. */
  names = new Names([])
  private readonly options: ClusterReaderOptions
  /** Two connections per node, so that a status request does not wait behind a metrics scrape. */
  private readonly connections = new Connections({ perNode: 2 })
  private readonly statusTimeout = new LearnedTimeout(STATUS_TIMEOUT)
  private readonly batches: HostBatches
  private readonly source: ClusterSource
  private masters: { readonly token: string; readonly client: ShardmasterClient } | null = null
  private polling: Promise<void> | null = null
  private timer: NodeJS.Timeout | null = null
  private watchedAt = Number.NEGATIVE_INFINITY
  private isClosed = false

  constructor(options: ClusterReaderOptions) {
    this.options = options
    this.changes.setMaxListeners(0)
    this.fleet = new FleetReader(token => this.source.machines(token), options.nowMs)
    this.metrics = new MetricsReader(options)
    this.health = new ClusterHealth({
      ...options,
      shardmasters: () => options.currentShardmasters?.() ?? options.shardmasters,
      ownMachine: () => this.ownMachine,
      askMachines: (view, token) => this.askMachines(view, token),
      machineOf: url => this.names.machine(url),
      archive: options.archive ?? (() => []),
      scrape: (target, token) => this.source.metrics(target, token),
      onScraped: ({ nodes }, scraped) => {
        if (this.isClosed) return
        this.metrics.note(nodes, scraped)
        this.changes.emit('verdict')
      },
    })
    this.batches = new HostBatches(this.connections, this.hosts, options.nowMs)
    const headers = selecting([...this.health.samples, ...DRAWN_SAMPLES])
    this.source = options.source ?? {
      config: token => this.master(token).query(-1, { timeoutMs: 1_000 }),
      clients: (urls, token, of) => {
        const call = { token, connections: this.batches, timeoutMs: STATUS_TIMEOUT.maxMs }
        return readClients(
          urls,
          { of, sort: 'requests', limit: of ? KEYSPACES_MAX : CLIENTS_READ },
          call,
        )
      },
      history: (token, limit) => this.master(token).history(limit, { timeoutMs: 1_000 }),
      machines: token => this.master(token).machines(FLEET_HISTORY, { timeoutMs: 1_000 }),
      metrics: (target, token) => scrape(target, { token, headers, connections: this.batches }),
      links: (url, token) => readLinks(url, { token, connections: this.batches }),
      status: (url, token) => this.fetchStatus(url, token),
      logged: (url, cursor, token) => this.fetchLogged(url, cursor, token),
      waiting: waitingAmong,
      agents: agentsAmong,
    }
  }

  /** The machine that runs this dashboard; null if its URL may be that of a proxy elsewhere. */
  get ownMachine(): string | null {
    const { ownUrl = '' } = this.options
    const isOwn =
      ['127.0.0.1', 'localhost', '::1'].includes(hostnameOf(ownUrl)) ||
      this.names.isRegistered(ownUrl)
    return isOwn ? this.names.machine(ownUrl) : null
  }

  /**
   * Returns a recent view immediately. If the view is older than RECENT_MS, waits for a poll, but
   * only up to PAGE_WAIT_MS, so that a hanging node does not block pages.
   */
  async current(): Promise<ClusterView> {
    const now = this.options.nowMs()
    this.watchedAt = now
    const age = now - this.view.at
    if (age <= WATCHED_MS + 250) {
      this.schedule()
      return this.view
    }
    const polled = this.poll()
    if (age <= RECENT_MS) return this.view
    const timeout = new Promise<void>(resolve => setTimeout(resolve, PAGE_WAIT_MS).unref())
    await Promise.race([polled, timeout])
    return this.view
  }

  /** Runs a new poll now, so that the view reflects a change that was just made. */
  async refresh(): Promise<void> {
    this.watchedAt = this.options.nowMs()
    await this.polling
    await this.poll()
  }

  /** The busiest clients of all nodes. Null if the source has none. */
  async clients(token: string, of?: ClientQuery['of']): Promise<ClientList | null> {
    const { nodes } = this.view
    const list = await this.source.clients?.(
      nodes.filter(isResponding).map(({ url }) => url),
      token,
      of,
    )
    const silent = nodes.flatMap(({ url, error }) => (error === null ? [] : { url, error }))
    return list === undefined ? null : { ...list, missing: [...list.missing, ...silent] }
  }

  /** Starts polling, which continues for as long as there is a token. */
  start(): void {
    void this.poll()
  }

  /** Records that a page is open, which keeps polling at the faster rate. */
  markWatched(): void {
    this.watchedAt = this.options.nowMs()
    this.schedule()
  }

  async close(): Promise<void> {
    this.isClosed = true
    if (this.timer !== null) clearTimeout(this.timer)
    await Promise.all([this.connections.close(), this.masters?.client.close()])
  }

  private poll(): Promise<void> {
    if (this.timer !== null) clearTimeout(this.timer)
    this.timer = null
    this.polling ??= this.pollOnce()
      .catch(this.options.onFault)
      .finally(() => {
        this.polling = null
        this.schedule()
      })
    return this.polling
  }

  private schedule(): void {
    if (this.isClosed || this.timer !== null || this.polling !== null) return
    const isWatched = this.options.nowMs() - this.watchedAt < WATCH_EXPIRY_MS
    const unwatchedMs = this.options.isStandby?.() ? STANDBY_MS : UNWATCHED_MS
    const delay = isWatched ? WATCHED_MS : unwatchedMs
    this.timer = setTimeout(() => {
      this.timer = null
      if (this.options.token() !== null) void this.poll()
      else this.watchedAt = Number.NEGATIVE_INFINITY // without a token, polling stops
    }, delay)
    this.timer.unref()
  }

  private async pollOnce(): Promise<void> {
    const token = this.options.token()
    if (token === null || this.isClosed) return
    const before = this.view
    const departed = [...departedOf(before), ...sourcesOf(before), ...leaversIn(before)]
    const [found, views] = await Promise.all([
      this.configOrError(token),
      this.statuses([...new Set([...urlsOf(this.options, before.config), ...departed])], token),
      this.fleet.poll(token),
    ])
    const config = newest(before.config, found.config)
    const known = new Set(views.map(({ url }) => url))
    const others = urlsOf(this.options, config).filter(url => !known.has(url))
    const late = others.length === 0 ? [] : await this.statuses(others, token)
    const leavers = leaversIn({ ...before, config, nodes: views })
    const wanted = new Set([...urlsOf(this.options, config), ...departed, ...leavers])
    for (const url of this.hosts.keys()) if (!wanted.has(url)) this.hosts.delete(url)
    const polled = [...views, ...late].filter(({ url }) => wanted.has(url))
    this.names = this.namesOf(polled, config)
    const nodes = polled
      .map(node => ({ ...node, name: this.names.node(node.url) }))
      .sort(byGroupAndReplica)
    const recent = await this.recent(before, config, token)
    const at = this.options.nowMs()
    const version = before.version + 1
    this.view = { version, at, config, configError: found.error, recent, nodes }
    this.handoffs.note(before, this.view)
    const isWatched = at - this.watchedAt < WATCH_EXPIRY_MS
    // A standby's polls are too far apart for rates, and nobody reads its verdict.
    if (isWatched || !this.options.isStandby?.())
      this.health.scrapeIfDue(this.view, token, isWatched)
    this.changes.emit('poll')
  }

  private async askMachines({ nodes }: ClusterView, token: string): Promise<MachineWitnesses> {
    const lastFleet = this.fleet.view
    const controller = this.fleet.error === null ? lastFleet : null
    const fleet = controller?.machines ?? []
    const responding = nodes.filter(isResponding)
    const known = this.fleet.view?.machines.filter(({ state }) => state !== 'retired')
    const isWhole = responding.length === nodes.length && !known?.some(isSilent)
    if (isWhole || this.source.waiting === undefined)
      return { fleet, controller, lastFleet, agents: [], waiting: [] }
    const masters = responding.filter(({ status }) => status?.gid === 0).map(({ url }) => url)
    const urls = responding.map(({ url }) => url)
    const machines = known ?? (await registeredMachines(masters, token))
    const [waiting, agents = []] = await Promise.all([
      this.source.waiting(machines, urls),
      this.source.agents?.(machines, urls),
    ])
    return { fleet, controller, lastFleet, agents, waiting }
  }

  private namesOf(nodes: readonly NodeView[], config: ConfigView | null): Names {
    const groups = { 0: this.options.shardmasters, ...config?.groups, ...config?.addresses }
    const gids = new Map(
      Object.entries(groups).flatMap(([gid, urls]) => urls.map(url => [url, Number(gid)] as const)),
    )
    const named = nodes.map(({ url, name, status }) => ({
      url,
      gid: status?.gid ?? gids.get(url),
      name: name === hostOf(url) ? status?.name : name,
    }))
    return new Names(named, this.fleet.view?.machines)
  }

  private async configOrError(
    token: string,
  ): Promise<{ readonly config: ConfigView | null; readonly error: string | null }> {
    try {
      return { config: await this.source.config(token), error: null }
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      return { config: null, error: error.detail }
    }
  }

  private async statuses(urls: readonly string[], token: string): Promise<readonly NodeView[]> {
    return Promise.all(
      urls.map(async url => {
        const before = this.view.nodes.find(node => node.url === url)
        const found = await this.source.status(url, token)
        const name = this.options.nodes.find(node => node.url === url)?.name ?? hostOf(url)
        const at = this.options.nowMs()
        if ('status' in found) return { url, name, status: found.status, seenAt: at, error: null }
        const { status = null, seenAt = null } = before ?? {}
        return { url, name, status, seenAt, ...found }
      }),
    )
  }

  /** Fetches the history only after a new configuration, and fewer entries with many shards. */
  private async recent(
    before: ClusterView,
    config: ConfigView | null,
    token: string,
  ): Promise<readonly ConfigView[]> {
    if (config === null || before.recent[0]?.num === config.num) return before.recent
    const limit = config.shards.length > 1_000 ? 5 : RECENT_CONFIGS
    try {
      return await this.source.history(token, limit)
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      return before.recent
    }
  }

  /** The shardmaster client for this token. A new token replaces the client. */
  private master(token: string): ShardmasterClient {
    const shardmasters = this.options.currentShardmasters?.() ?? this.options.shardmasters
    this.masters?.client.alsoTry(shardmasters)
    if (this.masters?.token === token) return this.masters.client
    void this.masters?.client.close()
    const client = new ShardmasterClient({ shardmasters, token, attemptTimeoutMs: 800 })
    this.masters = { token, client }
    return client
  }

  /** The lines after `cursor` that the agent at `url` keeps; null if it gives none. */
  async logged(url: string, cursor: string, token: string): Promise<LoggedLines | null> {
    const found = await this.source.logged?.(url, cursor, token)
    return this.isClosed ? null : (found ?? null)
  }

  private async fetchLogged(url: string, cursor: string, token: string) {
    const path = `${LOGGED_PATH}?after=${encodeURIComponent(cursor)}`
    const call = { path, token, timeoutMs: STATUS_TIMEOUT.maxMs, connections: this.connections }
    return (await callJson(url, call, decodeLoggedLines)).value
  }

  private async fetchStatus(
    url: string,
    token: string,
  ): Promise<{ status: NodeStatus } | StatusFailure> {
    const startedAt = performance.now()
    // In whole seconds, since only reads with the same timeout share a batch.
    const learnedMs = 1_000 * Math.ceil(this.statusTimeout.ms(startedAt) / 1_000)
    const timeoutMs = this.options.timeoutMs ?? learnedMs
    const { status, error, cause } = await readStatus(url, {
      connections: this.batches,
      token,
      timeoutMs,
    })
    if (status !== null) {
      // Only responses count: a frozen node must not make every poll longer.
      this.statusTimeout.onWaited(startedAt, performance.now())
      return { status }
    }
    const text = cause ?? ERROR_TEXTS[error] ?? error.replace('http-', 'HTTP status ')
    return { error: text, rejectsToken: ['http-401', 'http-403', 'http-429'].includes(error) }
  }
}

const ERROR_TEXTS: Readonly<Record<string, string>> = {
  timeout: 'no response in time',
  aborted: 'not polled',
  unreachable: 'not reachable',
  'http-401': 'token rejected',
  'not-json': 'invalid response',
  odd: 'invalid response',
}

function urlsOf(options: ClusterReaderOptions, config: ConfigView | null): readonly string[] {
  const members = config === null ? [] : nodesOf(config)
  const moved = config?.addresses?.['0']?.filter(Boolean)
  const known = options.nodes.map(({ url }) => url)
  if (moved === undefined) return [...new Set([...options.shardmasters, ...members, ...known])]
  const others = known.filter(url => !options.shardmasters.includes(url))
  return [...new Set([...moved, ...members, ...others])]
}

/**
 * The group nodes that responded recently. They stay polled after their group leaves, so that the
 * operator sees when they are safe to stop; one missed response does not drop them.
 */
function departedOf(before: ClusterView): readonly string[] {
  if (before.config === null) return []
  return before.nodes
    .filter(({ status, seenAt }) => {
      const isRecent = before.at - (seenAt ?? Number.NEGATIVE_INFINITY) <= DEPARTED_MS
      return status !== null && status.gid > 0 && isRecent
    })
    .map(({ url }) => url)
}

/**
 * The nodes of groups that are the source of a handoff. Such a group may have left before the first
 * poll, and can keep serving for hours.
 */
function sourcesOf({ nodes, recent }: ClusterView): readonly string[] {
  const shards = nodes.flatMap(({ status }) => status?.machine.shards ?? [])
  const gids = new Set(shards.filter(({ phase }) => phase === 'awaited').map(({ peer }) => peer))
  return [...gids]
    .flatMap(gid => recent.map(config => placesOf(config, gid)).find(Boolean) ?? [])
    .filter(Boolean)
}

/** Picks the newer configuration, because a lagging shardmaster may return an older one. */
function newest(before: ConfigView | null, found: ConfigView | null): ConfigView | null {
  if (found === null) return before
  return before !== null && before.num > found.num ? before : found
}

function byGroupAndReplica(one: NodeView, other: NodeView): number {
  const gid = (node: NodeView) => node.status?.gid ?? Number.MAX_SAFE_INTEGER
  const replica = (node: NodeView) => node.status?.replica ?? Number.MAX_SAFE_INTEGER
  return gid(one) - gid(other) || replica(one) - replica(other) || (one.name < other.name ? -1 : 1)
}

// One machine's view of a simulated deployment, through its dashboard and through the health check
// of `shardctl health`. The check's requests are answered in this process, and open no connection.

import { AsyncLocalStorage } from 'node:async_hooks'
import { agentsAmong } from '../../../ops/cluster-state/reach/agent-states.ts'
import { waitingAmong } from '../../../ops/cluster-state/reach/waiting-machines.ts'
import { checkHealth } from '../../../ops/monitoring/health/check.ts'
import { type Answer, Connections } from '../../../server/client/connection/connections.ts'
import { targetsOf } from '../../../server/runtime/discovery/targets-route.ts'
import { SimulatedDeployment } from './simulated-deployment.ts'
import { fleetGauges } from './simulated-fleet.ts'
import { simulatedScrape } from './simulated-metrics.ts'

const current = new AsyncLocalStorage<SimulatedObserver>()
const { exchange } = Connections.prototype
Connections.prototype.exchange = async function (url, request, limits) {
  const observer = current.getStore()
  return observer?.answer(url, request.path) ?? exchange.call(this, url, request, limits)
}

/** The check waits 2 s between scrapes, and 10 s for a doubtful finding. Its clock runs faster. */
const checkStart = new AsyncLocalStorage<number>()
const { now } = Date
Date.now = () => now() + 5 * (now() - (checkStart.getStore() ?? now()))

const TIMEOUT = { type: 'failed', reason: 'timeout', isDefinite: true, cause: new Error('late') }

export class SimulatedObserver {
  readonly deployment = new SimulatedDeployment({ machines: 5, groups: 4 })
  readonly rig = this.deployment.rig
  readonly cluster = this.rig.cluster
  /** The machines to which new connections time out. A dashboard keeps its connections. */
  closed: readonly string[] = []
  /** The machines whose replicas run, but miss every scrape. */
  late: readonly string[] = []
  /** By machine, why its agent is not ready. */
  unready: Record<string, string> = {}
  /** Changes the metrics before each scrape of a node. */
  onScrape: (url: string, seconds: number) => void = () => {}
  private hidden: readonly string[] = []

  constructor() {
    const { source } = this.cluster
    source.metrics = async ({ url }) => this.scrape(url)
    source.waiting = waitingAmong
    source.agents = agentsAmong
  }

  machineOf(url: string): string {
    return `m${/127\.9\.0\.(\d)/.exec(url)?.[1]}`
  }

  urlsOn(machine: string): string[] {
    return this.deployment.urls.flat().filter(url => this.machineOf(url) === machine)
  }

  /** Leaves only these machines in sight. Groups with a majority among them elect a leader. */
  partition(side: readonly string[]): void {
    const { fleet, statuses, metrics, source } = this.cluster
    this.hidden = fleet.machines.map(({ name }) => name).filter(name => !side.includes(name))
    for (const name of this.hidden) this.deployment.kill(name)
    const gauges = fleetGauges(fleet)
    for (const name of Object.keys(gauges)) delete metrics.get(this.deployment.urls[0][0])[name]
    for (const [gid, urls] of this.deployment.urls.entries()) {
      const left = urls.filter(url => statuses.has(url))
      if (left.length >= 2) statuses.get(left[0]).role = 'leader'
      if (gid > 0) continue
      if (left.length >= 2) Object.assign(metrics.get(left[0]), gauges)
      else source.machines = () => simulatedOutage(source, this.cluster)
    }
  }

  /** The dashboard's verdict after some polls, 10 s apart. */
  async dashboard(polls = 3) {
    for (let poll = 0; poll < polls; poll++) {
      this.rig.nowMs += 10_000
      await current.run(this, () => this.rig.poll())
    }
    return this.rig.dashboard.services.reader.health.verdict()
  }

  /** By default with the addresses of all replicas. */
  shardctl(shardmasters = this.deployment.urls[0], others = this.deployment.urls.slice(1).flat()) {
    const entries = [...shardmasters, ...others]
    const nodes = entries.map(url => ({ url, name: new URL(url).host }))
    const options = { shardmasters, nodes, entries, archive: null, token: 't' }
    return current.run(this, () => checkStart.run(now(), () => checkHealth(options)))
  }

  answer(url: string, path: string): Answer {
    const machine = this.machineOf(url)
    const { statuses, fleet, config } = this.cluster
    if ([...this.hidden, ...this.closed].includes(machine)) return TIMEOUT
    if (/:4[12]00$/.test(url)) {
      const detail = this.unready[machine]
      if (path === '/metrics') return response(404, {})
      if (detail === undefined) return response(path === '/readyz' ? 200 : 404, {})
      return response(503, { type: 'urn:shardglass:not-ready', detail })
    }
    if (!statuses.has(url)) return { ...TIMEOUT, reason: 'unreachable' }
    if (path === '/metrics') {
      const result = this.scrape(url)
      return result.type === 'up' ? response(200, result.text) : TIMEOUT
    }
    const masters = this.deployment.urls[0]
    if (path === '/v1/targets') {
      const sources = { shardmasters: () => masters, config: () => config, leavers: () => ({}) }
      return response(200, targetsOf({ ...sources, cluster: 'c', services: () => ({}) }))
    }
    const hasQuorum = masters.filter(one => statuses.has(one)).length >= 2
    return hasQuorum || path.includes('stale') ? response(200, onTheWire(fleet)) : response(503, {})
  }

  private scrape(url: string) {
    const machine = this.machineOf(url)
    if ([...this.hidden, ...this.late].includes(machine)) return { type: 'timeout' }
    this.onScrape(url, (checkStart.getStore() ? Date.now() : this.rig.nowMs) / 1000)
    return simulatedScrape(this.cluster, { url, role: 'shardkv' })
  }
}

/** Fails as a request does that needs the shardmasters' quorum. */
async function simulatedOutage(source, cluster) {
  cluster.isMasterAway = true
  const failing = source.config()
  cluster.isMasterAway = false
  return failing
}

function onTheWire(fleet) {
  const observed = {
    incarnation: 'i',
    role: 'follower',
    formation: null,
    members: [],
    config: 1,
    clusterVersion: 5,
    decided: 0,
    durable: 0,
    bytes: 0,
    receivedBytes: 0,
    isEmpty: false,
    needsRecovery: false,
  }
  const json = JSON.stringify({ lastGid: 4, ...fleet })
  return json.replaceAll('"observed":{}', `"observed":${JSON.stringify(observed)}`)
}

function response(status: number, body: string | object): Answer {
  const text = typeof body === 'string' ? body : JSON.stringify(body)
  return { type: 'answer', status, headers: {}, body: Buffer.from(text) }
}

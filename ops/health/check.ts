// Checks a cluster's health by asking its processes directly: no dashboard or Prometheus is involved.

import { setTimeout as sleep } from 'node:timers/promises'
import { Connections } from '../../server/client/connections.ts'
import { newestTargets } from '../observe/target-file.ts'
import { HealthMonitor } from './monitor.ts'
import { roleOf, scrape, serviceTarget, type Target } from './scrape.ts'
import { unknown, type Verdict, verdictOf } from './verdict.ts'

export type HealthCheckOptions = {
  /** Base URLs. */
  readonly shardmasters: readonly string[]
  readonly archive: string | null
  readonly token: () => string
  /** Names for findings. These nodes also list the cluster while the shardmasters are down. */
  readonly nodes?: readonly { readonly name: string; readonly url: string }[]
}

const SETTLE_INTERVAL_MS = 2_000
const NODES_ASKED = 12

export class HealthCheck {
  private readonly options: HealthCheckOptions
  private readonly monitor = new HealthMonitor()
  private readonly connections = new Connections({ perNode: 1 })
  private replicas: readonly Target[]

  constructor(options: HealthCheckOptions) {
    this.options = options
    this.replicas = options.shardmasters.map((url, replica) => this.targetOf(url, 0, replica))
  }

  /** One scrape, for callers that keep watching. */
  async poll(): Promise<Verdict> {
    await this.discover()
    if (this.replicas.length > 0) return this.observe()
    const [text, action] = [
      'No node listed the cluster.',
      'Check the addresses, the token and the CA.',
    ]
    return verdictOf(Date.now(), [
      unknown({ condition: 'NoGroups', text, action, since: Date.now() }),
    ])
  }

  /** Scrapes twice, and on through the probation of a condition that may be transient. */
  async settle(): Promise<Verdict> {
    let verdict = await this.poll()
    while (this.replicas.length > 0 && !this.monitor.isSettled) {
      await sleep(SETTLE_INTERVAL_MS)
      verdict = await this.observe()
    }
    return verdict
  }

  close(): Promise<void> {
    return this.connections.close()
  }

  private async observe(): Promise<Verdict> {
    const { archive, token } = this.options
    const call = { token: token(), connections: this.connections }
    const targets = this.replicas.concat(archive === null ? [] : serviceTarget('archive', archive))
    const scraped = await Promise.all(
      targets.map(async one => ({ ...one, ...(await scrape(one, call)) })),
    )
    return this.monitor.observe(Date.now(), scraped)
  }

  /** The last list stays if nobody responds. */
  private async discover(): Promise<void> {
    const { token, nodes = [] } = this.options
    const ask = (asked: readonly { readonly url: string }[]) => {
      const urls = [...new Set(asked.map(({ url }) => url))]
      return newestTargets({ token, shardmasters: urls.slice(0, NODES_ASKED) })
    }
    let listed = await ask(this.replicas.filter(({ gid }) => gid === 0))
    // Shardmasters that lost their data respond, but know no group.
    if (!listed?.some(({ labels }) => labels.role === 'shardkv')) {
      listed = (await ask([...this.replicas.filter(({ gid }) => gid > 0), ...nodes])) ?? listed
    }
    if (listed === null) return
    this.replicas = listed.map(({ targets: [host], labels }) => {
      const url = `${labels.__scheme__}://${host}${labels.__metrics_path__?.replace(/\/metrics$/, '')}`
      return this.targetOf(url, Number(labels.group), Number(labels.replica))
    })
  }

  private targetOf(url: string, gid: number, replica: number): Target {
    const name = this.options.nodes?.find(node => node.url === url)?.name ?? new URL(url).host
    return { url, name, role: roleOf(gid), gid, replica }
  }
}

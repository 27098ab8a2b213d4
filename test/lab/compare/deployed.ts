// A deployment of three machines, with TLS, agents, archives and dashboards.

import { join, resolve } from 'node:path'
import { ROOT } from '../../support/cluster/child.ts'
import { until } from '../../support/cluster/cluster.ts'
import { ManagedCluster, PATIENCE_MS } from '../../support/cluster/managed.ts'
import { ServedCluster } from '../../support/cluster/served.ts'
import type { System } from './system.ts'

const MACHINES = [1, 2, 3]
export const KEYSPACE = 'lab'

export class Deployed implements System {
  readonly cluster: ManagedCluster
  certDir?: string
  /** Earlier builds have no API port, so their clients use the ports of group 1. */
  private listener: 'api' | 'front' | 1 = 1
  private readonly gids: readonly number[]

  private constructor(cluster: ManagedCluster, groups: number) {
    this.cluster = cluster
    this.gids = Array.from({ length: groups }, (_, index) => index + 1)
  }

  /** What `shardglass serve` and `shardctl create` make without options: one group. */
  static async startDefault({ root = ROOT } = {}): Promise<Deployed> {
    const options = { root: resolve(root), sharesSession: true, createFlags: [] }
    const system = new Deployed(await ServedCluster.start(options), 1)
    system.listener = 'api'
    return system
  }

  /** The default deployment with one keyspace, whose clients call the fronts. */
  static async startKeyspace({ root = ROOT, settings = [] } = {}): Promise<Deployed> {
    const system = await Deployed.startDefault({ root })
    const { cluster } = system
    system.listener = 'front'
    system.certDir = join(cluster.folder, 'client')
    try {
      await cluster.shardctl('keyspace', 'create', KEYSPACE, ...settings)
      await cluster.shardctl('keyspace', 'credentials', KEYSPACE, '--cert-dir', system.certDir)
      await cluster.untilFleet('the fronts serve', ({ machines }) =>
        machines.every(({ last }) => last?.front?.isServing),
      )
      return system
    } catch (error) {
      await system.stop()
      throw error
    }
  }

  /** From the folders of `shardglass init`. `root`: the checkout whose build runs. */
  static async start({ groups = 2, root = ROOT } = {}): Promise<Deployed> {
    // Linux shares the CPU among sessions first, so the agents stay in this one, as etcd does.
    const options = { groups, root: resolve(root), sharesSession: true, flags: ['--shards', '64'] }
    const cluster = await ManagedCluster.start(options)
    const system = new Deployed(cluster, groups)
    const { status } = await cluster.request(cluster.url(1, 'api'), '/healthz')
    if (status === 200) system.listener = 'api'
    return system
  }

  get pids(): readonly number[] {
    return this.machines.flat()
  }

  /** The pids of each machine. */
  get machines(): readonly (readonly number[])[] {
    return MACHINES.map(number => [
      this.cluster.agent(number).pid,
      ...this.cluster.children(number),
    ])
  }

  /** One address per machine. */
  get nodeUrls(): readonly string[] {
    return MACHINES.map(number => this.cluster.url(number, this.listener))
  }

  private get replicaUrls(): readonly string[] {
    return this.gids.flatMap(gid => MACHINES.map(number => this.cluster.url(number, gid)))
  }

  get clientUrls(): readonly string[] {
    return MACHINES.map(number => this.cluster.url(number, 0))
  }

  get token(): string {
    return this.cluster.token
  }

  get caFile(): string {
    return join(this.cluster.admin, 'ca.crt')
  }

  /** Waits until every group has a leader, and returns the first group's. */
  async leaderUrl(): Promise<string> {
    let leaders = []
    await this.cluster.untilFleet('every group has a leader', async () => {
      leaders = (await this.views()).filter(({ status }) => status?.role === 'leader')
      return leaders.length === this.gids.length
    })
    return leaders[0].url
  }

  /** Waits until a rollout may go on past each of these machines. */
  async untilReady(numbers: readonly number[] = MACHINES): Promise<void> {
    const { cluster } = this
    for (const number of numbers) {
      const probe = () => cluster.request(cluster.url(number, 'agent'), '/readyz/rollout')
      const isReady = async (): Promise<boolean> => (await probe()).status === 200
      await until(`machine ${number} is ready`, isReady, PATIENCE_MS)
    }
  }

  async restartInTurn(): Promise<void> {
    for (const number of MACHINES) {
      await this.cluster.shutDown(number)
      this.cluster.start(number)
      await this.untilReady([number])
    }
  }

  /** How many elections have been won since the start, in all groups. */
  get elections(): number {
    const logs = MACHINES.map(number => this.cluster.agent(number).output).join('')
    return logs.match(/ elected leader/g)?.length ?? 0
  }

  stop(): Promise<void> {
    return this.cluster.stop()
  }

  private views() {
    return Promise.all(
      this.replicaUrls.map(async url => {
        const response = await this.cluster.request(url, '/v1/status')
        return { url, status: response.status === 200 ? JSON.parse(response.body) : null }
      }),
    )
  }
}

// A deployment of three machines, with TLS, agents, archives and dashboards.

import { join, resolve } from 'node:path'
import { ROOT } from '../../support/cluster/child.ts'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import type { System } from './system.ts'

const MACHINES = [1, 2, 3]
export const KEYSPACE = 'lab'

export class Deployed implements System {
  readonly cluster: ServedCluster
  certDir?: string
  private listener: 'api' | 'front' = 'api'
  private readonly gids: readonly number[]

  private constructor(cluster: ServedCluster, groups: number) {
    this.cluster = cluster
    this.gids = Array.from({ length: groups }, (_, index) => index + 1)
  }

  /**
   * What `shardglass serve` and `shardctl create` make without options, with further groups.
   * `root`: the checkout whose build runs.
   */
  static async start({ groups = 2, root = ROOT } = {}): Promise<Deployed> {
    // Linux shares the CPU among sessions first, so the agents stay in this one, as etcd does.
    const options = { groups, root: resolve(root), sharesSession: true, createFlags: [] }
    return new Deployed(await ServedCluster.start(options), groups)
  }

  /** The default deployment with one keyspace, whose clients call the fronts. */
  static async startKeyspace({ root = ROOT, settings = [] } = {}): Promise<Deployed> {
    const system = await Deployed.start({ groups: 1, root })
    const { cluster } = system
    system.listener = 'front'
    try {
      system.certDir = await system.createKeyspace(KEYSPACE, settings)
      await cluster.untilFleet('the fronts serve', ({ machines }) =>
        machines.every(({ last }) => last?.front?.isServing),
      )
      return system
    } catch (error) {
      await system.stop()
      throw error
    }
  }

  /** A further keyspace, as its clients see the deployment. */
  async tenant(name: string): Promise<System> {
    const certDir = await this.createKeyspace(name)
    const { pids, nodeUrls, clientUrls, caFile } = this
    const leaderUrl = async (): Promise<string> => nodeUrls[0] // any front serves it
    const stop = (): Promise<void> => this.stop()
    return { pids, nodeUrls, clientUrls, token: null, caFile, certDir, leaderUrl, stop }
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

  /** Returns the folder of its client certificate. */
  private async createKeyspace(name: string, settings: readonly string[] = []): Promise<string> {
    const certDir = join(this.cluster.folder, `client-${name}`)
    await this.cluster.shardctl('keyspace', 'create', name, ...settings)
    await this.cluster.shardctl('keyspace', 'credentials', name, '--cert-dir', certDir)
    return certDir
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

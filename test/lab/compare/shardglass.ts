// A Shardglass cluster as it is by default: three shardmasters, one group that owns all shards, and the
// archive, to which every replica sends the trace of every instance; and somebody who reads all metrics
// each second, as Prometheus would.

import { INTERVAL_SECONDS } from '../../../ops/machine/local/local-prometheus.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { TOKEN } from '../../support/cluster/cluster.ts'
import { settled } from '../../support/cluster/settled.ts'
import { ChaosCluster } from '../chaos/cluster.ts'
import type { Member } from '../chaos/member.ts'
import type { System } from './system.ts'

export type ShardglassPlan = {
  readonly folder: string
  readonly replicas: number
  readonly shards: number
  /** Of so many replicas each; default 1. Clients ask the first. */
  readonly groups?: number
  /** Further variables of the environment of all nodes. */
  readonly env: Readonly<Record<string, string>>
  /** Checkout whose build is run; absent: this one. */
  readonly root?: string
}

const SHARDMASTERS = 3
const READY_MS = 60_000
/** Longer than any turn. */
const UNSEEN_SECONDS = 3_600
/** As often as Prometheus does by ops/prometheus.yml. */
const SCRAPE_MS = INTERVAL_SECONDS * 1000

export class Shardglass implements System {
  readonly token = TOKEN
  private readonly cluster: ChaosCluster
  private readonly connections = new Connections({ perNode: 1 })
  private scraper: NodeJS.Timeout | null = null
  private isSeen = true

  private constructor(cluster: ChaosCluster) {
    this.cluster = cluster
  }

  static async start(plan: ShardglassPlan): Promise<Shardglass> {
    const { folder, replicas, groups = 1, shards, env, root } = plan
    const cluster = await ChaosCluster.start({
      ...{ room: { folder, id: String(process.pid), isOwn: false }, layout: {}, hasArchive: true },
      ...{ env, root, shardmasterFlags: ['--shards', String(shards)] },
      sizes: [SHARDMASTERS, ...Array(groups).fill(replicas)],
    })
    const system = new Shardglass(cluster)
    try {
      const config = await settled(cluster)
      if (groups > 1) {
        // Shards go to the groups in turn: nine of ten keys of a load then lie in another group than the next key.
        const moves = config.shards.map((_, shard) => ({ shard, gid: 1 + (shard % groups) }))
        await cluster.shardmasters().moves(moves)
        await settled(cluster)
      }
      system.scraper = setInterval(() => void system.scrape(), SCRAPE_MS)
      return system
    } catch (error) {
      await system.stop()
      throw error
    }
  }

  /** Shardmasters, which are idle, and the archive are counted all the same. */
  get pids(): readonly number[] {
    return [...this.cluster.members, this.cluster.archive].map(({ pid }) => pid)
  }

  get clientUrls(): readonly string[] {
    return this.cluster.shardmasterUrls
  }

  get nodeUrls(): readonly string[] {
    return this.cluster.members.filter(({ gid }) => gid > 0).map(({ url }) => url)
  }

  get replicas(): readonly Member[] {
    return this.cluster.group(1)
  }

  async leaderUrl(): Promise<string> {
    return (await this.leader()).url
  }

  leader(): Promise<Member> {
    return this.cluster.leader(1)
  }

  /** False: no traces of instances and requests are made, and nobody reads metrics. */
  async see(isSeen: boolean): Promise<void> {
    this.isSeen = isSeen
    const path = `/v1/trace-pause?seconds=${isSeen ? 0 : UNSEEN_SECONDS}`
    const headers = { authorization: `Bearer ${this.token}` }
    for (const { url } of this.cluster.members) {
      const request = { method: 'POST', path, headers } as const
      const answer = await this.connections.exchange(url, request, { timeoutMs: READY_MS })
      if (answer.type === 'answer' && answer.status === 200) continue
      throw new Error(`${url} does not ${isSeen ? 'begin' : 'stop'} tracing`)
    }
  }

  async stop(): Promise<void> {
    if (this.scraper !== null) clearInterval(this.scraper)
    await this.connections.close()
    await this.cluster.stop()
  }

  /** Reads the metrics of every node that runs; says how many gave them. None is asked while unseen. */
  async scrape(): Promise<number> {
    if (!this.isSeen) return 0
    const headers = { authorization: `Bearer ${this.token}` }
    const request = { method: 'GET', path: '/metrics', headers } as const
    const answers = await Promise.all(
      this.cluster.members
        .filter(({ isRunning }) => isRunning)
        .map(({ url }) => this.connections.exchange(url, request, { timeoutMs: SCRAPE_MS })),
    )
    return answers.filter(answer => answer.type === 'answer' && answer.status === 200).length
  }
}

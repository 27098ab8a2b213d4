// Cuts links between real processes, one at a time, beside the workload.

import { callNode } from '../../../server/client/connection/call-node.ts'
import { TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { CLIENT, type Cut, FaultyProxy } from '../../support/network/faulty-proxy.ts'
import { SHARDS, Workload } from './workload.ts'

export class ProcessLinks {
  readonly cluster: TestCluster
  private readonly links: FaultyProxy

  private constructor(cluster: TestCluster, links: FaultyProxy) {
    this.cluster = cluster
    this.links = links
  }

  static async start(): Promise<ProcessLinks> {
    const links = new FaultyProxy()
    const shardmasterFlags = ['--shards', String(SHARDS)]
    const layout = { groups: [3, 3], shardmasters: 1, flags: ['--traces', 'off'] }
    const options = { processes: true, ...layout, shardmasterFlags, proxy: links.open }
    const cluster = await TestCluster.start(options).catch(error => {
      links.close()
      throw error
    })
    return new ProcessLinks(cluster, links)
  }

  async stop(): Promise<void> {
    await this.cluster.stop()
    this.links.close()
  }

  async betweenLeaders(): Promise<Cut> {
    return { from: (await this.cluster.leader(1)).name, to: (await this.cluster.leader(2)).name }
  }

  async followerToLeader(): Promise<Cut> {
    const leader = await this.cluster.leader(2)
    const follower = this.cluster.group(2).find(node => node !== leader)
    return { from: follower.name, to: leader.name, isOneWay: true }
  }

  async clientsToLeader(): Promise<Cut> {
    return { from: CLIENT, to: (await this.cluster.leader(1)).name }
  }

  /** Runs the workload and `check` during the cut. Returns the workload's longest round in ms. */
  async during(cut: Cut, check?: (workload: Workload) => Promise<unknown>): Promise<number> {
    const workload = new Workload(this.cluster.shardmasterUrls)
    let longestMs: number
    try {
      await workload.start(cut.from === CLIENT ? [] : [[this.cluster.node(cut.from).url]])
      workload.longestMs.clear()
      this.links.cut(cut)
      await workload.round()
      await workload.round()
      longestMs = Math.max(...workload.longestMs.values())
      await check?.(workload)
    } finally {
      this.links.heal()
      await workload.stop()
    }
    const isDirect = async () => (await this.total('transport_relayed_peers')) === 0
    await until('all traffic is direct', isDirect)
    return longestMs
  }

  /** The sum of a metric over all nodes; NaN if one does not report it. */
  async total(name: string): Promise<number> {
    const call = { path: '/metrics', token: TOKEN, timeoutMs: 30_000 }
    const answers = await Promise.all(this.cluster.nodes.map(({ url }) => callNode(url, call)))
    const sample = new RegExp(`^shardglass_${name}\\b.* (\\S+)$`, 'm')
    return answers.reduce((sum, { body }) => sum + Number(sample.exec(String(body))?.[1]), 0)
  }
}

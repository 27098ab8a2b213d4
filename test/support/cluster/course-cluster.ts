// The course's cluster of real processes: shardmasters and groups with 10 shards and the first-byte
// partitioner, whose every request to another node, and every client's, goes through a network that
// can fail (course-network.ts). Groups join when a test says so.

import { constants } from 'node:os'
import { Clerk, type ConfigView, ShardmasterClient } from '../../../server/client/clerk.ts'
import { FaultyNetwork } from '../network/course-network.ts'
import { TestCluster, TOKEN } from './cluster.ts'
import { settled } from './settled.ts'

export const SHARDS = 10

export type CourseOptions = {
  readonly shardmasters: number
  /** Replicas of groups 1, 2, … */
  readonly groups: readonly number[]
  readonly seed: number
}

export class CourseCluster extends TestCluster {
  readonly network: FaultyNetwork

  private constructor(seed: number) {
    super()
    this.network = new FaultyNetwork(seed)
  }

  static override start({ seed, ...sizes }: CourseOptions): Promise<CourseCluster> {
    const cluster = new CourseCluster(seed)
    return cluster.launch({
      processes: true,
      ...sizes,
      joining: [],
      shardmasterFlags: ['--shards', String(SHARDS), '--partitioner', 'first-byte'],
      proxy: node => cluster.network.open(node),
      // This process is their network, and must not be slower than their timeouts.
      priority: constants.priority.PRIORITY_BELOW_NORMAL,
    })
  }

  urls(gid: number): readonly string[] {
    return this.group(gid).map(({ url }) => url)
  }

  names(gid: number): readonly string[] {
    return this.group(gid).map(({ name }) => name)
  }

  get allNames(): readonly string[] {
    return this.nodes.map(({ name }) => name)
  }

  /** By configuration, or through certain nodes alone, which pass requests on. */
  clerkWith(options: { endpoints?: readonly string[]; timeoutMs?: number }): Clerk {
    const { endpoints, timeoutMs = 60_000 } = options
    const way = endpoints === undefined ? { shardmasters: this.urls(0) } : { endpoints }
    const clerk = new Clerk({ ...way, token: TOKEN, timeoutMs })
    this.clients.push(clerk)
    return clerk
  }

  /** Of all shardmasters, or of certain ones alone. */
  shardmaster(urls: readonly string[] = this.urls(0), timeoutMs = 60_000): ShardmasterClient {
    const client = new ShardmasterClient({ shardmasters: urls, token: TOKEN, timeoutMs })
    this.clients.push(client)
    return client
  }

  /** The group joins, under its proxies' URLs. */
  async join(gid: number): Promise<ConfigView> {
    return this.shardmaster().join(gid, this.urls(gid))
  }

  /** Waits until a configuration's moves are over in the groups named, whoever else is there. */
  async settled(num: number, gids: readonly number[], timeoutMs?: number): Promise<void> {
    const config = await this.shardmaster().query(num)
    await settled(this, { config, gids, timeoutMs, leadersOnly: true })
  }

  /** The nodes' own words of what must never happen; empty if nothing did. */
  get errors(): readonly string[] {
    return this.nodes.flatMap(({ output }) => output.match(/^\S+ \S+ error .*$/gm) ?? [])
  }

  override async stop(): Promise<void> {
    await super.stop()
    this.network.close()
  }
}

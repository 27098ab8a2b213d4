// A survey finds the groups of a cluster and the holder of each shard. A group responds through its
// log, so a survey that locates every shard also shows that all groups needed for a cut have a
// quorum.

import type { GroupReport } from '../../../../server/shardkv/backup/protocol.ts'
import type { Config } from '../../../../server/shardmaster/config/config.ts'
import { Group } from './group.ts'
import { type Holders, holdersOf } from './holders.ts'
import { ClusterReplaced, type Port } from './port.ts'

export type Survey = {
  /** The reports of the groups that responded. */
  readonly reports: ReadonlyMap<Group, GroupReport>
  readonly holders: Holders
  /** Why some shard has no holder; null if all have one. */
  readonly obstacle: string | null
}

type Options = {
  readonly port: Port
  readonly config: Pick<Config, 'groups' | 'shards'>
  readonly silenceMs: number
}

export class Surveyor {
  private readonly options: Options
  private readonly groups = new Map<number, Group>()
  private isConfigNeeded = false

  constructor(options: Options) {
    this.options = options
    this.adopt(options.config)
  }

  async survey(): Promise<Survey> {
    const { port, config, silenceMs } = this.options
    if (this.isConfigNeeded) this.adopt((await port.config()) ?? { groups: {} })
    const reports = new Map<Group, GroupReport>()
    const failures: string[] = []
    const surveyed = new Set<Group>()
    const track = async (group: Group): Promise<void> => {
      if (surveyed.has(group)) return
      surveyed.add(group)
      const response = await group.callAny({ op: 'track' }, silenceMs)
      if (response.type !== 'tracked') return void failures.push(group.explain(response))
      if (response.report.shardCount !== config.shards.length) {
        throw new ClusterReplaced(`group ${group.gid} now has another number of shards`)
      }
      reports.set(group, response.report)
      // A group that has left is in no configuration, but may still hold shards.
      const peers = response.report.peers.map(([gid, urls]) => this.add(gid, urls, false))
      await Promise.all(peers.map(track))
    }
    await Promise.all([...this.groups.values()].map(track))
    const holders = holdersOf(new Map([...reports].map(([{ gid }, report]) => [gid, report])))
    const unplaced = config.shards.findIndex((_, shard) => !holders.byShard.has(shard))
    this.isConfigNeeded = unplaced >= 0
    if (unplaced >= 0) {
      const obstacle = failures.sort().join('; ') || `no group serves shard ${unplaced}`
      return { reports, holders, obstacle }
    }
    for (const group of surveyed) {
      if (!reports.has(group) && !holders.involved.has(group.gid)) this.groups.delete(group.gid)
    }
    return { reports, holders, obstacle: null }
  }

  private adopt({ groups }: Pick<Config, 'groups'>): void {
    for (const [gid, urls] of Object.entries(groups)) this.add(Number(gid), urls, true)
  }

  private add(gid: number, urls: readonly string[], isAuthoritative: boolean): Group {
    const group = this.groups.get(gid) ?? new Group(gid, this.options.port)
    group.learn(urls, isAuthoritative)
    this.groups.set(gid, group)
    return group
  }
}

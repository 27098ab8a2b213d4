// What goes wrong: the operator's mistakes, and losses beyond what a group tolerates.

import { gidsOf } from '../../../server/shardmaster/change.ts'
import type { Config } from '../../../server/shardmaster/config.ts'
import { Random } from '../../support/random.ts'
import type { AnyNode } from '../node.ts'
import type { Runbook } from './runbook.ts'
import { LAST_GID, type Site } from './site.ts'
import type { Terminal } from './terminal.ts'

/** No machine ever has this gid. */
const PHANTOM_GID = 9
const GIDS = Array.from({ length: LAST_GID - 1 }, (_, index) => index + 1)

export class Incidents {
  private readonly site: Site
  private readonly terminal: Terminal
  private readonly runbook: Runbook
  private readonly random: Random
  /** The newest that the operator has seen. */
  private config: Config

  constructor(site: Site, terminal: Terminal, runbook: Runbook, config: Config) {
    this.site = site
    this.terminal = terminal
    this.runbook = runbook
    this.config = config
    this.random = new Random(site.cluster.options.seed, 'incidents')
  }

  /** One incident, often in the middle of an ordinary change. */
  async cause(): Promise<void> {
    const { random } = this
    this.config = (await this.terminal.latest()) ?? this.config
    if (random.chance(0.4)) await this.reconfigure()
    const gid = random.pick(this.running())
    const incidents = [
      () => this.joinPhantom(),
      () => this.mistypeJoin(),
      () => this.mistypeAddresses(random.chance(0.25) ? 0 : gid),
      () => this.loseMajority(gid),
      () => this.loseMajority(gid),
      () => this.loseMajority(0),
    ]
    await random.pick(incidents)()
    await this.pause()
  }

  /** An ordinary move, join or leave, without waiting for it. */
  private async reconfigure(): Promise<void> {
    const { random, site, config } = this
    const present = gidsOf(config.groups)
    const absent = GIDS.filter(gid => !present.includes(gid))
    const drawn = random.next()
    if (drawn < 0.15 && absent.length > 0) {
      const gid = this.install(random.pick(absent))
      await this.change({ op: 'join', gid, servers: site.cluster.servers(gid) })
    } else if (drawn < 0.3 && present.length > 1) {
      await this.change({ op: 'leave', gid: random.pick(present) })
    } else {
      const shard = random.between(0, config.shards.length - 1)
      const others = present.filter(gid => gid !== config.shards[shard])
      if (others.length > 0) await this.change({ op: 'move', shard, gid: random.pick(others) })
    }
    await this.pause()
  }

  private async joinPhantom(): Promise<void> {
    const gid = this.random.pick([PHANTOM_GID, LAST_GID])
    const servers = this.site.cluster.servers(gid).map(mistyped)
    if (!(await this.change({ op: 'join', gid, servers }))) return
    this.site.note('incident', 'joined a group that never comes')
  }

  /** The group runs and hears of its shards, but not where the others look for it. */
  private async mistypeJoin(): Promise<void> {
    const gid = GIDS.find(one => this.config.groups[one] === undefined)
    if (gid === undefined) return
    const servers = this.withTypos(this.install(gid), 3)
    if (await this.change({ op: 'join', gid, servers }))
      this.site.note('incident', 'mistyped a join')
  }

  private async mistypeAddresses(gid: number): Promise<void> {
    const servers = this.withTypos(gid, gid === 0 ? 2 : 3)
    if (!(await this.change({ op: 'address', gid, servers }))) return
    this.site.note('incident', `mistyped addresses of ${nameOf(gid)}`)
  }

  /** The survivor may have been down for a while, and have missed writes and configurations. */
  private async loseMajority(gid: number): Promise<void> {
    const { random, site } = this
    const [survivor, ...others] = this.intact(gid)
    if (survivor === undefined) return
    const isStale = random.chance(0.7)
    if (isStale) {
      site.switchOff([survivor])
      await this.pause()
      for (let left = random.between(0, 3); left > 0; left--) await this.reconfigure()
    }
    site.destroy(others)
    site.switchOn([survivor])
    const name = `lost the majority of ${nameOf(gid)}${isStale ? ', with a stale survivor' : ''}`
    site.note('incident', name, survivor.name)
    this.runbook.damaged.add(gid)
  }

  /** Its replicas in random order; none if it awaits its recovery. */
  private intact(gid: number): readonly AnyNode[] {
    return this.runbook.damaged.has(gid) ? [] : this.random.shuffled(this.site.cluster.group(gid))
  }

  private running(): readonly number[] {
    return GIDS.filter(gid => this.site.cluster.node(gid, 0).starts > 0)
  }

  private install(gid: number): number {
    if (!this.running().includes(gid)) this.site.switchOn(this.site.cluster.group(gid))
    return gid
  }

  private withTypos(gid: number, most: number): readonly string[] {
    const servers = this.site.cluster.servers(gid)
    const wrong = this.random.shuffled(servers).slice(0, this.random.between(1, most))
    return servers.map(url => (wrong.includes(url) ? mistyped(url) : url))
  }

  private async change(change: Parameters<Terminal['change']>[0]): Promise<boolean> {
    const config = await this.terminal.change(change)
    this.config = config ?? this.config
    return config !== null
  }

  /** Often short enough to fall into a handoff. */
  private pause(): Promise<void> {
    return this.site.time.sleep(this.random.skewed(0, 2_000))
  }
}

function mistyped(url: string): string {
  return url.replace('sim', 'smi')
}

function nameOf(gid: number): string {
  return gid === 0 ? 'the shardmasters' : 'a group'
}

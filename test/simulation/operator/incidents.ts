// What goes wrong: the operator's mistakes, and losses beyond what a group tolerates.

import { gidsOf } from '../../../server/shardmaster/changes/change.ts'
import type { Config } from '../../../server/shardmaster/config/config.ts'
import { Random } from '../../support/random.ts'
import type { AnyNode } from '../node.ts'
import { Violation } from '../world.ts'
import type { Recoveries } from './recoveries.ts'
import { hasTypo } from './runbook.ts'
import { LAST_GID, type Site } from './site.ts'
import type { Terminal } from './terminal.ts'
import type { Workload } from './workload.ts'

/** No machine ever has this gid. */
const PHANTOM_GID = 9
const GIDS = Array.from({ length: LAST_GID - 1 }, (_, index) => index + 1)

export class Incidents {
  private readonly site: Site
  private readonly terminal: Terminal
  private readonly recoveries: Recoveries
  private readonly workload: Workload
  private readonly random: Random
  /** The newest that the operator has seen. */
  private config: Config

  constructor(
    site: Site,
    terminal: Terminal,
    recoveries: Recoveries,
    workload: Workload,
    config: Config,
  ) {
    this.site = site
    this.terminal = terminal
    this.recoveries = recoveries
    this.workload = workload
    this.config = config
    this.random = new Random(site.cluster.options.seed, 'incidents')
  }

  /** One incident, often in the middle of an ordinary change. */
  async cause(): Promise<void> {
    const { random } = this
    this.config = (await this.terminal.latest()) ?? this.config
    if (random.chance(0.4)) await this.reconfigure()
    if (random.chance(0.08)) this.isolate(random.pick(this.running()))
    const gid = random.pick(this.running())
    const incidents = [
      () => this.joinPhantom(),
      () => this.mistypeJoin(),
      () => this.mistypeAddresses(random.chance(0.25) ? 0 : gid),
      () => this.loseMajority(gid),
      () => this.loseMajority(gid),
      () => this.loseMajority(0),
      () => this.loseAll(0),
      () => this.loseAll(gid),
      () => this.misreadPartition(random.chance(0.25) ? 0 : gid),
      () => this.fillDisks(gid),
      () => this.changeOfMind(),
    ]
    await random.pick(incidents)()
    await this.pause()
  }

  /** An ordinary move, join or leave, without waiting for it. */
  private async reconfigure(pauseMsMax?: number): Promise<void> {
    const { random, site, config } = this
    const present = gidsOf(config.groups)
    const absent = this.absent()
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
    await this.pause(pauseMsMax)
  }

  private async joinPhantom(): Promise<void> {
    const gid = this.random.pick([PHANTOM_GID, LAST_GID])
    const servers = this.site.cluster.servers(gid).map(mistyped)
    if (!(await this.change({ op: 'join', gid, servers }))) return
    this.site.note('incident', 'joined a group that never comes')
  }

  /** The group runs and hears of its shards, but not where the others look for it. */
  private async mistypeJoin(): Promise<void> {
    const [gid] = this.absent()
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

  private async changeOfMind(): Promise<void> {
    await this.reconfigure(30)
    if (!(await this.change({ op: 'cancel', gid: 0, shards: [], force: false }))) return
    this.site.note('incident', 'cancelled the last change')
  }

  private async fillDisks(gid: number): Promise<void> {
    const { random, site } = this
    const isAll = random.chance(0.5)
    const some = random.shuffled(site.cluster.group(gid)).slice(0, random.between(1, 3))
    site.setFull(isAll ? site.cluster.nodes : some, true)
    site.note('incident', isAll ? 'filled all disks' : 'filled disks of a group', String(gid))
    await this.reconfigure()
  }

  /**
   * Survivors may have missed writes and configurations. A leader that was cut off has also accepted others. One that
   * was deposed holds these behind its successor's slots.
   */
  private async loseMajority(gid: number): Promise<void> {
    const { random, site } = this
    const past = random.pick(['current', 'down', 'down', 'cut off', 'deposed'])
    const isCutOff = past === 'cut off' || past === 'deposed'
    const leader = isCutOff ? site.cluster.leader(gid) : null
    const group = this.intact(gid).toSorted((a, b) => Number(b === leader) - Number(a === leader))
    if (group.length === 0) return
    const survivors = group.splice(0, group.length >> 1)
    const heal = site.partition(placesOf(isCutOff ? survivors : []), placesOf(group))
    if (past === 'down') site.switchOff(survivors)
    if (past === 'deposed') {
      await this.depose(gid, leader)
      heal()
      await site.time.sleep(random.between(50, 200))
    } else if (past !== 'current') {
      await this.pause()
      for (let left = random.between(0, 3); left > 0; left--) await this.reconfigure()
    }
    site.destroy(group)
    site.switchOn(survivors)
    if (past !== 'deposed') heal()
    site.note(
      'incident',
      `lost the majority of ${nameOf(gid)}, survivor was ${past}`,
      survivors[0]?.name,
    )
    site.damaged.set(gid, 'majority')
  }

  /** Waits until another replica leads, while clients fill slots of the one that is cut off. */
  private async depose(gid: number, leader: AnyNode | null): Promise<void> {
    const { cluster, time } = this.site
    this.workload.burst()
    const isSuccessor = (node: AnyNode) => node !== leader && node.status()?.role === 'leader'
    await time.until(() => cluster.group(gid).some(isSuccessor), 3_000)
  }

  /** Only clients reach the group, so it misses what the operator does meanwhile. */
  private isolate(gid: number): void {
    const { random, site, terminal } = this
    const { cluster, world } = site
    const rest = cluster.nodes.filter(node => node.address.gid !== gid)
    const lasts = random.between(3_000_000, 15_000_000)
    world.after(lasts, site.partition(placesOf(cluster.group(gid)), placesOf([terminal, ...rest])))
    site.faultsUntil = Math.max(site.faultsUntil, world.now + lasts)
    site.note('incident', 'a whole group is cut off', `${gid} for ${lasts} µs`)
  }

  private async loseAll(gid: number): Promise<void> {
    const { site } = this
    // Without any other group nothing is left to recover: that takes a backup.
    const others = this.running().filter(
      one => one !== gid && one in this.config.groups && site.damaged.get(one) !== 'all',
    )
    if (this.intact(gid).length === 0 || others.length === 0) return
    if (gid !== 0) this.recoveries.writeOff(gid)
    const hasNewMachines = gid === 0 || this.random.chance(0.5)
    if (hasNewMachines) site.destroy(site.cluster.group(gid))
    else site.uninstall(gid)
    site.damaged.set(gid, 'all')
    site.note('incident', `lost all disks of ${nameOf(gid)}`, String(gid))
  }

  /** Nothing is lost, but the operator takes a partition for a loss and tries to recover. */
  private async misreadPartition(gid: number): Promise<void> {
    const { random, site, terminal, recoveries } = this
    const [minority, ...majority] = placesOf(this.intact(gid))
    if (minority === undefined) return
    const rest = site.cluster.nodes
      .filter(node => node.address.gid !== gid)
      .map(({ place }) => place)
    const [where, near, far] = random.pick([
      ['beside the minority', [minority], [...majority, ...rest]],
      ['beside the minority, while the cluster hears both sides', [minority], majority],
      ['with the majority cut off', [minority, ...rest], majority],
      ['beside the majority', [...majority, ...rest], [minority]],
    ] as const)
    const isHeard = gid in this.config.groups && where !== 'with the majority cut off'
    const mustRefuse = isHeard && site.world.now > site.faultsUntil && !hasTypo(this.config, gid)
    const heal = site.partition([terminal.place, ...near], far)
    site.note('incident', `partition of ${nameOf(gid)}, operator ${where}`, String(gid))
    await this.reconfigure()
    await site.time.sleep(random.between(4_000, 7_000))
    const isDone = await (gid === 0
      ? recoveries.recoverShardmasters()
      : recoveries.recoverGroup(gid))
    const hasActed = isDone || site.damaged.has(gid)
    if (hasActed && mustRefuse)
      throw new Violation(`the working majority of group ${gid} is given up`)
    site.note('outcome', `recovery in a partition ${hasActed ? 'went ahead' : 'was refused'}`)
    await this.pause()
    heal()
  }

  /** Its replicas in random order; none until it is back to full strength. */
  private intact(gid: number): readonly AnyNode[] {
    const { cluster, damaged, invariants } = this.site
    const group = cluster.group(gid)
    return damaged.has(gid) || !group.every(node => invariants.isVoter(node))
      ? []
      : this.random.shuffled(group)
  }

  private running(): readonly number[] {
    return GIDS.filter(gid => this.site.installed.has(gid))
  }

  /** Those that may join. */
  private absent(): readonly number[] {
    return GIDS.filter(gid => !(gid in this.config.groups) && !this.site.damaged.has(gid))
  }

  private install(gid: number): number {
    this.site.install(gid)
    return gid
  }

  private withTypos(gid: number, most: number): readonly string[] {
    const servers = this.site.cluster.servers(gid)
    const wrong = this.random.shuffled(servers).slice(0, this.random.between(1, most))
    return servers.map(url => (wrong.includes(url) ? mistyped(url) : url))
  }

  private async change(change: Parameters<Terminal['change']>[0]): Promise<boolean> {
    // Until a group reaches them, empty shardmasters cannot tell themselves from a new cluster.
    if (this.recoveries.areShardmastersEmpty) return false
    const config = await this.terminal.change(change)
    this.config = config ?? this.config
    return config !== null
  }

  /** Often short enough to fall into a handoff. */
  private pause(msMax = 2_000): Promise<void> {
    return this.site.time.sleep(this.random.skewed(0, msMax))
  }
}

function placesOf(hosts: readonly { readonly place: number }[]): readonly number[] {
  return hosts.map(({ place }) => place)
}

function mistyped(url: string): string {
  return url.replace('sim', 'smi')
}

function nameOf(gid: number): string {
  return gid === 0 ? 'the shardmasters' : 'a group'
}

// The remedies of docs/on-call/recovery.md, each applied where its symptom shows.

import type { HeldShard, NodeStatus } from '../../../ops/cluster-state/node-status.ts'
import { lostIn } from '../../../ops/procedures/recovery/group-recovery.ts'
import { gidsOf } from '../../../server/shardmaster/changes/change.ts'
import { type Config, placesOf } from '../../../server/shardmaster/config/config.ts'
import { Random } from '../../support/random.ts'
import type { Recoveries } from './recoveries.ts'
import type { Site } from './site.ts'
import type { Terminal } from './terminal.ts'
import type { Workload } from './workload.ts'

export class Runbook {
  private readonly site: Site
  private readonly terminal: Terminal
  private readonly recoveries: Recoveries
  private readonly workload: Workload
  private readonly random: Random
  /** By shard and configuration, µs. */
  private readonly stuckSince = new Map<string, number>()
  /** gid → when it may be abandoned once more, µs. */
  private readonly repeatAt = new Map<number, number>()

  constructor(site: Site, terminal: Terminal, recoveries: Recoveries, workload: Workload) {
    this.site = site
    this.terminal = terminal
    this.recoveries = recoveries
    this.workload = workload
    this.random = new Random(site.cluster.options.seed, 'runbook')
  }

  /** One pass. A command may fail: the next pass sees the symptom again. */
  async follow(): Promise<void> {
    const { site, terminal, recoveries } = this
    if (site.damaged.has(0)) await recoveries.recoverShardmasters()
    const config = site.damaged.has(0) ? null : await terminal.latest()
    if (config === null) return
    await this.undoMistakes(config)
    for (const [gid, damage] of this.random.shuffled([...site.damaged])) {
      if (damage === 'majority') await recoveries.recoverGroup(gid)
      else if (site.installed.has(gid)) await recoveries.beginEmpty(gid)
      else await this.abandon(gid)
    }
    if (recoveries.hasLostData) await this.stopWaiting()
    const views = terminal.views()
    for (const { status } of views) {
      const isMissing = status?.role === 'leader' && status.machine.isDataMissing
      if (isMissing && !site.damaged.has(status.gid)) await recoveries.beginEmpty(status.gid)
    }
    const shards = lostIn(views)
    if (shards.length > 0 && (await terminal.change({ op: 'reopen', shards })))
      site.note('remedy', 'reopen')
    if (site.full.size > 0) await this.freeSpace()
  }

  private async undoMistakes(config: Config): Promise<void> {
    const { site, terminal, random } = this
    const { cause } = config
    const present = gidsOf(config.groups)
    const real = present.filter(gid => site.installed.has(gid))
    const [spare] = [...site.installed].filter(gid => gid !== 0)
    if (real.length === 0 && spare !== undefined) {
      await terminal.change({ op: 'join', gid: spare, servers: site.cluster.servers(spare) })
    }
    for (const gid of [0, ...present]) {
      if (site.installed.has(gid) && !hasTypo(config, gid)) continue
      const mayUndoJoin = cause.op === 'join' && cause.gid === gid && real.length > 1
      if (!site.installed.has(gid) || (mayUndoJoin && random.chance(0.5))) {
        if (await terminal.change({ op: 'leave', gid })) site.note('remedy', 'leave')
      } else if (
        await terminal.change({ op: 'address', gid, servers: site.cluster.servers(gid) })
      ) {
        site.note('remedy', 'members address')
      }
    }
  }

  /** For a group that has left and is gone for good. */
  private async abandon(gid: number): Promise<void> {
    const { site, terminal } = this
    // All other groups must be up: one that has left and is silent is taken to hold nothing.
    const isUp = (one: number) =>
      site.cluster.group(one).some(node => terminal.status(node)?.role === 'leader')
    if (![...site.installed].every(isUp)) return
    const reply = await terminal.submit({ op: 'abandon', gid })
    if (reply?.type === 'refused' && reply.kind === 'unknown-group') site.damaged.delete(gid)
    if (reply?.type !== 'config') return
    if (!(await terminal.change({ op: 'cancel', gid, shards: [], force: true }))) return
    this.repeatAt.set(gid, site.world.now + 8_000_000)
    site.note('remedy', 'abandon and cancel --force', String(gid))
    site.damaged.delete(gid)
  }

  /** After a loss nobody can tell what a silent group was handed, even one that never existed. */
  private async stopWaiting(): Promise<void> {
    const { site, terminal } = this
    const leaders = terminal
      .views()
      .flatMap(({ status }) => (status?.role === 'leader' ? status : []))
    const stuck = leaders
      .flatMap(({ machine }) => machine.shards)
      .filter(
        ({ phase, isSuspended }) =>
          phase === 'awaited' || phase === 'leaving' || (phase === 'serving' && isSuspended),
      )
    for (const gid of new Set(stuck.map(({ peer }) => peer))) {
      const isRecent = site.world.now < (this.repeatAt.get(gid) ?? 0)
      if (!isRecent && !site.installed.has(gid) && !site.damaged.has(gid)) await this.abandon(gid)
    }
    const isCalm = site.damaged.size + site.full.size === 0 && site.world.now >= site.faultsUntil
    if (isCalm) await this.cancelSkipped(stuck, leaders)
  }

  /** Moves to a group that runs on new disks, and has begun with a later configuration. */
  private async cancelSkipped(
    stuck: readonly HeldShard[],
    leaders: readonly NodeStatus[],
  ): Promise<void> {
    const { site, terminal } = this
    for (const { shard, config, phase, peer: gid } of stuck) {
      const destination = leaders.find(
        one => one.gid === gid && this.recoveries.emptied.has(gid),
      )?.machine
      const isAwaited = destination?.shards.some(
        one => one.shard === shard && one.config === config,
      )
      const isSkipped = phase !== 'awaited' && (destination?.config ?? 0) >= config && !isAwaited
      const isDrained = leaders.some(one => one.gid === gid && one.machine.isSafeToStop)
      if (!isSkipped && !isDrained) continue
      const since = this.stuckSince.get(`${shard} ${config}`) ?? site.world.now
      this.stuckSince.set(`${shard} ${config}`, since)
      if (site.world.now - since < 5_000_000) continue
      // It has left, perhaps with wrong addresses. A later pass abandons it.
      if (!isSkipped) return site.uninstall(gid)
      site.switchOff(site.cluster.group(gid))
      await site.time.sleep(6_000)
      if (await terminal.change({ op: 'cancel', gid, shards: [], force: true }))
        site.note('remedy', 'cancel --force')
      await site.time.sleep(2_000)
      this.stuckSince.clear()
      return site.switchOn(site.cluster.group(gid))
    }
  }

  /** Reads and deletes must work in every shard, unless a recovery may have suspended it. */
  private async freeSpace(): Promise<void> {
    const { site } = this
    const expected = this.recoveries.hasLostData ? 0 : site.cluster.options.shardCount
    if ((await this.workload.deleteKeys()) < expected) return
    site.setFull([...site.full], false)
    site.note('remedy', 'delete keys')
  }
}

export function hasTypo(config: Config, gid: number): boolean {
  return placesOf(config, gid)?.some(url => url.includes('smi')) ?? false
}

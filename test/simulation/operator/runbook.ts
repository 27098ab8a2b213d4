// The remedies of the runbook, each applied where its symptom shows.

import { dataKey } from '../../../server/shardkv/keyspace.ts'
import { gidsOf } from '../../../server/shardmaster/change.ts'
import { type Config, placesOf } from '../../../server/shardmaster/config.ts'
import { Random } from '../../support/random.ts'
import type { Ledger } from './ledger.ts'
import type { Site } from './site.ts'
import type { Terminal } from './terminal.ts'

export class Runbook {
  /** Groups that the operator knows to have lost a majority of their disks. */
  readonly damaged = new Set<number>()
  private readonly site: Site
  private readonly terminal: Terminal
  private readonly ledger: Ledger
  private readonly random: Random

  constructor(site: Site, terminal: Terminal, ledger: Ledger) {
    this.site = site
    this.terminal = terminal
    this.ledger = ledger
    this.random = new Random(site.cluster.options.seed, 'runbook')
  }

  /** One pass. A command may fail: the next pass sees the symptom again. */
  async follow(): Promise<void> {
    for (const gid of [...this.damaged].sort()) await this.recover(gid)
    const config = await this.terminal.latest()
    if (config !== null) await this.undoMistakes(config)
  }

  private async undoMistakes(config: Config): Promise<void> {
    const { site, terminal } = this
    const present = gidsOf(config.groups)
    const real = present.filter(gid => site.cluster.group(gid).some(node => node.starts > 0))
    if (real.length === 0)
      await terminal.change({ op: 'join', gid: 1, servers: site.cluster.servers(1) })
    for (const gid of [0, ...present]) {
      if (!hasTypo(config, gid)) continue
      const isPhantom = gid !== 0 && !real.includes(gid)
      if (
        isPhantom ||
        (gid === config.cause.gid &&
          config.cause.op === 'join' &&
          real.length > 1 &&
          this.random.chance(0.5))
      ) {
        if (await terminal.change({ op: 'leave', gid })) site.note('remedy', 'leave')
      } else if (
        await terminal.change({ op: 'address', gid, servers: site.cluster.servers(gid) })
      ) {
        site.note('remedy', 'members address')
      }
    }
  }

  private async recover(gid: number): Promise<void> {
    const { site, terminal } = this
    const group = site.cluster.group(gid)
    const survivor = group.find(node => terminal.status(node) !== null)
    if (survivor === undefined) return
    // The preview names no shard, only "later acknowledged writes".
    const all = [...Array(site.cluster.options.shardCount).keys()]
    if (gid !== 0)
      this.ledger.allowLoss(all, ({ shard, key }) => !!survivor.store.get(dataKey(shard, key)))
    site.restartAlone(survivor)
    site.note('remedy', 'recover', survivor.name)
    await site.time.until(() => terminal.status(survivor)?.role === 'leader', 30_000)
    await terminal.change({ op: 'address', gid, servers: site.cluster.servers(gid) })
    site.switchOn(group)
    this.damaged.delete(gid)
  }
}

export function hasTypo(config: Config, gid: number): boolean {
  return placesOf(config, gid)?.some(url => url.includes('smi')) ?? false
}

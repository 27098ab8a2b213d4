// The cluster of one incident: a few nodes under light traffic, the archive, and two dashboards. One is
// watched. Nobody logs in to the other until the incident is over and it has been restarted.

import { mkdirSync, mkdtempSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { type ClusterNode, TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { settled } from '../../support/cluster/settled.ts'
import { FaultyProxy } from '../../support/network/faulty-proxy.ts'
import { ClusterArchive } from '../../support/traces/cluster-archive.ts'
import { Disk } from '../chaos/disk.ts'
import { Dashboard } from './dashboard.ts'
import { Loops } from './loops.ts'

export type Layout = {
  /** Default 1. */
  readonly shardmasters?: number
  /** Replicas per group; default one group of 3. */
  readonly groups?: readonly number[]
  /** The node that gets a small file system of its own. */
  readonly onDisk?: string
  readonly hasFirewall?: boolean
}

const DISK_MEGABYTES = 900
const CLIENTS = 2
const CLIENT_PAUSE_MS = 100
const CLIENT_TIMEOUT_MS = 2_000
const KEYS = 200

export class Site extends TestCluster {
  readonly firewall = new FaultyProxy()
  archive: ClusterArchive
  watched: Dashboard
  unattended: Dashboard
  disk: Disk | null = null
  private readonly traffic = new Loops()

  /** In a new folder below `parent`. */
  static async open(parent: string, layout: Layout = {}): Promise<Site> {
    const site = new Site(mkdtempSync(join(parent, 'site-')))
    try {
      await site.assemble(layout)
      return site
    } catch (error) {
      await site.close()
      throw error
    }
  }

  override get shardctlEnv(): Record<string, string> {
    return { ...super.shardctlEnv, SHARDGLASS_ARCHIVE: this.archive.url }
  }

  /** How a person reaches this cluster. */
  directions(): readonly string[] {
    const variables = Object.entries(this.shardctlEnv).map(pair => pair.join('='))
    const link = readFileSync(join(this.folder, 'watched/login.link'), 'utf8').trim()
    return [`export ${variables.join(' ')}`, link]
  }

  async followers(gid: number): Promise<readonly ClusterNode[]> {
    const leader = await this.leader(gid)
    return this.group(gid).filter(node => node !== leader)
  }

  async close(): Promise<void> {
    await this.traffic.stop()
    await Promise.all([this.watched?.child.kill(), this.unattended?.child.kill()])
    await this.archive?.kill()
    await this.stop()
    this.firewall.close()
    await this.disk?.unmount()
  }

  private async assemble(layout: Layout): Promise<void> {
    const { shardmasters = 1, groups = [3], onDisk, hasFirewall } = layout
    if (onDisk !== undefined) await this.mountDisk(onDisk)
    this.archive = await ClusterArchive.plan()
    await this.launch({
      processes: true,
      ...{ shardmasters, groups, shardmasterFlags: ['--shards', '16'] },
      flags: ['--archive', this.archive.url],
      ...(hasFirewall && { proxy: node => this.firewall.open(node) }),
    })
    this.archive.start(this.folder)
    await settled(this)
    await until('the archive responds', () =>
      fetch(`${this.archive.url}/healthz`).then(
        ({ ok }) => ok,
        () => false,
      ),
    )
    this.watched = await this.dashboard('watched')
    this.unattended = await this.dashboard('unattended')
    await Promise.all([this.watched.start(), this.unattended.start()])
    for (let client = 0; client < CLIENTS; client++) {
      const clerk = this.clerk(CLIENT_TIMEOUT_MS)
      this.traffic.repeat(CLIENT_PAUSE_MS, turn =>
        clerk.put(`orders/${client}/${turn % KEYS}`, 'x'),
      )
    }
  }

  private async mountDisk(node: string): Promise<void> {
    const folder = `${this.folder}-disk`
    this.disk = await Disk.create({ image: `${folder}.img`, folder, megabytes: DISK_MEGABYTES })
    mkdirSync(join(folder, node), { mode: 0o700 })
    symlinkSync(join(folder, node), join(this.folder, node))
  }

  private async dashboard(name: string): Promise<Dashboard> {
    const listen = `127.0.0.1:${(await freePorts(1))[0]}`
    const at = (file: string): string => join(this.folder, file)
    const flags = [
      ...['--listen', listen, '--data', at(name), '--link-token-file', at('admin.token')],
      ...['--tokens-file', at('tokens.json'), '--peer-token-file', at('peer.token')],
      ...['--shardmasters', this.shardmasterUrls.join(), '--archive', this.archive.url],
    ]
    return new Dashboard({ url: `http://${listen}`, token: TOKEN, flags })
  }
}

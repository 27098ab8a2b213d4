// A test cluster of real processes for fault injection. Where the machine allows it, each node has
// its own network namespace, its own disk, a delaying proxy, or a clock that can be set.

import { randomBytes } from 'node:crypto'
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../ops/local/ports.ts'
import { type NodeView, nodeViews } from '../../../ops/views/cluster-view.ts'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { Child } from '../../support/cluster/child.ts'
import {
  archiveFlags,
  type NodeAddress,
  nodeFlags,
  nodeName,
  nodesOf,
  writeCredentials,
} from '../../support/cluster/topology.ts'
import { FaultyProxy } from '../../support/network/faulty-proxy.ts'
import { commandOf } from '../launcher.ts'
import { eventually } from './command.ts'
import { Disk } from './disk.ts'
import type { Room } from './isolation.ts'
import { type Ending, Member } from './member.ts'
import { hubAddress, Network } from './network.ts'
import { newcomerBeside, type Place, successorOf } from './newcomer.ts'

/** What a kind of fault needs of its cluster, beside the network. */
export type Layout = {
  readonly disks?: boolean
  readonly doors?: boolean
  readonly clocks?: boolean
}

export type ClusterPlan = {
  readonly room: Room
  readonly layout: Layout
  /** Replicas of the shardmaster group, then of group 1, 2 … */
  readonly sizes: readonly number[]
  /** Groups that join by themselves. */
  readonly joining: readonly number[]
  /** It runs beside the clients, and is spared all faults. */
  readonly hasArchive?: boolean
}

const PORT = 4101
const DISK_MEGABYTES = 192
const READY_MS_MAX = 60_000

export class ChaosCluster {
  readonly room: Room
  readonly token = `chaos-${randomBytes(24).toString('hex')}`
  readonly members: Member[] = []
  readonly doors = new Map<string, FaultyProxy>()
  /** Processes that ended and were not meant to. */
  readonly endings: Ending[] = []
  network: Network | null = null
  /** Empty without an archive. */
  archiveUrl = ''
  private readonly archive = new Child('archive')
  private readonly folder: string
  private newcomers = 0
  private readonly clients: { close(): Promise<void> }[] = []

  private constructor(room: Room) {
    this.room = room
    this.folder = join(room.folder, `cluster-${randomBytes(4).toString('hex')}`)
  }

  /** Starts all nodes and waits until each is ready. */
  static async start(plan: ClusterPlan): Promise<ChaosCluster> {
    const cluster = new ChaosCluster(plan.room)
    try {
      await cluster.plan(plan)
      for (const member of cluster.members) member.start()
      if (!(await cluster.ready(READY_MS_MAX))) throw new Error(`not ready: ${cluster.lastWords}`)
      return cluster
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  group(gid: number): readonly Member[] {
    return this.members.filter(member => member.gid === gid)
  }

  urls(gid: number): readonly string[] {
    return this.group(gid).map(({ url }) => url)
  }

  member(name: string): Member {
    const member = this.members.find(candidate => candidate.name === name)
    if (member === undefined) throw new Error(`no node ${name}`)
    return member
  }

  /** Networks of its own, or an error that says that there are none. */
  net(): Network {
    if (this.network === null) throw new Error('this cluster has no network of its own')
    return this.network
  }

  /** `/v1/status` of all nodes that answer within 2 s. */
  views(members: readonly Member[] = this.members): Promise<readonly NodeView[]> {
    return nodeViews(
      members.map(({ url }) => url),
      this.token,
    )
  }

  /** The replica that leads a group at the moment, if any. */
  async leader(gid: number): Promise<Member | null> {
    const members = this.group(gid).filter(({ isRunning }) => isRunning)
    const views = await this.views(members)
    const at = views.findIndex(({ status }) => status?.role === 'leader')
    return members[at] ?? null
  }

  /** Whether all nodes are ready within this time; none may end by itself meanwhile. */
  ready(timeoutMs: number): Promise<boolean> {
    return eventually(async () => {
      const [ending] = this.endings
      if (ending !== undefined) throw new Error(`${ending.name} ended: ${ending.lastWords}`)
      const views = await this.views()
      return views.every(({ status }) => status?.isReady === true)
    }, timeoutMs)
  }

  /** Another machine in the place of one that is gone for good; not started yet. */
  async replace(gone: Member): Promise<Member> {
    const place = await this.placeBeside(gone)
    const successor = new Member(successorOf(gone.fields, place), this.noteEnding)
    this.members[this.members.indexOf(gone)] = successor
    return successor
  }

  /** One more machine for a group, which has to be told of its address; not started yet. */
  async grow(gid: number): Promise<Member> {
    const [sibling] = this.group(gid)
    if (sibling === undefined) throw new Error(`no group ${gid}`)
    const name = `${nodeName(gid, 0)}-more${this.newcomers + 1}`
    const place = await this.placeBeside(sibling)
    const member = new Member(newcomerBeside(sibling.fields, name, place), this.noteEnding)
    this.members.push(member)
    return member
  }

  /** It is gone, and nobody misses it. */
  forget(gone: Member): void {
    this.members.splice(this.members.indexOf(gone), 1)
  }

  clerk(timeoutMs: number): Clerk {
    const clerk = new Clerk({ shardmasters: this.urls(0), token: this.token, timeoutMs })
    this.clients.push(clerk)
    return clerk
  }

  shardmasters(timeoutMs: number): ShardmasterClient {
    const { token } = this
    const client = new ShardmasterClient({ shardmasters: this.urls(0), token, timeoutMs })
    this.clients.push(client)
    return client
  }

  /** Sets the wall clock of a node that was laid out with one of its own. */
  setClock(member: Member, offsetSeconds: number): void {
    const sign = offsetSeconds < 0 ? '' : '+'
    writeFileSync(this.clockFile(member.name), `${sign}${offsetSeconds}\n`)
  }

  async stop(): Promise<void> {
    await Promise.all(this.clients.map(client => client.close()))
    await Promise.all([...this.members, this.archive].map(child => child.kill()))
    for (const door of this.doors.values()) door.close()
    for (const { fields } of this.members) await fields.disk?.unmount()
    await this.network?.remove()
  }

  get lastWords(): string {
    return this.members.map(({ name, output }) => `${name}: ${output.slice(-500)}`).join('\n')
  }

  private clockFile(name: string): string {
    return join(this.folder, `${name}.clock`)
  }

  private readonly noteEnding = (ending: Ending): void => void this.endings.push(ending)

  /** An address and an empty folder, in the network of this member. */
  private async placeBeside({ name, url }: Member): Promise<Place> {
    const number = ++this.newcomers
    const { network } = this
    const [port = 0] = network === null ? await freePorts(1) : [PORT + number]
    const host = `${new URL(url).hostname}:${port}`
    const others = this.members.filter(one => one.isRunning && one.name !== name)
    const folder = join(this.folder, `newcomer${number}`)
    return { host, folder, join: others.map(({ url }) => url) }
  }

  private async plan({ room, layout, sizes, joining, hasArchive }: ClusterPlan): Promise<void> {
    mkdirSync(this.folder, { recursive: true })
    const places = nodesOf(sizes)
    const names = places.map(({ name }) => name)
    this.network = room.isOwn ? await Network.create(names) : null
    const ports = room.isOwn ? names.map(() => PORT) : await freePorts(names.length)
    const nodes: NodeAddress[] = []
    for (const [index, id] of places.entries()) {
      const [host, port] = [this.network?.address(id.name) ?? '127.0.0.1', ports[index] ?? PORT]
      const url = await this.urlOf(id.name, { host, port }, layout.doors === true)
      nodes.push({ ...id, listen: `${host}:${port}`, url })
    }
    const common = this.commonFlags(new Set(nodes.map(({ url }) => new URL(url).hostname)))
    if (hasArchive) common.push('--archive', await this.startArchive())
    for (const node of nodes) {
      await this.add({ ...node, args: [...nodeFlags(node, nodes, joining), ...common] }, layout)
    }
  }

  private async startArchive(): Promise<string> {
    const host = this.network === null ? '127.0.0.1' : hubAddress
    const [port] = await freePorts(1, { host })
    const listen = `${host}:${port}`
    this.archive.run([...commandOf('ops/start-archive.js'), ...archiveFlags(this.folder, listen)])
    this.archiveUrl = `http://${listen}`
    return this.archiveUrl
  }

  private async add(
    place: Pick<Member['fields'], 'name' | 'gid' | 'replica' | 'url' | 'args'>,
    layout: Layout,
  ): Promise<void> {
    const { name } = place
    const home = join(this.folder, name)
    const image = join(this.folder, 'images', name)
    const disk =
      layout.disks === true
        ? await Disk.create({ image, folder: home, megabytes: DISK_MEGABYTES })
        : null
    const folder = disk === null ? home : join(home, 'data')
    const env = layout.clocks === true ? this.clockEnvironment(name) : {}
    const prefix = this.network?.enter(name) ?? []
    const args = [...place.args, '--data', folder]
    const fields = { ...place, args, folder, disk, env, prefix }
    this.members.push(new Member(fields, this.noteEnding))
  }

  private async urlOf(
    name: string,
    listen: { readonly host: string; readonly port: number },
    hasDoor: boolean,
  ): Promise<string> {
    if (!hasDoor) return `http://${listen.host}:${listen.port}`
    const host = this.network === null ? '127.0.0.1' : hubAddress
    const [port = 0] = await freePorts(1, { host })
    const door = new FaultyProxy()
    this.doors.set(name, door)
    return door.open(listen, { host, port })
  }

  private commonFlags(hosts: ReadonlySet<string>): string[] {
    const peerToken = randomBytes(32).toString('hex')
    const flags = writeCredentials(this.folder, { name: 'chaos', token: this.token, peerToken })
    return [...flags, '--join-hosts', [...hosts].join(',')]
  }

  private clockEnvironment(name: string): Record<string, string> {
    const library = fakeClockLibrary()
    if (library === null) throw new Error('libfaketime is not installed')
    writeFileSync(this.clockFile(name), '+0\n')
    return {
      LD_PRELOAD: library,
      FAKETIME_TIMESTAMP_FILE: this.clockFile(name),
      FAKETIME_NO_CACHE: '1',
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
      DONT_FAKE_MONOTONIC: '1',
    }
  }
}

/** Path of libfaketime for threads; null where it is not installed. */
export function fakeClockLibrary(): string | null {
  const file = join('faketime', 'libfaketimeMT.so.1')
  const folders = ['/usr/lib', ...readdirSync('/usr/lib').map(name => join('/usr/lib', name))]
  for (const folder of folders) {
    try {
      if (readdirSync(join(folder, 'faketime')).includes('libfaketimeMT.so.1')) {
        return join(folder, file)
      }
    } catch {
      // no such folder
    }
  }
  return null
}

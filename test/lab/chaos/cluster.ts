// A TestCluster for fault injection and measurements. Where the machine allows it, each node has its
// own network namespace, its own disk, a delaying proxy, or a clock that can be set.

import { mkdirSync, mkdtempSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type NodeView, nodeViews } from '../../../ops/cluster-state/cluster-view.ts'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { Child } from '../../support/cluster/child.ts'
import {
  type ClusterOptions,
  type MemberFields,
  TestCluster,
  TOKEN,
} from '../../support/cluster/cluster.ts'
import { archiveFlags, nodeName, nodesOf, withFlags } from '../../support/cluster/topology.ts'
import { FaultyProxy } from '../../support/network/faulty-proxy.ts'
import { commandOf } from '../launcher.ts'
import { eventually } from './command.ts'
import { Disk } from './disk.ts'
import type { Room } from './isolation.ts'
import { type Ending, Member, type SharedHost } from './member.ts'
import { hubAddress, Network } from './network.ts'

/** What a kind of fault needs of its cluster, beside the network. */
export type Layout = {
  readonly disks?: boolean
  readonly doors?: boolean
  readonly clocks?: boolean
  /** The shardkv replicas with the same id share a process and a network address. */
  readonly hosts?: boolean
}

export type ClusterPlan = Pick<ClusterOptions, 'joining' | 'root' | 'shardmasterFlags'> & {
  readonly room: Room
  readonly layout: Layout
  /** Replicas of the shardmaster group, then of group 1, 2 … */
  readonly sizes: readonly number[]
  /** Further variables of all nodes. */
  readonly env?: Readonly<Record<string, string>>
  /** It runs beside the clients, and is spared all faults. */
  readonly hasArchive?: boolean
}

const PORT = 4101
const DISK_MEGABYTES = 192

export class ChaosCluster extends TestCluster {
  readonly room: Room
  readonly token = TOKEN
  readonly doors = new Map<string, FaultyProxy>()
  /** Processes that ended and were not meant to. */
  readonly endings: Ending[] = []
  readonly archive = new Child('archive')
  /** Empty without an archive. */
  archiveUrl = ''
  network: Network | null = null
  private readonly wanted: ClusterPlan
  /** By replica id. */
  private readonly hosts: SharedHost[] = []
  private newcomers = 0

  private constructor(plan: ClusterPlan) {
    super(mkdtempSync(join(plan.room.folder, 'cluster-')))
    this.room = plan.room
    this.wanted = plan
  }

  /** Starts all nodes and waits until each is ready. */
  static override start(plan: ClusterPlan): Promise<ChaosCluster> {
    const {
      sizes: [shardmasters, ...groups],
      joining,
      root,
      shardmasterFlags,
    } = plan
    return new ChaosCluster(plan).launch({ shardmasters, groups, joining, root, shardmasterFlags })
  }

  urls(gid: number): readonly string[] {
    return this.group(gid).map(({ url }) => url)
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
  async currentLeader(gid: number): Promise<Member | null> {
    const members = this.group(gid).filter(({ isRunning }) => isRunning)
    const views = await this.views(members)
    const at = views.findIndex(({ status }) => status?.role === 'leader')
    return members[at] ?? null
  }

  /** Whether all nodes are ready within this time; none may end by itself meanwhile. */
  isReadyWithin(timeoutMs: number): Promise<boolean> {
    return eventually(async () => {
      const [ending] = this.endings
      if (ending !== undefined) throw new Error(`${ending.name} ended: ${ending.lastWords}`)
      const views = await this.views()
      return views.every(({ status }) => status?.isReady === true)
    }, timeoutMs)
  }

  /** Another machine in the place of one that is gone for good; not started yet. */
  async successorOf(gone: Member): Promise<Member> {
    const successor = await this.beside(gone, gone.name, {})
    this.members[this.members.indexOf(gone)] = successor
    return successor
  }

  /** One more machine for a group, which has to be told of its address; not started yet. */
  async newcomerTo(gid: number): Promise<Member> {
    const [sibling] = this.group(gid)
    if (sibling === undefined) throw new Error(`no group ${gid}`)
    const name = `${nodeName(gid, 0)}-more${this.newcomers + 1}`
    const member = await this.beside(sibling, name, { '--name': name, '--replica': null })
    this.members.push(member)
    return member
  }

  /** It is gone, and nobody misses it. */
  forget(gone: Member): void {
    this.members.splice(this.members.indexOf(gone), 1)
  }

  /** Sets the wall clock of a node that was laid out with one of its own. */
  setClock(member: Member, offsetSeconds: number): void {
    const sign = offsetSeconds < 0 ? '' : '+'
    writeFileSync(this.clockFile(member.name), `${sign}${offsetSeconds}\n`)
  }

  override async stop(): Promise<void> {
    await Promise.all(this.clients.splice(0).map(client => client.close()))
    await Promise.all([...this.members, this.archive].map(child => child.kill()))
    for (const door of this.doors.values()) door.close()
    for (const { fields } of this.members) await fields.disk?.unmount()
    await super.stop()
    await this.network?.remove()
  }

  get lastWords(): string {
    return this.members.map(({ name, output }) => `${name}: ${output.slice(-500)}`).join('\n')
  }

  protected override async plan(options: ClusterOptions): Promise<void> {
    const { layout, sizes, hasArchive, root } = this.wanted
    const names = nodesOf(sizes).map(({ name }) => name)
    const network = this.room.isOwn ? await Network.create(names) : null
    this.network = network
    const hosted = nodesOf(sizes).filter(({ gid }) => layout.hosts && gid > 1)
    for (const { name, replica } of hosted) network?.share(name, nodeName(1, replica))
    const portOf = (name: string): number =>
      PORT + (hosted.find(one => one.name === name)?.gid ?? 0)
    const hub = network === null ? '127.0.0.1' : hubAddress
    const hostOf = (name: string): string => network?.address(name) ?? hub
    const freePort = async () => (await freePorts(1, { host: hub }))[0]
    const proxy = async ({ name, port }) => {
      const door = new FaultyProxy()
      this.doors.set(name, door)
      return door.open({ host: hostOf(name), port }, { host: hub, port: await freePort() })
    }
    const archive = hasArchive ? `${hub}:${await freePort()}` : null
    if (archive !== null) this.archiveUrl = `http://${archive}`
    await super.plan({
      ...options,
      ...(network !== null && { listen: name => `${hostOf(name)}:${portOf(name)}` }),
      ...(layout.doors && { proxy }),
      flags: [
        ...['--join-hosts', layout.doors ? hub : [...new Set(names.map(hostOf))].join()],
        ...(archive === null ? [] : ['--archive', this.archiveUrl]),
      ],
    })
    if (archive === null) return
    this.archive.run([
      ...commandOf('ops/start-archive.js', root),
      ...archiveFlags(this.folder, archive),
    ])
  }

  protected override async newMember(fields: MemberFields): Promise<Member> {
    const { name, gid, replica } = fields
    this.hosts[replica] ??= { members: [] }
    const { layout, env } = this.wanted
    const [image, folder] = [join(this.folder, 'images', name), join(this.folder, name)]
    const own = {
      disk: layout.disks ? await Disk.create({ image, folder, megabytes: DISK_MEGABYTES }) : null,
      env: { ...env, ...(layout.clocks && this.clockEnvironment(name)) },
      ...(layout.hosts && gid > 0 && { host: this.hosts[replica] }),
      prefix: this.network?.enter(name) ?? [],
    }
    return new Member({ ...fields, ...own }, this.noteEnding)
  }

  private clockFile(name: string): string {
    return join(this.folder, `${name}.clock`)
  }

  private readonly noteEnding = (ending: Ending): void => void this.endings.push(ending)

  /** A node with a new address and folder, in this member's network. It learns the rest from the others. */
  private async beside(sibling: Member, name: string, flags: object): Promise<Member> {
    const number = ++this.newcomers
    const [port] = this.network === null ? await freePorts(1) : [PORT + number]
    const listen = `${new URL(sibling.url).hostname}:${port}`
    const [url, folder] = [`http://${listen}`, join(this.folder, `newcomer${number}`)]
    mkdirSync(folder)
    const others = this.members.filter(one => one.isRunning && one !== sibling)
    const args = withFlags(sibling.fields.args, {
      ...{ '--peers': null, '--shardmasters': null, '--listen': listen, '--advertise': url },
      ...{ '--join': others.map(one => one.url).join(), ...flags },
    })
    const fields = { ...sibling.fields, name, listen, url, folder, args, disk: null }
    return new Member(fields, this.noteEnding)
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

// A cluster of nodes that are started by hand, with disks in a folder of its own, on free ports. The
// nodes run inside the test's process unless `processes` is set; either way they can be killed,
// frozen and restarted. Everything ends with `stop`, and with the test's own process at the latest.

import { randomInt } from 'node:crypto'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { setPriority, tmpdir } from 'node:os'
import { join } from 'node:path'
import { localCluster } from '../../../ops/machine/local/defaults.ts'
import { freePorts, reservePort } from '../../../ops/machine/local/ports.ts'
import { RULES } from '../../../server/base/rules.ts'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { until } from '../until.ts'
import { built, Child, ROOT, SAME_PRIORITY } from './child.ts'
import { InProcessNode } from './in-process-node.ts'
import { settled } from './settled.ts'
import {
  archiveFlags,
  type NodeAddress,
  nodeFlags,
  nodeProgram,
  nodesOf,
  PEER_TOKEN,
  withFlags,
  writeCredentials,
} from './topology.ts'

export type ClusterOptions = {
  /**
   * Gives each node a process, from dist/. Needed for TLS, pids, limits and measurements, and by a
   * test that blocks its event loop. The default with `root` or `priority`. Nodes of
   * another build always have one.
   */
  readonly processes?: boolean
  /** Lets nodes inside this process take SIGSTOP and SIGCONT. */
  readonly canFreeze?: boolean
  /** Replicas per group, by gid from 1; default one group of 3. */
  readonly groups?: readonly number[]
  readonly shardmasters?: number
  readonly storage?: 'disk' | 'memory'
  /** Groups that join by themselves; default all. */
  readonly joining?: readonly number[]
  /** Further flags for every node, and for shardmasters alone. */
  readonly flags?: readonly string[]
  readonly shardmasterFlags?: readonly string[]
  /** Folder of another build that all nodes are started from; default this one. */
  readonly root?: string
  /** Where nodes were before, and are again; default a new folder and free ports. */
  readonly place?: ClusterPlace
  /** The `host:port` that a node binds, for nodes in networks of their own. */
  readonly listen?: (name: string) => string
  /** Puts a proxy before each node, and returns the URL that the node advertises. */
  readonly proxy?: (node: { readonly name: string; readonly port: number }) => Promise<string>
  /** Scheduling priority (nice value) of the nodes. */
  readonly priority?: number
}

/** Ports from this one on. */
export type ClusterPlace = {
  readonly folder: string
  readonly host: string
  readonly port: number
}

export type ClusterNode = {
  /** `sm0`, `kv1-0` … */
  readonly name: string
  readonly gid: number
  readonly replica: number
  readonly url: string
  readonly folder: string
  readonly pid: number | undefined
  /** How often it was started. */
  readonly starts: number
  readonly isRunning: boolean
  /** What it printed. */
  readonly output: string
  /** Code or signal of its last end; null while it runs. */
  readonly ended: string | null
}

/** Only ends a call that hangs: a test that expects a timeout sets its own. */
const CALL_MS_MAX = 60_000
export const TOKEN = 'test-token-0123456789abcdef0123456789abcdef'
export { PEER_TOKEN }

export class TestCluster {
  readonly folder: string
  readonly members: Member[] = []
  private readonly connections = new Connections({ perNode: 2 })
  private readonly services: Child[] = []
  protected readonly clients: { close(): Promise<void> }[] = []

  protected constructor(folder = mkdtempSync(join(tmpdir(), 'shardglass-'))) {
    this.folder = folder
  }

  /**
   * Starts all nodes. Groups join in any order after their nodes are ready, so this also waits until
   * a new cluster has settled, and one of this build until it is at the newest cluster version.
   */
  static async start(options: ClusterOptions = {}): Promise<TestCluster> {
    const cluster = await new TestCluster(options.place?.folder).launch(options)
    try {
      if (options.place === undefined) await cluster.formed(options)
      return cluster
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  private async formed({ joining, root = ROOT }: ClusterOptions): Promise<void> {
    const { groups } = await settled(this, { gids: joining })
    if (root !== ROOT) return
    for (const { name } of this.nodes.filter(({ gid }) => gid === 0 || gid in groups)) {
      await until(`${name} is at the newest cluster version`, async () => {
        return (await this.status(name))?.rules.current === RULES.length - 1
      })
    }
  }

  /** Starts all nodes and waits until each is ready. */
  protected async launch(options: ClusterOptions): Promise<this> {
    try {
      await this.plan(options)
      for (const member of this.members) member.start()
      await this.ready()
      return this
    } catch (error) {
      await this.stop()
      throw error
    }
  }

  get nodes(): readonly ClusterNode[] {
    return this.members
  }

  get shardmasterUrls(): readonly string[] {
    return this.group(0).map(({ url }) => url)
  }

  /** Nodes of a group; 0: the shardmasters. */
  group(gid: number): readonly ClusterNode[] {
    return this.members.filter(member => member.gid === gid)
  }

  node(name: string): ClusterNode {
    return this.member(name)
  }

  /** SIGKILL, or another signal; resolves when the process is gone. */
  async kill(name: string, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    await this.member(name).kill(signal)
  }

  /** Also SIGSTOP, SIGCONT and SIGHUP. */
  signal(name: string, signal: NodeJS.Signals): void {
    this.member(name).signal(signal)
  }

  /** Starts a node that has ended, perhaps with further flags, and does not wait until it is ready. */
  restart(name: string, flags: readonly string[] = []): void {
    this.member(name).start(flags)
  }

  /** Starts a node that has ended, and every time after this, from the build in that folder. */
  restartFrom(name: string, root = ROOT): void {
    const member = this.member(name)
    member.root = root
    member.start()
  }

  /**
   * Another machine in the place of one that has ended: its address and folder are new, and `--join` names one
   * node that knows the others.
   */
  async replace(name: string, join: string): Promise<string> {
    const place = this.members.findIndex(member => member.name === name)
    const { fields } = this.member(name)
    const [port] = await freePorts(1)
    const host = `127.0.0.1:${port}`
    const successor = `${name}n`
    const own = { '--name': successor, '--listen': host, '--peers': null, '--shardmasters': null }
    const args = [...withFlags(fields.args, own), '--join', join]
    this.members[place] = new Member({
      ...fields,
      name: successor,
      listen: host,
      url: `http://${host}`,
      args,
    })
    this.members[place]?.start()
    return successor
  }

  /** One more replica, which learns from `join` which one it is, once its group is told of its address. */
  async grow(gid: number, join: string): Promise<ClusterNode> {
    const replica = this.group(gid).length
    const sibling = this.members.find(member => member.gid === gid)
    if (sibling === undefined) throw new Error(`no group ${gid}`)
    const { fields } = sibling
    const [port] = await freePorts(1)
    const host = `127.0.0.1:${port}`
    const name = `more${gid}-${replica}`
    const own = { '--name': name, '--listen': host, '--replica': null, '--peers': null }
    const args = [...withFlags(fields.args, { ...own, '--shardmasters': null }), '--join', join]
    const member = new Member({
      ...fields,
      name,
      replica,
      listen: host,
      url: `http://${host}`,
      args,
    })
    this.members.push(member)
    member.start()
    return member
  }

  /** One more group, of one replica, with the flags of group 1 but for these shardmasters. */
  async addGroup(gid: number, shardmasters: readonly string[]): Promise<ClusterNode> {
    const { fields } = this.member('kv1-0')
    const host = `127.0.0.1:${(await freePorts(1))[0]}`
    const [name, url] = [`kv${gid}-0`, `http://${host}`]
    const own = { '--name': name, '--gid': String(gid), '--listen': host, '--peers': `0=${url}` }
    const args = withFlags(fields.args, { ...own, '--shardmasters': shardmasters.join(',') })
    const member = new Member({ ...fields, name, gid, listen: host, url, args })
    this.members.push(member)
    member.start()
    return member
  }

  /** Starts a node that has ended with further flags, and waits until it ends again. */
  startWith(name: string, flags: readonly string[]): Promise<{ code: number; output: string }> {
    return this.member(name).runToEnd(flags)
  }

  /** Starts the archive, which nodes use if they got `--archive`, and waits until it responds. */
  startArchive(listen: string, flags: readonly string[] = [], root = ROOT): Promise<Child> {
    const command = built('ops/start-archive.js', archiveFlags(this.folder, listen), root)
    const env = this.members.some(({ fields }) => fields.processes) ? {} : SAME_PRIORITY
    return this.serve(new Child('archive').run([...command, ...flags], env), listen)
  }

  /** Starts the dashboard and waits until it responds. */
  startDashboard(listen: string, flags: readonly string[] = [], root = ROOT): Promise<Child> {
    const all = [
      ...['--listen', listen, '--data', join(this.folder, 'dashboard')],
      ...['--tokens-file', join(this.folder, 'tokens.json')],
      ...['--link-token-file', join(this.folder, 'admin.token')],
      // The first two releases have neither this flag nor a recorder.
      ...(existsSync(join(root, 'dist/dashboard/recorder'))
        ? ['--peer-token-file', join(this.folder, 'peer.token')]
        : []),
      ...['--shardmasters', this.shardmasterUrls.join(), ...flags],
    ]
    return this.serve(new Child('dashboard').run(built('dashboard/start.js', all, root)), listen)
  }

  /** Waits until all nodes, or those named, are ready; with `/healthz`, until they respond. */
  async ready(
    names: readonly string[] = this.members.map(({ name }) => name),
    path = '/readyz',
  ): Promise<void> {
    const waiting = this.members.filter(({ name }) => names.includes(name))
    await until(`${names.join(', ')} ready`, async () => {
      for (const member of waiting) {
        if (!(await this.responds(member, member.fields.listen, path))) return false
      }
      return true
    })
  }

  /** Null when the node does not respond. */
  async status(name: string, timeoutMs = 5_000): Promise<Record<string, unknown> | null> {
    const body = await this.get(this.member(name).fields.listen, '/v1/status', timeoutMs)
    return body === null ? null : JSON.parse(body)
  }

  /** The node that leads a group. */
  async leader(gid: number): Promise<ClusterNode> {
    let found: ClusterNode | null = null
    await until(`a leader of group ${gid}`, async () => {
      for (const member of this.group(gid)) {
        if (!member.isRunning) continue
        if ((await this.status(member.name, 1_000))?.role === 'leader') found = member
      }
      return found !== null
    })
    if (found === null) throw new Error('no leader')
    return found
  }

  /** From the built package, as the examples import it: their `instanceof` needs its error class. */
  async packagedClerk(): Promise<Clerk> {
    const { Clerk } = await import('shardglass')
    const { shardmasterUrls: shardmasters } = this
    const clerk = new Clerk({ shardmasters, token: TOKEN, timeoutMs: CALL_MS_MAX })
    this.clients.push(clerk)
    return clerk
  }

  clerk(timeoutMs = CALL_MS_MAX, refreshMs = 60_000): Clerk {
    const { shardmasterUrls: shardmasters } = this
    const clerk = new Clerk({ shardmasters, token: TOKEN, timeoutMs, refreshMs })
    this.clients.push(clerk)
    return clerk
  }

  shardmasters(timeoutMs = CALL_MS_MAX): ShardmasterClient {
    const { shardmasterUrls: shardmasters } = this
    const client = new ShardmasterClient({ shardmasters, token: TOKEN, timeoutMs })
    this.clients.push(client)
    return client
  }

  /** Environment with which shardctl finds this cluster. */
  get shardctlEnv(): Record<string, string> {
    return { SHARDGLASS_SHARDMASTERS: this.shardmasterUrls.join(','), SHARDGLASS_TOKEN: TOKEN }
  }

  /** Ends all processes and removes the folder. */
  async stop(): Promise<void> {
    await Promise.all(this.clients.map(client => client.close()))
    await Promise.all([...this.members, ...this.services].map(child => child.kill()))
    await this.connections.close()
    rmSync(this.folder, { recursive: true, force: true })
  }

  private async serve(service: Child, listen: string): Promise<Child> {
    this.services.push(service)
    await until(`${service.name} up`, () => this.responds(service, listen, '/healthz'))
    return service
  }

  private async responds(child: Child | Member, listen: string, path: string): Promise<boolean> {
    if (!child.isRunning) throw new Error(`${child.name} ended:\n${child.output}`)
    return (await this.get(listen, path, 5_000)) !== null
  }

  /** The body of a 200 response, past any proxy. */
  private async get(listen: string, path: string, timeoutMs: number): Promise<string | null> {
    const request = { method: 'GET', path, headers: { authorization: `Bearer ${TOKEN}` } } as const
    const answer = await this.connections.exchange(`http://${listen}`, request, { timeoutMs })
    return answer.type === 'answer' && answer.status === 200 ? answer.body.toString() : null
  }

  member(name: string): Member {
    const member = this.members.find(candidate => candidate.name === name)
    if (member === undefined) throw new Error(`no node ${name}`)
    return member
  }

  protected async newMember(fields: MemberFields): Promise<Member> {
    return new Member(fields)
  }

  protected async plan(options: ClusterOptions): Promise<void> {
    const { groups = [3], shardmasters = 3, storage = 'disk', flags = [], root = ROOT } = options
    const { place, proxy, joining, shardmasterFlags = [], priority, canFreeze } = options
    const { processes = options.root !== undefined || priority !== undefined } = options
    const ids = nodesOf([shardmasters, ...groups])
    const ports = place ? ids.map((_, index) => place.port + index) : await freePorts(ids.length)
    const nodes: NodeAddress[] = []
    for (const id of ids) {
      const listen = options.listen?.(id.name) ?? `${place?.host ?? '127.0.0.1'}:${ports.pop()}`
      const port = Number(listen.split(':').at(-1))
      nodes.push({ ...id, listen, url: (await proxy?.({ ...id, port })) ?? `http://${listen}` })
    }
    const credentials = { name: 'test', token: TOKEN, peerToken: PEER_TOKEN }
    const common = [...writeCredentials(this.folder, credentials), '--storage', storage, ...flags]
    for (const node of nodes) {
      const own = node.gid === 0 ? shardmasterFlags : []
      const args = [...nodeFlags(node, nodes, joining), ...own, ...common]
      this.members.push(
        await this.newMember({
          ...node,
          folder: this.folder,
          args,
          root,
          priority,
          processes,
          canFreeze,
        }),
      )
    }
  }
}

export type MemberFields = NodeAddress &
  Pick<ClusterOptions, 'processes' | 'canFreeze' | 'priority'> & {
    /** The cluster's. */
    readonly folder: string
    readonly args: readonly string[]
    readonly root: string
  }

export class Member implements ClusterNode {
  readonly name: string
  readonly gid: number
  readonly replica: number
  readonly url: string
  readonly folder: string
  root: string
  readonly fields: MemberFields
  /** Its starts so far. */
  private readonly runs: (Child | InProcessNode)[] = []

  constructor(fields: MemberFields) {
    this.name = fields.name
    this.fields = fields
    this.gid = fields.gid
    this.replica = fields.replica
    this.url = fields.url
    this.root = fields.root
    this.folder = join(fields.folder, fields.name)
  }

  get pid(): number | undefined {
    return this.runs.at(-1)?.pid
  }

  get starts(): number {
    return this.runs.length
  }

  get isRunning(): boolean {
    return this.runs.at(-1)?.isRunning === true
  }

  get output(): string {
    return this.runs.map(({ output }) => output).join('')
  }

  get ended(): string | null {
    return this.runs.at(-1)?.ended ?? null
  }

  start(flags: readonly string[] = []): void {
    if (this.isRunning) throw new Error(`${this.name} is already running`)
    this.runs.push(this.run(flags))
  }

  signal(signal: NodeJS.Signals): void {
    this.runs.at(-1)?.signal(signal)
  }

  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.signal(signal)
    await this.gone()
  }

  async gone(): Promise<number> {
    return (await this.runs.at(-1)?.gone()) ?? -1
  }

  /** Beside the node's own run, and with its own output. */
  async runToEnd(flags: readonly string[]): Promise<{ code: number; output: string }> {
    const run = this.run(flags)
    return { code: await run.gone(), output: run.output }
  }

  /** Later flags win. */
  protected run(more: readonly string[]): Child | InProcessNode {
    const { name, gid, args, processes, canFreeze, priority } = this.fields
    const flags = [...args, '--data', this.folder, ...more]
    if (!processes && this.root === ROOT) return new InProcessNode({ name, gid, flags, canFreeze })
    const child = new Child(name).run(built(nodeProgram(gid), flags, this.root))
    if (child.pid !== undefined && priority !== undefined) setPriority(child.pid, priority)
    return child
  }
}

export { until }

/** A base port whose local cluster finds all its ports free. */
export async function freeBase(): Promise<number> {
  for (;;) {
    const base = 12_000 + randomInt(7_000)
    const { nodes, front, ports } = localCluster({ SHARDGLASS_BASE_PORT: String(base) })
    const all = [...[...nodes, front].map(({ port }) => port), ...Object.values(ports)]
    const free = await Promise.all(all.map(port => reservePort(port)))
    if (free.every(Boolean)) return base
  }
}

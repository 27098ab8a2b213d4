// A Shardglass cluster as it is by default: three shardmasters, one group that owns all shards, and the
// archive, to which every replica sends the trace of every instance; and somebody who reads all metrics
// each second, as Prometheus would.

import { randomBytes } from 'node:crypto'
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../ops/local/ports.ts'
import { INTERVAL_SECONDS } from '../../../ops/observe/local-prometheus.ts'
import { nodeViews } from '../../../ops/views/cluster-view.ts'
import { ShardmasterClient } from '../../../server/client/clerk.ts'
import { Connections } from '../../../server/client/connections.ts'
import {
  archiveFlags,
  nodeFlags,
  nodesOf,
  writeCredentials,
} from '../../support/cluster/topology.ts'
import { eventually } from '../chaos/command.ts'
import { Member } from '../chaos/member.ts'
import { commandOf } from '../launcher.ts'
import { areSettled } from '../load/settled.ts'
import { Program } from './program.ts'
import { removed, type System } from './system.ts'

export type ShardglassPlan = {
  readonly folder: string
  readonly replicas: number
  readonly shards: number
  /** Of so many replicas each; default 1. Clients ask the first. */
  readonly groups?: number
  /** Further variables of the environment of all nodes. */
  readonly env: Readonly<Record<string, string>>
  /** Checkout whose build is run; absent: this one. */
  readonly root?: string
  /** Also runs the dashboard, with nobody logged in. */
  readonly hasDashboard?: boolean
}

const SHARDMASTERS = 3
const READY_MS = 60_000
/** Longer than any turn. */
const UNSEEN_SECONDS = 3_600
/** As often as Prometheus does by ops/prometheus.yml. */
const SCRAPE_MS = INTERVAL_SECONDS * 1000

export class Shardglass implements System {
  readonly token = `compare-${randomBytes(24).toString('hex')}`
  private readonly members: Member[] = []
  private readonly connections = new Connections({ perNode: 1 })
  private readonly folder: string
  /** The archive, then the dashboard if there is one. */
  readonly services: Program[] = []
  private scraper: NodeJS.Timeout | null = null
  private isSeen = true

  private constructor(folder: string) {
    this.folder = mkdtempSync(join(folder, 'shardglass-'))
  }

  static async start(plan: ShardglassPlan): Promise<Shardglass> {
    const system = new Shardglass(plan.folder)
    try {
      await system.lay(plan)
      for (const member of system.members) member.start()
      await system.ready()
      if (plan.groups !== undefined) await system.interleave(plan.groups)
      system.scraper = setInterval(() => void system.scrape(), SCRAPE_MS)
      return system
    } catch (error) {
      await system.stop()
      throw error
    }
  }

  /** Shardmasters, which are idle, and the archive are counted all the same. */
  get pids(): readonly number[] {
    return [...this.members, ...this.services].map(({ pid }) => pid)
  }

  get clientUrls(): readonly string[] {
    return this.members.filter(({ gid }) => gid === 0).map(({ url }) => url)
  }

  get nodeUrls(): readonly string[] {
    return this.members.filter(({ gid }) => gid > 0).map(({ url }) => url)
  }

  get replicas(): readonly Member[] {
    return this.members.filter(({ gid }) => gid === 1)
  }

  async leaderUrl(): Promise<string> {
    return (await this.leader()).url
  }

  async leader(): Promise<Member> {
    let found: Member | undefined
    await eventually(async () => {
      const views = await nodeViews(
        this.replicas.map(({ url }) => url),
        this.token,
      )
      found = this.replicas[views.findIndex(({ status }) => status?.role === 'leader')]
      return found !== undefined
    }, READY_MS)
    if (found === undefined) throw new Error('the group has no leader')
    return found
  }

  /** All replicas are ready and lead or follow with all shards served. */
  async ready(): Promise<void> {
    const isReady = await eventually(async () => {
      for (const member of this.members) void member.pid
      const views = await nodeViews(
        this.replicas.map(({ url }) => url),
        this.token,
      )
      return views.every(({ status }) => {
        return status?.isReady === true && configOf(status.machine) > 0
      })
    }, READY_MS)
    if (isReady) return
    throw new Error(`not ready: ${this.members.map(({ output }) => output.slice(-300)).join('\n')}`)
  }

  /** Shards go to the groups in turn. With two, nine of ten keys of a load lie in another group than the next key. */
  private async interleave(groups: number): Promise<void> {
    const masters = new ShardmasterClient({ shardmasters: this.clientUrls, token: this.token })
    try {
      await eventually(async () => (await masters.query()).num === groups, READY_MS)
      const { shards } = await masters.query()
      const { num } = await masters.moves(
        shards.map((_, shard) => ({ shard, gid: 1 + (shard % groups) })),
      )
      const haveMoved = async () => areSettled(await nodeViews(this.nodeUrls, this.token), num)
      if (!(await eventually(haveMoved, READY_MS))) throw new Error('the shards do not arrive')
    } finally {
      await masters.close()
    }
  }

  /** False: no traces of instances and requests are made, and nobody reads metrics. */
  async see(isSeen: boolean): Promise<void> {
    this.isSeen = isSeen
    const path = `/v1/trace-pause?seconds=${isSeen ? 0 : UNSEEN_SECONDS}`
    const headers = { authorization: `Bearer ${this.token}` }
    for (const { url } of this.members) {
      const request = { method: 'POST', path, headers } as const
      const answer = await this.connections.exchange(url, request, { timeoutMs: READY_MS })
      if (answer.type === 'answer' && answer.status === 200) continue
      throw new Error(`${url} does not ${isSeen ? 'begin' : 'stop'} tracing`)
    }
  }

  async stop(): Promise<void> {
    if (this.scraper !== null) clearInterval(this.scraper)
    await this.connections.close()
    const stops = this.members.map(member => ({ stop: () => member.kill() }))
    await removed([...stops, ...this.services], this.folder)
  }

  /** Reads the metrics of every node that runs; says how many gave them. None is asked while unseen. */
  async scrape(): Promise<number> {
    if (!this.isSeen) return 0
    const headers = { authorization: `Bearer ${this.token}` }
    const request = { method: 'GET', path: '/metrics', headers } as const
    const answers = await Promise.all(
      this.members
        .filter(({ isRunning }) => isRunning)
        .map(({ url }) => this.connections.exchange(url, request, { timeoutMs: SCRAPE_MS })),
    )
    return answers.filter(answer => answer.type === 'answer' && answer.status === 200).length
  }

  private async lay(plan: ShardglassPlan): Promise<void> {
    const { replicas, groups = 1, shards, env, root } = plan
    const ids = nodesOf([SHARDMASTERS, ...Array.from({ length: groups }, () => replicas)])
    const hosts = (await freePorts(ids.length + 1)).map(port => `127.0.0.1:${port}`)
    const nodes = ids.map((id, at) => ({
      ...id,
      listen: hosts[at] ?? '',
      url: `http://${hosts[at]}`,
    }))
    const archive = hosts.at(-1) ?? ''
    const peerToken = randomBytes(32).toString('hex')
    const common = [
      ...writeCredentials(this.folder, { name: 'compare', token: this.token, peerToken }),
      ...['--archive', `http://${archive}`],
    ]
    const [program, ...command] = commandOf('ops/start-archive.js', root)
    this.services.push(new Program(program, [...command, ...archiveFlags(this.folder, archive)]))
    for (const node of nodes) {
      const folder = join(this.folder, node.name)
      const own = node.gid === 0 ? ['--shards', String(shards)] : []
      const args = [...nodeFlags(node, nodes), '--data', folder, ...own, ...common]
      const fields = { ...node, folder, args, env, disk: null, prefix: [] }
      this.members.push(new Member({ ...fields, ...(root && { root }) }, () => undefined))
    }
    if (plan.hasDashboard) await this.startDashboard(`http://${archive}`, root)
  }

  private async startDashboard(archive: string, root?: string): Promise<void> {
    const [port] = await freePorts(1)
    const [program, ...command] = commandOf('dashboard/start.js', root)
    const flags = [
      ...['--listen', `127.0.0.1:${port}`, '--data', join(this.folder, 'dashboard')],
      ...['--tokens-file', join(this.folder, 'tokens.json')],
      ...['--peer-token-file', join(this.folder, 'peer.token')],
      ...['--shardmasters', this.clientUrls.join(), '--archive', archive],
    ]
    this.services.push(new Program(program, [...command, ...flags]))
  }
}

/** Number of the configuration that a replica has adopted; 0 before the group has joined. */
function configOf(machine: unknown): number {
  if (typeof machine !== 'object' || machine === null || !('config' in machine)) return 0
  return typeof machine.config === 'number' ? machine.config : 0
}

// The processes of the local cluster, as the Procfile names them, on ports and in a folder of a test,
// without the supervisors that would start them again: the test decides who lives.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ArchiveClient } from '../../../ops/archive/client.ts'
import { type LocalCluster, localCluster } from '../../../ops/local/defaults.ts'
import { unreadyNodes } from '../../../ops/local/ports.ts'
import { ensureSecrets } from '../../../ops/local/setup.ts'
import { haveAdopted, nodeViews, progressOf } from '../../../ops/views/cluster-view.ts'
import { ShardmasterClient } from '../../../server/client/clerk.ts'
import { Connections } from '../../../server/client/connections.ts'
import { readSecret } from '../../../server/credentials/secrets.ts'
import { built, Child } from './child.ts'
import { freeBase, until } from './cluster.ts'
import { changeLeader } from './make-leader.ts'

export class LocalProcesses {
  readonly folder = mkdtempSync(join(tmpdir(), 'observed-'))
  readonly clusterId: string
  readonly cluster: LocalCluster
  readonly adminToken: string
  readonly connections = new Connections({ perNode: 8 })
  readonly shardmasters: ShardmasterClient
  private readonly children = new Map<string, Child>()
  private readonly env: NodeJS.ProcessEnv

  private constructor(basePort: number) {
    this.env = {
      ...process.env,
      SHARDGLASS_BASE_PORT: String(basePort),
      SHARDGLASS_DATA: join(this.folder, 'data'),
    }
    this.cluster = localCluster(this.env)
    this.clusterId = ensureSecrets(this.cluster)
    this.adminToken = readSecret(this.cluster.files.adminToken)
    const { shardmasters } = this.cluster
    this.shardmasters = new ShardmasterClient({ shardmasters, token: this.adminToken })
  }

  /** All nodes, the archive and the dashboard; resolves when groups 1 and 2 serve. */
  static async start(): Promise<LocalProcesses> {
    const base = await freeBase()
    const processes = new LocalProcesses(base)
    try {
      processes.run('archive')
      processes.run('dashboard')
      for (const { name } of processes.cluster.nodes) processes.run(name)
      await processes.settled([1, 2])
      return processes
    } catch (error) {
      await processes.stop()
      const outputs = [...processes.children.values()].map(({ output }) => output.slice(-500))
      throw new Error(outputs.join('\n'), { cause: error })
    }
  }

  run(name: string): void {
    const script =
      name === 'archive' ? 'archive' : name.startsWith('sm') ? 'shardmaster' : 'shardkv'
    const command =
      name === 'dashboard'
        ? built('dashboard/start.js', ['--local'])
        : built(`ops/start-${script}.js`, ['--local', name])
    this.children.set(name, new Child(name).run(command, this.env))
  }

  pid(name: string): number {
    const pid = this.children.get(name)?.pid
    if (pid === undefined) throw new Error(`${name} does not run`)
    return pid
  }

  signal(name: string, signal: NodeJS.Signals): void {
    process.kill(this.pid(name), signal)
  }

  /** Resolves when it is gone. */
  async kill(name: string): Promise<void> {
    await this.children.get(name)?.kill()
  }

  /** Every node is ready, these groups have joined, and no shard is on its way. */
  async settled(gids: readonly number[]): Promise<void> {
    await until(
      `groups ${gids.join(', ')} serve`,
      async () => {
        if ((await unreadyNodes(this.cluster.nodes)).length > 0) return false
        const config = await this.shardmasters.query(-1, { timeoutMs: 2_000 }).catch(() => null)
        if (config === null || !gids.every(gid => config.groups[String(gid)])) return false
        const urls = gids.flatMap(gid => this.group(gid)).map(({ url }) => url)
        const views = await nodeViews(urls, this.adminToken)
        return haveAdopted(views, config.num) && progressOf(views, gids)?.moving === 0
      },
      180_000,
    )
  }

  /** A group leaves, and is switched off once nothing is left there. */
  async leave(gid: number, others: readonly number[]): Promise<void> {
    await this.shardmasters.leave(gid)
    const { num } = await this.shardmasters.query(-1)
    const gids = [...others, gid]
    const urls = gids.flatMap(one => this.group(one)).map(({ url }) => url)
    const isOver = async (): Promise<boolean> => {
      const views = await nodeViews(urls, this.adminToken)
      return haveAdopted(views, num) && progressOf(views, gids)?.moving === 0
    }
    await until(`group ${gid} has left`, isOver, 120_000)
    for (const { name } of this.group(gid)) await this.kill(name)
  }

  group(gid: number): LocalCluster['nodes'] {
    return this.cluster.nodes.filter(node => node.gid === gid)
  }

  /** The name of the node that leads a group. */
  async leader(gid: number, among = this.group(gid)): Promise<string> {
    let found = ''
    await until(`a leader of group ${gid}`, async () => {
      for (const { name, url } of among) {
        const headers = { authorization: `Bearer ${this.adminToken}` }
        const request = { method: 'GET', path: '/v1/status', headers } as const
        const answer = await this.connections.exchange(url, request, { timeoutMs: 1_000 })
        if (answer.type === 'failed' || answer.status !== 200) continue
        if (JSON.parse(answer.body.toString()).role === 'leader') found = name
      }
      return found !== ''
    })
    return found
  }

  archive(): ArchiveClient {
    return new ArchiveClient({ url: this.cluster.archive.url, token: this.adminToken })
  }

  /** The leader gives its leadership to another replica. */
  stepDown(gid: number): Promise<void> {
    const headers = { authorization: `Bearer ${this.adminToken}` }
    const request = { method: 'POST', path: '/v1/leader/step-down', headers, body: '' } as const
    const ask = async (name: string): Promise<boolean> => {
      const url = this.group(gid).find(node => node.name === name)?.url ?? ''
      const answer = await this.connections.exchange(url, request, { timeoutMs: 5_000 })
      return answer.type === 'answer' && answer.status === 200
    }
    return changeLeader(() => this.leader(gid), ask)
  }

  async stop(): Promise<void> {
    await this.shardmasters.close()
    await Promise.all([...this.children.keys()].map(name => this.kill(name)))
    await this.connections.close()
    rmSync(this.folder, { recursive: true, force: true })
  }
}

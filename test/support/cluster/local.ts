// The local cluster of `npm start`, on free ports and in a temporary folder. The product starts its
// processes and writes its secrets.

import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { readStatus } from '../../../ops/cluster-state/cluster-view.ts'
import { JOINING, type LocalCluster, localCluster } from '../../../ops/machine/local/defaults.ts'
import { ShardmasterClient } from '../../../server/client/clerk.ts'
import { readSecret } from '../../../server/credentials/secrets.ts'
import { built, Child, ROOT } from './child.ts'
import { freeBase, until } from './cluster.ts'
import { settled } from './settled.ts'

/** Fifteen processes, on a machine that has much else to do. */
const START_MS_MAX = 240_000
const CALL_MS_MAX = 60_000

export class LocalStart {
  readonly folder = mkdtempSync(join(tmpdir(), 'local-'))
  /** The variables with which a program finds this cluster. */
  readonly env: Record<string, string>
  readonly layout: LocalCluster
  /** The program that `run` or `start` has started last. */
  starter = new Child('start')
  private client: ShardmasterClient | null = null

  protected constructor(basePort: number, data = 'data') {
    this.env = { SHARDGLASS_BASE_PORT: `${basePort}`, SHARDGLASS_DATA: join(this.folder, data) }
    this.layout = localCluster(this.env)
  }

  /** Starts nothing. `data`: the data folder's path below `folder`. */
  static async plan(data?: string): Promise<LocalStart> {
    return new LocalStart(await freeBase(), data)
  }

  run(command: readonly string[], env = {}, cwd = ROOT): void {
    this.starter = new Child('start').run(command, { ...this.env, ...env }, { cwd })
  }

  /** Resolves at the welcome. */
  async start(command = built('ops/start.js', []), env = {}, cwd = ROOT): Promise<void> {
    this.run(command, env, cwd)
    await this.until('the welcome', () => this.starter.output.includes('Ctrl-C stops'))
  }

  /** Fails with the starter's output, and at once if the starter has ended. */
  async until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const holds = () => {
      if (!this.starter.isRunning) throw new Error(`${this.starter.ended} before ${what}`)
      return condition()
    }
    await until(what, holds, START_MS_MAX).catch(({ message }) => {
      throw new Error(`${message}\n${this.starter.output.slice(-4_000)}`)
    })
  }

  untilLoginLink(): Promise<void> {
    return this.until('the login link', () => existsSync(this.layout.loginLink))
  }

  get token(): string {
    return readSecret(this.layout.files.adminToken)
  }

  get shardmasters(): ShardmasterClient {
    const { shardmasters } = this.layout
    this.client ??= new ShardmasterClient({
      shardmasters,
      token: this.token,
      timeoutMs: CALL_MS_MAX,
    })
    return this.client
  }

  group(gid: number): LocalCluster['nodes'] {
    return this.layout.nodes.filter(node => node.gid === gid)
  }

  /** With `config`, `gids` may name groups that have left. */
  async settled(gids: readonly number[] = [...JOINING], config?): Promise<void> {
    const nodes = this.layout.nodes.map(node => ({ ...node, isRunning: this.isUp(node.name) }))
    const status = name => this.status(name)
    const wanted = { gids, config, timeoutMs: START_MS_MAX }
    await settled({ nodes, status, shardmasters: () => this.shardmasters }, wanted)
  }

  /** The name of the node that leads a group. */
  async leader(gid: number, among = this.group(gid)): Promise<string> {
    let found = ''
    await until(`a leader of group ${gid}`, async () => {
      for (const { name } of among)
        if ((await this.status(name, 1_000))?.role === 'leader') found = name
      return found !== ''
    })
    return found
  }

  /** Stops the starter as Ctrl-C does, and removes the folder. Resolves to its exit code. */
  async stop(signal: NodeJS.Signals = 'SIGINT'): Promise<number> {
    await this.client?.close()
    await this.starter.kill(signal)
    rmSync(this.folder, { recursive: true, force: true })
    return this.starter.gone()
  }

  /** Whether the node is expected to run. */
  protected isUp(_name: string): boolean {
    return true
  }

  private async status(name: string, timeoutMs = 5_000) {
    const { url } = this.layout.nodes.find(node => node.name === name)
    return (await readStatus(url, { token: this.token, timeoutMs })).json ?? null
  }
}

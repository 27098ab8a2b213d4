// The processes of the local cluster without the supervisors that would start them again: the test
// decides who lives.

import { ensureSecrets } from '../../../ops/machine/local/setup.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { built, Child } from './child.ts'
import { freeBase } from './cluster.ts'
import { LocalStart } from './local.ts'
import { changeLeader } from './make-leader.ts'

export class LocalProcesses extends LocalStart {
  readonly connections = new Connections({ perNode: 8 })
  private readonly children = new Map<string, Child>()

  /** All nodes, the archive and the dashboard; resolves when groups 1 and 2 serve. */
  static async start(): Promise<LocalProcesses> {
    const processes = new LocalProcesses(await freeBase())
    try {
      ensureSecrets(processes.layout)
      const nodes = processes.layout.nodes.map(({ name }) => name)
      for (const name of ['archive', 'dashboard', ...nodes]) processes.launch(name)
      await processes.settled()
      return processes
    } catch (error) {
      await processes.stop()
      const outputs = [...processes.children.values()].map(({ output }) => output.slice(-500))
      throw new Error(outputs.join('\n'), { cause: error })
    }
  }

  launch(name: string): void {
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

  /** A group leaves, and is switched off once nothing is left there. */
  async leave(gid: number, others: readonly number[]): Promise<void> {
    await this.settled([...others, gid], await this.shardmasters.leave(gid))
    for (const { name } of this.group(gid)) await this.kill(name)
  }

  /** The leader gives its leadership to another replica. */
  stepDown(gid: number): Promise<void> {
    const headers = { authorization: `Bearer ${this.token}` }
    const request = { method: 'POST', path: '/v1/leader/step-down', headers, body: '' } as const
    const ask = async (name: string): Promise<boolean> => {
      const url = this.group(gid).find(node => node.name === name)?.url ?? ''
      const answer = await this.connections.exchange(url, request, { timeoutMs: 5_000 })
      return answer.type === 'answer' && answer.status === 200
    }
    return changeLeader(() => this.leader(gid), ask)
  }

  override async stop(): Promise<number> {
    await Promise.all([...this.children.keys()].map(name => this.kill(name)))
    await this.connections.close()
    return super.stop()
  }

  protected override isUp(name: string): boolean {
    return this.children.get(name)?.isRunning === true
  }
}

// Three machines of `shardglass serve` beside Kubernetes, on the sandbox's loopback addresses.

import type { ChildProcess } from 'node:child_process'
import { resolve } from 'node:path'
import { run, start } from '../rig/programs.ts'

const HOSTS = ['127.0.1.1', '127.0.1.2', '127.0.1.3']
const SHARDGLASS = 'sh package/ops/shardglass.sh'

export class Machines {
  private readonly agents = new Map<string, ChildProcess>()

  /** Founds a cluster with two groups, so that a shard can move. */
  async create(): Promise<void> {
    process.env.NODE = resolve('node')
    await run(`${SHARDGLASS} secret --out prod`)
    for (const host of HOSTS) this.boot(host)
    await this.shardctl('create --wait-seconds 300')
    await this.shardctl('group add --wait')
  }

  boot(host: string): void {
    const flags = `--join ${HOSTS} --host ${host} --data ${host} --secret-file prod/cluster.secret`
    this.agents.set(host, start(`${SHARDGLASS} serve ${flags}`, `serve-${host}`))
  }

  /** As a loss of power. */
  async kill(host: string): Promise<void> {
    const agent = this.agents.get(host)
    // A stopped agent starts no child between the listing and the kill.
    agent.kill('SIGSTOP')
    for (const pid of (await run(`pgrep -P ${agent.pid}`)).trim().split('\n'))
      process.kill(Number(pid), 'SIGKILL')
    agent.kill('SIGKILL')
  }

  shardctl(command: string): Promise<string> {
    const urls = HOSTS.map(host => `https://${host}:4200`)
    return run(`./node package/dist/ops/shardctl.js --shardmasters ${urls}
      --token-file prod/admin.token --tls-ca prod/ca.crt ${command}`)
  }

  async json(command: string) {
    return JSON.parse(await this.shardctl(`--json ${command}`))
  }

  async leaderOf(gid: number): Promise<string> {
    const { machines } = await this.json('machine list')
    const leads = ({ gid: own, observed }): boolean => own === gid && observed?.role === 'leader'
    return machines.find(({ last }) => last?.replicas.some(leads)).host
  }
}

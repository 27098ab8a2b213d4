// The four machines of the size benchmark, and the states that its phases wait for.

import { execFile, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { decodeStatus, type NodeStatus } from '../../../ops/cluster-state/node-status.ts'
import { sampleParser } from '../../../ops/monitoring/alerts/exposition.ts'
import { portIndexOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { ServedCluster } from '../../support/cluster/served.ts'
import { inTransit } from '../../support/cluster/settled.ts'
import { eventually } from '../chaos/command.ts'

export const MACHINES = [1, 2, 3, 4]
/** Longer than any phase, so that an absent machine is not replaced. */
export const PATIENCE_MS = 3_600_000
const POLL_MS = 500
const GROUP_SIZE = 3

type Replica = { readonly gid: number; readonly machine: number; readonly url: string }

export class Deployment {
  readonly cluster: ServedCluster

  private constructor(cluster: ServedCluster) {
    this.cluster = cluster
  }

  /** `root`: the checkout whose build runs. */
  static async start(root: string): Promise<Deployment> {
    const options = { machines: MACHINES.length, groups: 2, root, sharesSession: true }
    const cluster = await ServedCluster.start({ ...options, createFlags: [] })
    // Its moves would count in the phases' figures.
    await cluster.shardctl('balancer', 'off')
    await cluster.repairAfter(PATIENCE_MS)
    return new Deployment(cluster)
  }

  /** Runs shardctl as a process, so that its CPU and memory count. */
  async shardctl(...args: readonly string[]): Promise<void> {
    const { root, access } = this.cluster
    const program = join(root, 'dist/ops/shardctl.js')
    await promisify(execFile)(process.execPath, [program, ...access, ...args])
  }

  /** The disk space of all machines' folders. */
  diskMb(): number {
    const { folder } = this.cluster
    const { stdout } = spawnSync('du', ['-sk', folder], { encoding: 'utf8' })
    return (Number.parseInt(stdout, 10) * 1024) / 1e6
  }

  /** The replicas that should run, on machines that do. */
  async replicas(): Promise<readonly Replica[]> {
    const { machines } = await this.cluster.shardmasters.machines(1)
    return machines.flatMap(view => {
      const machine = this.cluster.numberOf(view)
      return view.replicas
        .filter(({ order }) => order === 'run' && this.cluster.agent(machine).isRunning)
        .map(one => ({ gid: one.gid, machine, url: urlAt(view, portIndexOf(one)) }))
    })
  }

  /** The share of all shards that these groups own. */
  async shareOf(gids: readonly number[]): Promise<number> {
    const { shards } = await this.cluster.shardmasters.query()
    return shards.filter(gid => gids.includes(gid)).length / shards.length
  }

  /** The value of a series on each of the replicas. */
  metric(replicas: readonly Replica[], name: string, labels = ''): Promise<number[]> {
    const read = async ({ url }: Replica): Promise<number> => {
      const { body } = await this.cluster.request(url, '/metrics')
      const samples = [...sampleParser([name])(String(body))]
      return samples.find(({ labelText }) => labelText.includes(labels))?.value ?? 0
    }
    return Promise.all(replicas.map(read))
  }

  /**
   * Waits until each group has three voters with no shard in transit, which have applied all that
   * was decided one poll earlier.
   */
  async caughtUp(): Promise<void> {
    const decided = new Map<number, number>()
    await this.until('every replica has caught up', async () => {
      const { num, groups } = await this.cluster.shardmasters.query()
      const statuses = await Promise.all((await this.replicas()).map(one => this.statusOf(one)))
      const verdicts = [0, ...Object.keys(groups).map(Number)].map(gid => {
        const group = statuses.filter(status => status?.gid === gid)
        const wanted = decided.get(gid) ?? Number.POSITIVE_INFINITY
        decided.set(gid, Math.max(0, ...group.map(({ slots }) => slots.decided)))
        const isCurrent = ({ role, isReady, slots, machine, members }: NodeStatus): boolean =>
          (role === 'leader' ? members.length === GROUP_SIZE : role === 'follower') &&
          isReady &&
          slots.applied >= wanted &&
          machine.config === num &&
          inTransit(machine).length === 0
        return group.length === GROUP_SIZE && group.every(isCurrent)
      })
      return verdicts.every(Boolean)
    })
  }

  /** Waits until the controller has evened out the machines and has nothing else to do. */
  async atRest(): Promise<void> {
    await this.until('the controller rests', async () => {
      const replicas = await this.replicas()
      const loads = MACHINES.map(one => replicas.filter(({ machine }) => machine === one).length)
      const { work } = await this.cluster.shardmasters.machines(1)
      return work.length === 0 && Math.max(...loads) - Math.min(...loads) < 2
    })
    await this.caughtUp()
  }

  async until(what: string, condition: () => Promise<boolean>): Promise<void> {
    if (!(await eventually(condition, PATIENCE_MS, POLL_MS))) {
      throw new Error(`timed out waiting until ${what}`)
    }
  }

  stop(): Promise<void> {
    return this.cluster.stop()
  }

  private async statusOf({ url }: Replica): Promise<NodeStatus | null> {
    const { status, body } = await this.cluster.request(url, '/v1/status')
    return status === 200 ? decodeStatus(JSON.parse(body)) : null
  }
}

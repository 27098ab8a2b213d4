// Runs a whole cluster in this process: one shardmaster and a few groups. The nodes are those of a
// deployment, connected over loopback, but store in memory and record no traces. They ignore
// SHARDGLASS_* variables, which may be meant for another cluster.

import { randomBytes } from 'node:crypto'
import { trialClusterId } from '../../../server/base/trial-cluster.ts'
import { ShardmasterClient } from '../../../server/client/shardmaster/client.ts'
import { checkFlags, type FlagTable, flagName } from '../../../server/process/flags.ts'
import { type Lifecycle, Refusal, type Running } from '../../../server/process/lifecycle.ts'
import { poll } from '../../../server/process/poll.ts'
import { NodeRun } from '../../../server/runtime/node-run.ts'
import { SHARDKV_FLAGS, SHARDMASTER_FLAGS } from '../../../server/runtime/options.ts'
import { type ShardkvNode, startShardkv } from '../../../server/runtime/shardkv-node.ts'
import { startShardmaster } from '../../../server/runtime/shardmaster-node.ts'
import { freePorts, reservePort } from '../local/ports.ts'
import { type Credentials, writeCredentials } from './credentials.ts'
import type { ClusterAccess, ClusterOptions } from './testing.ts'

type Reporting = Pick<Lifecycle, 'log' | 'onFatal'>

const READY_MS_MAX = 60_000
const READY_POLL_MS = 5

const SILENT: Reporting = {
  log: () => undefined,
  onFatal: error => {
    throw error
  },
}

export class DevCluster implements Running {
  readonly access: ClusterAccess
  private readonly id = trialClusterId('dev', randomBytes(6))
  readonly credentials: Credentials
  private readonly reporting: Reporting
  /** Base URL → the node that listens there. */
  private readonly nodes = new Map<string, Running | ShardkvNode>()

  /** Resolves once every shard is served by its final owner. `nodeFlags` override the defaults. */
  static async start(
    options: ClusterOptions = {},
    reporting = SILENT,
    nodeFlags: object = {},
  ): Promise<DevCluster> {
    const cluster = new DevCluster(await chooseAccess(options), reporting)
    try {
      await cluster.startNodes(nodeFlags)
      return cluster
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  private constructor(access: ClusterAccess, reporting: Reporting) {
    this.access = access
    this.reporting = reporting
    this.credentials = writeCredentials(access.token)
    process.on('exit', this.credentials.remove)
  }

  /** Stops one node for good. A leader hands over first. */
  async stopNode(url: string): Promise<void> {
    const node = this.nodes.get(url)
    this.nodes.delete(url)
    await node?.stop()
  }

  async stop(): Promise<void> {
    await Promise.all([...this.nodes.keys()].map(url => this.stopNode(url)))
    process.off('exit', this.credentials.remove)
    this.credentials.remove()
  }

  private async startNodes(nodeFlags: object): Promise<void> {
    const { shardmasters, groups, token } = this.access
    await this.startGroup(0, shardmasters, nodeFlags)
    const client = new ShardmasterClient({ shardmasters, token, timeoutMs: READY_MS_MAX })
    try {
      for (const [gid, urls] of Object.entries(groups))
        await this.startGroup(Number(gid), urls, nodeFlags)
      for (const [gid, urls] of Object.entries(groups)) await client.join(Number(gid), urls)
      await this.untilSettledAt((await client.query()).num)
    } finally {
      await client.close()
    }
  }

  private async startGroup(gid: number, urls: readonly string[], nodeFlags: object): Promise<void> {
    for (const [replica, url] of urls.entries()) {
      const name = gid === 0 ? `sm${replica + 1}` : `kv${gid}${'abcdefghi'[replica]}`
      const flags = Object.entries({
        ...this.credentials.files,
        ...{ cluster: this.id, gid, replica, listen: new URL(url).host },
        ...{ storage: 'memory', traces: 'off', shardmasters: this.access.shardmasters },
        peers: urls.map((peer, id) => `${id}=${peer}`),
        ...nodeFlags,
      }).map(([flag, value]) => [flag, { source: flagName(flag), text: String(value) }] as const)
      const setup = <Table extends FlagTable>(table: Table) => ({
        options: { ...checkFlags(table, new Map(flags)), name, advertise: url },
        found: null,
      })
      const node = await new NodeRun(this.lifecycleOf(name)).start(run =>
        gid === 0
          ? startShardmaster(setup(SHARDMASTER_FLAGS), run)
          : startShardkv(setup(SHARDKV_FLAGS), run),
      )
      this.nodes.set(url, node)
    }
  }

  private lifecycleOf(node: string): Lifecycle {
    return {
      log: (level, text, fields) => this.reporting.log(level, text, { node, ...fields }),
      onFatal: this.reporting.onFatal,
      onReload: () => undefined,
      unlessStopped: work => work,
    }
  }

  private async untilSettledAt(config: number): Promise<void> {
    const nodes = [...this.nodes.values()]
    const isSettled = () =>
      nodes.every(node => !('isSettledAt' in node) || node.isSettledAt(config))
    if (!(await poll(isSettled, Boolean, { intervalMs: READY_POLL_MS, timeoutMs: READY_MS_MAX })))
      throw new Refusal(`the cluster was not ready after ${READY_MS_MAX / 1000} s`)
  }
}

async function chooseAccess(options: ClusterOptions): Promise<ClusterAccess> {
  const { groups = 2, replicas = 1, port = 0 } = options
  if (port !== 0 && !(await reservePort(port))) {
    throw new Refusal(`port ${port} is in use or not permitted: choose another, or 0 for any`)
  }
  const fixed = port === 0 ? [] : [port]
  const ports = [...fixed, ...(await freePorts(groups * replicas + 1 - fixed.length))]
  const urls = ports.map(one => `http://127.0.0.1:${one}`)
  const groupAt = (index: number) => urls.slice(index * replicas, (index + 1) * replicas)
  return {
    url: `http://127.0.0.1:${ports[0]}`,
    token: options.token ?? `sg_${randomBytes(32).toString('base64url')}`,
    shardmasters: urls.slice(-1),
    groups: Object.fromEntries(Array.from({ length: groups }, (_, at) => [at + 1, groupAt(at)])),
  }
}

// Cuts links of a whole cluster, one at a time, beside the workload. Nine production nodes run in
// this process, over loopback and in virtual time, so the figures do not depend on the machine.

import '../../support/steady-clock.ts'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { jsonOf } from '../../../server/base/json.ts'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { NodeRun } from '../../../server/runtime/node-run.ts'
import { PROMISES } from '../../lab/promises/promises.ts'
import { PEER_TOKEN, TOKEN, until } from '../../support/cluster/cluster.ts'
import { startFromFlags } from '../../support/cluster/in-process-node.ts'
import {
  type NodeAddress,
  nodeFlags,
  nodesOf,
  writeCredentials,
} from '../../support/cluster/topology.ts'
import { CLIENT, type Cut, FaultyProxy } from '../../support/network/faulty-proxy.ts'
import { useVirtualTime } from '../../support/steady-clock.ts'
import { SHARDS, Workload } from './workload.ts'

export const PAUSE_MS_MAX = PROMISES.link.max
const ROLES = ['leader', 'follower a', 'follower b']
/** The ends of links. Nodes are named by role, because a cut may change a leader. */
export const ENDS = [CLIENT, ...[0, 1, 2].flatMap(gid => ROLES.map(role => `${gid} ${role}`))]

export class Drill {
  private readonly folder = mkdtempSync(join(tmpdir(), 'shardglass-links-'))
  private readonly links = new FaultyProxy()
  private readonly nodes: NodeAddress[] = []
  private readonly running: { stop(): Promise<void> }[] = []
  /** The pairs of node and peer that are relayed now, according to the logs. */
  private readonly relayed = new Set<string>()
  private endVirtualTime = (): void => undefined

  async start(): Promise<void> {
    const { nodes } = this
    const ids = nodesOf([3, 3, 3])
    for (const [index, port] of (await freePorts(ids.length)).entries()) {
      const url = await this.links.open({ ...ids[index], port })
      nodes.push({ ...ids[index], listen: `127.0.0.1:${port}`, url })
    }
    const secrets = { name: 'test', token: TOKEN, peerToken: PEER_TOKEN }
    const common = [...writeCredentials(this.folder, secrets), '--storage=memory', '--traces=off']
    for (const node of nodes)
      this.running.push(await this.startNode(node, [...nodeFlags(node, nodes), ...common]))
    this.endVirtualTime = useVirtualTime()
  }

  /**
   * Cuts a link between two `ENDS`, heals it, and waits until nothing is relayed. Returns the
   * longest round of each loop in ms.
   */
  async run(cut: Cut): Promise<ReadonlyMap<string, number>> {
    const [from, to] = [await this.nameOf(cut.from), await this.nameOf(cut.to)]
    const ends = this.nodes.filter(({ name }) => name === from || name === to)
    // Clients begin at the ends of the link. Only those that are cut off know another endpoint.
    const urlsOf = (gid: number) =>
      [...new Set([...ends, ...this.nodes])].filter(node => node.gid === gid).map(({ url }) => url)
    const entries = ends.filter(({ gid }) => gid !== 0)
    const workload = new Workload(urlsOf(0))
    try {
      await workload.start(entries.map(({ gid, url }) => (ends.length === 2 ? [url] : urlsOf(gid))))
      workload.longestMs.clear()
      this.links.cut({ ...cut, from, to })
      // The shard moves in both directions.
      await workload.round()
      await workload.round()
      this.links.heal()
      const isDirect = () => this.relayed.size === 0
      await Promise.all([workload.round(), until('all traffic is direct', isDirect, 10_000)])
      return new Map(workload.longestMs)
    } finally {
      this.links.heal()
      await workload.stop()
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.running.map(node => node.stop()))
    this.links.close()
    this.endVirtualTime()
    rmSync(this.folder, { recursive: true, force: true })
  }

  private startNode({ name, gid }: NodeAddress, flags: readonly string[]) {
    const lifecycle = {
      log: (_level, _text, { event, url, relay } = {}) => {
        if (event === 'peerPath') this.relayed[relay ? 'add' : 'delete'](`${name} ${url}`)
      },
      onFatal: error => {
        throw error
      },
      onReload: () => undefined,
      unlessStopped: work => work,
    }
    const shards = gid === 0 ? ['--shards', String(SHARDS)] : []
    return new NodeRun(lifecycle).start(run => startFromFlags(gid, [...flags, ...shards], run))
  }

  private async nameOf(end: string): Promise<string> {
    if (end === CLIENT) return end
    const group = this.nodes.filter(({ gid }) => gid === Number(end[0]))
    const call = { path: '/v1/status', token: TOKEN, timeoutMs: 10_000 }
    const { leader } = jsonOf((await callNode(group[0].url, call)).body)
    return group[(leader + ROLES.indexOf(end.slice(2))) % group.length].name
  }
}

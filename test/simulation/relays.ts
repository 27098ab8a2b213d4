// The second path between replicas. Each process has the product's `Paths`, whose probes and relayed
// messages cross the simulated network hop by hop. Only the channel is a model: it reports silence
// some time after a message has met a broken path.

import { PEER_RESPONSE_MS_MIN } from '../../server/base/limits.ts'
import { Paths, relaysBetween } from '../../server/network/paths.ts'
import type { Cluster } from './cluster.ts'
import type { AnyNode } from './node.ts'

/** The times of a calm peer's failure monitor. */
const NOTICE_MICROS = 3 * PEER_RESPONSE_MS_MIN * 1000
const PROBE_MS = 10 * PEER_RESPONSE_MS_MIN

type Process = { readonly start: number; readonly paths: Paths; readonly suspects: Set<AnyNode> }

export class Relays {
  private readonly cluster: Cluster
  private readonly processes = new Map<AnyNode, Process>()

  constructor(cluster: Cluster) {
    this.cluster = cluster
  }

  send(from: AnyNode, to: AnyNode, arrive: () => void): void {
    const { world } = this.cluster
    const { paths, suspects } = this.processOf(from)
    const current = () => this.hops(from, paths.relayOf(to.name), to.name)
    const hops = current()
    if (hops.length > 2) world.count('network: relayed')
    this.travel(hops, arrive)
    if (suspects.has(to) || !this.isBroken(hops)) return
    suspects.add(to)
    world.after(NOTICE_MICROS, () => {
      suspects.delete(to)
      if (this.isBroken(current())) paths.onSilent(to.name)
    })
  }

  private hops(from: AnyNode, relay: string | null, peer: string): readonly AnyNode[] {
    const named = (name: string) => this.cluster.nodes.find(node => node.name === name)
    return relay === null ? [from, named(peer)] : [from, named(relay), named(peer)]
  }

  private isBroken(hops: readonly AnyNode[]): boolean {
    const { network } = this.cluster
    return hops.slice(1).some((node, at) => !node.isUp || network.isCut(hops[at].place, node.place))
  }

  private travel([from, ...rest]: readonly AnyNode[], arrive: () => void): void {
    const onward = () => rest[0].isUp && this.travel(rest, arrive)
    this.cluster.network.send(from.place, rest[0].place, rest.length === 1 ? arrive : onward)
  }

  private processOf(node: AnyNode): Process {
    const known = this.processes.get(node)
    if (known?.start === node.starts) return known
    const process = { start: node.starts, paths: this.pathsOf(node), suspects: new Set<AnyNode>() }
    this.processes.set(node, process)
    return process
  }

  private pathsOf(node: AnyNode): Paths {
    const { world, nodes } = this.cluster
    const { starts } = node
    const after = (ms: number, run: () => void) =>
      world.after(Math.ceil(ms * 1000), () => node.isUp && node.starts === starts && run())
    const groups = [...new Set(nodes.map(({ address }) => address.gid))].map(gid =>
      nodes.filter(({ address }) => address.gid === gid).map(({ name }) => name),
    )
    return new Paths({
      relaysFor: peer => relaysBetween({ self: node.name, peer }, groups),
      probe: (peer, relay, done) => {
        const there = this.hops(node, relay, peer)
        let isDone = false
        const end = (isReached: boolean): void => {
          if (!isDone) done(isReached)
          isDone = true
        }
        after(PROBE_MS, () => end(false))
        this.travel([...there, ...there.slice(0, -1).reverse()], () => end(true))
      },
      responseMs: () => PEER_RESPONSE_MS_MIN,
      isUsed: () => true,
      onChange: (peer, relay) => {
        world.count(relay === null ? 'network: direct again' : 'network: relay chosen')
        world.trace?.(`${world.now} ${node.name} reaches ${peer} through ${relay ?? 'no relay'}`)
      },
      after,
      nowMs: () => world.now / 1000,
    })
  }
}

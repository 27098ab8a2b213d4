// Makes addresses matter. As with real channels, a message arrives if its sender has the receiver's true URL, or if
// the receiver has opened a connection to the sender.

import { Addresses } from '../../../server/runtime/discovery/addresses.ts'
import { type Cluster, urlOf } from '../cluster.ts'
import type { AnyNode } from '../node.ts'

/** µs between a node's questions for the current addresses. */
const ASK_EVERY = 2_000_000

type Process = {
  /** As in its flags, and as configurations normalize that. */
  readonly urls: readonly unknown[]
  readonly addresses: Addresses
  readonly dialed: Set<Process>
}

export class Dialing {
  private readonly cluster: Cluster
  private readonly processes = new Map<AnyNode, Process>()

  constructor(cluster: Cluster) {
    this.cluster = cluster
    this.keepAsking()
  }

  onStart(node: AnyNode): void {
    const { cluster } = this
    const { gid } = node.address
    const addresses = new Addresses({
      cluster: 'simulation',
      gid,
      peers: cluster.servers(gid),
      shardmasters: cluster.servers(0),
      config: () => cluster.machineOf(node)[gid === 0 ? 'config' : 'membersConfig'](),
    })
    const url = urlOf(node.address)
    this.processes.set(node, { urls: [url, new URL(url).origin], addresses, dialed: new Set() })
  }

  isConnected(sender: AnyNode, target: AnyNode): boolean {
    const from = this.processes.get(sender)
    const to = this.processes.get(target)
    if (from === undefined || to === undefined || !target.isUp) return false
    const { address } = target
    const known = from.addresses.of(address.gid)
    const url = known ? known[address.replica] : this.cluster.machineOf(sender).urlOf(address)
    const isRight = to.urls.includes(url)
    if (isRight) from.dialed.add(to)
    else from.dialed.delete(to)
    return isRight || to.dialed.has(from)
  }

  /** A node also finds a shardmaster that responds only at the address in its flags. */
  private keepAsking(): void {
    const { world, network, masters } = this.cluster
    for (const [node, { addresses }] of this.processes) {
      addresses.fallbacks = addresses.movedShardmasters().filter(({ id }) => {
        const master = this.cluster.node(0, id)
        return master.isUp && !network.isCut(node.place, master.place)
      })
    }
    for (const master of masters) {
      const asked = this.processes.get(master)
      if (asked === undefined || !master.isUp) continue
      const places = asked.addresses.all()
      for (const [node, { addresses }] of this.processes) {
        const isReached =
          addresses.of(0)?.some(url => asked.urls.includes(url)) &&
          !network.isCut(node.place, master.place)
        if (isReached) addresses.onReport(places)
      }
    }
    world.after(ASK_EVERY, () => this.keepAsking())
  }
}

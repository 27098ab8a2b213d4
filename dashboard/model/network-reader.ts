// Reads the nodes' link reports, only while somebody looks at them. All viewers share one reading.

import type { Names } from '../../ops/cluster-state/names.ts'
import { type Network, type NodeReport, networkOf } from '../../ops/cluster-state/network.ts'
import type { ClusterView } from './cluster-view.ts'
import { groupsOf } from './groups.ts'
import { isResponding } from './node-status.ts'

type ReadLinks = (url: string, token: string) => Promise<NodeReport>

/** Nodes do not measure a healthy link more often than this. */
const FRESH_MS = 3_000

export class NetworkReader {
  private readonly read: ReadLinks
  private last: { readonly at: number; readonly network: Promise<Network> } | null = null

  constructor(read: ReadLinks) {
    this.read = read
  }

  current(view: ClusterView, names: Names, token: string): Promise<Network> {
    if (this.last === null || Math.abs(view.at - this.last.at) >= FRESH_MS) {
      const reports = groupsOf(view)
        .filter(({ isMember, isPlaced }) => isMember || !isPlaced)
        .flatMap(({ replicas }) => replicas)
        .map(node =>
          isResponding(node) ? this.read(node.url, token) : { url: node.url, report: null },
        )
      this.last = { at: view.at, network: Promise.all(reports).then(all => networkOf(all, names)) }
    }
    return this.last.network
  }
}

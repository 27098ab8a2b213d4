// Finds the node behind a replica id in a span. A span names only the node that wrote it, and a
// replica may have moved since, so the id is looked up in the configuration of the span's time.

import type { ConfigView } from '../../server/client/clerk.ts'
import { placesOf } from '../../server/shardmaster/config/config.ts'
import type { Names } from './names.ts'
import type { NodeStatus } from './node-status.ts'

/** A group's node names by replica id, at a time in µs since 1970. Unknown ids are left out. */
export type ReplicaNames = (gid: number, atMicros: number) => ReadonlyMap<number, string>

export const NO_NAMES: ReplicaNames = () => new Map()

type Cluster = {
  /** The latest configurations, newest first. */
  readonly recent: readonly ConfigView[]
  readonly nodes: readonly { readonly url: string; readonly status: NodeStatus | null }[]
}

export function replicaNames({ recent, nodes }: Cluster, names: Names): ReplicaNames {
  return (gid, atMicros) => {
    const config = recent.find(({ at }) => 1000 * at <= atMicros) ?? recent.at(-1)
    const urls = (config && placesOf(config, gid)) ?? []
    const found = new Map<number, string>()
    for (const [id, url] of urls.entries()) if (url !== '') found.set(id, names.node(url))
    // Configurations omit spare groups, replicas pending removal and the first shardmasters.
    for (const { url, status } of nodes) {
      if (status?.gid === gid && !found.has(status.replica))
        found.set(status.replica, names.node(url))
    }
    return found
  }
}

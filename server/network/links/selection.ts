// Chooses the peers whose links a node measures. After an election any replica may need any other,
// so in a small cluster a node measures them all. In a large one it measures its own group, and the
// nodes of a host divide the other hosts among themselves. Both ends of a link choose each other,
// except that shardmasters never connect to a group.

import type { Address } from '../../base/contract.ts'
import { hostnameOf } from './report.ts'

export type Peer = Address & { readonly url: string; readonly host: string }

/** The most peers outside its group that a node measures routinely. */
export const OTHER_PEERS_MAX = 20

/** `groups` holds base URLs by gid and replica id, with '' for an unused id. */
export function peersIn(groups: Readonly<Record<string, readonly string[]>>): readonly Peer[] {
  return Object.entries(groups).flatMap(([gid, urls]) =>
    urls.flatMap((url, replica) =>
      url === '' ? [] : { gid: Number(gid), replica, url, host: hostnameOf(url) },
    ),
  )
}

/** `self` is an element of `all`. */
export function selectPeers(self: Peer, all: readonly Peer[]): readonly Peer[] {
  const group = all.filter(peer => peer.gid === self.gid && peer !== self)
  if (self.gid === 0) return group
  const isSmall = all.length <= OTHER_PEERS_MAX + 1
  const others = (isSmall ? all : counterpartsOf(self, all)).filter(({ gid }) => gid !== self.gid)
  return [...group, ...others.slice(0, OTHER_PEERS_MAX)]
}

/** One node on each host that falls to `self`, the nearest in the ring of hosts first. */
function counterpartsOf(self: Peer, all: readonly Peer[]): readonly Peer[] {
  const byHost = new Map<string, Peer[]>(all.map(({ host }) => [host, []]))
  for (const peer of all) byHost.get(peer.host)?.push(peer)
  const hosts = [...byHost.keys()].sort()
  const own = hosts.indexOf(self.host)
  const endOf = (at: number, towards: number): Peer | undefined => {
    const nodes = byHost.get(hosts[at] ?? '') ?? []
    const dialling = nodes.filter(({ gid }) => gid !== 0)
    return dialling[towards % dialling.length] ?? nodes[0]
  }
  const distance = (index: number): number =>
    Math.min(Math.abs(index - own), hosts.length - Math.abs(index - own))
  return [...hosts.keys()]
    .filter(index => index !== own && endOf(own, index) === self)
    .sort((one, other) => distance(one) - distance(other))
    .flatMap(index => endOf(index, own) ?? [])
}

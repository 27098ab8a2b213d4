// Finds replicas that are pending removal ("leavers"). The configuration no longer names them, but
// they vote, and may lead, until their replacements have caught up. Without them, a healthy group
// would appear to have no spare voter or no leader.

import { type ConfigView, placesOf } from '../../server/client/clerk.ts'
import { isResponding, type NodeView } from './node-status.ts'

type ClusterState = {
  readonly config: ConfigView | null
  /** The latest configurations, newest first. */
  readonly recent: readonly ConfigView[]
  readonly nodes: readonly NodeView[]
}

/** The base URLs of the replicas pending removal in all groups. */
export function leaversIn(state: ClusterState): readonly string[] {
  return Object.keys(state.config?.addresses ?? {}).flatMap(gid => leaversOf(Number(gid), state))
}

/** One group's leavers, each at its polled URL or else its URL in a recent configuration. */
export function leaversOf(gid: number, { config, recent, nodes }: ClusterState): readonly string[] {
  const places = config?.addresses?.[gid]
  if (places === undefined) return []
  const own = nodes.filter(({ status }) => status?.gid === gid)
  const leavers = votersBy(own).filter(({ replica }) => !places[replica])
  return leavers.flatMap(({ replica, incarnation }) => {
    const url =
      own.find(({ status }) => status?.incarnation === incarnation)?.url ??
      recent.map(earlier => placesOf(earlier, gid)?.[replica]).find(Boolean)
    return url === undefined || places.includes(url) ? [] : [url]
  })
}

/**
 * The group's voters according to the replica that has applied the most. Other replicas may be
 * outdated: a removed one may never learn of its removal.
 */
function votersBy(nodes: readonly NodeView[]) {
  const statuses = nodes.filter(isResponding).flatMap(({ status }) => status ?? [])
  return statuses.sort((one, other) => other.slots.applied - one.slots.applied)[0]?.members ?? []
}

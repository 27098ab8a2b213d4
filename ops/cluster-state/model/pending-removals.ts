// Finds replicas that are pending removal ("leavers"). The configuration no longer names them, but
// they vote, and may lead, until their replacements have caught up. Without them, a healthy group
// would appear to have no spare voter or no leader.

import { type ConfigView, placesOf } from '../../../server/client/clerk.ts'
import { mostAppliedOf, type Observed } from './leader.ts'

type ClusterState = {
  readonly config: Pick<ConfigView, 'addresses'> | null
  /** The latest configurations, newest first. */
  readonly recent: readonly ConfigView[]
  readonly nodes: readonly Observed[]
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
  // A removed replica may never learn of its removal, and may even claim to lead.
  const voters = mostAppliedOf(gid, own)?.members ?? []
  const leavers = voters.filter(({ replica }) => !places[replica])
  return leavers.flatMap(({ replica, incarnation }) => {
    const url =
      own.find(({ status }) => status?.incarnation === incarnation)?.url ??
      recent.map(earlier => placesOf(earlier, gid)?.[replica]).find(Boolean)
    return url === undefined || places.includes(url) ? [] : [url]
  })
}

// Replicas that are to go. The configuration names them no more, but they vote, and may lead, until their successors
// have learned: without them a group that is well seems to have no margin, or no leader.

import { type ConfigView, placesOf } from '../../server/client/clerk.ts'
import { answers, type NodeView } from './node-status.ts'

type Seen = {
  readonly config: ConfigView | null
  /** Newest first. */
  readonly recent: readonly ConfigView[]
  readonly nodes: readonly NodeView[]
}

/** Base URLs, of all groups. */
export function leaversIn(seen: Seen): readonly string[] {
  return Object.keys(seen.config?.addresses ?? {}).flatMap(gid => leaversOf(Number(gid), seen))
}

/** Base URLs: where each was seen, or else where a recent configuration had it. */
export function leaversOf(gid: number, { config, recent, nodes }: Seen): readonly string[] {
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

/** By who has applied most: one that was removed may never learn of it. */
function votersBy(nodes: readonly NodeView[]) {
  const statuses = nodes.filter(answers).flatMap(({ status }) => status ?? [])
  return statuses.sort((one, other) => other.slots.applied - one.slots.applied)[0]?.members ?? []
}

// How a group stands, counting those that are to go. They vote, and may lead, until their successors have learned,
// but have no address any more at which they could be asked: the others know of them.

import { ELECTION_TIMEOUT_MAX_MS } from '../../server/base/limits.ts'
import { leaderOf, membersOf, type NodeView } from '../views/cluster-view.ts'

export type Standing = {
  /** Ids of those who vote; null: nobody leads. */
  readonly voters: readonly number[] | null
  /** Those of them that are to go, and are heard. */
  readonly leavers: readonly number[]
}

/** `servers`: base URLs by replica id, '' where there is none. */
export function standingOf(
  gid: string,
  servers: readonly string[],
  views: readonly NodeView[],
): Standing {
  const witness = leaderOf(gid, views) ?? views.find(view => followsLeaver(view, gid, servers))
  if (witness === undefined) return { voters: null, leavers: [] }
  const voters = membersOf(witness)
  return { voters, leavers: voters.filter(id => !servers[id] && hears(witness, id)) }
}

function followsLeaver({ status }: NodeView, gid: string, servers: readonly string[]): boolean {
  if (String(status?.gid) !== gid || status?.isReady !== true) return false
  return typeof status.leader === 'number' && !servers[status.leader]
}

function hears({ status }: NodeView, id: number): boolean {
  if (status?.leader === id) return true
  const silent = status?.members.find(({ replica }) => replica === id)?.silentMicros
  return typeof silent === 'number' && silent <= ELECTION_TIMEOUT_MAX_MS * 1_000
}

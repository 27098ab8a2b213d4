// Finds a group's voters, including those pending removal. Those vote, and may lead, until their
// replacements have caught up, but have no configured address: only their peers report on them.

import { ELECTION_TIMEOUT_MAX_MS } from '../../server/base/limits.ts'
import { leaderOf, membersOf, type NodeView } from '../views/cluster-view.ts'

export type VoterState = {
  /** The voters' replica ids; null if there is no leader. */
  readonly voters: readonly number[] | null
  /** The voters pending removal that are still responsive. */
  readonly leavers: readonly number[]
}

/**
 * Derives the voters from the nodes' statuses. `servers` holds the base URLs by replica id, with ''
 * for an unused id.
 */
export function voterStateOf(
  gid: string,
  servers: readonly string[],
  views: readonly NodeView[],
): VoterState {
  const witness = leaderOf(gid, views) ?? views.find(view => followsLeaver(view, gid, servers))
  if (witness === undefined) return { voters: null, leavers: [] }
  const voters = membersOf(witness)
  return { voters, leavers: voters.filter(id => !servers[id] && isInContact(witness, id)) }
}

function followsLeaver({ status }: NodeView, gid: string, servers: readonly string[]): boolean {
  if (String(status?.gid) !== gid || status?.isReady !== true) return false
  return typeof status.leader === 'number' && !servers[status.leader]
}

function isInContact({ status }: NodeView, id: number): boolean {
  if (status?.leader === id) return true
  const silent = status?.members.find(({ replica }) => replica === id)?.silentMicros
  return typeof silent === 'number' && silent <= ELECTION_TIMEOUT_MAX_MS * 1_000
}

// A group's strength: which voters work, and how many more may fail. A voter that is pending
// removal has no configured address, so it may be known only through its peers.

import { ELECTION_TIMEOUT_MAX_MS } from '../../../server/base/limits.ts'
import { type Cut, connectedSpare } from '../../../server/shardmaster/members/connectivity.ts'
import {
  isVoting,
  type Survival,
  survivalOf,
} from '../../../server/shardmaster/members/survival.ts'
import { confirmedCutsIn, cutsIn } from '../group-cuts.ts'
import type { NodeStatus } from '../node-status.ts'
import { leaderOf, newestStatusOf, type Observed, respondingIn } from './leader.ts'

export type ObservedGroup = {
  readonly gid: number
  /** Base URLs by replica id, with '' for an unused id. */
  readonly places: readonly string[]
  /** May include nodes of other groups. */
  readonly replicas: readonly Observed[]
}

export type Strength = {
  /** The voters' replica ids; null if there is no leader. */
  readonly voters: readonly number[] | null
  /** The ids of the voters that work. */
  readonly healthy: readonly number[]
  /** The replicas of `healthy` that are pending removal. */
  readonly leavers: readonly number[]
  /** The number of voters. A learner counts only once it has been promoted. */
  readonly size: number
  readonly majority: number
  readonly cuts: readonly Cut[]
  /** How many more voters may fail; negative without a directly connected majority. */
  readonly spare: number
}

export function strengthOf({ gid, places, replicas }: ObservedGroup): Strength {
  const live = respondingIn(gid, replicas)
  const witness = (leaderOf(gid, live) ?? live.find(one => followsLeaver(one.status, places)))
    ?.status
  const members = (witness ?? newestStatusOf(gid, live))?.members ?? []
  const healthy = members
    .filter(({ replica, incarnation }) => {
      const own = replicas.filter(({ status }) => status?.gid === gid && status.replica === replica)
      if (own.length === 0) return !places[replica] && isInContact(witness, replica)
      return respondingIn(gid, own).some(
        ({ status }) => status.incarnation === incarnation && isVoting(status.role),
      )
    })
    .map(({ replica }) => replica)
  const size = members.length || places.filter(Boolean).length
  const cuts = confirmedCutsIn(gid, live)
  return {
    voters: witness === undefined ? null : members.map(({ replica }) => replica),
    healthy,
    leavers: healthy.filter(id => !places[id]),
    size,
    majority: Math.floor(size / 2) + 1,
    cuts,
    spare: connectedSpare(healthy, size, cuts),
  }
}

/** The group's fault tolerance before, during and after a change of its places to `after`. */
export function survivalAfter(group: ObservedGroup, after: readonly string[]): Survival {
  const { gid, places: before, replicas } = group
  const live = respondingIn(gid, replicas)
  const { voters, leavers } = strengthOf(group)
  const roleAt = (url: string): string | null =>
    live.find(node => node.url === url)?.status.role ?? null
  return survivalOf({ before, after, voters, leavers, roleAt, cuts: cutsIn(gid, live) })
}

function followsLeaver({ isReady, leader }: NodeStatus, places: readonly string[]): boolean {
  return isReady && typeof leader === 'number' && !places[leader]
}

function isInContact(witness: NodeStatus | undefined, id: number): boolean {
  if (witness?.leader === id) return true
  const silent = witness?.members.find(({ replica }) => replica === id)?.silentMicros
  return typeof silent === 'number' && silent <= ELECTION_TIMEOUT_MAX_MS * 1_000
}

// The Paxos peer's part of `/v1/status`, including whether the replica is ready.

import type { Now } from '../base/contract.ts'
import type { ReplicaStatus } from '../base/status.ts'
import { formatBallot } from './ballot.ts'
import type { Leadership } from './leadership.ts'
import { type PeerState, quorumOf } from './state.ts'
import { stepDownTimeout } from './timeouts.ts'

export function peerStatus(
  peer: PeerState,
  now: Now,
): Omit<ReplicaStatus, 'machine' | 'rules' | 'waiting'> {
  const { log, leadership, self, role, membership } = peer
  const { snapshot, copy } = peer.catchUp
  return {
    gid: peer.gid,
    replica: self.replica,
    incarnation: self.incarnation,
    role,
    leader: leadership !== null ? self.replica : leaderOf(peer),
    leaderSilentMicros: leadership !== null ? 0 : silentMicros(peer, now),
    ballot: formatBallot(leadership?.ballot ?? peer.promised),
    formation: membership?.id ?? null,
    slots: {
      first: log.first,
      decided: log.decided,
      applied: peer.applied,
      durable: peer.flushed,
    },
    members: (membership?.members ?? []).map(({ replica, incarnation }) => {
      const follower = leadership?.followers.get(replica)
      // A new leader does not know a follower's progress until its first reply.
      const hasReplied = follower !== undefined && follower.ackedSentAt > Number.NEGATIVE_INFINITY
      const lagSlots = hasReplied ? Math.max(0, log.decided - follower.applied) : null
      const silentMicros = follower === undefined ? null : now.micros - follower.lastContactAt
      return { replica, incarnation, lagSlots, silentMicros }
    }),
    isReady: peer.now - peer.readyAt <= stepDownTimeout(peer),
    log: { entries: log.size, bytes: log.bytes, inFlight: leadership?.inFlight.size ?? 0 },
    ...(copy?.copy.progress && { snapshot: copy.copy.progress }),
    ...(snapshot !== null && {
      snapshot: { from: snapshot.source, bytes: snapshot.received.bytes },
    }),
  }
}

function silentMicros({ leaderContactAt }: PeerState, now: Now): number | null {
  return leaderContactAt === Number.NEGATIVE_INFINITY ? null : now.micros - leaderContactAt
}

/** The id of the current leader; null if none is known. */
export function leaderOf({
  role,
  leader,
  now,
  leaderContactAt,
  settings,
}: PeerState): number | null {
  // A learner holds no elections and may have been removed, so it forgets a silent leader.
  const isForgotten = role === 'stranger' && now - leaderContactAt > 2 * settings.electionMax
  return isForgotten ? null : (leader?.replica ?? null)
}

/**
 * Records, in each step, when the replica was last able to serve. Returns true only when the
 * replica becomes ready for the first time. `isLeading` is true if it leads and has applied the
 * slots of earlier leaders.
 *
 * The replica stays ready for one election timeout, so a change of leader or a slot in flight is no
 * outage. That timeout is measured against the clock of the last step, not of the status request:
 * after a stall of this process, the leader's heartbeats may still be waiting to be read.
 */
export function noteReady(peer: PeerState, isLeading: boolean): boolean {
  const { now, readyAt, leadership, leaderContactAt, settings } = peer
  if (now - readyAt < settings.heartbeatBusy || !canServe(peer, isLeading)) return false
  peer.readyAt = leadership === null ? leaderContactAt : quorumContactAt(peer, leadership)
  return readyAt === Number.NEGATIVE_INFINITY
}

/** Whether this replica is a voter, has a leader, and has applied all known decisions. */
function canServe(peer: PeerState, isLeading: boolean): boolean {
  const { log, leadership, role, applied, catchUp, leader } = peer
  const isCurrent = log.decided >= catchUp.knownDecided && applied >= log.decided
  const hasLeader = leadership !== null ? isLeading : leader !== null
  return hasLeader && isCurrent && role !== 'stranger' && role !== 'forming'
}

/** The latest time by which the leader had heard from a quorum, µs. */
function quorumContactAt(peer: PeerState, { followers }: Leadership): number {
  const contacts = [...followers.values()]
    .map(({ lastContactAt }) => lastContactAt)
    .sort((a, b) => b - a)
  return [peer.now, ...contacts][quorumOf(peer) - 1] ?? peer.now
}

// How the Paxos side of a replica stands, for `/v1/status`.

import type { Now, ReplicaStatus } from '../base/contract.ts'
import { formatBallot } from './ballot.ts'
import type { Leadership } from './leadership.ts'
import { type PeerState, quorumOf } from './state.ts'

export function peerStatus(
  peer: PeerState,
  now: Now,
): Omit<ReplicaStatus, 'machine' | 'rules' | 'waiting'> {
  const { log, leadership, self, role, formation } = peer
  const { snapshot } = peer.catchUp
  return {
    gid: peer.gid,
    replica: self.replica,
    incarnation: self.incarnation,
    role,
    leader: leadership !== null ? self.replica : leaderOf(peer),
    leaderSilentMicros: leadership !== null ? 0 : silentMicros(peer, now),
    ballot: formatBallot(leadership?.ballot ?? peer.promised),
    formation: formation?.id ?? null,
    slots: {
      first: log.first,
      decided: log.decided,
      applied: peer.applied,
      durable: peer.flushed,
    },
    members: (formation?.members ?? []).map(({ replica, incarnation }) => {
      const follower = leadership?.followers.get(replica)
      const lagSlots = follower === undefined ? null : Math.max(0, log.decided - follower.applied)
      const silentMicros = follower === undefined ? null : now.micros - follower.heardAt
      return { replica, incarnation, lagSlots, silentMicros }
    }),
    isReady: peer.now - peer.readyAt <= peer.settings.electionMax,
    log: { entries: log.size, bytes: log.bytes, inFlight: leadership?.inFlight.size ?? 0 },
    ...(snapshot !== null && {
      snapshot: { from: snapshot.source, bytes: snapshot.received.bytes },
    }),
  }
}

function silentMicros({ leaderHeardAt }: PeerState, now: Now): number | null {
  return leaderHeardAt === Number.NEGATIVE_INFINITY ? null : now.micros - leaderHeardAt
}

/** The id of the replica that leads, as far as is known; null: nobody does. */
export function leaderOf({ role, leader, now, leaderHeardAt, settings }: PeerState): number | null {
  // Who has no vote elects no other one, and may be out of the group: it must not name the last one for ever.
  const isForgotten = role === 'stranger' && now - leaderHeardAt > 2 * settings.electionMax
  return isForgotten ? null : (leader?.replica ?? null)
}

/**
 * Called in each step: notes until when the replica is known to serve. It is ready for one election's
 * time from then on: a change of leaders or a slot that is on its way is no outage. That time ends by
 * the clock of the last step, not of whoever asks: after a stall of its own process the leader is not
 * silent, its heartbeats wait to be read. `isLeading`: it leads, and what earlier leaders may have
 * decided is applied here. True the first time that it is ready.
 */
export function noteReady(peer: PeerState, isLeading: boolean): boolean {
  const { now, readyAt, leadership, leaderHeardAt, settings } = peer
  if (now - readyAt < settings.heartbeatBusy || !hasAll(peer, isLeading)) return false
  peer.readyAt = leadership === null ? leaderHeardAt : quorumHeardAt(peer, leadership)
  return readyAt === Number.NEGATIVE_INFINITY
}

/** It is led, it votes, and all that it knows to be decided is applied. */
function hasAll(peer: PeerState, isLeading: boolean): boolean {
  const { log, leadership, role, applied, catchUp, leader } = peer
  const isCurrent = log.decided >= catchUp.known && applied >= log.decided
  const isLed = leadership !== null ? isLeading : leader !== null
  return isLed && isCurrent && role !== 'stranger' && role !== 'forming'
}

/** When as many followers as a leader needs had been heard last, µs. */
function quorumHeardAt(peer: PeerState, { followers }: Leadership): number {
  const heard = [...followers.values()].map(({ heardAt }) => heardAt).sort((a, b) => b - a)
  return [peer.now, ...heard][quorumOf(peer) - 1] ?? peer.now
}

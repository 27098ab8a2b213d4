// Bootstraps a group, and handles the `hello` message, which also serves as a follower's ping.
//
// A group is bootstrapped once, after all its configured replicas have exchanged hellos. The
// replica with the lowest id records everyone's incarnation, and only those incarnations vote. A
// replica that returns with an emptied disk has a new incarnation and may have forgotten its
// promises; one such acceptor is enough to decide a slot twice. So it joins as a learner, without a
// vote, until a membership change promotes it (promotion.ts).
//
// Replicas that were added to an existing group may at first reach only each other. They are started
// with `isLearner`, so that they do not bootstrap a second group.

import { assert } from '../base/assert.ts'
import type { Sender } from '../base/contract.ts'
import { isOutdated } from './forced-recovery.ts'
import { changeCountOf, noteReportedMembership, updatePeers } from './members.ts'
import type { Membership, PaxosMessage } from './message.ts'
import { delayElection, includesSelf, isMember, type PeerState } from './state.ts'

export function tickBootstrap(state: PeerState): void {
  if (state.membership !== null || state.now < state.nextHelloAt) return
  state.nextHelloAt = state.now + state.settings.hello
  state.effects.broadcast(state.others, { type: 'hello', ...greeting(state) })
  tryBootstrap(state)
}

function greeting({ membership, isLearner }: PeerState) {
  return { formation: membership, ...(membership === null && isLearner && { isLearner }) }
}

/**
 * Pings the leader periodically, to show it that followers can still connect to it. Heartbeat
 * replies do not show that, because they use the connection that the leader opened.
 */
export function pingLeader(state: PeerState): void {
  if (state.now >= state.nextHelloAt) sendPing(state)
}

/** Pings slightly early, together with a heartbeat reply, so that both sides wake only once. */
export function pingLeaderEarly(state: PeerState): void {
  if (state.now >= state.nextHelloAt - state.settings.heartbeat) sendPing(state)
}

function sendPing(state: PeerState): void {
  if (!shouldPingLeader(state) || state.leader === null) return
  state.nextHelloAt = state.now + state.settings.leaderPing
  state.effects.send(state.leader.replica, { type: 'hello', formation: state.membership })
}

/** Only a voting follower that knows its leader sends pings. */
export function shouldPingLeader(state: PeerState): boolean {
  return state.role === 'follower' && state.leader !== null
}

export function onHello(
  state: PeerState,
  from: Sender,
  message: Extract<PaxosMessage, { type: 'hello' | 'helloReply' }>,
): void {
  // A ping needs no reply, unless its sender's membership is out of date.
  const isBehind = changeCountOf(message.formation) < changeCountOf(state.membership)
  const isPing = message.formation !== null && state.membership !== null && !isBehind
  if (message.type === 'hello' && !isPing) {
    state.effects.send(from.replica, { type: 'helloReply', ...greeting(state) })
  }
  if (isOutdated(state, message.formation)) return state.effects.event({ type: 'outdated' })
  const follower = state.leadership?.followers.get(from.replica)
  if (follower !== undefined && isMember(state, from)) follower.lastPingAt = state.now
  if (state.membership !== null) return noteReportedMembership(state, message.formation)
  if (message.formation !== null) return adoptMembership(state, message.formation)
  if (message.isLearner === true) return
  state.bootstrapIncarnations.set(from.replica, from.incarnation)
  tryBootstrap(state)
}

/** The replica with the lowest id bootstraps the group once it knows every incarnation. */
function tryBootstrap(state: PeerState): void {
  if (state.isLearner || state.self.replica !== Math.min(...state.peers)) return
  const members = [state.self]
  for (const replica of state.others) {
    const incarnation = state.bootstrapIncarnations.get(replica)
    if (incarnation === undefined) return
    members.push({ replica, incarnation })
  }
  members.sort((a, b) => a.replica - b.replica)
  const id = members.map(member => member.incarnation.slice(0, 8)).join('-')
  const membership: Membership = { id, members }
  adoptMembership(state, membership)
  state.electionAt = state.now
  state.effects.broadcast(state.others, { type: 'helloReply', formation: membership })
}

/**
 * Adopts the group's first known membership. Records are written in order, so the membership is
 * durable before this replica's first vote.
 */
function adoptMembership(state: PeerState, membership: Membership): void {
  assert(state.membership === null, 'a replica is bootstrapped once')
  state.membership = membership
  state.initialMembership = membership
  state.effects.record({ type: 'formed', formation: membership })
  state.role = includesSelf(membership, state) ? 'follower' : 'stranger'
  updatePeers(state)
  delayElection(state)
  state.effects.event({ type: 'formed', formation: membership })
}

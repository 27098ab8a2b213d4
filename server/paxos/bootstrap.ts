// Bootstraps a group, and handles the `hello` message, which also serves as a follower's ping.
//
// A group is bootstrapped once, after all its configured replicas have exchanged hellos. The
// replica with the lowest id records everyone's incarnation, and only those incarnations vote. A
// replica that returns with an emptied disk has a new incarnation and may have forgotten its
// promises; one such acceptor is enough to decide a slot twice. So it joins as a learner, without a
// vote, until a membership change promotes it (promotion.ts).

import type { Sender } from '../base/contract.ts'
import { isOutdated } from './forced-recovery.ts'
import { meet, noteTold, numberOf } from './members.ts'
import type { Formation, PaxosMessage } from './message.ts'
import { delayElection, isIn, isMember, type PeerState } from './state.ts'

export function tickForming(state: PeerState): void {
  if (state.formation !== null || state.now < state.nextHelloAt) return
  state.nextHelloAt = state.now + state.settings.hello
  state.effects.broadcast(state.others, { type: 'hello', formation: null })
  tryToForm(state)
}

/**
 * Pings the leader periodically. Replies use the connection of their request, so replies alone do
 * not prove to a leader that others can still connect to it.
 */
export function callLeader(state: PeerState): void {
  if (state.now >= state.nextHelloAt) call(state)
}

/** Pings slightly early, together with a heartbeat reply, so that both sides wake only once. */
export function callAlong(state: PeerState): void {
  if (state.now >= state.nextHelloAt - state.settings.heartbeat) call(state)
}

function call(state: PeerState): void {
  if (!isCalling(state) || state.leader === null) return
  state.nextHelloAt = state.now + state.settings.leaderCall
  state.effects.send(state.leader.replica, { type: 'hello', formation: state.formation })
}

/** Only a voting follower that knows its leader sends pings. */
export function isCalling(state: PeerState): boolean {
  return state.role === 'follower' && state.leader !== null
}

export function onHello(
  state: PeerState,
  from: Sender,
  message: Extract<PaxosMessage, { type: 'hello' | 'helloReply' }>,
): void {
  // A ping needs no reply, unless its sender's membership is out of date.
  const isBehind = numberOf(message.formation) < numberOf(state.formation)
  const isCall = message.formation !== null && state.formation !== null && !isBehind
  if (message.type === 'hello' && !isCall) {
    state.effects.send(from.replica, { type: 'helloReply', formation: state.formation })
  }
  if (isOutdated(state, message.formation)) return state.effects.event({ type: 'outdated' })
  const follower = state.leadership?.followers.get(from.replica)
  if (follower !== undefined && isMember(state, from)) follower.calledAt = state.now
  if (state.formation !== null) return noteTold(state, message.formation)
  if (message.formation !== null) return adopt(state, message.formation)
  state.fresh.set(from.replica, from.incarnation)
  tryToForm(state)
}

/** The replica with the lowest id bootstraps the group once it knows every incarnation. */
function tryToForm(state: PeerState): void {
  if (state.self.replica !== Math.min(...state.peers)) return
  const members = [state.self]
  for (const replica of state.others) {
    const incarnation = state.fresh.get(replica)
    if (incarnation === undefined) return
    members.push({ replica, incarnation })
  }
  members.sort((a, b) => a.replica - b.replica)
  const id = members.map(member => member.incarnation.slice(0, 8)).join('-')
  const formation: Formation = { id, members }
  adopt(state, formation)
  state.electionAt = state.now
  state.effects.broadcast(state.others, { type: 'helloReply', formation })
}

/** Records are written in order, so the membership is durable before this replica's first vote. */
function adopt(state: PeerState, formation: Formation): void {
  state.formation = formation
  state.formed = formation
  state.effects.record({ type: 'formed', formation })
  state.role = isIn(formation, state) ? 'follower' : 'stranger'
  meet(state)
  delayElection(state)
  state.effects.event({ type: 'formed', formation })
}

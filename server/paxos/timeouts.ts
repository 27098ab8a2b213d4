// How long a replica waits for its peers. Every timeout here follows one estimate, the election
// timeout, which is learned from the gaps between a follower's messages from its leader, or a
// leader's replies from a quorum, and from elections that failed or were needless.
//
//                              busy and calm   idle     longest
//   election, at the earliest  250 ms          400 ms   2 s
//   a leader gives up requests 500 ms          650 ms   2.25 s
//   a leader steps down        900 ms          900 ms   4 s
//   a message is resent        100 ms          160 ms   800 ms
//
// Only progress depends on these. Leases and the group's time use fixed bounds and the real clock.

import { LearnedTimeout } from '../base/learned-timeout.ts'
import type { Settings } from './settings.ts'
import type { PeerState } from './state.ts'

const MS = 1000
const FETCH_RETRY_TIMEOUTS = 5

/** A replica that starts expects an idle leader. */
export function newElectionTimeout(settings: Settings, now: number): LearnedTimeout {
  const { electionMin, electionLongest, heartbeat } = settings
  const timeout = new LearnedTimeout({ minMs: electionMin / MS, maxMs: electionLongest / MS })
  timeout.onWaited((now - heartbeat) / MS, now / MS)
  return timeout
}

/** The silence after which a follower may replace its leader, µs. */
export function electionTimeout({ learnedTimeout, now }: PeerState): number {
  return Math.round(learnedTimeout.ms(now / MS) * MS)
}

/** How long a leader keeps requests waiting while no quorum replies, µs. */
export function cutOffTimeout(state: PeerState): number {
  return electionTimeout(state) + state.settings.electionMin
}

/** How long a leader waits for a quorum or for its own disk before it steps down, µs. */
export function stepDownTimeout(state: PeerState): number {
  return Math.max(state.settings.electionMax, 2 * electionTimeout(state))
}

/** The interval at which an unanswered message is repeated, after any earlier, quicker tries, µs. */
export function retryTimeout(state: PeerState): number {
  const { resend, electionMin } = state.settings
  return Math.ceil((resend * electionTimeout(state)) / electionMin)
}

/**
 * The longest wait for the reply to a request that may cost its receiver some work, µs. It grows
 * little: a late reply still counts, and a dead source costs several such waits in a row.
 */
export function fetchTimeout(state: PeerState): number {
  return Math.max(FETCH_RETRY_TIMEOUTS * state.settings.resend, retryTimeout(state))
}

/**
 * Learns from a wait that ends now. One that not even the longest timeout would have covered was an
 * outage, and says nothing about the next delay.
 */
export function noteWait({ learnedTimeout, now, settings }: PeerState, since: number): void {
  if (now - since <= settings.electionLongest) learnedTimeout.onWaited(since / MS, now / MS)
}

/** A leader that is heard from after its replacement was only late: the election was needless. */
export function noteSender(state: PeerState, replica: number): void {
  if (state.replacedLeader?.replica !== replica) return
  noteWait(state, state.replacedLeader.heardAt)
  state.replacedLeader = null
}

/**
 * Called when this process did not run for the last `micros`. Its own messages may have waited as
 * long, or its peers stalled with it, so the time does not count against them.
 */
export function excuseStall(state: PeerState, micros: number): void {
  const { now, leadership, applyLag, settings } = state
  if (leadership === null) {
    // Once for each silence, so that a replica that always stalls still replaces a dead leader.
    if (micros < settings.heartbeatBusy || state.excusedAt > state.leaderContactAt) return
    state.excusedAt = now
    state.electionAt = Math.max(state.electionAt, now + settings.heartbeatBusy)
    return
  }
  // The next leader may stall as this one does.
  noteWait(state, now - micros)
  leadership.quorumHeardAt = Math.min(now, leadership.quorumHeardAt + micros)
  for (const follower of leadership.followers.values())
    follower.lastPingAt = Math.min(now, follower.lastPingAt + micros)
  for (const own of leadership.ownVotes) own.stalledMicros += micros
  if (applyLag !== null)
    state.applyLag = { ...applyLag, backloggedSince: applyLag.backloggedSince + micros }
}

// Heartbeats, on both sides, and the leader's periodic work: resending, announcing decisions, and
// checking its own health. A leader steps down if no quorum responds (it may be partitioned), if no
// quorum can connect to it (forwarded requests would be lost), or if its disk is too slow.

import { nextMultiple } from '../base/cadence.ts'
import type { Sender } from '../base/contract.ts'
import { isStoreStalled } from './apply-lag.ts'
import { compareBallots } from './ballot.ts'
import { batchInterval } from './batching.ts'
import { pingLeaderEarly } from './bootstrap.ts'
import { type Leadership, noteReply, stepDown } from './leadership.ts'
import { learnWatermark, noteLeaderContact } from './learner.ts'
import type { PaxosMessage } from './message.ts'
import { proposeInherited } from './proposer.ts'
import { resend, resendWakeAt } from './resend.ts'
import { isMember, type PeerState, quorumOf, reject } from './state.ts'
import { activeFollowers, sendHeldAccepts, thriftyWakeAt, tickThrifty } from './thrifty.ts'
import { cutOffTimeout, noteWait, stepDownTimeout } from './timeouts.ts'

type Heartbeat = Extract<PaxosMessage, { type: 'heartbeat' }>
type HeartbeatReply = Extract<PaxosMessage, { type: 'heartbeatReply' }>

/**
 * The time for the leader's own write is extended by this multiple of the fastest follower's, since
 * a write may queue behind another.
 */
const OWN_DISK_SLOWER = 3
/** The extended time is at most this many step-down timeouts. */
const OWN_DISK_TIMEOUTS_MAX = 10
/** The pings in a row that may be lost, beyond the step-down timeout. */
const PINGS_LOST_MAX = 2

export function onHeartbeat(state: PeerState, from: Sender, message: Heartbeat): void {
  if (compareBallots(message.ballot, state.promised) < 0) {
    const { ballot } = message
    return reject(state, from, { phase: 'heartbeat', ballot, slot: 0, reason: 'ballot' })
  }
  noteLeaderContact(state, message)
  learnWatermark(state, from, message.ballot, message.decided)
  // The reply only confirms that no higher ballot was promised, so it waits for no disk write.
  // Learners reply too, to report their progress.
  const isFlushed = state.role !== 'stranger' || state.flushed >= state.installed
  state.effects.send(from.replica, {
    type: 'heartbeatReply',
    ballot: message.ballot,
    confirm: message.confirm,
    sentAt: message.sentAt,
    // The leader promotes by this slot, so a learner reports a snapshot only once it is flushed.
    decided: isFlushed ? state.log.decided : state.flushed,
    applied: state.applied,
    ...(state.role === 'stranger' && state.machineId !== '' && { machine: state.machineId }),
  })
  pingLeaderEarly(state)
}

export function onHeartbeatReply(state: PeerState, from: Sender, message: HeartbeatReply): void {
  const { leadership } = state
  if (leadership === null || compareBallots(message.ballot, leadership.ballot) !== 0) return
  const follower = leadership.followers.get(from.replica)
  if (follower === undefined || !isMember(state, from)) return
  noteReply(state, follower, message)
  follower.decided = Math.max(follower.decided, message.decided)
}

export function sendHeartbeat(state: PeerState, leadership: Leadership): void {
  sendHeldAccepts(state, leadership)
  leadership.lastBroadcastAt = state.now
  leadership.announcedDecided = state.log.decided
  state.effects.broadcast(state.others, heartbeat(state, leadership))
}

function heartbeat(state: PeerState, { ballot, confirm }: Leadership): PaxosMessage {
  return { type: 'heartbeat', ballot, decided: state.log.decided, confirm, sentAt: state.now }
}

/** Sends a heartbeat to a quorum, to confirm the leadership for the newest round of reads. */
export function requestReadConfirmation(state: PeerState, leadership: Leadership): void {
  const active = activeFollowers(state, leadership)
  if (active === null) return sendHeartbeat(state, leadership)
  leadership.thrifty.confirmSince = state.now
  state.effects.broadcast(active, heartbeat(state, leadership))
}

/** Runs the leader's work that is due. */
export function tickLeader(state: PeerState, leadership: Leadership): void {
  const { now, settings, applyLag } = state
  if (isQuorumAt(state, leadership, 'lastContactAt', leadership.quorumHeardAt + 1)) {
    if (leadership.followers.size > 0) noteWait(state, leadership.quorumHeardAt)
    leadership.quorumHeardAt = now
  }
  const timeout = stepDownTimeout(state)
  if (now - leadership.quorumHeardAt > timeout) return stepDown(state, 'noQuorum')
  const pingedSince = now - timeout - PINGS_LOST_MAX * settings.leaderPing
  if (!isQuorumAt(state, leadership, 'lastPingAt', pingedSince))
    return stepDown(state, 'unreachable')
  if (isDiskTooSlow(leadership, now, timeout)) return stepDown(state, 'slowDisk')
  if (applyLag !== null && isStoreStalled(state, leadership, applyLag))
    return stepDown(state, 'slowDisk')
  if (leadership.nextSlot <= leadership.barrier) proposeInherited(state, leadership)
  if (tickThrifty(state, leadership)) sendHeartbeat(state, leadership)
  resend(state, leadership)
  const isHeartbeatDue = state.now >= nextHeartbeatAt(state, leadership)
  if (isHeartbeatDue || state.now >= noticeAt(state, leadership)) sendHeartbeat(state, leadership)
}

/**
 * Whether the leader's disk is stalled or much slower than a follower's. If all disks are slow,
 * another leader would do no better.
 */
function isDiskTooSlow({ ownVotes }: Leadership, now: number, timeout: number): boolean {
  const oldest = ownVotes[0]
  if (oldest === undefined) return false
  const allowed = timeout + OWN_DISK_SLOWER * (oldest.followerDurableAt - oldest.at)
  return now - oldest.at - oldest.stalledMicros > Math.min(allowed, OWN_DISK_TIMEOUTS_MAX * timeout)
}

/**
 * Whether this replica leads, but has heard no quorum for so long that another may lead by now. Its
 * callers should then look elsewhere. It does not step down yet, so a hiccup costs no election.
 */
export function isCutOff(state: PeerState): boolean {
  return state.leadership !== null && state.now >= cutOffAt(state, state.leadership)
}

function cutOffAt(state: PeerState, { quorumHeardAt, followers }: Leadership): number {
  return followers.size === 0 ? Number.POSITIVE_INFINITY : quorumHeardAt + cutOffTimeout(state)
}

/**
 * When the next heartbeat is due, µs. A busy leader sends heartbeats more often, so that followers
 * detect its failure sooner. The idle leaders of one process send theirs together.
 */
function nextHeartbeatAt({ settings }: PeerState, leadership: Leadership): number {
  const { lastBroadcastAt, proposedAt } = leadership
  const isBusy = lastBroadcastAt - proposedAt < settings.busy
  return isBusy
    ? lastBroadcastAt + settings.heartbeatBusy
    : nextMultiple(lastBroadcastAt, settings.heartbeat)
}

/**
 * When an unannounced decision needs a heartbeat of its own, µs. If round trips vary, processes wait
 * for a CPU, and so does the next accept, which would carry the decision for free. That accept may
 * also wait for its interval.
 */
function noticeAt(state: PeerState, leadership: Leadership): number {
  const { log, settings } = state
  const { announcedDecided, unannouncedSince, roundTrip } = leadership
  if (announcedDecided >= log.decided) return Number.POSITIVE_INFINITY
  const jitter = Math.min(Math.ceil(4 * roundTrip.deviation), settings.decideNoticeMax)
  const interval = leadership.wasBatchShared ? batchInterval(state, leadership) : 0
  return unannouncedSince + Math.max(settings.decideNotice, jitter) + interval
}

/** When `tickLeader` has something to do next, µs. */
export function leaderWakeAt(state: PeerState, leadership: Leadership): number {
  const at = Math.min(nextHeartbeatAt(state, leadership), noticeAt(state, leadership))
  const cutOff = cutOffAt(state, leadership)
  const due = Math.min(at, resendWakeAt(leadership), thriftyWakeAt(state, leadership))
  return cutOff > state.now ? Math.min(due, cutOff) : due
}

/** Whether a quorum, counting the leader, has reached `least` in the given follower field. */
export function isQuorumAt(
  state: PeerState,
  leadership: Leadership,
  name: 'lastContactAt' | 'lastPingAt' | 'confirmed',
  least: number,
): boolean {
  let missing = quorumOf(state) - 1
  for (const follower of leadership.followers.values()) if (follower[name] >= least) missing -= 1
  return missing <= 0
}

/**
 * When the leader's lease ends, µs. The lease counts from when the acknowledged messages were sent,
 * so it ends before the followers' timers, which start on receipt.
 */
export function leaseUntil(state: PeerState, leadership: Leadership): number {
  const acked = [...leadership.followers.values()].map(f => f.ackedSentAt)
  const least = [state.now, ...acked.sort((a, b) => b - a)][quorumOf(state) - 1]
  return (least ?? Number.NEGATIVE_INFINITY) + state.settings.leaseUse
}

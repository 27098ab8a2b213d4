// Thrifty sending (Moraru, Andersen, Kaminsky: There Is More Consensus in Egalitarian Parliaments,
// 2013). When accepts follow each other closely, the leader sends them at once to just enough
// followers for a quorum, the active ones. The spare followers get them later, in batches. A
// follower spends several times less per slot on a batch, which on a shared machine also leaves
// more CPU for the active followers.
//
//                     `sendToAllUntil` passes
//   send to all  ------------------------------->  thrifty
//   (new leader) <-------------------------------
//                   an active follower times out
//
// An accept that follows a pause always goes to all followers.

import { acceptMessage, type Leadership } from './leadership.ts'
import type { Slot } from './message.ts'
import { replyTimeout } from './resend.ts'
import { type PeerState, quorumOf } from './state.ts'
import { retryTimeout } from './timeouts.ts'

/**
 * The active followers get at most this share of the retry timeout. The first fallback to all
 * followers lasts as long.
 */
const RETRY_SHARE = 1 / 10

export type Thrifty = {
  /** The followers that get accepts at once; empty until they are chosen again. */
  active: readonly number[]
  /** The first slot that is held back from the spare followers; 0 for none. */
  heldFrom: Slot
  heldBytes: number
  /** The last time at which no accept was held back from any follower, µs. */
  sentToAllAt: number
  /** When the pending read confirmation was sent, µs; Infinity if there is none. */
  confirmSince: number
  /** Until this time accepts go to all followers, µs; Infinity if no follower is spare. */
  sendToAllUntil: number
  /** The length of the last fallback to all followers, µs. */
  sendToAllFor: number
}

/**
 * Creates the state for a new leader, which starts by sending to all, since it does not know yet
 * which followers respond.
 */
export function newThrifty(state: PeerState): Thrifty {
  const followers = (state.membership?.members.length ?? 0) - 1
  const hasSpare = state.settings.isThrifty && quorumOf(state) - 1 < followers
  return {
    active: [],
    heldFrom: 0,
    heldBytes: 0,
    sentToAllAt: state.now,
    confirmSince: Number.POSITIVE_INFINITY,
    sendToAllUntil: hasSpare ? state.now + retryTimeout(state) : Number.POSITIVE_INFINITY,
    sendToAllFor: 0,
  }
}

export function sendAccept(
  state: PeerState,
  leadership: Leadership,
  slot: Slot,
  value: Uint8Array,
): void {
  const { thrifty } = leadership
  const message = acceptMessage(state, leadership, slot, value)
  // After a pause nothing is held back, because `tickThrifty` runs first in every step.
  const isPause = state.now >= thrifty.sentToAllAt + state.settings.spareHold
  const active = isPause ? null : activeFollowers(state, leadership)
  if (active === null) {
    thrifty.sentToAllAt = state.now
    return state.effects.broadcast(state.others, message)
  }
  state.effects.broadcast(active, message)
  if (thrifty.heldFrom === 0) thrifty.heldFrom = slot
  thrifty.heldBytes += value.length
}

/** The most recently heard followers that complete a quorum; null while sending to all. */
export function activeFollowers(
  state: PeerState,
  leadership: Leadership,
): readonly number[] | null {
  const { thrifty, followers } = leadership
  if (state.now < thrifty.sendToAllUntil) return null
  if (thrifty.active.length > 0) return thrifty.active
  thrifty.active = [...followers]
    .sort(([, one], [, other]) => other.lastContactAt - one.lastContactAt)
    .slice(0, quorumOf(state) - 1)
    .map(([replica]) => replica)
  return thrifty.active
}

/**
 * Sends the held-back accepts. Call this before announcing decided slots, or the spare followers
 * would see a gap.
 */
export function sendHeldAccepts(state: PeerState, leadership: Leadership): void {
  const { thrifty } = leadership
  const { active, heldFrom } = thrifty
  thrifty.sentToAllAt = state.now
  thrifty.active = [] // chosen again on next use
  if (heldFrom === 0) return
  thrifty.heldFrom = 0
  thrifty.heldBytes = 0
  const spare = state.others.filter(replica => !active.includes(replica))
  for (let slot = heldFrom; slot < leadership.nextSlot; slot++) {
    const entry = state.log.get(slot)
    if (entry === undefined) continue // already trimmed: the follower will catch up
    state.effects.broadcast(spare, acceptMessage(state, leadership, slot, entry.value))
  }
}

/** Runs the work that is due. Returns true if a timeout caused a fallback to all followers. */
export function tickThrifty(state: PeerState, leadership: Leadership): boolean {
  const { now, settings } = state
  const { thrifty } = leadership
  if (now >= replyDeadline(state, leadership)) {
    fallBackToAll(state, thrifty)
    return true
  }
  const isDue =
    now >= thrifty.sentToAllAt + settings.spareHold || thrifty.heldBytes > settings.spareBytes
  if (thrifty.heldFrom !== 0 && isDue) sendHeldAccepts(state, leadership)
  return false
}

/**
 * Falls back to all followers, briefly at first: on a busy machine replies are often late for a
 * moment, and sending to all adds load. The period doubles if the timeout recurs soon.
 */
function fallBackToAll(state: PeerState, thrifty: Thrifty): void {
  const { now } = state
  const longest = retryTimeout(state)
  const isAgain = now < thrifty.sendToAllUntil + 2 * thrifty.sendToAllFor
  thrifty.sendToAllFor = isAgain
    ? Math.min(2 * thrifty.sendToAllFor, longest)
    : Math.ceil(RETRY_SHARE * longest)
  thrifty.sendToAllUntil = now + thrifty.sendToAllFor
}

/** When `tickThrifty` has something to do next, µs. */
export function thriftyWakeAt(state: PeerState, leadership: Leadership): number {
  const { heldFrom, sentToAllAt } = leadership.thrifty
  const deadline = replyDeadline(state, leadership)
  return heldFrom === 0 ? deadline : Math.min(deadline, sentToAllAt + state.settings.spareHold)
}

/** When the oldest undecided accept or pending read confirmation times out, µs. */
function replyDeadline(state: PeerState, { thrifty, inFlight, roundTrip }: Leadership): number {
  if (thrifty.sendToAllUntil === Number.POSITIVE_INFINITY) return thrifty.sendToAllUntil
  const oldest = inFlight.find(({ decidedAt }) => decidedAt === 0)
  const since = Math.min(thrifty.confirmSince, oldest?.proposedAt ?? Number.POSITIVE_INFINITY)
  if (since === Number.POSITIVE_INFINITY) return since
  const longest = Math.ceil(RETRY_SHARE * retryTimeout(state))
  const timeout = replyTimeout(roundTrip, state.settings.thriftyTimeoutMin, longest)
  return Math.max(since + timeout, thrifty.sendToAllUntil)
}

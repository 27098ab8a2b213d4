// Thrifty sending (Moraru, Andersen, Kaminsky: There Is More Consensus in Egalitarian Parliaments,
// 2013). When accepts follow each other closely, the leader sends them at once to just enough
// followers for a quorum, the "voters" of this file. The remaining, "spare" followers get them in
// batches. A follower spends several times less per slot on a batch, which leaves more CPU for the
// voters on a shared machine.
//
//                     `sendToAllUntil` passes
//   send to all  ------------------------------->  thrifty
//   (new leader) <-------------------------------
//                   the voters miss their timeout
//
// An accept that follows a pause always goes to all followers.

import { acceptMessage, type Leadership } from './leadership.ts'
import type { Slot } from './message.ts'
import { usualMost } from './resend.ts'
import { type PeerState, quorumOf } from './state.ts'

export type Spread = {
  /** The followers that get accepts at once; empty until they are chosen again. */
  voters: readonly number[]
  /** The first slot that is held back from the spare followers; 0 for none. */
  heldFrom: Slot
  heldBytes: number
  /** When all followers had last been sent every slot, µs. */
  toldAt: number
  /** When the pending read confirmation was sent to the voters, µs; Infinity if there is none. */
  confirmSince: number
  /** Until this time accepts go to all followers, µs; Infinity if no follower is spare. */
  allUntil: number
  /** The length of the last fallback to all followers, µs. */
  allFor: number
}

/** A new leader starts by sending to all, since it does not know yet which followers respond. */
export function newSpread(state: PeerState): Spread {
  const followers = (state.formation?.members.length ?? 0) - 1
  const hasSpare = quorumOf(state) - 1 < followers
  return {
    voters: [],
    heldFrom: 0,
    heldBytes: 0,
    toldAt: state.now,
    confirmSince: Number.POSITIVE_INFINITY,
    allUntil: hasSpare ? state.now + state.settings.askAll : Number.POSITIVE_INFINITY,
    allFor: 0,
  }
}

export function spreadAccept(
  state: PeerState,
  leadership: Leadership,
  slot: Slot,
  value: Uint8Array,
): void {
  const { spread } = leadership
  const message = acceptMessage(state, leadership, slot, value)
  // After a pause nothing is held back, because `tickThrifty` runs first in every step.
  const isPause = state.now >= spread.toldAt + state.settings.spareHold
  const voters = isPause ? null : votersOf(state, leadership)
  if (voters === null) {
    spread.toldAt = state.now
    return state.effects.broadcast(state.others, message)
  }
  state.effects.broadcast(voters, message)
  if (spread.heldFrom === 0) spread.heldFrom = slot
  spread.heldBytes += value.length
}

/** The most recently heard followers that complete a quorum; null while sending to all. */
export function votersOf(state: PeerState, leadership: Leadership): readonly number[] | null {
  const { spread, followers } = leadership
  if (state.now < spread.allUntil) return null
  if (spread.voters.length > 0) return spread.voters
  spread.voters = [...followers]
    .sort(([, one], [, other]) => other.heardAt - one.heardAt)
    .slice(0, quorumOf(state) - 1)
    .map(([replica]) => replica)
  return spread.voters
}

/**
 * Sends the held-back accepts. Call this before broadcasting a decided watermark, or the spare
 * followers would see a gap.
 */
export function tellSpare(state: PeerState, leadership: Leadership): void {
  const { spread } = leadership
  const { voters, heldFrom } = spread
  spread.toldAt = state.now
  spread.voters = [] // chosen again on next use
  if (heldFrom === 0) return
  spread.heldFrom = 0
  spread.heldBytes = 0
  const spare = state.others.filter(replica => !voters.includes(replica))
  for (let slot = heldFrom; slot < leadership.nextSlot; slot++) {
    const entry = state.log.get(slot)
    if (entry === undefined) continue // already trimmed: the follower will catch up
    state.effects.broadcast(spare, acceptMessage(state, leadership, slot, entry.value))
  }
}

/** Runs the work that is due. Returns true if the voters timed out and all followers are needed. */
export function tickSpread(state: PeerState, leadership: Leadership): boolean {
  const { now, settings } = state
  const { spread } = leadership
  if (now >= lateAt(state, leadership)) {
    askAll(state, spread)
    return true
  }
  const isDue = now >= spread.toldAt + settings.spareHold || spread.heldBytes > settings.spareBytes
  if (spread.heldFrom !== 0 && isDue) tellSpare(state, leadership)
  return false
}

/**
 * Falls back to all followers, briefly at first: on a busy machine voters are often late for a
 * moment, and sending to all adds load. The period doubles if the timeout recurs soon.
 */
function askAll({ now, settings }: PeerState, spread: Spread): void {
  const isAgain = now < spread.allUntil + 2 * spread.allFor
  spread.allFor = isAgain ? Math.min(2 * spread.allFor, settings.askAll) : settings.askAllMin
  spread.allUntil = now + spread.allFor
}

/** When `tickThrifty` has something to do next, µs. */
export function spreadWakeAt(state: PeerState, leadership: Leadership): number {
  const { heldFrom, toldAt } = leadership.spread
  const late = lateAt(state, leadership)
  return heldFrom === 0 ? late : Math.min(late, toldAt + state.settings.spareHold)
}

/** When the oldest undecided accept or pending read confirmation times out, µs. */
function lateAt({ settings }: PeerState, { spread, inFlight, answerTime }: Leadership): number {
  if (spread.allUntil === Number.POSITIVE_INFINITY) return spread.allUntil
  let since = spread.confirmSince
  for (const [, { decidedAt, proposedAt }] of inFlight) {
    if (decidedAt !== 0) continue
    since = Math.min(since, proposedAt)
    break
  }
  const patience = usualMost(answerTime, settings.votersPatienceMin, settings.votersPatience)
  return Math.max(since + patience, spread.allUntil)
}

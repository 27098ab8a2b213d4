// Whom a leader asks at once. A quorum is enough, so when accepts follow each other closely they go to as
// many followers as are needed beside the leader, and the spare ones are told in groups ("thrifty":
// Moraru, Andersen, Kaminsky, There Is More Consensus in Egalitarian Parliaments, 2013). To wake up for
// one slot, write and answer it costs a follower several times what one slot among many does, and where
// processors are few it is in the way of those that are waited for. When these are late, everybody is
// asked.

import { acceptMessage, type Leadership } from './leadership.ts'
import type { Slot } from './message.ts'
import { usualMost } from './resend.ts'
import { type PeerState, quorumOf } from './state.ts'

export type Spread = {
  /** Asked at once; empty: to be chosen. */
  voters: readonly number[]
  /** The first slot that the spare followers were not told, 0 for none. */
  heldFrom: Slot
  heldBytes: number
  /** When everybody was last told of all slots, µs. */
  toldAt: number
  /** When voters were asked to confirm reads that still wait for it; Infinity: none do. */
  confirmSince: number
  /** Until then everybody is asked at once; Infinity where nobody is spare. */
  allUntil: number
  /** For how long that was when voters were late the last time, µs. */
  allFor: number
}

/** A new leader does not know yet who answers. */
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
  // Nothing is held then: `tickSpread` comes first in every step.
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

/** Null: everybody is asked. */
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

/** Sends what was held back: before anything else that tells everybody how far decisions are. */
export function tellSpare(state: PeerState, leadership: Leadership): void {
  const { spread } = leadership
  const { voters, heldFrom } = spread
  spread.toldAt = state.now
  spread.voters = [] // chosen anew, by who was heard last
  if (heldFrom === 0) return
  spread.heldFrom = 0
  spread.heldBytes = 0
  const spare = state.others.filter(replica => !voters.includes(replica))
  for (let slot = heldFrom; slot < leadership.nextSlot; slot++) {
    const entry = state.log.get(slot)
    if (entry === undefined) continue // forgotten by now: they ask for it
    state.effects.broadcast(spare, acceptMessage(state, leadership, slot, entry.value))
  }
}

/** All that is due now. Returns whether everybody is to be asked, since voters are late. */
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
 * Where processors are short, somebody is late for a moment many times in a second, and to ask everybody
 * makes it worse. Who stays late is late again as soon as it is asked alone.
 */
function askAll({ now, settings }: PeerState, spread: Spread): void {
  const isAgain = now < spread.allUntil + 2 * spread.allFor
  spread.allFor = isAgain ? Math.min(2 * spread.allFor, settings.askAll) : settings.askAllMin
  spread.allUntil = now + spread.allFor
}

/** When `tickSpread` has something to do next, µs. */
export function spreadWakeAt(state: PeerState, leadership: Leadership): number {
  const { heldFrom, toldAt } = leadership.spread
  const late = lateAt(state, leadership)
  return heldFrom === 0 ? late : Math.min(late, toldAt + state.settings.spareHold)
}

/** When voters that have not answered by then are late. */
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

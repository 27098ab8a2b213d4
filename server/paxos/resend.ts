// Retransmits unanswered accepts. The timeout follows the measured round-trip time, so slots are
// still decided on a network that drops many messages or is up only briefly. Each round is limited
// in bytes, so that retransmission does not congest a slow network further.

import { RESEND_ROUND_BYTES, RESENDS_TRACED_MAX } from '../base/limits.ts'
import { acceptMessage, type Leadership } from './leadership.ts'
import type { PeerState } from './state.ts'
import { retryTimeout } from './timeouts.ts'

/** The round-trip time of accepts, µs, smoothed as in RFC 6298 (TCP's retransmission timer). */
export type RoundTrip = {
  mean: number
  deviation: number
  /** About the shortest recent sample: what network and disk take without waiting for a CPU. */
  floor: number
  isKnown: boolean
}

/** The floor follows a longer sample by this share, and a shorter one at once. */
const FLOOR_RISE = 1 / 256
/** An accept is resent at intervals of this share of its age, up to the retry timeout. */
const AGE_SHARE = 1 / 4

export function unknownRoundTrip(): RoundTrip {
  return { mean: 0, deviation: 0, floor: 0, isKnown: false }
}

/** Adds a sample: the µs from sending an accept to its reply, including the follower's write. */
export function noteRoundTrip(time: RoundTrip, micros: number): void {
  if (!time.isKnown) {
    time.isKnown = true
    time.mean = micros
    time.deviation = micros / 2
    time.floor = micros
    return
  }
  time.deviation += (Math.abs(micros - time.mean) - time.deviation) / 4
  time.mean += (micros - time.mean) / 8
  time.floor = Math.min(micros, time.floor + FLOOR_RISE * (micros - time.floor))
}

/** The time within which nearly every reply arrives, µs, clamped to `min`…`max`. */
export function replyTimeout({ mean, deviation }: RoundTrip, min: number, max: number): number {
  return Math.min(max, Math.max(min, Math.ceil(mean + 4 * deviation)))
}

/**
 * After how many µs without a reply an accept is presumed lost. Stragglers inflate the usual round
 * trip, so it counts beyond the retry timeout only if the last slot had to wait for such a reply.
 */
function resendTimeout(state: PeerState, leadership: Leadership): number {
  const { resendMin, electionLongest } = state.settings
  const { roundTrip, decidingRoundTrip, inFlight } = leadership
  const retry = retryTimeout(state)
  const age = state.now - (inFlight.get(state.log.decided + 1)?.proposedAt ?? state.now)
  const min = Math.max(resendMin, Math.min(retry, Math.floor(AGE_SHARE * age)))
  const max = Math.max(retry, Math.min(electionLongest, 2 * decidingRoundTrip))
  return replyTimeout(roundTrip, min, max)
}

/** Resends the oldest undecided slots to the followers that have not accepted them. */
export function resend(state: PeerState, leadership: Leadership): void {
  if (leadership.inFlight.size === 0 || state.now < leadership.resendAt) return
  const wait = resendTimeout(state, leadership)
  let bytes = 0
  let isSent = false
  let oldest = state.now
  for (const [slot, inFlight] of leadership.inFlight) {
    if (inFlight.decidedAt !== 0) continue
    if (state.now - inFlight.sentAt < wait) {
      oldest = Math.min(oldest, inFlight.sentAt)
      continue
    }
    inFlight.sentAt = state.now
    isSent = true
    bytes += inFlight.value.length
    const message = acceptMessage(state, leadership, slot, inFlight.value)
    for (const replica of leadership.followers.keys()) {
      if (inFlight.votes.includes(replica)) continue
      state.effects.send(replica, message)
      if (inFlight.resends.length < RESENDS_TRACED_MAX) {
        inFlight.resends = [...inFlight.resends, { to: replica, at: state.now }]
      }
      state.effects.event({ type: 'resent', slot, to: replica })
    }
    if (bytes >= RESEND_ROUND_BYTES) break
  }
  leadership.resendAt = isSent
    ? state.now + wait * Math.ceil((bytes + 1) / RESEND_ROUND_BYTES)
    : oldest + wait
}

/** Restarts the resend timer when a proposal enters an empty pipeline. */
export function delayResend(state: PeerState, leadership: Leadership): void {
  leadership.resendAt = Math.max(leadership.resendAt, state.now + resendTimeout(state, leadership))
}

/** When `resend` has something to do next, µs. */
export function resendWakeAt({ inFlight, resendAt }: Leadership): number {
  return inFlight.size === 0 ? Number.POSITIVE_INFINITY : resendAt
}

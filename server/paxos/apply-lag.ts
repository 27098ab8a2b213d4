// Applying may lag behind deciding, so that a replica never holds its thread for long: a step
// applies only a slice of the decided slots, and none while the store is backlogged. The replica
// goes on voting and sending heartbeats meanwhile, but takes on no work that would add to the lag:
//
//   a leader     proposes nothing, and steps down if its store stays backlogged
//   catch-up     fetches neither slots nor snapshot chunks
//   an acceptor  ignores accepts once the unapplied slots fill the retained log
//   a read       waits for the slots that were decided when it arrived (reads.ts)

import type { Leadership } from './leadership.ts'
import type { PeerState } from './state.ts'
import { stepDownTimeout } from './timeouts.ts'

/** A store may stay backlogged for this many step-down timeouts. A flush takes far less. */
const STORE_TIMEOUTS_MAX = 3

export type ApplyLag = {
  /** Since when the store has been backlogged, µs; Infinity if it is not. */
  readonly backloggedSince: number
  /** Whether the unapplied slots have reached the limits of the retained log. */
  readonly isFull: boolean
}

/** Updates `applyLag`. Called after each attempt to apply. */
export function noteApplyLag(state: PeerState): void {
  const { store, applied, log, applyLag, now } = state
  const { isBacklogged } = store
  if (!isBacklogged && applied === log.decided) {
    state.applyLag = null
    return
  }
  const since = Math.min(applyLag?.backloggedSince ?? now, now)
  state.applyLag = {
    backloggedSince: isBacklogged ? since : Number.POSITIVE_INFINITY,
    isFull: fillsRetainedLog(state),
  }
}

function fillsRetainedLog({ log, applied, settings }: PeerState): boolean {
  if (log.decided - applied >= settings.retainedSlots) return true
  if (log.bytes < settings.retainedBytes) return false
  let bytes = 0
  for (let slot = applied + 1; slot <= log.decided; slot++)
    bytes += log.get(slot)?.value.length ?? 0
  return bytes >= settings.retainedBytes
}

/** Whether the store has held up this leader for so long that another replica should lead. */
export function isStoreStalled(
  state: PeerState,
  { since, followers }: Leadership,
  { backloggedSince }: ApplyLag,
): boolean {
  const stalledFor = state.now - Math.max(since, backloggedSince)
  return followers.size > 0 && stalledFor > STORE_TIMEOUTS_MAX * stepDownTimeout(state)
}

// A quorum sets the log's pace, and does not wait for the others. One of these that falls behind by more than the log
// keeps needs a whole snapshot, and until then its group survives a failure less. So work that can wait asks for them.

import { STRAGGLER_SILENT_MS } from '../base/limits.ts'
import type { Slot } from './message.ts'
import type { PeerState } from './state.ts'

/** It leads, and a follower that is not given up for dead lacks more than half of what a log keeps. */
export function hasStraggler(state: PeerState): boolean {
  for (const { applied, heardAt } of state.leadership?.followers.values() ?? []) {
    if (state.now - heardAt < STRAGGLER_SILENT_MS * 1_000 && isFarBehind(state, applied))
      return true
  }
  return false
}

function isFarBehind({ log, settings }: PeerState, applied: Slot): boolean {
  if (applied + 1 < log.first || log.decided - applied > settings.retainedSlots / 2) return true
  let bytes = 0
  for (let slot = applied + 1; slot <= log.decided; slot++) {
    bytes += log.get(slot)?.value.length ?? 0
  }
  return bytes > settings.retainedBytes / 2
}

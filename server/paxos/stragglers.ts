// Detects stragglers: followers that are falling far behind. The log advances at the pace of a
// quorum and waits for no other follower. One that lags by more than the retained log needs a full
// snapshot, and until then the group tolerates one failure fewer. So background work slows down
// while there is a straggler.

import { STRAGGLER_SILENT_MS } from '../base/limits.ts'
import type { Slot } from './message.ts'
import type { PeerState } from './state.ts'

/** Whether this replica leads, and a live follower lags by more than half the retained log. */
export function hasStraggler(state: PeerState): boolean {
  for (const { applied, lastContactAt } of state.leadership?.followers.values() ?? []) {
    if (state.now - lastContactAt < STRAGGLER_SILENT_MS * 1_000 && isFarBehind(state, applied))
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

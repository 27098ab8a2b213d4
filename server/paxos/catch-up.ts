// Catch-up: a replica that knows of decided slots that it lacks fetches them from a peer, one
// request at a time. If the peer has already trimmed those slots, the replica fetches a snapshot
// instead (snapshot.ts). A request that times out goes to another peer. The rest of the group never
// waits for a replica that is catching up.

import type { Sender } from '../base/contract.ts'
import { learnValue } from './learner.ts'
import type { PaxosMessage, Slot } from './message.ts'
import {
  beginSnapshot,
  endFetching,
  onLogFetched,
  requestSnapshot,
  type SnapshotTarget,
} from './snapshot.ts'
import { noteDecided, type PeerState, randomPeerExcept } from './state.ts'

export type CatchUp = {
  /** The highest slot that any peer has reported as decided. */
  knownDecided: Slot
  /** The peer to fetch from: initially the one that reported `knownDecided`. */
  source: number
  /**
   * The peer that sent the last snapshot. It retains the log after that snapshot; others may not.
   */
  preferredSource: number | null
  /** When this replica fell behind, µs; null while it is caught up. */
  behindSince: number | null
  /** The fetch in flight: its first slot, when it was sent, and to which peer. */
  fetch: { readonly from: Slot; readonly at: number; readonly source: number } | null
  /** The timeout of the fetch in flight, µs. */
  timeout: number
  /** The snapshot being received; null if there is none. */
  snapshot: SnapshotTarget | null
  /** When the last probe was sent, µs: see `probeIfLeaderless`. */
  probedAt: number
}

export function newCatchUp(): CatchUp {
  const idle = { preferredSource: null, behindSince: null, fetch: null, snapshot: null }
  return { knownDecided: 0, source: 0, timeout: 0, ...idle, probedAt: Number.NEGATIVE_INFINITY }
}

/** Fetches once a gap has lasted for `fetchDelay`, and retries a fetch that has timed out. */
export function tickCatchUp(state: PeerState): void {
  const { catchUp, settings } = state
  if (state.log.decided >= catchUp.knownDecided) {
    catchUp.behindSince = null
    if ((catchUp.fetch ?? catchUp.snapshot ?? catchUp.preferredSource) !== null) endFetching(state)
    if (state.role === 'stranger') probeIfLeaderless(state)
    return
  }
  if (state.applyLag !== null) return
  if (catchUp.snapshot !== null) return requestSnapshot(state, catchUp.snapshot)
  if (catchUp.fetch !== null) {
    if (state.now - catchUp.fetch.at < catchUp.timeout) return
    if (catchUp.timeout >= settings.fetchTimeout) catchUp.preferredSource = null
    // Back off from a short timeout: at first, a lost message is likelier than a slow one.
    catchUp.timeout = Math.min(2 * catchUp.timeout, settings.fetchTimeout)
    // Pick a random peer, unless another one has reported decisions meanwhile and so is alive.
    if (catchUp.source === catchUp.fetch.source)
      catchUp.source = randomPeerExcept(state, catchUp.source)
  }
  catchUp.behindSince ??= state.now
  if (state.now - catchUp.behindSince < settings.fetchDelay) return
  sendFetch(state)
}

/**
 * Lets a learner without a leader poll its peers for decided slots. The learner may have been
 * promoted without knowing it, and the next election may need its vote.
 */
function probeIfLeaderless(state: PeerState): void {
  const { catchUp, now, log } = state
  if (now < nextProbeAt(state)) return
  catchUp.probedAt = now
  catchUp.source = randomPeerExcept(state, catchUp.source)
  state.effects.send(catchUp.source, { type: 'fetch', from: log.decided + 1 })
}

function nextProbeAt({ role, others, catchUp, leaderContactAt, settings }: PeerState): number {
  if (role !== 'stranger' || others.length === 0) return Number.POSITIVE_INFINITY
  return Math.max(catchUp.probedAt, leaderContactAt) + 2 * settings.electionMax
}

/** When `tickCatchUp` has something to do next, µs. */
export function catchUpWakeAt(state: PeerState): number {
  const { catchUp, settings } = state
  if (state.log.decided >= catchUp.knownDecided) return nextProbeAt(state)
  if (catchUp.snapshot !== null) return catchUp.snapshot.requestedAt + settings.fetchTimeout
  if (catchUp.fetch !== null) return catchUp.fetch.at + catchUp.timeout
  return (catchUp.behindSince ?? state.now) + settings.fetchDelay
}

function sendFetch(state: PeerState): void {
  const { catchUp } = state
  if (catchUp.source === state.self.replica)
    catchUp.source = randomPeerExcept(state, catchUp.source)
  catchUp.source = catchUp.preferredSource ?? catchUp.source
  const from = state.log.decided + 1
  if (catchUp.fetch === null) catchUp.timeout = state.settings.fetchTimeoutMin
  catchUp.fetch = { from, at: state.now, source: catchUp.source }
  state.effects.send(catchUp.source, { type: 'fetch', from })
}

export function onFetch(
  state: PeerState,
  from: Sender,
  message: Extract<PaxosMessage, { type: 'fetch' }>,
): void {
  const { log, settings } = state
  const entries =
    message.from >= log.first ? log.decidedFrom(message.from, settings.fetchBytes) : []
  if (entries.length > 0 && message.from + entries.length <= log.decided)
    onLogFetched(state, from.replica)
  state.effects.send(from.replica, {
    type: 'entries',
    from: message.from,
    entries,
    first: log.first,
    decided: log.decided,
  })
}

export function onEntries(
  state: PeerState,
  from: Sender,
  message: Extract<PaxosMessage, { type: 'entries' }>,
): void {
  const { catchUp, log } = state
  noteDecided(state, from.replica, message.decided)
  const before = log.decided
  const behindSince = catchUp.behindSince ?? state.now
  let bytes = 0
  for (const { slot, value } of message.entries) {
    if (slot !== log.decided + 1) continue
    learnValue(state, slot, value)
    bytes += value.length
  }
  if (log.decided > before) {
    const slots = { from: before + 1, to: log.decided, bytes }
    const isLevel = log.decided >= catchUp.knownDecided
    const { replica } = from
    state.effects.event({
      type: 'caughtUp',
      source: 'log',
      replica,
      ...slots,
      behindSince,
      isLevel,
    })
  }
  if (catchUp.fetch?.source !== from.replica || catchUp.fetch.from !== message.from) return
  catchUp.fetch = null
  if (log.decided >= catchUp.knownDecided || state.applyLag !== null) return
  if (message.first > log.decided + 1) return beginSnapshot(state, from.replica)
  // After progress, fetch the next chunk at once. Without progress, the peer has restarted and lost
  // decisions that it reported earlier. Try another peer after a delay, to avoid a busy loop.
  if (log.decided > before) return sendFetch(state)
  catchUp.preferredSource = null
  catchUp.source = randomPeerExcept(state, from.replica)
  catchUp.behindSince = state.now
}

// Catch-up: a replica that knows of decided slots that it lacks fetches them from a peer, which has
// them in memory or on disk (log-stream.ts). If no peer has them, the replica fetches the whole
// state instead (store-copy.ts, snapshot.ts). A request that times out goes to another peer. The
// rest of the group never waits for a replica that is catching up.

import type { Sender } from '../base/contract.ts'
import { learnValue } from './learner.ts'
import { streamLog } from './log-stream.ts'
import type { PaxosMessage, Slot } from './message.ts'
import { endFetching, onLogFetched, requestSnapshot, type SnapshotTarget } from './snapshot.ts'
import { noteDecided, type PeerState, randomPeerExcept } from './state.ts'
import { beginStateTransfer, type CopyTarget } from './store-copy.ts'
import { fetchTimeout, retryTimeout } from './timeouts.ts'

/** A fetch waits this much longer per expected byte, since a needless retry doubles its cost. */
const MICROS_PER_BYTE = 1

export type CatchUp = {
  /** The highest slot that any peer has reported as decided. */
  knownDecided: Slot
  /** The peer to fetch from: initially the one that reported `knownDecided`. */
  source: number
  /** The peer that sent the last snapshot, or was chosen because another lacks the log. */
  preferredSource: number | null
  /** When this replica fell behind, µs; null while it is caught up. */
  behindSince: number | null
  /** The fetch in flight: its first slot, when it was sent, and to which peer. */
  fetch: { readonly from: Slot; readonly at: number; readonly source: number } | null
  /** The timeout of the fetch in flight, µs. */
  timeout: number
  /** The size of a whole chunk if the sender of the last one had more, else 0. */
  expectedBytes: number
  /** The snapshot being received; null if there is none. */
  snapshot: SnapshotTarget | null
  /** The store file being received; null if there is none. */
  copy: CopyTarget | null
  /** The peers that were asked in turn for a slot that the first of them has trimmed. */
  asked: readonly number[]
  /** When the last probe was sent, µs: see `probeIfLeaderless`. */
  probedAt: number
}

export function newCatchUp(): CatchUp {
  const idle = { preferredSource: null, behindSince: null, fetch: null, snapshot: null, copy: null }
  return {
    knownDecided: 0,
    source: 0,
    timeout: 0,
    expectedBytes: 0,
    asked: [],
    ...idle,
    probedAt: Number.NEGATIVE_INFINITY,
  }
}

/** Fetches once a gap has lasted for `fetchDelay`, and retries a fetch that has timed out. */
export function tickCatchUp(state: PeerState): void {
  const { catchUp, settings } = state
  if (state.log.decided >= catchUp.knownDecided) {
    catchUp.behindSince = null
    catchUp.expectedBytes = 0
    if ((catchUp.fetch ?? catchUp.snapshot ?? catchUp.copy ?? catchUp.preferredSource) !== null)
      endFetching(state)
    if (state.role === 'stranger') probeIfLeaderless(state)
    return
  }
  if (state.applyLag !== null || catchUp.copy !== null) return
  if (catchUp.snapshot !== null) return requestSnapshot(state, catchUp.snapshot)
  if (catchUp.fetch !== null) {
    if (state.now - catchUp.fetch.at < catchUp.timeout) return
    if (catchUp.timeout >= fetchTimeout(state)) catchUp.preferredSource = null
    // Back off from a short timeout: at first, a lost message is likelier than a slow one.
    catchUp.timeout = Math.min(2 * catchUp.timeout, fetchTimeout(state))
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
  if (catchUp.copy !== null) return Number.POSITIVE_INFINITY
  if (catchUp.snapshot !== null) return catchUp.snapshot.requestedAt + fetchTimeout(state)
  if (catchUp.fetch !== null) return catchUp.fetch.at + catchUp.timeout
  if (awaitsFlush(state)) return state.now + settings.storePoll
  return (catchUp.behindSince ?? state.now) + settings.fetchDelay
}

/** A long catch-up goes no faster than the store flushes, since more would only fill the memory. */
function awaitsFlush({ catchUp, store }: PeerState): boolean {
  return catchUp.fetch === null && catchUp.expectedBytes > 0 && store.isFlushBehind === true
}

function sendFetch(state: PeerState): void {
  const { catchUp } = state
  if (awaitsFlush(state)) return
  if (catchUp.source === state.self.replica)
    catchUp.source = randomPeerExcept(state, catchUp.source)
  catchUp.source = catchUp.preferredSource ?? catchUp.source
  const from = state.log.decided + 1
  if (catchUp.fetch === null)
    catchUp.timeout = retryTimeout(state) + MICROS_PER_BYTE * catchUp.expectedBytes
  catchUp.fetch = { from, at: state.now, source: catchUp.source }
  state.effects.send(catchUp.source, { type: 'fetch', from })
}

export function onFetch(
  state: PeerState,
  from: Sender,
  message: Extract<PaxosMessage, { type: 'fetch' }>,
): void {
  const { log, settings } = state
  if (streamLog(state, from.replica, message.from)) return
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
    catchUp.asked = []
    catchUp.expectedBytes = log.decided < message.decided ? state.settings.fetchBytes : 0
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
  if (catchUp.fetch?.source !== from.replica) return
  if (catchUp.fetch.from !== message.from && log.decided === before) return
  catchUp.fetch = null
  if (log.decided >= catchUp.knownDecided || state.applyLag !== null) return
  if (message.first > log.decided + 1) return onTrimmed(state, from.replica)
  // After progress, fetch the next chunk at once. Without progress, the peer has restarted and lost
  // decisions that it reported earlier. Try another peer after a delay, to avoid a busy loop.
  if (log.decided > before) return sendFetch(state)
  catchUp.preferredSource = null
  catchUp.source = randomPeerExcept(state, from.replica)
  catchUp.behindSince = state.now
}

/**
 * Handles a peer's reply that it lacks the next slot. Another voter may retain more on its disk, so
 * each is asked before the whole state is fetched.
 */
function onTrimmed(state: PeerState, source: number): void {
  const { catchUp, membership, self } = state
  const asked = [...new Set([...catchUp.asked, source])]
  const voters = state.io === null || state.applied === 0 ? [] : (membership?.members ?? [])
  const next = voters.find(({ replica }) => replica !== self.replica && !asked.includes(replica))
  catchUp.expectedBytes = 0
  catchUp.asked = next === undefined ? [] : [...asked, next.replica]
  if (next === undefined) return beginStateTransfer(state, asked[0] ?? source)
  catchUp.preferredSource = next.replica
  sendFetch(state)
}

// Catching up: a replica that knows of decided slots which it does not hold asks for them, one
// request at a time; where the other's log begins later, for a snapshot of its store. A request that
// is not answered goes to another replica. Nothing here waits for anyone: nobody is held up by it.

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
import { noteDecided, otherThan, type PeerState } from './state.ts'

export type CatchUp = {
  /** The highest slot that anyone said to be decided, and who said it. */
  known: Slot
  source: number
  /** Who gave the last snapshot, as long as it helps: others may have forgotten the log behind that. */
  keeper: number | null
  /** Since when there is a gap, µs; null when there is none. */
  behindSince: number | null
  /** The request under way: for slots from here on. */
  fetch: { readonly from: Slot; readonly at: number; readonly source: number } | null
  /** For how long its answer is awaited, µs. */
  patience: number
  snapshot: SnapshotTarget | null
  /** When somebody was last asked without a reason, µs. */
  wonderedAt: number
}

export function noCatchUp(): CatchUp {
  const nothing = { keeper: null, behindSince: null, fetch: null, snapshot: null }
  return { known: 0, source: 0, patience: 0, ...nothing, wonderedAt: Number.NEGATIVE_INFINITY }
}

/** Asks when a gap has lasted, and asks another when there was no answer. */
export function tickCatchUp(state: PeerState): void {
  const { catchUp, settings } = state
  if (state.log.decided >= catchUp.known) {
    catchUp.behindSince = null
    endFetching(state)
    return wonder(state)
  }
  if (catchUp.snapshot !== null) return requestSnapshot(state, catchUp.snapshot)
  if (catchUp.fetch !== null) {
    if (state.now - catchUp.fetch.at < catchUp.patience) return
    if (catchUp.patience >= settings.fetchTimeout) catchUp.keeper = null
    // A lost message is likelier than a slow one, at first.
    catchUp.patience = Math.min(2 * catchUp.patience, settings.fetchTimeout)
    // Who has told of decisions meanwhile is there, and has them: a better guess than chance.
    if (catchUp.source === catchUp.fetch.source) catchUp.source = otherThan(state, catchUp.source)
  }
  catchUp.behindSince ??= state.now
  if (state.now - catchUp.behindSince < settings.fetchDelay) return
  sendFetch(state)
}

/**
 * Who has no vote elects nobody, and where nobody leads it is told nothing: not even that it has got a vote, and is
 * the one that all others wait for. So it asks now and then.
 */
function wonder(state: PeerState): void {
  const { catchUp, now, log } = state
  if (now < wondersAt(state)) return
  catchUp.wonderedAt = now
  catchUp.source = otherThan(state, catchUp.source)
  state.effects.send(catchUp.source, { type: 'fetch', from: log.decided + 1 })
}

function wondersAt({ role, others, catchUp, leaderHeardAt, settings }: PeerState): number {
  if (role !== 'stranger' || others.length === 0) return Number.POSITIVE_INFINITY
  return Math.max(catchUp.wonderedAt, leaderHeardAt) + 2 * settings.electionMax
}

/** When `tickCatchUp` has something to do next, µs. */
export function catchUpWakeAt(state: PeerState): number {
  const { catchUp, settings } = state
  if (state.log.decided >= catchUp.known) return wondersAt(state)
  if (catchUp.snapshot !== null) return catchUp.snapshot.askedAt + settings.fetchTimeout
  if (catchUp.fetch !== null) return catchUp.fetch.at + catchUp.patience
  return (catchUp.behindSince ?? state.now) + settings.fetchDelay
}

function sendFetch(state: PeerState): void {
  const { catchUp } = state
  if (catchUp.source === state.self.replica) catchUp.source = otherThan(state, catchUp.source)
  catchUp.source = catchUp.keeper ?? catchUp.source
  const from = state.log.decided + 1
  if (catchUp.fetch === null) catchUp.patience = state.settings.fetchTimeoutMin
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
    const isLevel = log.decided >= catchUp.known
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
  if (log.decided >= catchUp.known) return
  if (message.first > log.decided + 1) return beginSnapshot(state, from.replica)
  // The next part at once. A peer that is no further than this one has forgotten, in a restart, what
  // it once said: another is asked, after a while, or the two would go round as fast as they can.
  if (log.decided > before) return sendFetch(state)
  catchUp.keeper = null
  catchUp.source = otherThan(state, from.replica)
  catchUp.behindSince = state.now
}

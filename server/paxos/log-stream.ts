// Serves a peer that lags by more than the log in memory, from the retained log on disk. Only
// applied slots are retained, so a superseded accept is never served.
//
// Chunks are sent ahead of the peer's requests. Each is the `entries` message that answers its next
// `fetch`, and that fetch acknowledges the chunks before it, so a peer of any release can follow.
// A repeated fetch means that a chunk was lost, and the stream starts again from there.

import { assert, isStrict } from '../base/assert.ts'
import type { LogRead } from '../base/contract.ts'
import { sizeOfEntries } from './log.ts'
import type { DecidedEntry, Slot } from './message.ts'
import type { PeerState } from './state.ts'

export type LogStream = {
  /** The first slot that the peer lacks, as of its last fetch. */
  wanted: Slot
  /** For each unacknowledged chunk, the slot after it. */
  ends: readonly Slot[]
  /** A new stream sends one slot and waits, so that the peer's early retries waste little. */
  isNew: boolean
  isReading: boolean
  usedAt: number
}

/** Retains the newly applied slots, and pins those that peers need. `viewSlot`: of a snapshot. */
export function retainApplied(state: PeerState, viewSlot: Slot | null): void {
  const { log, applied, logStreams, io, settings } = state
  if (io === null) return
  const { retained } = io
  assert(retained.last <= applied, 'only applied slots are retained', retained.last)
  let pinned = viewSlot === null ? Number.POSITIVE_INFINITY : viewSlot + 1
  for (const [replica, { wanted, usedAt }] of logStreams) {
    if (state.now - usedAt >= settings.snapshotIdle) logStreams.delete(replica)
    else pinned = Math.min(pinned, wanted)
  }
  retained.pin(pinned)
  for (let slot = Math.max(retained.last + 1, log.first); slot <= applied; slot++) {
    const entry = log.get(slot)
    assert(entry !== undefined, 'a slot is retained before it is trimmed', slot)
    retained.append(slot, entry.value)
  }
}

/** Whether the disk holds the log from `slot` up to where the log in memory takes over. */
export function isRetained({ io, log }: PeerState, slot: Slot): boolean {
  return io !== null && slot >= io.retained.first && io.retained.last + 1 >= log.first
}

/** Handles a fetch. Returns false if it must be answered from memory instead. */
export function streamLog(state: PeerState, replica: number, from: Slot): boolean {
  const { logStreams, log, now } = state
  const known = logStreams.get(replica)
  const isProgress = known !== undefined && from > known.wanted && from <= nextOf(known)
  const ends = isProgress ? known.ends.filter(end => end > from) : []
  if (ends.length === 0 && (from >= log.first || !isRetained(state, from))) {
    logStreams.delete(replica)
    return false
  }
  const stream = {
    wanted: from,
    ends,
    isNew: !isProgress,
    isReading: known?.isReading ?? false,
    usedAt: now,
  }
  logStreams.set(replica, stream)
  readNext(state, replica, stream)
  return true
}

export function onLogRead(state: PeerState, { replica, from, values }: LogRead): void {
  const stream = state.logStreams.get(replica)
  if (stream === undefined) return
  stream.isReading = false
  if (from !== nextOf(stream)) return readNext(state, replica, stream)
  const sent = stream.isNew ? values.slice(0, 1) : values
  const end = from + sent.length
  if (isStrict) assert(end <= state.applied + 1, 'only applied slots are read back', end)
  const entries = sent.map((value, index): DecidedEntry => ({ slot: from + index, value }))
  // A short chunk could overtake the others on another connection (network/bulk.ts), so it waits.
  if (stream.ends.length > 0 && sizeOfEntries(entries) < state.settings.fetchBytes) return
  const { decided } = state.log
  const first = entries.length > 0 ? from : state.log.first
  state.effects.send(replica, { type: 'entries', from, entries, first, decided })
  if (entries.length === 0) return void state.logStreams.delete(replica)
  stream.ends = [...stream.ends, end]
  readNext(state, replica, stream)
}

function readNext({ io, log, settings }: PeerState, replica: number, stream: LogStream): void {
  const from = nextOf(stream)
  const window = stream.isNew ? 1 : settings.fetchWindow
  if (stream.isReading || stream.ends.length >= window || from >= log.first) return
  stream.isReading = true
  io?.read({ replica, from, bytes: stream.isNew ? 1 : settings.fetchBytes })
}

/** The first slot that was not sent yet. */
function nextOf({ ends, wanted }: LogStream): Slot {
  return ends.at(-1) ?? wanted
}

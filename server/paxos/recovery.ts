// Rebuilds an acceptor's state from its log records at startup: the highest promise, the last entry
// of each slot, and the watermark, which is the highest slot that a record shows as decided.
// Entries count as decided only as far as they continue the store without a gap. A watermark covers
// the entries recorded before it. A crash preserves a prefix of the records, so a watermark never
// survives without those entries.

import { atOnce, SLICE_RECORDS, type Sliced } from '../base/sliced.ts'
import { type Ballot, compareBallots, ZERO_BALLOT } from './ballot.ts'
import { Log } from './log.ts'
import type { Membership, Slot } from './message.ts'
import type { LogRecord } from './record.ts'

export type Recovered = {
  readonly membership: Membership | null
  readonly promised: Ballot
  /** The cluster version that a release must support to start on this log (version-marker.ts). */
  readonly marked: number
  readonly log: Log
  /**
   * The store's slot if the records hold entries up to it that they do not show as decided, else 0.
   * A crash may have lost the records that superseded those entries.
   */
  readonly unconfirmed: Slot
}

type Entry = {
  readonly ballot: Ballot
  readonly value: Uint8Array
  /** Whether the slot may have been decided with another value, as when a snapshot skipped it. */
  isDoubtful: boolean
}

type Entries = ReadonlyMap<Slot, Entry>

/**
 * Replays the records. `applied` is the last slot that the store has applied, and so is decided.
 */
export function recover(records: readonly LogRecord[], applied: Slot): Recovered {
  return atOnce(recoverInSlices(records, applied))
}

export function* recoverInSlices(records: Iterable<LogRecord>, applied: Slot): Sliced<Recovered> {
  let count = 0
  let membership: Membership | null = null
  let promised = ZERO_BALLOT
  let watermark = 0
  let marked = 0
  const entries = new Map<Slot, Entry>()
  for (const record of records) {
    if (++count % SLICE_RECORDS === 0) yield
    if (record.type === 'formed') membership = record.formation
    if (record.type === 'promise' || record.type === 'accept') {
      if (compareBallots(record.ballot, promised) > 0) promised = record.ballot
    }
    if (record.type === 'accept') {
      const { slot, ballot, value } = record
      // An accept at or below the watermark means that a restart had forgotten the slot's decision.
      // The accepted value may differ from the decided one.
      entries.set(slot, { ballot, value, isDoubtful: slot <= watermark })
      watermark = Math.max(watermark, record.decided)
    }
    if (record.type === 'learn') {
      entries.set(record.slot, { ballot: ZERO_BALLOT, value: record.value, isDoubtful: false })
      watermark = Math.max(watermark, record.slot)
    }
    if (record.type === 'marked') marked = Math.max(marked, record.rules)
    if (record.type === 'installed') markDoubtful(entries, watermark + 1, record.slot)
  }
  const isAhead = [...entries.keys()].some(slot => slot > watermark && slot <= applied)
  const log = yield* rebuild(entries, applied, watermark)
  return { membership, promised, marked, log, unconfirmed: isAhead ? applied : 0 }
}

/**
 * Marks the entries in `from`…`to` as doubtful. They stay, since an acceptor must remember them,
 * but do not count as decided.
 */
function markDoubtful(entries: Entries, from: Slot, to: Slot): void {
  for (const [slot, entry] of entries) if (slot >= from && slot <= to) entry.isDoubtful = true
}

/**
 * Builds the in-memory log. An applied slot is kept for peers to fetch only if the records show it
 * as decided: the store may be durable further than the log, which then holds an older value.
 */
function* rebuild(entries: Entries, applied: Slot, watermark: Slot): Sliced<Log> {
  const isDecided = (slot: Slot) => {
    const entry = entries.get(slot)
    return entry !== undefined && !entry.isDoubtful && slot <= watermark
  }
  const log = new Log()
  let first = applied + 1
  while (isDecided(first - 1)) first -= 1
  log.first = first
  log.decided = applied
  log.highest = applied
  for (const slot of [...entries.keys()].sort((a, b) => a - b)) {
    if (slot % SLICE_RECORDS === 0) yield
    const entry = entries.get(slot)
    if (entry === undefined || slot < first) continue
    log.put(slot, { ballot: entry.ballot, value: entry.value })
  }
  while (isDecided(log.decided + 1)) log.decideNext()
  return log
}

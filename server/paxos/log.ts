// A replica's in-memory log: the entries that it accepted or learned, by slot. Slots up to
// `decided` are final. Slots below `first` have been applied and trimmed.

import { assert } from '../base/assert.ts'
import { ENTRY_OVERHEAD_BYTES } from '../base/limits.ts'
import type { Ballot } from './ballot.ts'
import type { AcceptedEntry, DecidedEntry, Slot } from './message.ts'
import { SlotMap } from './slot-map.ts'

export type LogEntry = { readonly ballot: Ballot; readonly value: Uint8Array }

/** The size of entries as `decidedFrom` counts it. */
export function sizeOfEntries(entries: readonly DecidedEntry[]): number {
  return entries.reduce((sum, { value }) => sum + value.length + ENTRY_OVERHEAD_BYTES, 0)
}

export class Log {
  /** The lowest slot that has not been trimmed. */
  first: Slot = 1
  /** Every slot up to this one is decided. */
  decided: Slot = 0
  /** The highest slot with an entry, and at least `decided`. */
  highest: Slot = 0
  bytes = 0
  private readonly entries = new SlotMap<LogEntry>()

  get size(): number {
    return this.entries.size
  }

  get(slot: Slot): LogEntry | undefined {
    return this.entries.get(slot)
  }

  put(slot: Slot, entry: LogEntry): void {
    assert(slot >= this.first, "nothing is put below the log's first slot", slot)
    const old = this.entries.get(slot)
    if (old !== undefined) this.bytes -= old.value.length + ENTRY_OVERHEAD_BYTES
    this.entries.set(slot, entry)
    this.bytes += entry.value.length + ENTRY_OVERHEAD_BYTES
    if (slot > this.highest) this.highest = slot
  }

  /** Marks the next slot as decided with the entry that it holds. */
  decideNext(): void {
    const entry = this.entries.get(this.decided + 1)
    assert(entry !== undefined, 'a decided slot is held', this.decided + 1)
    this.decided += 1
  }

  /** All entries from slot `from` on, decided or not, in slot order. */
  acceptedFrom(from: Slot): AcceptedEntry[] {
    const accepted: AcceptedEntry[] = []
    for (let slot = Math.max(from, this.first); slot <= this.highest; slot++) {
      const entry = this.entries.get(slot)
      if (entry !== undefined) accepted.push({ slot, ballot: entry.ballot, value: entry.value })
    }
    return accepted
  }

  /** Decided entries from slot `from` (≥ `first`) on, until their size reaches `bytesMax`. */
  decidedFrom(from: Slot, bytesMax: number): DecidedEntry[] {
    const decided: DecidedEntry[] = []
    let bytes = 0
    for (let slot = from; slot <= this.decided && bytes < bytesMax; slot++) {
      const entry = this.entries.get(slot)
      assert(entry !== undefined, 'a decided slot is held from the first on', slot)
      decided.push({ slot, value: entry.value })
      bytes += entry.value.length + ENTRY_OVERHEAD_BYTES
    }
    return decided
  }

  /**
   * Trims the oldest slots, none above `upTo`, when the log exceeds either limit. Trims to a
   * sixteenth below the limits, so that trimming and its event stay infrequent.
   */
  keepWithin(limits: {
    readonly slots: number
    readonly bytes: number
    readonly upTo: Slot
  }): void {
    if (this.decided - this.first < limits.slots && this.bytes <= limits.bytes) return
    const slots = limits.slots - Math.floor(limits.slots / 16)
    const bytesTarget = limits.bytes - Math.floor(limits.bytes / 16)
    let below = this.first
    let { bytes } = this
    while (below <= limits.upTo && (this.decided - below >= slots || bytes > bytesTarget)) {
      bytes -= (this.entries.get(below)?.value.length ?? 0) + ENTRY_OVERHEAD_BYTES
      below += 1
    }
    if (below > this.first) this.trimBelow(below)
  }

  /** Drops the decided slots below `slot`. */
  trimBelow(slot: Slot): void {
    assert(slot <= this.decided + 1, 'only decided slots are forgotten')
    for (; this.first < slot; this.first++) this.remove(this.first)
  }

  /** Skips to a snapshot taken at `slot`. Accepted entries above that slot stay. */
  resetTo(slot: Slot): void {
    assert(slot > this.decided, 'a snapshot goes forward')
    for (const [held] of this.entries) if (held <= slot) this.remove(held)
    this.first = slot + 1
    this.decided = slot
    this.highest = Math.max(this.highest, slot)
  }

  private remove(slot: Slot): void {
    const entry = this.entries.get(slot)
    if (entry === undefined) return
    this.bytes -= entry.value.length + ENTRY_OVERHEAD_BYTES
    this.entries.delete(slot)
  }
}

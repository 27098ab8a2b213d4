// The time by which keys end: ms that a group has counted, in its state. Its leader writes into the log what it has
// measured by its monotonic clock since it saw the last time there. So no wall clock has a say, time never runs faster
// than it passes, and without a leader it stands still: no key ends early.

import { ByteReader, ByteWriter } from '../../base/bytes.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import { TIME_KEY } from '../keyspace.ts'

export class GroupTime {
  /** The latest in the log. */
  latest = 0
  private isWritten = true
  /** From where this replica measures: a time in the log, … */
  private base = 0
  /** … and when it came, µs; null: nothing was measured since this process began. */
  private baseMicros: number | null = null

  load(store: StoreReader): void {
    const stored = store.get(TIME_KEY)
    this.latest = stored === undefined ? 0 : new ByteReader(stored).uint()
    this.isWritten = true
    this.base = this.latest
    this.baseMicros = null
  }

  write(transaction: StoreTransaction): void {
    if (this.isWritten) return
    transaction.put(TIME_KEY, new ByteWriter(8).uint(this.latest).done())
    this.isWritten = true
  }

  /** What a leader writes now; never less than the latest. */
  at(micros: number): number {
    this.baseMicros ??= micros
    return this.base + Math.floor((micros - this.baseMicros) / 1000)
  }

  /** When a leader will write that, µs. */
  microsAt(time: number): number {
    return (this.baseMicros ?? 0) + (time - this.base) * 1000
  }

  /** The log has this time. It may be an old one, from a leader that has just started: keys live from it all the same. */
  advance(time: number, { now, isLeader }: Pick<MachineContext<never>, 'now' | 'isLeader'>): void {
    if (time > this.latest) {
      this.latest = time
      this.isWritten = false
    }
    // A leader has written it itself, and measured on since.
    if (isLeader && this.baseMicros !== null && this.at(now.micros) >= this.latest) return
    this.base = this.latest
    this.baseMicros = now.micros
  }
}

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
  private seen = 0
  /** … and when it came, µs; null: nothing was measured since this process began. */
  private seenAt: number | null = null

  load(store: StoreReader): void {
    const stored = store.get(TIME_KEY)
    this.latest = stored === undefined ? 0 : new ByteReader(stored).uint()
    this.isWritten = true
    this.seen = this.latest
    this.seenAt = null
  }

  write(transaction: StoreTransaction): void {
    if (this.isWritten) return
    transaction.put(TIME_KEY, new ByteWriter(8).uint(this.latest).done())
    this.isWritten = true
  }

  /** What a leader writes now; never less than the latest. */
  at(micros: number): number {
    this.seenAt ??= micros
    return this.seen + Math.floor((micros - this.seenAt) / 1000)
  }

  /** When a leader will write that, µs. */
  microsAt(time: number): number {
    return (this.seenAt ?? 0) + (time - this.seen) * 1000
  }

  /** The log has this time. It may be an old one, from a leader that has just started: keys live from it all the same. */
  pass(time: number, { now, isLeader }: Pick<MachineContext<never>, 'now' | 'isLeader'>): void {
    if (time > this.latest) {
      this.latest = time
      this.isWritten = false
    }
    // A leader has written it itself, and measured on since.
    if (isLeader && this.seenAt !== null && this.at(now.micros) >= this.latest) return
    this.seen = this.latest
    this.seenAt = now.micros
  }
}

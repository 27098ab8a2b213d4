// The replicated clock by which keys expire, in ms. The leader logs the last time in the log plus
// what its monotonic clock has measured since. No wall clock is involved, and the clock never runs
// faster than real time, so no key expires early. Time without a leader counts only as far as the
// next leader has measured it: an outage can extend a TTL.

import { assert, isStrict } from '../../base/assert.ts'
import { ByteReader, ByteWriter } from '../../base/bytes.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import { TIME_KEY } from '../layout.ts'

export class GroupTime {
  /** The latest time in the log. */
  latest = 0
  /** Whether the store has `latest`. */
  private isWritten = true
  /** The logged time from which this replica measures. */
  private base = 0
  /** When this replica applied `base`, in µs; null: it has measured nothing since it loaded. */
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

  /** The time that a leader would log at `micros`; never less than `latest`. */
  at(micros: number): number {
    this.baseMicros ??= micros
    if (isStrict) assert(micros >= this.baseMicros, "the group's clock is measured forwards")
    return this.base + Math.floor((micros - this.baseMicros) / 1000)
  }

  /** The inverse of `at`: when the clock will reach `time`, in µs. */
  microsAt(time: number): number {
    return (this.baseMicros ?? 0) + (time - this.base) * 1000
  }

  /**
   * Applies a time from the log. A leader that has just started may have logged an old time, which
   * does not set the clock back.
   */
  advance(time: number, { now, isLeader }: Pick<MachineContext<never>, 'now' | 'isLeader'>): void {
    if (time > this.latest) {
      this.latest = time
      this.isWritten = false
    }
    // A leader that logged this time keeps its base, or it would lose the time measured since.
    if (isLeader && this.baseMicros !== null && this.at(now.micros) >= this.latest) return
    this.base = this.latest
    this.baseMicros = now.micros
  }
}

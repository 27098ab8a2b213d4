// Tracks witnesses: groups that know a configuration which is not in this history. A leader has
// everything that was decided, so a witness proves that the shardmasters lost data, and that a
// change would reuse a number. Followers keep the evidence too, in case they are elected.

import { HISTORY_MISSING_MS } from '../base/limits.ts'
import type { MachineContext } from '../base/machine.ts'
import type { StoreReader } from '../base/store.ts'
import type { ConfigHistory } from './history.ts'

/** A group's newest configuration: its number and, from newer releases, when it was decided. */
type Known = { readonly after: number; readonly at?: number | undefined }
type Witness = { readonly gid: number; readonly config: number }

export class Witnesses {
  private readonly history: ConfigHistory
  /** By gid. `since`: when the evidence first arrived, µs. */
  private readonly ahead = new Map<number, Known & { readonly since: number }>()

  constructor(history: ConfigHistory) {
    this.history = history
  }

  /**
   * Only an emptied group withdraws its evidence. A lower number does not: a group's new leader
   * knows only the adopted configuration.
   */
  observe(
    { gid }: { readonly gid: number },
    { after, at }: Known,
    { store, now }: Pick<MachineContext<never>, 'store' | 'now'>,
  ): void {
    if (after < 0) this.ahead.delete(gid)
    if (!this.isUnknown({ after, at }, store)) return
    const before = this.ahead.get(gid)
    if (before !== undefined && this.isUnknown(before, store)) return
    this.ahead.set(gid, { after, at, since: now.micros })
  }

  /** Whether this history has other contents under the same number. */
  differs({ after, at }: Known, store: StoreReader): boolean {
    if (at === undefined || after < this.history.first) return false
    return (this.history.read(store, after)?.at ?? at) !== at
  }

  /** A witness whose evidence arrived by `heardBy` (µs); null if there is none. */
  first(store: StoreReader, heardBy = Number.POSITIVE_INFINITY): Witness | null {
    for (const [gid, known] of this.ahead) {
      if (!this.isUnknown(known, store)) this.ahead.delete(gid)
      else if (known.since <= heardBy) return { gid, config: known.after }
    }
    return null
  }

  /** A witness whose evidence has lasted. A leader that was just deposed is briefly behind too. */
  confirmed(store: StoreReader, micros: number): Witness | null {
    return this.first(store, micros - HISTORY_MISSING_MS * 1000)
  }

  private isUnknown(known: Known, store: StoreReader): boolean {
    return known.after > Math.max(0, this.history.latestNum) || this.differs(known, store)
  }
}

// Tracks witnesses: groups that know a configuration which is not in this history. A leader has
// everything that was decided, so a witness proves that the shardmasters lost data, and that a
// change would reuse a number. Followers keep the evidence too, in case they are elected.

import { HISTORY_MISSING_MS } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { StoreReader } from '../../base/store.ts'
import type { ConfigHistory } from '../config/history.ts'

/**
 * A group's newest configuration. `after` is its number, and `at` is when it was decided, which
 * only newer releases report.
 */
type Known = { readonly after: number; readonly at?: number | undefined }
type Witness = { readonly gid: number; readonly config: number }

export class Witnesses {
  private readonly history: ConfigHistory
  /** Gid → the unknown configuration that the group reported, and since when (µs). */
  private readonly ahead = new Map<number, Known & { readonly since: number }>()

  constructor(history: ConfigHistory) {
    this.history = history
  }

  /**
   * Records a group as a witness if its newest configuration is unknown here. The record is
   * withdrawn only if the group reports having no configuration at all. A lower number is not
   * enough, because a group's new leader knows only the adopted configuration, not later received
   * ones.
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

  /** Whether this history has a different configuration under the same number. */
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

  /**
   * A witness whose evidence is at least HISTORY_MISSING_MS old. Newer evidence proves nothing,
   * because a leader that was just deposed is briefly behind too.
   */
  confirmed(store: StoreReader, micros: number): Witness | null {
    return this.first(store, micros - HISTORY_MISSING_MS * 1000)
  }

  private isUnknown(known: Known, store: StoreReader): boolean {
    return known.after > Math.max(0, this.history.latestNum) || this.differs(known, store)
  }
}

// Groups that know a configuration which is not in this history. A leader has all that was decided,
// so its own data is missing then, and a change would reuse a number. Followers keep the evidence
// too, for the moment when they are elected.

import { HISTORY_MISSING_MS } from '../base/limits.ts'
import type { MachineContext } from '../base/machine.ts'
import type { StoreReader } from '../base/store.ts'
import type { ConfigHistory } from './history.ts'

/** A group's newest configuration: its number and, from newer releases, when it was decided. */
type Known = { readonly after: number; readonly at?: number | undefined }
type Witness = { readonly gid: number; readonly config: number }

export class Witnesses {
  private readonly history: ConfigHistory
  /** By gid. `since`: µs. */
  private readonly ahead = new Map<number, Known & { readonly since: number }>()

  constructor(history: ConfigHistory) {
    this.history = history
  }

  /** Only an emptied group withdraws its evidence: a new leader knows no more than was adopted. */
  hear(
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

  /** Null if there is none that was heard by `heardBy`, µs. */
  first(store: StoreReader, heardBy = Number.POSITIVE_INFINITY): Witness | null {
    for (const [gid, known] of this.ahead) {
      if (!this.isUnknown(known, store)) this.ahead.delete(gid)
      else if (known.since <= heardBy) return { gid, config: known.after }
    }
    return null
  }

  /** One that has lasted: a leader that was deposed a moment ago is behind, too. */
  confirmed(store: StoreReader, micros: number): Witness | null {
    return this.first(store, micros - HISTORY_MISSING_MS * 1000)
  }

  private isUnknown(known: Known, store: StoreReader): boolean {
    return known.after > Math.max(0, this.history.latestNum) || this.differs(known, store)
  }
}

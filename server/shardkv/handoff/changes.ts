// Tracks the keys that change while a shard is being copied, so that the source can send them
// again. Every replica tracks them in memory, from the slot in which the copy began. A replica that
// has restarted since has no list, and restarts the copy if it becomes leader.

import type { ByteString } from '../../base/bytes.ts'

type ChangeList = {
  /** The slot in which the copy began. */
  readonly copy: number
  /** The number of changes so far, which is also the number of the latest. */
  count: number
  /** Key relative to the shard → the number of its latest change. Ordered by that number. */
  last: Map<ByteString, number>
}

export class ChangeTracker {
  private readonly lists = new Map<number, ChangeList>()

  /** Drops all lists, when the state is reloaded from the store. */
  clear(): void {
    this.lists.clear()
  }

  begin(shard: number, copy: number): void {
    this.lists.set(shard, { copy, count: 0, last: new Map() })
  }

  end(shard: number): void {
    this.lists.delete(shard)
  }

  /** Records that these keys, relative to the shard, were written or deleted. */
  note(shard: number, keys: readonly ByteString[]): void {
    const list = this.lists.get(shard)
    if (list === undefined) return
    for (const key of keys) {
      list.count += 1
      list.last.delete(key)
      list.last.set(key, list.count)
    }
  }

  /**
   * The number of the latest change; null if this replica has not tracked that copy from its start.
   */
  countOf(shard: number, copy: number): number | null {
    const list = this.lists.get(shard)
    return list?.copy === copy ? list.count : null
  }

  /** The keys changed after change number `upTo`, oldest first, each with its latest change. */
  *after(shard: number, upTo: number): Generator<readonly [key: ByteString, change: number]> {
    for (const entry of this.lists.get(shard)?.last ?? []) if (entry[1] > upTo) yield entry
  }

  /** Drops the changes up to number `upTo`, which the destination has logged. */
  forget(shard: number, upTo: number): void {
    const last = this.lists.get(shard)?.last ?? new Map<ByteString, number>()
    for (const [key, change] of last) {
      if (change > upTo) return
      last.delete(key)
    }
  }
}

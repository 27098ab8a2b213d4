// What changes in a shard while it is copied to its next owner: the copy has it as it was, and is owed
// the rest. Each replica keeps the list from the slot on in which the copy began, in memory: it follows
// from the log. One that was started later has no list, and as a leader begins the copy anew.

import type { ByteString } from '../../base/bytes.ts'

type List = {
  /** The slot in which the copy began. */
  readonly copy: number
  /** Changes so far; the last one's number. */
  count: number
  /** Key relative to the shard → number of its last change, growing. */
  last: Map<ByteString, number>
}

export class Changes {
  private readonly lists = new Map<number, List>()

  /** Nothing of this life's past is known any more. */
  clear(): void {
    this.lists.clear()
  }

  begin(shard: number, copy: number): void {
    this.lists.set(shard, { copy, count: 0, last: new Map() })
  }

  end(shard: number): void {
    this.lists.delete(shard)
  }

  /** These keys, relative to the shard, are others now, or gone. */
  note(shard: number, keys: readonly ByteString[]): void {
    const list = this.lists.get(shard)
    if (list === undefined) return
    for (const key of keys) {
      list.count += 1
      list.last.delete(key)
      list.last.set(key, list.count)
    }
  }

  /** The number of the last change; null: the list does not reach back to that copy's beginning. */
  countOf(shard: number, copy: number): number | null {
    const list = this.lists.get(shard)
    return list?.copy === copy ? list.count : null
  }

  /** Keys that were changed after `upTo`, those that waited longest first, with their last change. */
  *after(shard: number, upTo: number): Generator<readonly [key: ByteString, change: number]> {
    for (const entry of this.lists.get(shard)?.last ?? []) if (entry[1] > upTo) yield entry
  }

  /** The copy has all changes up to this one, for ever. */
  forget(shard: number, upTo: number): void {
    const last = this.lists.get(shard)?.last ?? new Map<ByteString, number>()
    for (const [key, change] of last) {
      if (change > upTo) return
      last.delete(key)
    }
  }
}

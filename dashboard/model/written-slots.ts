// Remembers the slot of each recent write made through this dashboard. Nodes store a value's
// version but not its slot; the slot in a read response is only the log position at that time.

import type { KeyLocation } from './key-client.ts'

const ENTRIES_MAX = 1_000

type Written = {
  readonly version: string
  readonly place: Pick<KeyLocation, 'group' | 'slot'>
}

export class WrittenSlots {
  private readonly known = new Map<string, Written>()

  note(key: string, version: string | null, { group, slot }: KeyLocation): void {
    this.known.delete(key)
    if (version === null) return
    this.known.set(key, { version, place: { group, slot } })
    const [oldest] = this.known.keys()
    if (this.known.size > ENTRIES_MAX && oldest !== undefined) this.known.delete(oldest)
  }

  /**
   * The group and slot that wrote this version of the key; null if another client wrote it, or its
   * entry was evicted.
   */
  of(key: string, version: string | null): Written['place'] | null {
    const written = this.known.get(key)
    return written !== undefined && written.version === version ? written.place : null
  }
}

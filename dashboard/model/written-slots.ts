// The slots in which this dashboard's own writes were decided, for as long as their values are there. A
// node stores a value with its version and not with its slot: what it tells with a read is how far its
// log was then.

import type { KeyPlace } from './key-client.ts'

const KEPT = 1_000

type Written = {
  readonly version: string
  readonly place: Pick<KeyPlace, 'group' | 'slot'>
}

export class WrittenSlots {
  private readonly known = new Map<string, Written>()

  note(key: string, version: string | null, { group, slot }: KeyPlace): void {
    this.known.delete(key)
    if (version === null) return
    this.known.set(key, { version, place: { group, slot } })
    const [oldest] = this.known.keys()
    if (this.known.size > KEPT && oldest !== undefined) this.known.delete(oldest)
  }

  /** Null: that version came from elsewhere, or is too long ago. */
  of(key: string, version: string | null): Written['place'] | null {
    const written = this.known.get(key)
    return written !== undefined && written.version === version ? written.place : null
  }
}

// A model of a disk's part in catching up (server/base/catch-up-io.ts), for directed tests and the
// simulation. Its owner decides when reads and copies complete.

import type { CatchUpIo, RetainedLog } from '../../../server/base/catch-up-io.ts'
import type { CopiedStore, LogRead } from '../../../server/base/contract.ts'
import { ENTRY_OVERHEAD_BYTES } from '../../../server/base/limits.ts'
import type { Store } from '../../../server/base/store.ts'
import { readApplied } from '../../../server/replica/store-meta.ts'

export class MemoryRetainedLog implements RetainedLog {
  first = 1
  roomBytes = Number.POSITIVE_INFINITY
  slotsMax: number
  private values: Uint8Array[] = []
  private pinned = Number.POSITIVE_INFINITY

  constructor(slotsMax: number) {
    this.slotsMax = slotsMax
  }

  get last(): number {
    return this.first + this.values.length - 1
  }

  append(slot: number, value: Uint8Array): void {
    if (slot <= this.last) throw new Error(`slot ${slot} is retained twice`)
    if (slot > this.last + 1) this.dropBelow(slot)
    this.values.push(value)
    const wanted = Math.min(this.pinned, slot + 1 - this.slotsMax)
    this.dropBelow(this.roomBytes === 0 ? slot + 1 : wanted)
  }

  pin(slot: number): void {
    this.pinned = slot
  }

  dropBelow(slot: number): void {
    this.values.splice(0, Math.max(0, slot - this.first))
    this.first = Math.max(this.first, slot)
  }

  /** Keeps what a restart finds: the slots up to `slot`. */
  reopen(slot: number): void {
    this.values = this.values.slice(0, Math.max(0, slot + 1 - this.first))
    if (this.values.length === 0) this.first = 1
  }

  read({ replica, from, bytes }: Parameters<CatchUpIo['read']>[0]): LogRead {
    const values: Uint8Array[] = []
    let size = 0
    for (let slot = from; slot >= this.first && slot <= this.last && size < bytes; slot++) {
      values.push(this.values[slot - this.first]!)
      size += values.at(-1)!.length + ENTRY_OVERHEAD_BYTES
    }
    return { type: 'logRead', replica, from, values }
  }
}

/** The donor's store as it is now, ready to replace `target`. */
export function copyOf(
  donor: { readonly store: Store; readonly replica: number; readonly rules: number },
  target: Store,
): CopiedStore {
  const entries = [...donor.store.range({ from: '', to: '\xff' })]
  const slot = readApplied(donor.store)
  const commit = (): void => {
    const replacement = target.beginReplacement()
    replacement.put(entries)
    replacement.commit()
  }
  const { replica: from, rules } = donor
  return { slot, from, rules, decided: slot, startedAt: 0, chunks: 1, bytes: 0, commit }
}

// A map from slots to values, for slots that are added and removed roughly in order. It is backed
// by an array: a long-lived Map with constant turnover makes V8 retain deleted values for much
// longer (see node/waiters.ts), and an array iterates in slot order for free.

import type { Slot } from './message.ts'

/** The array is compacted only once it begins with at least this many unused elements. */
const COMPACT_MIN = 1024

export class SlotMap<Value> {
  private values: (Value | undefined)[] = []
  /** The slot at index 0. */
  private base: Slot = 0
  /** All indexes below this one are unused. */
  private first = 0
  private count = 0

  get size(): number {
    return this.count
  }

  has(slot: Slot): boolean {
    return this.get(slot) !== undefined
  }

  get(slot: Slot): Value | undefined {
    return slot < this.base ? undefined : this.values[slot - this.base]
  }

  set(slot: Slot, value: Value): void {
    if (this.count === 0) this.restart(slot)
    if (slot < this.base) this.growDown(slot)
    const index = slot - this.base
    while (this.values.length < index) this.values.push(undefined)
    if (this.values[index] === undefined) this.count += 1
    this.values[index] = value
    this.first = Math.min(this.first, index)
  }

  delete(slot: Slot): void {
    if (this.get(slot) === undefined) return
    const index = slot - this.base
    this.values[index] = undefined
    this.count -= 1
    if (index === this.first) this.advance()
  }

  /** The matching value with the lowest slot. Much cheaper than the iterator. */
  find(matches: (value: Value) => boolean): Value | undefined {
    for (let index = this.first; index < this.values.length; index++) {
      const value = this.values[index]
      if (value !== undefined && matches(value)) return value
    }
    return undefined
  }

  /** Iterates in slot order. Entries may be deleted during the iteration. */
  *[Symbol.iterator](): Generator<readonly [Slot, Value]> {
    for (let slot = this.base + this.first; slot < this.base + this.values.length; slot++) {
      const value = this.get(slot)
      if (value !== undefined) yield [slot, value]
    }
  }

  private restart(slot: Slot): void {
    this.values = []
    this.base = slot
    this.first = 0
  }

  private growDown(slot: Slot): void {
    const more = this.base - slot
    this.values = [...Array.from({ length: more }, () => undefined), ...this.values]
    this.base = slot
    this.first += more
  }

  private advance(): void {
    while (this.first < this.values.length && this.values[this.first] === undefined) this.first += 1
    if (this.first < COMPACT_MIN || this.first * 2 < this.values.length) return
    this.values = this.values.slice(this.first)
    this.base += this.first
    this.first = 0
  }
}

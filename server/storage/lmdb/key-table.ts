// A hash table from store keys to values, for a layer (layer.ts). A Map would first intern each key
// that it is asked for, in V8's table of all strings. Nearly every key is a new string, so that takes
// three times as long as a look-up here, and leaves garbage in the old generation.

import { getRandomValues } from 'node:crypto'
import { assert } from '../../base/assert.ts'
import { type ByteString, wordsOf } from '../../base/bytes.ts'

const SLOTS_MIN = 64
const GROWTH = 4
/** Clients choose the keys, and must not be able to choose their slots. */
const FACTORS = getRandomValues(new Int32Array(1024))

export class KeyTable<Value> {
  /** In the order of their insertion. */
  readonly keys: ByteString[] = []
  readonly values: Value[] = []
  /** Open addressing, at most half full. A slot is a hash and an index in `keys` plus 1, or 0. */
  private pairs = new Int32Array(2 * SLOTS_MIN)

  get(key: ByteString, hash?: number): Value | undefined {
    if (this.keys.length === 0) return undefined
    const number = this.pairs[this.slotOf(key, hash ?? tableHashOf(key)) + 1] ?? 0
    return number === 0 ? undefined : this.values[number - 1]
  }

  /** Returns the value that it has replaced. */
  set(key: ByteString, value: Value, hash = tableHashOf(key)): Value | undefined {
    const { keys, values, pairs } = this
    const slot = this.slotOf(key, hash)
    const number = pairs[slot + 1] ?? 0
    if (number > 0) {
      const before = values[number - 1]
      values[number - 1] = value
      return before
    }
    pairs[slot] = hash
    pairs[slot + 1] = keys.push(key)
    values.push(value)
    if (4 * keys.length > pairs.length) this.grow()
    return undefined
  }

  /** Removes the newest key. That is rare, so it rebuilds the run of slots behind it. */
  deleteNewest(key: ByteString): void {
    const { pairs } = this
    assert(this.keys.at(-1) === key, 'changes are undone in reverse order')
    const mask = pairs.length - 1
    const slot = this.slotOf(key, tableHashOf(key))
    pairs[slot + 1] = 0
    this.keys.pop()
    this.values.pop()
    for (let at = (slot + 2) & mask; pairs[at + 1] !== 0; at = (at + 2) & mask) {
      const number = pairs[at + 1] ?? 0
      pairs[at + 1] = 0
      this.place(pairs[at] ?? 0, number)
    }
  }

  *entries(): Generator<readonly [ByteString, Value]> {
    for (const [index, value] of this.values.entries()) yield [this.keys[index] ?? '', value]
  }

  /** The offset of the key's slot, or of the empty one that it would take. */
  private slotOf(key: ByteString, hash: number): number {
    const { keys, pairs } = this
    const mask = pairs.length - 1
    for (let at = (hash << 1) & mask; ; at = (at + 2) & mask) {
      const number = pairs[at + 1] ?? 0
      if (number === 0 || (pairs[at] === hash && keys[number - 1] === key)) return at
    }
  }

  private grow(): void {
    const old = this.pairs
    this.pairs = new Int32Array(GROWTH * old.length)
    for (let at = 0; at < old.length; at += 2)
      if (old[at + 1] !== 0) this.place(old[at] ?? 0, old[at + 1] ?? 0)
  }

  private place(hash: number, number: number): void {
    const { pairs } = this
    const mask = pairs.length - 1
    let at = (hash << 1) & mask
    while (pairs[at + 1] !== 0) at = (at + 2) & mask
    pairs[at] = hash
    pairs[at + 1] = number
  }
}

/**
 * A multilinear hash: each two bytes are multiplied by a secret factor of their own. Unlike in FNV,
 * no product waits for the one before.
 */
export function tableHashOf(key: ByteString): number {
  const { length } = key
  const words = wordsOf(key)
  const mask = FACTORS.length - 1
  let sum = Math.imul(length, FACTORS[mask] ?? 0)
  for (let at = 0; at < length; at += 4) {
    const word = words.getInt32(at, true)
    const low = Math.imul(word & 0xffff, FACTORS[(at >> 1) & mask] ?? 0)
    const high = Math.imul(word >>> 16, FACTORS[((at >> 1) + 1) & mask] ?? 0)
    sum = (sum + low + high) | 0
  }
  // The low bits select the slot, so they must depend on the high ones.
  const mixed = Math.imul(sum ^ (sum >>> 16), 0x85ebca6b)
  return mixed ^ (mixed >>> 15)
}

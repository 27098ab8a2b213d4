// Divides a leader's ATOMICS_MAX open transactions among tokens and keys. A transaction that waits
// for a lock uses no room in the window, so those on one hot key could otherwise take every place.

import { assert } from '../../base/assert.ts'
import { ATOMICS_MAX } from '../../base/limits.ts'
import { addTo } from './fair-queue.ts'

/** A token may have this multiple of the free places: alone, four fifths of all. */
const TOKEN_FACTOR = 4
/** A key may have this multiple: alone, two thirds. Its token then has places left for other keys. */
const KEY_FACTOR = 2

export class TransactionShares {
  private open = 0
  private readonly byToken = new Map<string, number>()
  private readonly byKey = new Map<string, number>()

  hasRoom(tokenName: string, keys: readonly string[]): boolean {
    const free = ATOMICS_MAX - this.open
    if ((this.byToken.get(tokenName) ?? 0) >= TOKEN_FACTOR * free) return false
    return keys.every(key => (this.byKey.get(key) ?? 0) < KEY_FACTOR * free)
  }

  /** Counts a transaction that starts (1) or ends (−1). */
  count(tokenName: string, keys: readonly string[], change: 1 | -1): void {
    this.open += change
    assert(this.open <= ATOMICS_MAX, 'the open transactions keep their limit')
    addTo(this.byToken, tokenName, change)
    for (const key of keys) addTo(this.byKey, key, change)
  }
}

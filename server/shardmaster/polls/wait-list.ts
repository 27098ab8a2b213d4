// A list of subscribers that wait for the next configuration. All have the same timeout, so
// insertion order is also deadline order.

import { CONFIG_POLL_MS } from '../../base/limits.ts'

export type Waiter<Requester> = {
  readonly requester: Requester
  /** The newest configuration that the subscriber has. */
  readonly after: number
}

type Entry<Requester> = Waiter<Requester> & { readonly deadline: number }

/** A bounded number of waiters, by key. */
export class WaitList<Key, Requester> {
  private readonly waiters = new Map<Key, Entry<Requester>>()
  private readonly sizeMax: number

  constructor(sizeMax: number) {
    this.sizeMax = sizeMax
  }

  /** Adds a waiter at the time `micros`. If the list overflows, evicts and returns the oldest. */
  add(key: Key, waiter: Waiter<Requester>, micros: number): Waiter<Requester> | null {
    const deadline = micros + CONFIG_POLL_MS * 1000
    this.waiters.delete(key)
    this.waiters.set(key, { ...waiter, deadline })
    if (this.waiters.size <= this.sizeMax) return null
    for (const [oldest, dropped] of this.waiters) {
      this.waiters.delete(oldest)
      return dropped
    }
    return null
  }

  delete(key: Key): void {
    this.waiters.delete(key)
  }

  /** Removes and returns all waiters that lack configuration `latest`. */
  takeBehind(latest: number): Waiter<Requester>[] {
    const taken: Waiter<Requester>[] = []
    for (const [key, waiter] of this.waiters) {
      if (waiter.after >= latest) continue
      this.waiters.delete(key)
      taken.push(waiter)
    }
    return taken
  }

  /** Removes and returns all waiters whose deadline has passed at `micros`. */
  takeTimedOut(micros: number): Waiter<Requester>[] {
    const taken: Waiter<Requester>[] = []
    for (const [key, waiter] of this.waiters) {
      if (waiter.deadline > micros) break
      this.waiters.delete(key)
      taken.push(waiter)
    }
    return taken
  }

  /** The earliest deadline, µs; Infinity if the list is empty. */
  get firstDeadline(): number {
    for (const waiter of this.waiters.values()) return waiter.deadline
    return Number.POSITIVE_INFINITY
  }

  get size(): number {
    return this.waiters.size
  }
}

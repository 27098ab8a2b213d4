// Parks requests, on the source's leader, for a shard that is frozen and about to be installed at
// its destination. They are redirected as soon as it is, which is faster than having clients retry.

import { HELD_REQUESTS_MAX } from '../../base/limits.ts'

type Held = { readonly id: number; readonly shard: number; readonly until: number }

export class HeldRequests {
  /** In order of arrival, and so nearly in the order of their deadlines. */
  private held: Held[] = []

  get wakeAt(): number {
    return this.held[0]?.until ?? Number.POSITIVE_INFINITY
  }

  /** Returns false if too many requests are parked. `until` is in µs. */
  add(id: number, shard: number, until: number): boolean {
    if (this.held.length >= HELD_REQUESTS_MAX) return false
    this.held.push({ id, shard, until })
    return true
  }

  /** Removes and returns the requests that have timed out, or whose shard has moved on. */
  take(micros: number, isGone: (shard: number) => boolean): readonly Held[] {
    if (this.held.length === 0) return this.held
    const isOver = ({ shard, until }: Held) => until <= micros || isGone(shard)
    const taken = this.held.filter(isOver)
    if (taken.length > 0) this.held = this.held.filter(held => !isOver(held))
    return taken
  }
}

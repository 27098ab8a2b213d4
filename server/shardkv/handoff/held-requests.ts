// Requests for a shard that was just given to its next owner, which has the rest of it in a moment. They
// wait here, on the giver's leader, and are then sent on: asking again and again would take longer.

import { HELD_REQUESTS_MAX, HELD_REQUESTS_MS } from '../../base/limits.ts'

type Held = { readonly id: number; readonly shard: number; readonly until: number }

export class HeldRequests {
  /** In the order in which they came, and so in that of their ends. */
  private held: Held[] = []

  get wakeAt(): number {
    return this.held[0]?.until ?? Number.POSITIVE_INFINITY
  }

  /** False: there is no room. `micros` is now. */
  add(id: number, shard: number, micros: number): boolean {
    if (this.held.length >= HELD_REQUESTS_MAX) return false
    this.held.push({ id, shard, until: micros + HELD_REQUESTS_MS * 1000 })
    return true
  }

  /** Takes out those whose shard has gone on, and those whose time is up. */
  take(micros: number, isGone: (shard: number) => boolean): readonly Held[] {
    if (this.held.length === 0) return this.held
    const isOver = ({ shard, until }: Held) => until <= micros || isGone(shard)
    const taken = this.held.filter(isOver)
    if (taken.length > 0) this.held = this.held.filter(held => !isOver(held))
    return taken
  }
}

// Measures how long clients' requests queue, for the host's pacer (base/pacer.ts). A request queues
// for the thread before the replica sees it, and then for as long as it takes beyond what the
// network and the disks need. Requests are timed only during bulk work.

import type { PeerState } from '../paxos/state.ts'

/** Even without bulk work, a request may wait for the round before its own. */
const ROUND_TRIPS_PER_ROUND = 2

export class ClientDelays {
  private readonly peer: PeerState
  /** Request id → when its reply is due if it does not queue, µs. */
  private readonly dueAt = new Map<number, number>()

  constructor(peer: PeerState) {
    this.peer = peer
  }

  /** Notes a request that needs `rounds` rounds of Paxos, one after the other. */
  onRequest(id: number, rounds: number): void {
    const { pacer, now, leadership } = this.peer
    if (!pacer.isActive(now)) return pacer.onRequest(null, now)
    const needed = rounds * ROUND_TRIPS_PER_ROUND * (leadership?.roundTrip.floor ?? 0)
    this.dueAt.set(id, now - pacer.threadLagMicros + needed)
  }

  onReplies(replies: readonly { readonly id: number }[]): void {
    if (this.dueAt.size === 0) return
    const { pacer, now } = this.peer
    for (const { id } of replies) {
      const dueAt = this.dueAt.get(id)
      if (dueAt === undefined) continue
      this.dueAt.delete(id)
      pacer.onRequest(now - dueAt, now)
    }
  }
}

// Holds requests during a planned change of leader. After a leadership transfer or a membership
// change, the next leader is known within a few disk syncs. Without this wait, rejected requests
// would be retried, with growing backoff, at replicas that do not know the leader either.

import type { Event } from '../base/contract.ts'
import { ELECTION_TIMEOUT_MIN_MS } from '../base/limits.ts'

export class Succession {
  /**
   * Resolves when the next leader is known, or an election is due. Null if no change is expected.
   */
  awaited: Promise<void> | null = null
  /** Called with each new leader, after the step that has learned of it. */
  readonly listeners: ((leader: number) => void)[] = []
  private end: (() => void) | null = null

  onEvents(events: readonly Event[]): void {
    for (const event of events) {
      if (event.type === 'leaderChanged') this.onLeader(event.leader)
      if (event.type !== 'steppedDown') continue
      // After any other reason this replica may be partitioned or unhealthy, so clients should try
      // another.
      if (event.reason === 'handedOver' || event.reason === 'members') this.begin()
    }
  }

  private onLeader(leader: number | null): void {
    this.end?.()
    if (leader === null) return
    for (const listener of this.listeners) queueMicrotask(() => listener(leader))
  }

  private begin(): void {
    this.awaited ??= new Promise(resolve => {
      const timer = setTimeout(() => this.end?.(), ELECTION_TIMEOUT_MIN_MS)
      this.end = () => {
        clearTimeout(timer)
        this.awaited = null
        this.end = null
        resolve()
      }
    })
  }
}

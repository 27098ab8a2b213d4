// A leader that hands over, or has itself elected by new members, knows that another leadership begins within a few
// syncs. Requests wait for that here. Sent away, they would ask replicas that know no more, with ever longer pauses.

import type { Event } from '../base/contract.ts'
import { SUCCESSION_MS } from '../base/limits.ts'

export class Succession {
  /** Ends when the next leader is known, or is late. Null: none is expected. */
  awaited: Promise<void> | null = null
  private end: (() => void) | null = null

  onEvents(events: readonly Event[]): void {
    for (const event of events) {
      if (event.type === 'leaderChanged') this.end?.()
      if (event.type !== 'steppedDown') continue
      // For any other reason this replica may be cut off or sick, and others are the better ones to ask.
      if (event.reason === 'handedOver' || event.reason === 'members') this.begin()
    }
  }

  private begin(): void {
    this.awaited ??= new Promise(resolve => {
      const timer = setTimeout(() => this.end?.(), SUCCESSION_MS)
      this.end = () => {
        clearTimeout(timer)
        this.awaited = null
        this.end = null
        resolve()
      }
    })
  }
}

// Lets the logs of one host sync in parallel. A blocking sync is the quickest for a single log
// (pace.ts), but several would wait for one another. So a log blocks only if no other is syncing,
// and none has blocked in this turn of the event loop.

import { WritePace } from './pace.ts'

export class SyncTurns {
  /** The logs share a disk. Each would otherwise stall the host to learn that it is slow. */
  readonly pace = new WritePace()
  /** The number of open logs. */
  logs = 0
  /** The number of logs whose sync runs in the thread pool. */
  syncing = 0
  /** The log that has blocked in this turn. */
  private blocker: object | null = null

  /** Whether `log` may sync on this thread now. If so, no other may for the rest of the turn. */
  claim(log: object): boolean {
    if (this.logs === 1) return true
    if (this.syncing > 0) return false
    if (this.blocker === null) {
      this.blocker = log
      setImmediate(this.endTurn)
    }
    return this.blocker === log
  }

  private readonly endTurn = (): void => {
    this.blocker = null
  }
}

// Lets the batches that are in no hurry share a slot, or a confirmation of the leader, which cost far
// more than the calls in them. Each front and keyspace sends its own, so only the host can bring them
// together. Their senders tend to come back together, so a batch waits for as many as were under way
// the last time. A lone one goes at once.

import type { Call } from '../../shardkv/keyspaces/calls.ts'

/** Must call `done` once, when its batch has ended. */
type Start = (done: () => void) => void

/** The longest waits for batches that do not come. */
const RENEWALS_MS = 20
const STATUSES_MS = 5
/**
 * Each watch begins with a read of the status, and a stream opens its watches one after another. So a
 * wait would delay a few streams with many watches far too much.
 */
const STATUSES_MIN = 3

/** The gatherings of one replica. */
export class Gatherings {
  private readonly renewals = new Gathering(RENEWALS_MS)
  private readonly statuses = new Gathering(STATUSES_MS)

  /** Null if the batch must not wait. */
  of(calls: readonly Call[]): Gathering | null {
    if (calls[0]?.type === 'renew') return this.renewals
    const isStatuses = calls.length >= STATUSES_MIN && calls.every(({ type }) => type === 'status')
    return isStatuses ? this.statuses : null
  }
}

class Gathering {
  private readonly waitMsMax: number
  private waiting: Start[] = []
  /** The batches that have started and not ended. */
  private running = 0
  /** The most batches that have waited or run at once, since the last time that any started. */
  private expected = 1
  private timer: NodeJS.Timeout | undefined

  constructor(waitMsMax: number) {
    this.waitMsMax = waitMsMax
  }

  add(start: Start): void {
    const count = this.waiting.push(start)
    this.expected = Math.max(this.expected, count + this.running)
    if (count === this.expected) this.release()
    else this.timer ??= setTimeout(() => this.release(), this.waitMsMax)
  }

  private release(): void {
    const { waiting } = this
    clearTimeout(this.timer)
    this.timer = undefined
    this.waiting = []
    this.expected = waiting.length
    this.running += waiting.length
    for (const start of waiting) start(this.onEnded)
  }

  private readonly onEnded = (): void => {
    this.running -= 1
  }
}

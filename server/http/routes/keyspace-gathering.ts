// Lets batches of renewals share a confirmation of the leader, or a slot, which cost far more than the
// calls in them. Each front and keyspace sends its own, so only the host can bring them together.
// Their senders tend to come back together, so a batch waits for as many as were under way the last
// time. A lone one goes at once.

/** Must call `done` once, when its batch has ended. */
type Start = (done: () => void) => void

/** The longest wait for batches that do not come. */
const WAIT_MS_MAX = 20

/** The gathering of one replica. */
export class Gathering {
  private waiting: Start[] = []
  /** The batches that have started and not ended. */
  private running = 0
  /** The most batches that have waited or run at once, since the last time that any started. */
  private expected = 1
  private timer: NodeJS.Timeout | undefined

  add(start: Start): void {
    const count = this.waiting.push(start)
    this.expected = Math.max(this.expected, count + this.running)
    if (count === this.expected) this.release()
    else this.timer ??= setTimeout(() => this.release(), WAIT_MS_MAX)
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

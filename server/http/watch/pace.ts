// Each event costs a system call at this node, about as much as a put. So streams rest after one, the longer the more
// of them do, and tell together what has come meanwhile. One that was quiet is told at once.

/** Of all streams together, while few enough are busy for each to have its turn within REST_MS_MAX. */
const EVENTS_PER_SECOND = 1_000
const REST_MS_MAX = 1_000

export class EventPace {
  private resting = 0

  /** After an event: `sleep` is told for how long, ms, and may end sooner. */
  async rest(sleep: (ms: number) => Promise<void>): Promise<void> {
    const ms = (this.resting * 1_000) / EVENTS_PER_SECOND
    this.resting += 1
    await sleep(Math.min(ms, REST_MS_MAX))
    this.resting -= 1
  }
}

// Each event costs a system call at this node, about as much as a put. So streams rest after one, the longer the more
// of them do, and tell together what has come meanwhile. One that was quiet is told at once.

/** Of all streams together, while few enough are busy for each to have its turn within REST_MS_MAX. */
const EVENTS_PER_SECOND = 1_000
const REST_MS_MAX = 1_000
/** Long rests end at multiples of this: each that ends alone wakes the node, and its client's machine. */
const TURN_MS = 32
/** Between two questions to a group: changes that come together go together. … */
const QUESTION_REST_MS = 1
/** … More of them where so many streams rest that few would hear sooner. */
const CROWD = { streams: 100, questionRestMs: 4 }

export class EventPace {
  private readonly now: () => number
  private resting = 0

  /** `now`: ms. */
  constructor(now = () => performance.now()) {
    this.now = now
  }

  get questionRestMs(): number {
    return this.resting < CROWD.streams ? QUESTION_REST_MS : CROWD.questionRestMs
  }

  /** After an event: `sleep` is told for how long, ms, and may end sooner. */
  async rest(sleep: (ms: number) => Promise<void>): Promise<void> {
    const ms = Math.min((this.resting * 1_000) / EVENTS_PER_SECOND, REST_MS_MAX)
    const beyond = ms < 2 * TURN_MS ? 0 : Math.floor(this.now() + ms) % TURN_MS
    this.resting += 1
    await sleep(ms - beyond)
    this.resting -= 1
  }
}

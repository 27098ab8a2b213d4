// Each event costs a system call at this node, about as much as a put. So streams rest after one, the longer the more
// of them do, and tell together what has come meanwhile. One that was quiet is told at once.

import type { Change } from '../../shardkv/watch/recent.ts'

/** Of all streams together, while few enough are busy for each to have its turn within REST_MS_MAX. */
const EVENTS_PER_SECOND = 1_000
const REST_MS_MAX = 1_000
/** Long rests end at multiples of this: each that ends alone wakes the node, and its client's machine. */
const TURN_MS = 32
/** Between two questions to a group lies a millisecond, or this part of a stream's rest: many changes at once cost less. */
const QUESTION_SHARE = 1 / 50
/** After an answer with so much, the group may have more than its next one takes. */
const LARGE_ANSWER_BYTES = 256 * 1024

export class EventPace {
  private readonly now: () => number
  private resting = 0

  /** `now`: ms. */
  constructor(now = () => performance.now()) {
    this.now = now
  }

  /** Until a group is asked again that has told these. */
  questionRestMs(changes: readonly Change[]): number {
    let bytes = 0
    for (const { key, value } of changes) bytes += key.length + (value?.length ?? 0)
    return bytes >= LARGE_ANSWER_BYTES ? 1 : Math.max(1, Math.round(this.restMs * QUESTION_SHARE))
  }

  private get restMs(): number {
    return Math.min((this.resting * 1_000) / EVENTS_PER_SECOND, REST_MS_MAX)
  }

  /** After an event: `sleep` is told for how long, ms, and may end sooner. */
  async rest(sleep: (ms: number) => Promise<void>): Promise<void> {
    const ms = this.restMs
    const beyond = ms < 2 * TURN_MS ? 0 : Math.floor(this.now() + ms) % TURN_MS
    this.resting += 1
    await sleep(ms - beyond)
    this.resting -= 1
  }
}

// Throttles watch events. Each event costs a system call, about as much as a put. A stream
// therefore pauses after each event and then sends the accumulated changes as one. The more streams
// are pausing, the longer the pause. An idle stream gets its next change at once.

import { type Change, weightOf } from '../../shardkv/watch/recent.ts'

/** The target rate for all streams together. It is exceeded only once pauses reach PAUSE_MS_MAX. */
const EVENTS_PER_SECOND = 1_000
const PAUSE_MS_MAX = 1_000
/** Long pauses end at multiples of this many ms, so that one wakeup serves many streams. */
const ALIGN_MS = 32
/**
 * The pause between polls of a group, as a fraction of a stream's pause. Pausing lets changes
 * arrive in batches, which cost less.
 */
const POLL_SHARE = 1 / 50
/** After a reply of this size, poll again at once: the group may have a backlog. */
const LARGE_REPLY_BYTES = 256 * 1024

export class EventThrottle {
  private readonly now: () => number
  private pausedStreams = 0

  /** `now` returns ms. */
  constructor(now = () => performance.now()) {
    this.now = now
  }

  /** Returns the pause before the next poll of a group that has replied with these changes. */
  pollPauseMs(changes: readonly Change[]): number {
    let bytes = 0
    for (const change of changes) bytes += weightOf(change)
    return bytes >= LARGE_REPLY_BYTES ? 1 : Math.max(1, Math.round(this.pauseMs * POLL_SHARE))
  }

  private get pauseMs(): number {
    return Math.min((this.pausedStreams * 1_000) / EVENTS_PER_SECOND, PAUSE_MS_MAX)
  }

  /** Pauses a stream after an event. `sleep` gets the duration and may return early. */
  async pause(sleep: (ms: number) => Promise<void>): Promise<void> {
    const ms = this.pauseMs
    const beyond = ms < 2 * ALIGN_MS ? 0 : Math.floor(this.now() + ms) % ALIGN_MS
    this.pausedStreams += 1
    await sleep(ms - beyond)
    this.pausedStreams -= 1
  }
}

// Estimates how large a batch can become. Clients that get their responses together send their next
// requests together, and a slot or a read confirmation costs about the same for dozens of requests
// as for one. So a batch counts as complete when it nearly reaches the recent peak of concurrent
// requests. Until then the caller waits while each event-loop turn adds more.
//
// With many groups, the callers of one batch turn to other groups next, so no batch completes. A
// busy leader then proposes at an interval. Its evidence is how long accepts and their replies wait
// in sockets, which covers the followers' threads and shared cores as well as its own thread. Once
// the longer interval leaves CPU idle, that wait falls, and the interval with it.

import type { Leadership } from './leadership.ts'
import type { PeerState } from './state.ts'

/** A batch is complete at this fraction of the recent peak. */
const COMPLETE_FRACTION = 0.9
/** The peak shrinks by this fraction with each batch, so that it follows a falling load. */
const PEAK_DECAY = 0.03
/** The interval, before it is rounded down, as a multiple of the time that messages wait. */
const INTERVAL_FACTOR = 12
/** A timer cannot keep a shorter interval, µs. */
const INTERVAL_MICROS_MIN = 2048

/**
 * The interval between a leader's small batches, µs; 0 for none. It is a power of two, so that the
 * leaders of a process propose in the same turns, and their accepts share a write.
 */
export function batchInterval(
  { settings, pacer, now }: PeerState,
  { transit }: Leadership,
): number {
  // The pacer would count the wait as the clients' delay, and hold bulk work at its floor.
  if (pacer.isActive(now)) return 0
  // Between distant replicas, the transit time varies by itself.
  if (transit.floor > settings.batchWaitRoundTrip) return 0
  const micros = Math.min(
    settings.batchIntervalMax,
    INTERVAL_FACTOR * (transit.mean - transit.floor),
  )
  return micros < INTERVAL_MICROS_MIN ? 0 : 2 ** (31 - Math.clz32(micros))
}

export class BatchSizeEstimate {
  /** The highest recent number of concurrent requests. */
  private recentPeak = 0

  /**
   * Whether a batch of `waiting` requests is complete. `count` is the number of concurrent
   * requests, including those in flight.
   */
  isComplete(waiting: number, count: number): boolean {
    this.recentPeak = Math.max(this.recentPeak, count)
    return waiting >= COMPLETE_FRACTION * this.recentPeak
  }

  noteBatchSent(): void {
    this.recentPeak -= PEAK_DECAY * this.recentPeak
  }
}

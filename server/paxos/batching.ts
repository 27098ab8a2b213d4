// Estimates how large a batch can become. Clients that get their responses together send their next
// requests together, and a slot or a read confirmation costs about the same for dozens of requests
// as for one. So a batch counts as complete when it nearly reaches the recent peak of concurrent
// requests. Until then the caller waits while each event-loop turn adds more; there is no timer.

/** A batch is complete at this fraction of the recent peak. */
const COMPLETE_FRACTION = 0.9
/** The peak shrinks by this fraction with each batch, so that it follows a falling load. */
const PEAK_DECAY = 0.03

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

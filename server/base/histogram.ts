// Histograms as plain numbers, cheap enough for every request. They are converted to metrics when
// scraped.

/** Bucket bounds for requests and their phases: 0.25 ms to 4.096 s. */
export const LATENCY_SECONDS = powers({ first: 0.00025, factor: 2, count: 15 })
/** Bucket bounds for round trips between processes: 0.2 ms to 0.4096 s. */
export const ROUND_TRIP_SECONDS = powers({ first: 0.0002, factor: 2, count: 12 })

export class Histogram {
  /** The inclusive upper bounds of the buckets, ascending. */
  readonly bounds: readonly number[]
  /** The count of each bucket. The last is for values above all bounds. */
  readonly counts: Float64Array
  sum = 0

  constructor(bounds: readonly number[]) {
    this.bounds = bounds
    this.counts = new Float64Array(bounds.length + 1)
  }

  /** Counts a value, and returns the index of its bucket. */
  add(value: number): number {
    const bucket = this.bucketOf(value)
    this.counts[bucket] = (this.counts[bucket] ?? 0) + 1
    this.sum += value
    return bucket
  }

  /** Adds the counts of another histogram with the same bounds. */
  take(other: Histogram): void {
    for (const [bucket, count] of other.counts.entries()) {
      this.counts[bucket] = (this.counts[bucket] ?? 0) + count
    }
    this.sum += other.sum
  }

  private bucketOf(value: number): number {
    const { bounds } = this
    let bucket = 0
    while (bucket < bounds.length && value > (bounds[bucket] ?? 0)) bucket += 1
    return bucket
  }
}

/**
 * A histogram that also keeps each bucket's latest sample as an exemplar. An exemplar has a *mark*:
 * a number, such as a slot, by which the sample's trace can be found.
 */
export class ExemplarHistogram extends Histogram {
  /** The mark of each bucket's exemplar, or 0 for none. */
  readonly marks: Float64Array
  /** The value of each bucket's exemplar. */
  readonly values: Float64Array
  /** When each exemplar was recorded, in ms of `performance.now`. */
  readonly times: Float64Array

  constructor(bounds: readonly number[]) {
    super(bounds)
    const size = bounds.length + 1
    this.marks = new Float64Array(size)
    this.values = new Float64Array(size)
    this.times = new Float64Array(size)
  }

  addMarked(value: number, mark: number, nowMs: number): void {
    const bucket = this.add(value)
    this.marks[bucket] = mark
    this.values[bucket] = value
    this.times[bucket] = nowMs
  }
}

/** `count` bounds, each `factor` times the one before. */
export function powers(of: {
  readonly first: number
  readonly factor: number
  readonly count: number
}): readonly number[] {
  return Array.from({ length: of.count }, (_, index) => of.first * of.factor ** index)
}

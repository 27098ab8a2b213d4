// Histograms as plain numbers, cheap enough for every request. They are converted to metrics when
// scraped.

/** Bucket bounds for requests and their phases: 0.25 ms to 4.096 s. */
export const LATENCY_SECONDS = powers({ first: 0.00025, factor: 2, count: 15 })
/** Bucket bounds for round trips between processes: 0.2 ms to 0.4096 s. */
export const ROUND_TRIP_SECONDS = powers({ first: 0.0002, factor: 2, count: 12 })

export class Tally {
  /** The inclusive upper bounds of the buckets, ascending. */
  readonly bounds: readonly number[]
  /** The count of each bucket. The last is for values above all bounds. */
  readonly counts: Float64Array
  sum = 0

  constructor(bounds: readonly number[]) {
    this.bounds = bounds
    this.counts = new Float64Array(bounds.length + 1)
  }

  /** Returns the index of the value's bucket. */
  add(value: number): number {
    const place = this.placeOf(value)
    this.counts[place] = (this.counts[place] ?? 0) + 1
    this.sum += value
    return place
  }

  /** Adds the counts of another histogram with the same bounds. */
  take(other: Tally): void {
    for (const [place, count] of other.counts.entries()) {
      this.counts[place] = (this.counts[place] ?? 0) + count
    }
    this.sum += other.sum
  }

  private placeOf(value: number): number {
    const { bounds } = this
    let place = 0
    while (place < bounds.length && value > (bounds[place] ?? 0)) place += 1
    return place
  }
}

/**
 * A histogram with the latest exemplar of each bucket. Its *mark* is a number, such as a slot, that
 * leads to a trace.
 */
export class MarkedTally extends Tally {
  /** The mark of each bucket's exemplar, or 0 for none. */
  readonly marks: Float64Array
  readonly values: Float64Array
  /** In ms of `performance.now`, which the caller has at hand. */
  readonly times: Float64Array

  constructor(bounds: readonly number[]) {
    super(bounds)
    const size = bounds.length + 1
    this.marks = new Float64Array(size)
    this.values = new Float64Array(size)
    this.times = new Float64Array(size)
  }

  addMarked(value: number, mark: number, nowMs: number): void {
    const place = this.add(value)
    this.marks[place] = mark
    this.values[place] = value
    this.times[place] = nowMs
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

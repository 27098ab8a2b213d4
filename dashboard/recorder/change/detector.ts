// The one detector of change. It compares each recorded series with its own past, and knows nothing
// of what the series mean (measures.ts). Its state follows from the samples alone, so a dashboard
// that starts or takes over replays the last hour.
//
// A series has changed once it has stayed outside its usual range for a while. It then learns its
// new level, so that a second change is noticed too. The change ends when the series returns.

export type Tolerance = {
  /** A change leaves the usual range by this factor, and by at least `rise` or `fall`. */
  readonly factor: number
  /** Absent if that direction is of no interest. */
  readonly rise?: number
  readonly fall?: number
  /** Any value from `rise` on is a failure of calls, which never becomes usual. */
  readonly isFault?: true
}

export type Reading<Series> = {
  readonly key: string
  readonly series: Series
  readonly tolerance: Tolerance
  readonly value: number
  /** Per second, the calls of which the value is a share or a quantile. */
  readonly calls?: number
  /** The value before the series existed, if that is known. */
  readonly prior?: number
}

export type Change<Series> = {
  readonly key: string
  readonly series: Series
  readonly since: number
  /** The median before the change, and the latest value on the change's side of it. */
  readonly before: number
  readonly value: number
}

type Point = { readonly at: number; readonly value: number }
type Range = { readonly low: number; readonly middle: number; readonly high: number }

/** How far back the usual range reaches, and how long a change is news. */
export const PAST_MS = 30 * 60_000
/** A series needs this much past, and a change must last this long. */
export const PAST_MS_MIN = 40_000
const LASTING_MS = 25_000
/** The newest points may belong to a change that has only begun. */
const UNSETTLED_MS = 15_000
/** The calls that a change must cover. A fault needs more, since contended writes often fail ten in a row. */
const CALLS_MIN = { change: 10, fault: 30 }
/**
 * A change ends if its series has no value for this long, as when a client makes no such calls. A
 * fault only rests, and keeps its start if the next calls fail too.
 */
const STALE_MS = 60_000
const NOTHING: Range = { low: 0, middle: 0, high: 0 }

export class Detector<Series> {
  private readonly tracks = new Map<string, Track<Series>>()

  /** The number of series, which is bounded by what the last half hour's samples hold. */
  get size(): number {
    return this.tracks.size
  }

  get changes(): readonly Change<Series>[] {
    return [...this.tracks.values()].flatMap(track => (track.isResting ? [] : (track.change ?? [])))
  }

  /** Takes the values of the interval from `since` to `at`. */
  update(interval: { since: number; at: number }, readings: readonly Reading<Series>[]): void {
    for (const reading of readings) {
      const track = this.tracks.getOrInsertComputed(
        reading.key,
        () => new Track<Series>(reading.prior),
      )
      track.add(interval, reading)
    }
    for (const [key, track] of this.tracks) {
      const silentMs = Math.abs(interval.at - track.readAt)
      if (silentMs < STALE_MS) continue
      track.rest()
      if (silentMs >= PAST_MS || !(track.hasPast || track.isResting)) this.tracks.delete(key)
    }
  }
}

class Track<Series> {
  change: Change<Series> | null = null
  readAt = 0
  isResting = false
  private isFault = false
  private past: Point[] = []
  private range: { readonly at: number; readonly usual: Range } | null = null
  private prior: number | undefined
  /** The latest points, while all of them lie on one side of the usual range. */
  private run: { side: number; since: number; calls: number; points: Point[] } | null = null
  /** What was usual before the change. Null for a new series whose fall would be the next change. */
  private former: { readonly usual: Range; readonly past: Point[] } | null = null

  constructor(prior: number | undefined) {
    this.prior = prior
  }

  get hasPast(): boolean {
    return (this.past.at(-1)?.at ?? 0) - (this.past[0]?.at ?? 0) >= PAST_MS_MIN
  }

  add({ since, at }: { since: number; at: number }, reading: Reading<Series>): void {
    const { tolerance, value, calls = Number.POSITIVE_INFINITY } = reading
    this.readAt = at
    this.isResting = false
    this.isFault = tolerance.isFault === true
    this.follow(at, reading)
    if (tolerance.isFault && this.change !== null) return
    const usual = tolerance.isFault ? NOTHING : this.usualAt(at)
    const side = usual === null ? 0 : sideOf(value, usual, tolerance)
    if (this.run !== null && this.run.side !== side) {
      if (!tolerance.isFault) this.past.push(...this.run.points)
      this.run = null
    }
    if (usual === null || side === 0) {
      this.prior = undefined
      if (!tolerance.isFault) this.past.push({ at, value })
      return
    }
    this.run ??= { side, since, calls: 0, points: [] }
    this.run.points.push({ at, value })
    this.run.calls += (calls * Math.max(1, at - since)) / 1000
    const callsMin = tolerance.isFault ? CALLS_MIN.fault : CALLS_MIN.change
    if (at - this.run.since >= LASTING_MS && this.run.calls >= callsMin)
      this.begin(this.run, usual, reading)
  }

  rest(): void {
    this.isResting = this.isFault && this.change !== null
    if (!this.isResting) this.end()
  }

  private end(): void {
    this.change = null
    this.former = null
    this.run = null
  }

  private begin(run: { since: number; points: Point[] }, usual: Range, reading: Reading<Series>) {
    const { key, series, value, tolerance } = reading
    this.change = { key, series, value, since: run.since, before: usual.middle }
    if (this.prior === undefined || tolerance.fall === undefined)
      this.former ??= { usual, past: this.past }
    this.past = tolerance.isFault ? [] : run.points
    this.prior = undefined
    this.range = null
    this.run = null
  }

  /** Updates the change, or ends it. */
  private follow(at: number, { series, value, tolerance }: Reading<Series>): void {
    const { change, former } = this
    if (change === null) return
    // A value on the other side belongs to the next change, which has its own time.
    if (Math.sign(value - change.before) === Math.sign(change.value - change.before))
      this.change = { ...change, series, value }
    // Half of the tolerance, or a value near its edge would end the change and begin it again.
    const narrow = tolerance.isFault
      ? tolerance
      : { ...tolerance, factor: Math.sqrt(tolerance.factor) }
    if (former !== null && sideOf(value, former.usual, narrow) === 0) {
      this.past = former.past
      this.range = { at, usual: former.usual }
      this.end()
    } else if (!tolerance.isFault && at - change.since >= PAST_MS) this.end()
  }

  /** Null while the series is too young. The range is computed less often as the past grows. */
  private usualAt(at: number): Range | null {
    const { prior, range, run } = this
    if (prior !== undefined) return { low: prior, middle: prior, high: prior }
    const ageMs = at - (this.past[0]?.at ?? at)
    if (range !== null && (run !== null || Math.abs(at - range.at) < ageMs / 20)) return range.usual
    this.past = this.past.filter(point => point.at <= at && at - point.at < PAST_MS)
    if (!this.hasPast) return range?.usual ?? null
    const settled = this.past.filter(point => at - point.at >= UNSETTLED_MS)
    const values = settled.map(({ value }) => value).sort((one, other) => one - other)
    const quantile = (share: number): number => values[Math.round(share * (values.length - 1))] ?? 0
    this.range = { at, usual: { low: quantile(0.15), middle: quantile(0.5), high: quantile(0.85) } }
    return this.range.usual
  }
}

/** 1 above the range, −1 below it, and 0 within the tolerance. */
function sideOf(value: number, { low, high }: Range, { factor, rise, fall }: Tolerance): number {
  if (rise !== undefined && value >= factor * high && value - high >= rise) return 1
  return fall !== undefined && value <= low / factor && low - value >= fall ? -1 : 0
}

// Stores the last week's samples in full detail and as five-minute rollups. Rollups serve long
// ranges, and days whose detail was evicted. The last hour is also kept in memory.

import { Journal } from './journal.ts'
import { downsample, SAMPLE, type Sample } from './sample.ts'

const MEMORY_MS = 3_660_000
const ROLLUP_MS = 300_000
/** Ranges longer than this are read from the rollups. */
const DETAIL_RANGE_MS = 6 * 3_600_000
const POINTS_MAX = 240
/** How long a range read from disk is cached, since an open page reloads it every second. */
const CACHE_MS = 60_000
const CACHED_RANGES_MAX = 8
/** Samples are at least 2 s apart, so this many cover a minute. */
const LATEST_MAX = 30

export type Samples = { readonly stepMs: number; readonly samples: readonly Sample[] }

/** Another dashboard's newest samples, and one file of each of its journals. */
export type CopiedSamples = Readonly<Record<'latest' | 'detail' | 'rollups', readonly Sample[]>>

export class SampleStore {
  readonly detail: Journal<Sample>
  readonly rollups: Journal<Sample>
  private recent: Sample[]
  /** Samples not yet included in a rollup. */
  private unrolled: Sample[]
  private readonly cache = new Map<string, Promise<Samples>>()

  constructor(folder: string, now: number) {
    const common = { folder, schema: SAMPLE.loose() }
    this.detail = new Journal({ ...common, name: 'samples-v1', bytesMax: 128 * 2 ** 20 })
    this.rollups = new Journal({ ...common, name: 'rollups-v1', bytesMax: 160 * 2 ** 20 })
    const rolledUpTo = inOrder(this.rollups.load(this.rollups.newestAt ?? 0)).at(-1)?.at ?? 0
    const lastSegment = (this.detail.newestAt ?? now) - ROLLUP_MS
    this.recent = inOrder(this.detail.load(Math.min(now - MEMORY_MS, lastSegment)))
    this.unrolled = this.recent.filter(({ at }) => at > rolledUpTo)
  }

  get lastAt(): number | null {
    return this.recent.at(-1)?.at ?? null
  }

  /** Oldest first. */
  get lastHour(): readonly Sample[] {
    return this.recent
  }

  add(sample: Sample): void {
    const before = this.unrolled.at(-1) ?? sample
    if (Math.floor(before.at / ROLLUP_MS) !== Math.floor(sample.at / ROLLUP_MS)) {
      for (const rollup of downsample(this.unrolled, ROLLUP_MS))
        this.rollups.append(rollup.at, rollup)
      this.unrolled = []
    }
    this.unrolled.push(sample)
    this.recent = [...within(this.recent, sample.at - MEMORY_MS, sample.at), sample]
    this.detail.append(sample.at, sample)
  }

  /** The newest samples after `time`, which need not be on disk yet. */
  latestAfter(time: number): readonly Sample[] {
    return this.recent.slice(-LATEST_MAX).filter(({ at }) => at > time)
  }

  /** Takes the copies for the times that have no sample here. */
  async merge(copies: CopiedSamples, now: number): Promise<void> {
    await fill(this.rollups, copies.rollups, now)
    const filled = await fill(this.detail, copies.detail, now)
    if (filled.length > 0) {
      this.recent = inOrder([...this.recent, ...filled.filter(({ at }) => at >= now - MEMORY_MS)])
      // The rollups of earlier intervals are copied, too.
      const start = Math.floor((this.lastAt ?? now) / ROLLUP_MS) * ROLLUP_MS
      this.unrolled = this.recent.filter(({ at }) => at >= start)
      this.cache.clear()
    }
    for (const sample of copies.latest) if (sample.at > (this.lastAt ?? 0)) this.add(sample)
  }

  /** The samples of a range, downsampled to about POINTS_MAX. */
  async between(from: number, to: number, now: number): Promise<Samples> {
    const stepMs = Math.max(1, (to - from) / POINTS_MAX)
    if (from >= now - MEMORY_MS) {
      return { stepMs, samples: downsample(within(this.recent, from, to), stepMs) }
    }
    const key = [from / stepMs, to / stepMs, stepMs, now / CACHE_MS].map(Math.floor).join()
    const found = this.cache.getOrInsertComputed(key, () => this.read(from, to, stepMs))
    for (const oldest of [...this.cache.keys()].slice(0, -CACHED_RANGES_MAX))
      this.cache.delete(oldest)
    return found
  }

  private async read(from: number, to: number, wantedStepMs: number): Promise<Samples> {
    const start = Math.max(from, this.rollups.oldestAt ?? Number.POSITIVE_INFINITY)
    const hasDetail = to - from <= DETAIL_RANGE_MS && (this.detail.oldestAt ?? 0) <= start
    const stepMs = hasDetail ? wantedStepMs : Math.max(wantedStepMs, ROLLUP_MS)
    const found: Sample[] = []
    for await (const part of (hasDetail ? this.detail : this.rollups).read(from, to)) {
      found.push(...downsample(within(part, from, to), stepMs))
    }
    const unwritten = within(this.recent, (found.at(-1)?.at ?? from) + 1, to)
    return { stepMs, samples: downsample([...found, ...unwritten], stepMs) }
  }
}

/** Writes the copies whose interval the journal does not cover, and returns them. */
async function fill(
  journal: Journal<Sample>,
  copies: readonly Sample[],
  now: number,
): Promise<readonly Sample[]> {
  const sorted = inOrder(copies)
  const [first, last] = [sorted[0], sorted.at(-1)]
  if (first === undefined || last === undefined) return []
  await journal.flush(now)
  if (journal.problem !== null) return []
  const own: Sample[] = []
  for await (const part of journal.read(first.since, last.at)) own.push(...part)
  const isCovered = (time: number): boolean => own.some(one => one.since <= time && time <= one.at)
  const missing = sorted.filter(({ since, at }) => !isCovered(at) || !isCovered(since))
  for (const copy of missing) {
    const isLate = own.some(({ at }) => at > copy.at)
    journal.append(copy.at, copy, isLate)
  }
  await journal.flush(now)
  return missing
}

function inOrder(samples: readonly Sample[]): Sample[] {
  return samples.toSorted((one, other) => one.at - other.at)
}

function within(samples: readonly Sample[], from: number, to: number): readonly Sample[] {
  return samples.filter(({ at }) => at >= from && at <= to)
}

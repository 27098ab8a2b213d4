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

export type Samples = { readonly stepMs: number; readonly samples: readonly Sample[] }

export class SampleStore {
  readonly detail: Journal<Sample>
  readonly rollups: Journal<Sample>
  private recent: Sample[]
  /** Samples not yet included in a rollup. */
  private unrolled: Sample[]
  private readonly cache = new Map<string, Promise<Samples>>()

  constructor(folder: string, now: number) {
    const common = { folder, schema: SAMPLE }
    this.detail = new Journal({ ...common, name: 'samples-v1', bytesMax: 128 * 2 ** 20 })
    this.rollups = new Journal({ ...common, name: 'rollups-v1', bytesMax: 64 * 2 ** 20 })
    const rolledUpTo = this.rollups.load(this.rollups.newestAt ?? 0).at(-1)?.at ?? 0
    const lastSegment = (this.detail.newestAt ?? now) - ROLLUP_MS
    this.recent = [...this.detail.load(Math.min(now - MEMORY_MS, lastSegment))]
    this.unrolled = this.recent.filter(({ at }) => at > rolledUpTo)
  }

  get lastAt(): number | null {
    return this.recent.at(-1)?.at ?? null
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

  /** The samples of a range, downsampled to about POINTS_MAX. */
  async between(from: number, to: number, now: number): Promise<Samples> {
    const stepMs = Math.max(1, (to - from) / POINTS_MAX)
    if (from >= now - MEMORY_MS) {
      return { stepMs, samples: downsample(within(this.recent, from, to), stepMs) }
    }
    const key = [from / stepMs, to / stepMs, stepMs, now / CACHE_MS].map(Math.floor).join()
    const found = this.cache.get(key) ?? this.read(from, to, stepMs)
    this.cache.set(key, found)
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

function within(samples: readonly Sample[], from: number, to: number): readonly Sample[] {
  return samples.filter(({ at }) => at >= from && at <= to)
}

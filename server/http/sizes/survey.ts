// Finds the largest folders of a key range, by stratified sampling of shards.
//
// 1. One shard is read in full. If that and a second one are cheap, all are read.
// 2. Otherwise that shard's keys divide the range into spans and the gaps between them. Each is read
//    in more shards until it has enough keys. A gap has few, so it is read in every shard, which
//    finds the small folders that the first shard lacks.
// 3. While values or shards differ too much in size for a good total, everything is read in more shards.
// 4. The largest folders whose figures rest on few keys are counted by themselves.
//
// Step 2 ignores sizes. Reading on only where a large value was met would correct the estimates that
// are too high, and keep those that are too low.

import { type ByteString, textOf } from '../../base/bytes.ts'
import type { FolderSize, Size, Sizes } from '../../client/bulk/sizes.ts'
import type { Folders } from '../../shardkv/kv/list-order.ts'
import {
  type FolderCount,
  type KeyRange,
  PAGE_RANGES_MAX,
  SEEK_COST,
} from '../../shardkv/kv/list-sizes.ts'
import { rangeOf } from '../routes/key-pages.ts'
import { Sampler, type SizesSource } from './sampler.ts'
import {
  extrapolate,
  type Outline,
  overlaps,
  relativeError,
  type Stratum,
  scaleOf,
  stratify,
  stratumOf,
} from './strata.ts'

export type SurveyRequest = KeyRange & { readonly folders: Folders; readonly limit: number }
export type SurveyResult = Omit<Sizes, 'prefix' | 'delimiter' | 'unavailableGroups' | 'lostShards'>

/** Up to this cost all keys are read: about 400,000 small ones, or 450 MiB of large values. */
const EXACT_COST_MAX = 500_000
/** A sample of this many keys has a standard error of 3 %. */
const SAMPLE_KEYS = 1_000
const TOTAL_ERROR_MAX = 0.03
/** The strata that are sampled together. The first batches are done even if time runs out later. */
const BATCH_STRATA = PAGE_RANGES_MAX
/** The fraction of the timeout after which no page is requested. */
const READS_UNTIL = 0.75
/** The fraction of the timeout for an exact count or the first gaps, and for steps 2 and 3. */
const EXACT_TIME = 0.5
const STEP_TIME = 0.2

export class Survey {
  private readonly source: SizesSource
  private readonly request: SurveyRequest
  private readonly sampler: Sampler

  constructor(source: SizesSource, request: SurveyRequest) {
    this.source = source
    this.request = request
    this.sampler = new Sampler(source, request.folders)
  }

  /** Returns null if too little could be read for an estimate. */
  async run(): Promise<SurveyResult | null> {
    const strata = await (this.source.isHashed ? this.readSample() : this.readAll())
    if (strata === null) return null
    const sum = extrapolate(strata, this.shardCount)
    const named = [...sum.folders.values()].filter(({ name }) => name !== '').sort(bySize)
    const largest = await this.recount(named.slice(0, this.request.limit), strata)
    const isSampled = strata.some(stratum => !this.isComplete(stratum))
    const direct = sizeOf(sum.folders.get('') ?? { keys: 0, bytes: 0 }, isSampled)
    const listed = sumOf([...largest, direct])
    const rest = { keys: sum.keys - listed.keys, bytes: sum.bytes - listed.bytes }
    const hasOthers = sum.isPruned || named.length > largest.length
    const others = sizeOf(hasOthers ? rest : { keys: 0, bytes: 0 }, listed.isEstimate)
    const total = sizeOf(sumOf([listed, others]), isSampled)
    return { isEstimate: isSampled || sum.isPruned, total, folders: largest, others, direct }
  }

  /** The shards that hold data. */
  private get shardCount(): number {
    return this.source.shardCount - this.source.lost.size
  }

  private isComplete({ shards }: Stratum): boolean {
    return shards.size >= this.shardCount
  }

  /** The end of a step that starts now. */
  private after(time: number): number {
    return Math.min(READS_UNTIL, this.source.elapsed() + time)
  }

  private async readAll(): Promise<readonly Stratum[] | null> {
    const all = stratumOf(this.request)
    await this.sampler.sample(() => [all], READS_UNTIL)
    return this.isComplete(all) ? [all] : null
  }

  private async readSample(): Promise<readonly Stratum[] | null> {
    const { source, sampler, request } = this
    const cheap: Outline[] = []
    for (const shard of sampler.shards(source.shardCount)) {
      if (cheap.length === 2) break
      if (source.elapsed() >= READS_UNTIL) return null
      const outline = await sampler.outline(shard, request, READS_UNTIL)
      if (outline === null) continue
      if ((outline.cost - SEEK_COST) * source.shardCount > EXACT_COST_MAX)
        return this.estimate(outline)
      cheap.push(outline)
    }
    if (cheap.length === 0 && this.shardCount > 0) return null
    const all = [stratumOf(request, cheap)]
    await sampler.sample(() => all, this.after(EXACT_TIME))
    return all
  }

  private async estimate(outline: Outline): Promise<readonly Stratum[]> {
    const { filled, gaps } = stratify(this.request, outline)
    await this.fill(gaps.slice(0, BATCH_STRATA), this.after(EXACT_TIME))
    const until = this.after(STEP_TIME)
    for (let at = 0; at < filled.length; at += BATCH_STRATA) {
      await this.fill(filled.slice(at, at + BATCH_STRATA), until)
      await this.fill(gaps.slice(at + BATCH_STRATA, at + 2 * BATCH_STRATA), until)
    }
    const strata = [...filled, ...gaps]
    const isRough = () => relativeError(strata, this.shardCount) > TOTAL_ERROR_MAX
    await this.sampler.sample(() => (isRough() ? strata : []), until)
    return strata
  }

  /** Reads each stratum until it is a sample of `keys` keys, or complete. */
  private fill(strata: readonly Stratum[], until: number, keys = SAMPLE_KEYS): Promise<void> {
    return this.sampler.sample(() => strata.filter(one => !isSample(one, keys)), until)
  }

  private async recount(
    folders: readonly FolderCount[],
    strata: readonly Stratum[],
  ): Promise<readonly FolderSize[]> {
    const isCheap = strata.every(stratum => this.isComplete(stratum))
    const keysMin = isCheap ? Number.POSITIVE_INFINITY : SAMPLE_KEYS
    const plans = folders.map(folder => {
      const own = stratumOf(rangeOf({ ...this.request, prefix: folder.name, after: '' }))
      const parts = strata.filter(stratum => overlaps(stratum, own))
      const isExact = parts.every(part => this.isComplete(part) && !part.tally.isPruned)
      return { folder, own, isExact, isDue: !isExact && keysIn(parts, folder.name) < keysMin }
    })
    const due = plans.filter(({ isDue }) => isDue).map(({ own }) => own)
    const until = this.after(STEP_TIME / 2)
    for (let at = 0; at < due.length; at += BATCH_STRATA)
      await this.fill(due.slice(at, at + BATCH_STRATA), until, keysMin)
    const sizes = plans.map(({ folder, own, isExact }) => {
      const scale = scaleOf(own, this.shardCount)
      const size =
        this.isComplete(own) || isSample(own, keysMin)
          ? sizeOf({ keys: scale * own.tally.keys, bytes: scale * own.tally.bytes }, scale > 1)
          : sizeOf(folder, !isExact)
      return { name: folder.name, ...size }
    })
    return sizes.sort(bySize).map(({ name, ...size }) => ({ prefix: textOf(name), ...size }))
  }
}

/** One shard is no sample, since some keys use only the even or the odd shards. */
function isSample({ tally, shards }: Stratum, keysMin: number): boolean {
  return shards.size >= 2 && tally.keys >= keysMin
}

function keysIn(strata: readonly Stratum[], name: ByteString): number {
  return strata.reduce((sum, { tally }) => sum + (tally.folders.get(name)?.keys ?? 0), 0)
}

function bySize(one: FolderCount, other: FolderCount): number {
  return other.bytes - one.bytes || (one.name < other.name ? -1 : 1)
}

function sizeOf({ keys, bytes }: Omit<Size, 'isEstimate'>, isEstimate: boolean): Size {
  return { keys: Math.max(0, Math.round(keys)), bytes: Math.max(0, Math.round(bytes)), isEstimate }
}

function sumOf(sizes: readonly Size[]): Size {
  return {
    keys: sizes.reduce((sum, { keys }) => sum + keys, 0),
    bytes: sizes.reduce((sum, { bytes }) => sum + bytes, 0),
    isEstimate: sizes.some(({ isEstimate }) => isEstimate),
  }
}

// Reads key ranges shard by shard. A shard's pages follow a cursor, whichever group serves them, and
// count only once they are complete. So a moving shard is counted once, and a read that runs out
// of time does not favour the first keys.

import { groupByCuts } from '../../shardkv/kv/list-cuts.ts'
import type { Folders } from '../../shardkv/kv/list-order.ts'
import {
  type KeyRange,
  PAGE_CUTS_MAX,
  PAGE_RANGES_MAX,
  type SizesPage,
  type SizesQuery,
} from '../../shardkv/kv/list-sizes.ts'
import type { Outline, Stratum, TalliedSpan } from './strata.ts'
import { prune, Tally } from './tally.ts'

export interface SizesSource {
  readonly shardCount: number
  /** Whether keys are hashed to shards. Otherwise no shard says anything about another. */
  readonly isHashed: boolean
  /** The shards that were found to have lost their data. */
  readonly lost: ReadonlySet<number>
  /** The fraction of the request's timeout that has passed. */
  elapsed(): number
  /** Returns null if the shard cannot be read. */
  read(shard: number, query: SizesQuery): Promise<SizesPage | null>
}

/** `until` is a value of `SizesSource.elapsed`. */
type Scan = Omit<SizesQuery, 'folders'> & { readonly shard: number; readonly until: number }
/** What one shard holds of a stratum. */
type Part = { readonly shard: number; readonly stratum: Stratum; readonly tally: Tally }

/** The pairs of shards that are read at once. */
const LANES = 2
/** Each cut of an outline takes a seek in every shard. This allows 256 cuts with 64 shards. */
const SEEKS_MAX = 16_384
const CUTS_MIN = 16
const CUTS_MAX = 256

export class Sampler {
  private readonly source: SizesSource
  private readonly folders: Folders
  private readonly stride: number
  /** All strata that were sampled, which share one bound on memory. */
  private readonly strata = new Set<Stratum>()

  constructor(source: SizesSource, folders: Folders) {
    this.source = source
    this.folders = folders
    this.stride = strideOf(source.shardCount)
  }

  /** The first `count` shards of the order in which all are read. */
  *shards(count: number): Generator<number> {
    const { shardCount } = this.source
    for (let at = 0; at < Math.min(count, shardCount); at++) yield (at * this.stride) % shardCount
  }

  /** Reads a whole range in one shard; null if that fails or takes too long. */
  async outline(shard: number, range: KeyRange, until: number): Promise<Outline | null> {
    const affordable = Math.floor(SEEKS_MAX / this.source.shardCount)
    const cutsMax = Math.max(CUTS_MIN, Math.min(CUTS_MAX, affordable))
    let spans: readonly TalliedSpan[] = []
    let cost = 0
    const isRead = await this.scan({ shard, until, ranges: [range], cuts: PAGE_CUTS_MAX }, page => {
      const more = page.spans.map(span => {
        return { first: span.first, last: span.last, tally: new Tally().add(span) }
      })
      spans = groupByCuts([...spans, ...more], { folders: this.folders }, cutsMax).map(joined)
      prune(spans)
      cost += page.cost
    })
    return isRead ? { shard, spans, cost } : null
  }

  /** Reads the strata that `select` returns in 2, 4, 8 … shards. It is asked before each round. */
  async sample(select: () => readonly Stratum[], until: number): Promise<void> {
    for (let count = 2; count / 2 <= this.source.shardCount; count *= 2) {
      const strata = select()
      if (strata.length === 0) return
      for (const stratum of strata) this.strata.add(stratum)
      const queue = this.shards(count)
      const lane = async (): Promise<void> => {
        for (const shard of queue) {
          if (this.source.elapsed() >= until) return
          const partner = queue.next()
          await this.addPair(partner.done ? [shard] : [shard, partner.value], strata, until)
        }
      }
      await Promise.all(Array.from({ length: LANES }, lane))
    }
  }

  /**
   * Adds an even and an odd shard together. When time runs out, a shard with few keys has ended
   * before its partner, and would alone make the estimate too low.
   */
  private async addPair(
    shards: readonly number[],
    strata: readonly Stratum[],
    until: number,
  ): Promise<void> {
    const reads = await Promise.all(shards.map(shard => this.read(shard, strata, until)))
    const isLate = this.source.elapsed() >= until
    if (isLate && reads.some(parts => parts === null)) return
    for (const { shard, stratum, tally } of reads.flatMap(parts => parts ?? [])) {
      stratum.tally.merge(tally)
      stratum.shards.set(shard, tally.bytes)
    }
    prune([...this.strata])
  }

  /** Reads the strata that lack this shard; null if that fails or takes too long. */
  private async read(
    shard: number,
    strata: readonly Stratum[],
    until: number,
  ): Promise<readonly Part[] | null> {
    const ranges = strata.filter(({ shards }) => !shards.has(shard))
    const parts = ranges.map(stratum => ({ shard, stratum, tally: new Tally() }))
    const isRead = await this.scan({ shard, until, ranges, cuts: 0 }, ({ spans }, offset) => {
      for (const span of spans) parts[offset + span.range]?.tally.add(span)
      prune(parts)
    })
    return isRead ? parts : null
  }

  /** Returns whether all was read. `offset` is the index of a page's first range. */
  private async scan(
    { shard, until, ranges, cuts }: Scan,
    onPage: (page: SizesPage, offset: number) => void,
  ): Promise<boolean> {
    let read = 0
    let cursor: string | undefined
    while (read < ranges.length && this.source.elapsed() < until) {
      const asked = ranges
        .slice(read, read + PAGE_RANGES_MAX)
        .map(({ from, to }, index) => ({ from: index === 0 ? (cursor ?? from) : from, to }))
      const page = await this.source.read(shard, { folders: this.folders, ranges: asked, cuts })
      if (page === null) break
      onPage(page, read)
      read += page.next?.range ?? asked.length
      cursor = page.next?.from
    }
    return read === ranges.length
  }
}

function joined([head, ...rest]: readonly [TalliedSpan, ...TalliedSpan[]]): TalliedSpan {
  for (const { tally } of rest) head.tally.merge(tally)
  return { ...head, last: (rest.at(-1) ?? head).last }
}

/**
 * A long step that reaches every shard. It spreads the work over the groups, and alternates between
 * even and odd shards: the hash puts keys that repeat their id, such as `7/7`, in only one kind.
 */
function strideOf(shardCount: number): number {
  let stride = Math.ceil(0.38 * shardCount)
  while (greatestDivisor(stride, shardCount) > 1) stride += 1
  return stride
}

function greatestDivisor(one: number, other: number): number {
  return other === 0 ? one : greatestDivisor(other, one % other)
}

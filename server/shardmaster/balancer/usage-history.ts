// Each shard's mean load and largest size in each of the last 24 hours. A whole day shows whether a
// skew lasts, or is one phase of a daily pattern. Only the leader has this history.

import { HOUR, MINUTE } from '../../base/duration.ts'
import type { ShardSize } from '../changes/sizes.ts'

export const EVIDENCE_HOURS = 24
/** A sample stands for at most this long, so that time without reports is no evidence. */
const SAMPLE_MICROS_MAX = 2 * MINUTE

/** The arrays are indexed by shard. `micros` is the time that the samples cover. */
type Hour = { readonly loads: number[]; readonly peaks: number[]; micros: number }

export class UsageHistory {
  private readonly past: Hour[] = []
  private current: Hour = { loads: [], peaks: [], micros: 0 }
  private sampledAt: number | null = null
  private means: readonly number[] | null = null

  /** Hour → shard → requests a second, for whole hours. */
  get hours(): readonly (readonly number[])[] {
    return this.past.map(({ loads }) => loads)
  }

  get isComplete(): boolean {
    return this.past.length === EVIDENCE_HOURS
  }

  /** Shard → requests a second, over the whole hours or else over the first one so far. */
  get loads(): readonly number[] {
    return this.means ?? this.current.loads
  }

  peakBytesOf(shard: number): number {
    const latest = this.current.peaks[shard] ?? 0
    return this.past.reduce((peak, { peaks }) => Math.max(peak, peaks[shard] ?? 0), latest)
  }

  sample(sizes: readonly ShardSize[], micros: number): void {
    const covered = Math.min(SAMPLE_MICROS_MAX, micros - (this.sampledAt ?? micros))
    const { loads, peaks } = this.current
    this.sampledAt = micros
    this.current.micros += covered
    const share = this.current.micros === 0 ? 1 : covered / this.current.micros
    for (const { shard, bytes, load = 0 } of sizes) {
      loads[shard] = (1 - share) * (loads[shard] ?? 0) + share * load
      peaks[shard] = Math.max(peaks[shard] ?? 0, bytes)
    }
    if (this.current.micros >= HOUR) this.endHour()
  }

  private endHour(): void {
    const { past, current } = this
    if (past.push(current) > EVIDENCE_HOURS) past.shift()
    this.means = current.loads.map(
      (_, shard) => past.reduce((sum, { loads }) => sum + (loads[shard] ?? 0), 0) / past.length,
    )
    this.current = { loads: [], peaks: [], micros: 0 }
  }
}

// The part of a node's traffic that was for the shards of other groups. Any node takes any request,
// so without these counters a failing group's errors would show only at the group that forwards.

import { Histogram, LATENCY_SECONDS } from '../base/histogram.ts'
import { classOf, type EndingClass } from './clients/endings.ts'
import type { ProblemCode } from './gate/problem.ts'

/** Each owner takes a few series for its counts, and 18 for its durations. Later ones get none. */
export const COUNTED_OWNERS_MAX = 64
export const TIMED_OWNERS_MAX = 16

export class ForwardedTraffic {
  /** The owner's gid → class → operations. A success counts as `expected`. */
  readonly counts = new Map<number, Map<EndingClass, number>>()
  /** The owner's gid → durations in seconds. */
  readonly durations = new Map<number, Histogram>()
  private readonly gid: number

  /** `gid` is the local group. */
  constructor(gid: number) {
    this.gid = gid
  }

  count(owner: number | null, problem: ProblemCode | undefined): void {
    if (!this.isKept(owner, this.counts, COUNTED_OWNERS_MAX)) return
    const counts = this.counts.getOrInsertComputed(owner, () => new Map())
    const kind = problem === undefined ? 'expected' : classOf(problem)
    counts.set(kind, (counts.get(kind) ?? 0) + 1)
  }

  time(owner: number | null, seconds: number): void {
    if (!this.isKept(owner, this.durations, TIMED_OWNERS_MAX)) return
    this.durations.getOrInsertComputed(owner, () => new Histogram(LATENCY_SECONDS)).add(seconds)
  }

  /** The owner of a shard that no group has is 0. */
  private isKept(
    owner: number | null,
    known: ReadonlyMap<number, unknown>,
    max: number,
  ): owner is number {
    if (owner === null || owner === 0 || owner === this.gid) return false
    return known.size < max || known.has(owner)
  }
}

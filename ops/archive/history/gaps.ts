// Finds the gaps in a shard's history. Every write takes the shard's next version, whichever group
// and leader applies it, so a version that no run has is a write that the archive lacks. Versions
// jump only at a recovery or restore, to its epoch.

import type { HistoryGap, HistoryRange } from '../../../server/telemetry/history/history-model.ts'
import type { RunBounds } from './runs.ts'

/** The versions above `base`, up to `position`, are unaccounted for. */
export type PlacedGap = {
  readonly base: number
  readonly position: number
  readonly entry: HistoryGap
}

type Edge = { readonly version: number; readonly ms: number | null }
type Causes = { readonly epochs: readonly number[]; readonly foreign: readonly RunBounds[] }

/**
 * Returns the gaps, newest first. `runs` must be in descending order of `last`. `foreign` are the
 * runs that cannot be searched, because their keys are hashed with another secret.
 */
export function gapsIn(
  runs: readonly RunBounds[],
  foreign: readonly RunBounds[],
  { head, epoch }: Pick<HistoryRange, 'head' | 'epoch'>,
): readonly PlacedGap[] {
  const causes = { epochs: [...new Set([epoch, ...runs.map(run => run.epoch)])], foreign }
  const gaps: PlacedGap[] = []
  let upper: Edge = { version: head ?? Math.max(epoch, runs[0]?.last ?? 0), ms: null }
  if (head === null) {
    const newest = { version: upper.version, ms: runs[0]?.lastMs ?? null }
    gaps.push(gapOf('unconfirmed', newest, { version: Number.POSITIVE_INFINITY, ms: null }))
  }
  for (const run of runs) {
    gaps.push(...between({ version: run.last, ms: run.lastMs }, upper, causes))
    if (run.base <= upper.version) upper = { version: run.base, ms: run.firstMs }
  }
  return [...gaps, ...between({ version: 0, ms: null }, upper, causes)]
}

function between(lower: Edge, upper: Edge, { epochs, foreign }: Causes): readonly PlacedGap[] {
  if (lower.version >= upper.version) return []
  const base = Math.max(lower.version, ...epochs.filter(epoch => epoch <= upper.version))
  const gaps: PlacedGap[] = []
  if (base < upper.version) {
    const isForeign = foreign.some(run => run.base < upper.version && run.last >= upper.version)
    const reason = isForeign ? 'secret' : reasonOf(lower, upper)
    gaps.push(gapOf(reason, { ...lower, version: base }, upper))
  }
  if (base > lower.version) gaps.push(gapOf('recovery', lower, { ...upper, version: base }))
  return gaps
}

function reasonOf(lower: Edge, upper: Edge): HistoryGap['reason'] {
  if (upper.ms === null) return 'pending'
  return lower.ms === null ? 'earlier' : 'missing'
}

function gapOf(reason: HistoryGap['reason'], lower: Edge, upper: Edge): PlacedGap {
  const isCounted = reason !== 'recovery' && reason !== 'unconfirmed'
  const writes = isCounted ? upper.version - lower.version : null
  const entry = { type: 'gap', reason, writes, fromMs: lower.ms, toMs: upper.ms } as const
  return { base: lower.version, position: upper.version, entry }
}

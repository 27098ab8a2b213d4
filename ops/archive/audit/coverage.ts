// Tracks which slots of each log the audit has seen. Spans may arrive late, twice or never; each
// slot counts once.

import * as z from 'zod'
import { GROUPS_MAX } from '../../../server/base/limits.ts'
import type { EvidenceOf } from './evidence.ts'
import { RecentMap } from './recent-map.ts'
import { type LogCoverage, logCoverage, type SlotRange } from './report.ts'

export const LOGS_MAX = 2 * GROUPS_MAX
/**
 * The most gaps (ranges of unseen slots) kept per log. A dropped gap stays counted as missing, even
 * if its spans arrive later.
 */
const GAPS_MAX = 256
const GAPS_SHOWN = 5

const savedLog = logCoverage.omit({ missing: true }).extend({ reportedSlot: z.number() })
export const savedCoverage = z.array(z.tuple([z.string(), savedLog]))

type Log = z.infer<typeof savedLog>

export class Coverage {
  private readonly logs: RecentMap<string, Log>

  constructor(saved: z.infer<typeof savedCoverage> = []) {
    this.logs = new RecentMap(LOGS_MAX, saved)
  }

  /** Returns the number of slots that were checked for the first time. */
  onDecisions(run: EvidenceOf<'decisions'>, nowMs: number): number {
    const log = this.logOf(run, run.from, nowMs)
    extend(log, run)
    const before = sizeOf(log.gaps)
    const gaps = log.gaps.flatMap(gap => without(gap, run))
    const added = before - sizeOf(gaps)
    log.gaps = gaps.slice(-GAPS_MAX)
    log[run.isVerified ? 'checked' : 'unverifiable'] += added
    return run.isVerified ? added : 0
  }

  /**
   * Handles a leader's periodic ownership report. The spans of all slots up to its previous report
   * should have arrived by now, so the unseen ones become gaps.
   */
  onReport(report: EvidenceOf<'ownership'>, nowMs: number): void {
    const log = this.logOf(report, report.slot + 1, nowMs)
    extend(log, { from: log.firstSlot, to: log.reportedSlot })
    log.gaps = log.gaps.slice(-GAPS_MAX)
    log.reportedSlot = report.slot
    log.reportedAt = nowMs
  }

  onComparison(comparison: EvidenceOf<'comparison'>, nowMs: number): void {
    this.logOf(comparison, comparison.slot + 1, nowMs).comparedAt = nowMs
  }

  /** Returns each log's coverage, sorted by group, with each group's current log first. */
  report(): LogCoverage[] {
    const logs = [...this.logs.values()].map(({ reportedSlot: _, ...log }) => {
      const missing = log.lastSlot + 1 - log.firstSlot - log.checked - log.unverifiable
      return { ...log, missing, gaps: log.gaps.slice(-GAPS_SHOWN) }
    })
    return logs.sort((a, b) => a.gid - b.gid || b.heardAt - a.heardAt)
  }

  save(): z.infer<typeof savedCoverage> {
    return [...this.logs]
  }

  private logOf(of: { gid: number; logId: string }, firstSlot: number, heardAt: number): Log {
    const log = this.logs.get(of.logId) ?? {
      ...{ gid: of.gid, firstSlot, lastSlot: firstSlot - 1, checked: 0, unverifiable: 0 },
      ...{ gaps: [], reportedSlot: 0, reportedAt: null, comparedAt: null, heardAt },
    }
    log.heardAt = heardAt
    this.logs.set(of.logId, log)
    return log
  }
}

/** Extends the log to cover this range. The added slots start out as gaps. */
function extend(log: Log, { from, to }: SlotRange): void {
  if (from < log.firstSlot) {
    log.gaps.unshift({ from, to: log.firstSlot - 1 })
    log.firstSlot = from
  }
  if (to <= log.lastSlot) return
  const open = log.gaps.at(-1)?.to === log.lastSlot ? log.gaps.pop() : undefined
  log.gaps.push({ from: open?.from ?? log.lastSlot + 1, to })
  log.lastSlot = to
}

function without(gap: SlotRange, seen: SlotRange): SlotRange | SlotRange[] {
  if (seen.to < gap.from || gap.to < seen.from) return gap
  const before = { from: gap.from, to: seen.from - 1 }
  return [before, { from: seen.to + 1, to: gap.to }].filter(({ from, to }) => from <= to)
}

function sizeOf(ranges: readonly SlotRange[]): number {
  return ranges.reduce((sum, { from, to }) => sum + to + 1 - from, 0)
}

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

const savedLog = logCoverage.omit({ id: true, missing: true }).extend({ reportedSlot: z.number() })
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
    const logs = [...this.logs].map(([id, { reportedSlot: _, ...log }]) => {
      const missing = log.lastSlot + 1 - log.firstSlot - log.checked - log.unverifiable
      return { id, ...log, missing, gaps: [...log.gaps] }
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

/**
 * What two archives have seen of one log together. A slot that both have seen counts once, and one
 * about which an archive has forgotten counts as missing there.
 */
export function jointCoverage(one: LogCoverage, other: LogCoverage): LogCoverage {
  const firstSlot = Math.min(one.firstSlot, other.firstSlot)
  const lastSlot = Math.max(one.lastSlot, other.lastSlot)
  const all = lastSlot < firstSlot ? [] : [{ from: firstSlot, to: lastSlot }]
  const gaps = withoutAll(all, [...seenIn(one), ...seenIn(other)])
  const seenAlone = Math.max(...[one, other].map(log => log.checked + log.unverifiable))
  const seen = Math.max(sizeOf(all) - sizeOf(gaps), seenAlone)
  const unverifiable = Math.min(seen, one.unverifiable + other.unverifiable)
  const latest = (time: 'reportedAt' | 'comparedAt'): number | null =>
    one[time] === null ? other[time] : Math.max(one[time], other[time] ?? 0)
  return {
    ...one,
    firstSlot,
    lastSlot,
    checked: seen - unverifiable,
    unverifiable,
    missing: sizeOf(all) - seen,
    gaps,
    reportedAt: latest('reportedAt'),
    comparedAt: latest('comparedAt'),
    heardAt: Math.max(one.heardAt, other.heardAt),
  }
}

function seenIn({ firstSlot, lastSlot, missing, gaps }: LogCoverage): SlotRange[] {
  const from = sizeOf(gaps) < missing ? (gaps[0]?.from ?? lastSlot + 1) : firstSlot
  return from > lastSlot ? [] : withoutAll([{ from, to: lastSlot }], gaps)
}

function withoutAll(ranges: SlotRange[], others: readonly SlotRange[]): SlotRange[] {
  return others.reduce((left, other) => left.flatMap(range => without(range, other)), ranges)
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

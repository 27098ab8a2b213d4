// Checks that only one log (one group) serves each shard at a time.
//
// Wall clocks cannot prove an overlap, so the check uses the audit's logical clock. The archive
// returns its logical time to each exporting node, and leaders echo it in their periodic reports of
// the shards that they serve. A group has therefore provably served a shard from the arrival of its
// first report of that shard until the time that its latest report echoes. Two such intervals that
// intersect prove an overlap; delayed and lost reports can only shorten them.

import { AUDITED_SHARDS_MAX } from '../../../server/base/ownership.ts'
import { LOGS_MAX } from './coverage.ts'
import type { EvidenceOf } from './evidence.ts'
import { RecentMap } from './recent-map.ts'
import type { Citation } from './report.ts'
import type { Occurrence } from './violations.ts'

/** The most logs that are remembered as owners of one shard, over all clusters. */
const TENURES_MAX = 8
/** A shard counts as unseen after this long without a report. Leaders report every 5 s. */
export const SILENT_MS = 30_000
const SHARDS_NAMED = 8

type Report = Omit<EvidenceOf<'ownership'>, 'kept' | 'fresh'> & Times

type Times = {
  /** The logical time at which the report arrived. */
  readonly arrival: number
  /** The logical time that the report echoes; 0 if there is none. */
  readonly until: number
  readonly nowMs: number
}

/** One log served one shard from `since` until at least `report.until`. */
type Tenure = { readonly since: number; readonly report: Report }

export class Ownership {
  private readonly latest = new RecentMap<string, Report>(LOGS_MAX)
  private readonly tenures = new Map<number, Tenure[]>()
  private readonly raise: (occurrence: Occurrence) => void
  private readonly clusterOf: (report: Report) => string

  constructor(raise: Ownership['raise'], clusterOf: Ownership['clusterOf']) {
    this.raise = raise
    this.clusterOf = clusterOf
  }

  onReport({ kept, fresh, ...claim }: EvidenceOf<'ownership'>, times: Times): void {
    const report = { ...claim, ...times }
    const previous = this.latest.get(nameOf(report))
    const isSameLeader = previous?.ballot === report.ballot
    if (isSameLeader && report.sequence <= previous.sequence) return
    this.latest.set(nameOf(report), report)
    // Extend the previous report only if none is missing in between: a shard may have left and
    // returned meanwhile.
    const continued = isSameLeader && report.sequence === previous.sequence + 1 ? previous : null
    const shared = new Map<Report, number[]>()
    for (const shard of shardsIn(fresh)) this.extend(shard, report, null)
    for (const shard of shardsIn(kept)) {
      for (const rival of this.extend(shard, report, continued)) {
        if (!shared.has(rival)) shared.set(rival, [])
        shared.get(rival)?.push(shard)
      }
    }
    for (const [rival, shards] of shared) {
      if (this.clusterOf(rival) !== this.clusterOf(report)) continue
      this.raise(overlapOf(rival, report, shards))
    }
  }

  /** Counts the shards that no group has reported within SILENT_MS. */
  countUnseen(nowMs: number): number {
    let unseen = [...this.latest.values()].at(-1)?.shardCount ?? 0
    for (const tenures of this.tenures.values()) {
      if (tenures.some(({ report }) => nowMs - report.nowMs < SILENT_MS)) unseen -= 1
    }
    return Math.max(0, unseen)
  }

  /**
   * Extends the tenure of the report's log for this shard, or starts a new one. Returns the reports
   * of other logs whose tenures overlap the added time.
   */
  private extend(shard: number, report: Report, continued: Report | null): readonly Report[] {
    const tenures = this.tenures.get(shard) ?? []
    const own = tenures.find(tenure => tenure.report === continued)
    const others = tenures.filter(
      ({ report: { gid, log } }) => gid !== report.gid || log !== report.log,
    )
    const since = own?.since ?? report.arrival
    this.tenures.set(shard, [...others, { since, report }].slice(-TENURES_MAX))
    const from = Math.max(since, (own?.report.until ?? 0) + 1)
    return others
      .filter(other => Math.max(from, other.since) <= Math.min(report.until, other.report.until))
      .map(other => other.report)
  }
}

function nameOf({ gid, log }: Report): string {
  return `${gid}/${log}`
}

/** Expands ascending ranges such as `0-31,40`. Stops at anything else, which bounds the work. */
function* shardsIn(text: string): Iterable<number> {
  let next = 0
  for (const range of text.split(',')) {
    if (!/^\d+(?:-\d+)?$/.test(range)) return
    const [first = 0, last = first] = range.split('-').map(Number)
    if (first < next || last >= AUDITED_SHARDS_MAX) return
    for (next = first; next <= last; next++) yield next
  }
}

function overlapOf(one: Report, other: Report, shards: readonly number[]): Occurrence {
  const both = [one, other].sort((a, b) => a.gid - b.gid)
  const more = shards.length > SHARDS_NAMED ? ` and ${shards.length - SHARDS_NAMED} more` : ''
  const list = `${shards.slice(0, SHARDS_NAMED).join(', ')}${more}`
  const what = shards.length === 1 ? `shard ${list}` : `shards ${list}`
  const gids = both.map(({ gid }) => gid).join(' and ')
  const who = one.gid === other.gid ? `Two logs of group ${one.gid}` : `Groups ${gids}`
  const cite = ({ traceId, node, gid, log, slot, config }: Report): Citation => {
    const place = `at slot ${slot} of log ${log}, in configuration ${config}`
    return { traceId, node, claim: `group ${gid} serves ${what} ${place}` }
  }
  return {
    check: 'ownership',
    subject: both.map(nameOf).sort().join(' '),
    summary: `${who} served ${what} at the same time.`,
    evidence: both.map(cite),
  }
}

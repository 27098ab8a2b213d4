// What runs showed, one line of JSON for each, appended to a file: so that many can be made in several
// pieces, by several processes at once, and added up.

import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import type { AuditReport } from '../../../ops/archive/audit/report.ts'
import { columns } from '../../../ops/cluster-state/cluster-view.ts'
import { auditText } from './audit.ts'

export type RunResult = {
  readonly fault: string
  readonly seed: number
  readonly seconds: number
  /** `broken`: a rule other than linearizability does not hold, or the run could not be made. */
  readonly verdict: 'linearizable' | 'illegal' | 'undecided' | 'broken'
  readonly detail: string
  /** Kept for the checker; `open`: of these without a known outcome. */
  readonly operations: number
  readonly open: number
  /** Reads and changes of several keys that fit one order. */
  readonly transactions?: number
  /** Operations without an answer in time; looks at all accounts at once, whose sum was right. */
  readonly failed?: number
  readonly audits?: number
  /** Changes that a watcher had to hear of. */
  readonly watched?: number
  /** Writes of impatient clients that were called `not_applied`, and so must be absent. */
  readonly notApplied?: number
  /** Cuts of backups that were checked. */
  readonly backups?: number
  /** Of the product's audit; missing if the run broke before. */
  readonly auditChecks?: AuditReport['checks']
  /** Lists and counts that were checked. */
  readonly scans?: number
  /** Snapshot reads that were checked, each as one read of its whole range. */
  readonly snapshots?: number
  /** Rounds of the fault, processes killed, configurations, shards that changed their group. */
  readonly faults: number
  readonly kills: number
  readonly configs: number
  readonly moves: number
  /** Longest time without an answered operation while things were broken. */
  readonly longestGapMs: number
  /** See Tally. */
  readonly electionsMs?: readonly number[]
  /** From mending until every key was served, and until no shard was on its way. */
  readonly fullServiceMs: number | null
  readonly settledMs: number | null
  /** Of the project when the run was made. */
  readonly commit?: string
}

export function addResult(file: string, result: RunResult): void {
  appendFileSync(file, `${JSON.stringify(result)}\n`)
}

export function readResults(file: string): readonly RunResult[] {
  if (!existsSync(file)) return []
  const lines = readFileSync(file, 'utf8').split('\n')
  return lines.filter(line => line !== '').map(line => JSON.parse(line) as RunResult)
}

export function isGood({ verdict }: RunResult): boolean {
  return verdict === 'linearizable'
}

/** One run in a line, and its audit in another. */
export function lineOf(result: RunResult): string {
  const { fault, seed, seconds, verdict, operations, open, faults, kills, moves } = result
  const { longestGapMs, fullServiceMs, detail, transactions = 0 } = result
  const backups = result.backups === undefined ? '' : `, ${result.backups} backups`
  const did = `${faults} faults, ${kills} kills, ${moves} moves${backups}`
  const clients = `${operations} operations (${open} open), ${transactions} transactions, ${result.snapshots ?? 0} snapshot reads checked`
  const waits = `no answer for ${longestGapMs} ms at most, all served ${fullServiceMs} ms after`
  const words = `${fault}, seed ${seed}, ${seconds} s: ${clients}, ${result.notApplied ?? 0} writes not applied, ${did}, ${waits}: ${verdict}`
  const audit = result.auditChecks === undefined ? '' : `\n  ${auditText(result.auditChecks)}`
  return (detail === '' ? words : `${words}: ${detail}`) + audit
}

const SUMMED = [
  'seconds',
  'operations',
  'open',
  'failed',
  'scans',
  'snapshots',
  'backups',
  'audits',
  'watched',
  'faults',
  'kills',
  'moves',
] as const

/** A table by kind of fault, and the sums. */
export function reportOf(results: readonly RunResult[]): string {
  const names = [...new Set(results.map(({ fault }) => fault))].sort()
  const rows = [...names, 'all'].map(name => {
    const runs = results.filter(({ fault }) => name === 'all' || fault === name)
    const sum = (field: (typeof SUMMED)[number]) =>
      runs.reduce((total, run) => total + (run[field] ?? 0), 0)
    const services = runs.flatMap(run => (run.fullServiceMs === null ? [] : [run.fullServiceMs]))
    const figures = [
      runs.length,
      ...SUMMED.map(sum),
      runs.filter(run => run.verdict === 'illegal' || run.verdict === 'broken').length,
      runs.filter(run => run.verdict === 'undecided').length,
      Math.max(0, ...runs.map(run => run.longestGapMs)),
      Math.max(0, ...services),
    ]
    return [name, ...figures.map(String)]
  })
  const head = ['FAULT', 'RUNS', ...SUMMED.map(field => field.toUpperCase())]
  const more = ['VIOLATIONS', 'UNDECIDED', 'GAP MS', 'SERVICE MS']
  const audit = auditText(results.flatMap(run => run.auditChecks ?? []))
  return `${columns([[...head, ...more], ...rows])}\n${audit}${electionsOf(results)}`
}

function electionsOf(results: readonly RunResult[]): string {
  const times = results.flatMap(run => run.electionsMs ?? []).sort((one, other) => one - other)
  if (times.length === 0) return ''
  const late = times.filter(ms => ms > 1_000).length
  const took = `${times[times.length >> 1]} ms (median), ${times.at(-1)} ms at most`
  return `\n${times.length} leaders killed while members change: another after ${took}; ${late} over 1 s`
}

// The cluster's health as the overview, `shardctl health` and the timeline report it.

export type Level = 'bad' | 'warn' | 'unknown' | 'note'

/** What clients feel, the worst first: wrong or lost data, failed requests, slow requests. */
export const IMPACTS = ['data', 'failing', 'slow', 'none'] as const
export type Impact = (typeof IMPACTS)[number]

export type Finding = {
  /** An id that stays the same for as long as the finding lasts. */
  readonly key: string
  /** The name of an alert; for level `unknown`, the kind of missing data. */
  readonly condition: string
  /** For a cause, the worst level among itself and its symptoms. */
  readonly level: Level
  /** For a cause, the worst impact among itself and its symptoms. */
  readonly impact: Impact
  readonly text: string
  readonly action: string
  /** Null unless the finding concerns one group. */
  readonly gid: number | null
  /** Base URLs of the processes at fault. */
  readonly nodes: readonly string[]
  /** The names of the replicas or groups that it concerns. */
  readonly subjects?: readonly string[]
  /** When this observer first saw the condition, in ms since 1970. */
  readonly since: number
  /** The dashboard path of the page with the details. */
  readonly href: string | null
  /** The dashboard path of the runbook entry. */
  readonly runbook: string | null
  /** The dashboard path of the recovery page, if a forced recovery may be needed. */
  readonly recovery?: string
  /** The machine that `text` begins by calling unreachable. */
  readonly unreachableMachine?: string
  /** The groups were not checked, because no shardmaster lists them. */
  readonly isUnlisted?: true
  /** If it stands for several clients or keyspaces: the finding of each. */
  readonly merged?: readonly Finding[]
  readonly symptoms: readonly Finding[]
}

export type Verdict = {
  readonly status: 'good' | 'warning' | 'critical' | 'unknown'
  readonly at: number
  /** The first cause and its remedy, or a statement that all is well. */
  readonly headline: string
  /** Causes, the most urgent first. Empty only if the status is good. */
  readonly findings: readonly Finding[]
  /** Findings that are worth knowing, but no reason to act now. */
  readonly notes: readonly Finding[]
}

export const LEVEL_WORDS: Readonly<Record<Level, string>> = {
  bad: 'Critical',
  warn: 'Warning',
  unknown: 'Unknown',
  note: 'Note',
}

const WORST_FIRST = ['bad', 'warn', 'unknown'] as const
const STATUS = { bad: 'critical', warn: 'warning', unknown: 'unknown', note: 'good' } as const

export function worstOf(levels: readonly Level[]): Level {
  return WORST_FIRST.find(level => levels.includes(level)) ?? 'note'
}

export function verdictOf(at: number, ranked: readonly Finding[], allWell = ''): Verdict {
  const findings = ranked.filter(({ level }) => level !== 'note')
  const [first] = findings
  return {
    status: STATUS[worstOf(findings.map(({ level }) => level))],
    at,
    headline: first === undefined ? allWell : `${first.text} ${first.action}`.trim(),
    findings,
    notes: ranked.filter(({ level }) => level === 'note'),
  }
}

/** A finding for something that could not be checked. */
export function unknown(
  fields: Pick<Finding, 'condition' | 'text' | 'since'> & Partial<Finding>,
): Finding {
  const rest = { action: '', gid: null, nodes: [], href: null, runbook: null, symptoms: [] }
  return { key: fields.condition, level: 'unknown', impact: 'none', ...rest, ...fields }
}

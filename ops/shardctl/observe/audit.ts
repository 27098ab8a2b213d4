// shardctl audit: the results of the checker that runs in the archive.

import { escaped } from '../../../server/process/log.ts'
import type { AuditReport, Violation } from '../../archive/audit/report.ts'
import {
  checkCells,
  counted,
  slotsText,
  summaryOf,
  unseenText,
  WORDING,
} from '../../archive/audit/wording.ts'
import { columns } from '../../cluster-state/cluster-view.ts'
import { timeText } from '../../cluster-state/format.ts'
import { CODE, type Session, show, wholeNumber } from '../session.ts'
import { reportArchiveFailure, withArchive } from './trace.ts'

const CODES = { clean: CODE.ok, violated: CODE.notMet, unknown: CODE.unavailable } as const

export function audit(session: Session): Promise<number> {
  return withArchive(session, async archive => {
    const found = await archive.audit()
    if (found.type !== 'found') return reportArchiveFailure(session, found)
    const { status } = summaryOf(found.value)
    show(session, { status, ...found.value }, reportText(found.value))
    return CODES[status]
  })
}

export function acknowledge(session: Session, words: readonly string[]): Promise<number> {
  const ids = words.map(word => wholeNumber(word, 'ID', 1))
  return withArchive(session, async archive => {
    for (const id of ids) {
      const found = await archive.acknowledge(id)
      if (found.type !== 'found') return reportArchiveFailure(session, found)
      show(session, found.value, `acknowledged violation ${id}: ${escaped(found.value.summary)}`)
    }
    return CODE.ok
  })
}

function reportText(report: AuditReport): string {
  const { since, problem, violations, checks, logs } = report
  const checkRows = checks.map(one => [...checkCells(one), String(one.open)])
  const logRows = logs.map(log => {
    const reported = log.reportedAt === null ? 'never' : at(log.reportedAt)
    return [String(log.gid), slotsText(log), String(log.checked), reported, unseenText(log)]
  })
  return [
    `${summaryOf(report).text} Auditing since ${at(since)}.`,
    ...(problem === null ? [] : [problem]),
    ...violations.map(violationText),
    columns([['RULE', 'CHECKED', 'NOT SEEN', 'OPEN'], ...checkRows]),
    columns([['GROUP', 'SLOTS', 'CHECKED', 'LAST REPORT', 'NOT SEEN'], ...logRows]),
  ].join('\n\n')
}

function violationText(violation: Violation): string {
  const { id, check, summary, evidence, firstAt, lastAt, occurrences, acknowledged } = violation
  const ending =
    acknowledged === null
      ? [WORDING[check].remedy, `Then: shardctl audit acknowledge ${id}`]
      : [`Acknowledged by ${acknowledged.by} at ${at(acknowledged.at)}.`]
  const lines = [
    `Violation ${id}: ${summary}`,
    `Seen ${counted(occurrences, 'time')}, first at ${at(firstAt)}, last at ${at(lastAt)}.`,
    ...evidence.flatMap(({ node, claim, traceId }) => [
      `${node}: ${claim}`,
      `  shardctl trace request ${traceId} --json`,
    ]),
    ...ending,
  ]
  return lines.map(escaped).join('\n  ')
}

function at(ms: number): string {
  return timeText(ms * 1000).replace(/\.\d+/, '')
}

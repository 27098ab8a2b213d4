// Merges what two archives respond to the same query.

import type {
  ArchivedSpan,
  ArchiveStatus,
} from '../../../server/telemetry/otlp/archive-responses.ts'
import type { AuditReport } from '../audit/report.ts'
import { identityOf, isOpen } from '../audit/violations.ts'
import { uniqueBy } from './lists.ts'

export function spanIdOf({ traceId, spanId }: Pick<ArchivedSpan, 'traceId' | 'spanId'>): string {
  return traceId + spanId
}

/** Each span once, in order of time. */
export function spanUnion(
  one: readonly ArchivedSpan[],
  other: readonly ArchivedSpan[],
): ArchivedSpan[] {
  return uniqueBy([...one, ...other], spanIdOf).sort((a, b) => a.startMicros - b.startMicros)
}

export function mergeSpans<T extends { spans: ArchivedSpan[] }>(one: T, other: T): T {
  return { ...one, spans: spanUnion(one.spans, other.spans) }
}

/** A slot has one trace for each log of its group. The newest log comes first. */
export function mergeInstance<T extends { spans: ArchivedSpan[] }>(one: T, other: T): T {
  const spans = spanUnion(one.spans, other.spans)
  const traces = spans.map(({ traceId }) => traceId)
  spans.sort((a, b) => traces.lastIndexOf(b.traceId) - traces.lastIndexOf(a.traceId))
  return { ...one, spans }
}

/** The sizes are those of the fuller archive, and the times cover both. */
export function mergeStatus(one: ArchiveStatus, other: ArchiveStatus): ArchiveStatus {
  const [fuller, lesser] = one.spans >= other.spans ? [one, other] : [other, one]
  const either = (pick: typeof Math.min, a: number | null, b: number | null = null) =>
    a === null || b === null ? (a ?? b) : pick(a, b)
  return {
    ...fuller,
    oldestMicros: either(Math.min, one.oldestMicros, other.oldestMicros),
    newestMicros: either(Math.max, one.newestMicros, other.newestMicros),
    refusing: one.refusing ?? other.refusing,
    retention: fuller.retention?.map(row => {
      const twin = lesser.retention?.find(({ class: name }) => name === row.class) ?? row
      const oldestMicros = either(Math.min, row.oldestMicros, twin.oldestMicros)
      return { ...(row.spans >= twin.spans ? row : twin), oldestMicros }
    }),
  }
}

/** The counts are those of the archive that the nodes last sent to, and the violations of both. */
export function mergeAudits(one: AuditReport, other: AuditReport): AuditReport {
  const silenceOf = ({ at, logs }: AuditReport): number =>
    Math.min(...logs.map(({ heardAt }) => at - heardAt))
  const current = silenceOf(other) < silenceOf(one) ? other : one
  const both = [...one.violations, ...other.violations]
  const violations = uniqueBy([...both.filter(found => !isOpen(found)), ...both], identityOf)
  violations.sort((a, b) => Number(isOpen(b)) - Number(isOpen(a)) || b.id - a.id)
  const checks = current.checks.map(row => {
    const open = violations.filter(found => found.check === row.check && isOpen(found))
    return { ...row, open: open.length }
  })
  const omitted = one.omitted + other.omitted
  return { ...current, checks, violations, omitted, problem: one.problem ?? other.problem }
}

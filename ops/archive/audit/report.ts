// The audit's result, as `GET /v1/audit` returns it. Times are the archive's, in ms since 1970.

import * as z from 'zod'
import { AUDIT_CHECKS } from '../../../server/telemetry/otlp/span-model.ts'

export const checkName = z.enum(AUDIT_CHECKS)

/** A span cited as evidence. `claim` restates its content, since the archive may evict the span. */
export const citation = z.object({ traceId: z.string(), node: z.string(), claim: z.string() })

export const violation = z.object({
  id: z.number(),
  check: checkName,
  summary: z.string(),
  evidence: z.array(citation),
  firstAt: z.number(),
  lastAt: z.number(),
  occurrences: z.number(),
  acknowledged: z.object({ at: z.number(), by: z.string() }).nullable(),
})

const slotRange = z.object({ from: z.number(), to: z.number() })

export const logCoverage = z.object({
  id: z.string(),
  gid: z.number(),
  firstSlot: z.number().describe('earlier slots were decided before the audit saw this log'),
  lastSlot: z.number(),
  checked: z.number(),
  missing: z.number().describe('decided, but no span has arrived'),
  unverifiable: z.number().describe('traced by a release that does not name the voters'),
  gaps: z.array(slotRange).describe('the newest runs of missing slots'),
  reportedAt: z.number().nullable().describe("of its leader's last ownership report"),
  comparedAt: z.number().nullable().describe("of the last comparison of its replicas' states"),
  heardAt: z.number(),
})

export const auditReport = z.object({
  since: z.number(),
  at: z.number(),
  checks: z.array(
    z.object({ check: checkName, checked: z.number(), unseen: z.number(), open: z.number() }),
  ),
  violations: z.array(violation).describe('open ones first, then the newest'),
  omitted: z.number().describe('occurrences that found the list full of open violations'),
  logs: z.array(logCoverage).describe('a recovery or a reset gives a group another log'),
  problem: z.string().nullable().describe('why results were lost, or cannot be saved'),
})

export type Check = z.infer<typeof checkName>
export type Citation = z.infer<typeof citation>
export type Violation = z.infer<typeof violation>
export type SlotRange = z.infer<typeof slotRange>
export type LogCoverage = z.infer<typeof logCoverage>
export type AuditReport = z.infer<typeof auditReport>

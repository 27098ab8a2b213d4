// Bugs that would make the audit miss a violation, or report one that never happened.

import type { Mutant } from './mutant.ts'

const file = 'test/ops/audit/auditor.test.ts'

export const AUDIT_MUTANTS: readonly Mutant[] = [
  {
    name: 'audit-attests-without-a-quorum',
    file: 'server/replica/attestation.ts',
    find: 'times[times.length >> 1]',
    replace: 'times[0]',
    by: { file: 'test/ops/audit/simulated.test.ts', test: 'attests no later time' },
  },
  {
    name: 'audit-counts-late-votes',
    file: 'ops/audit/evidence.ts',
    find: ' && atMicros <= decided.atMicros',
    replace: '',
    by: { file, test: 'late, repeated and foreign' },
  },
  {
    name: 'audit-takes-half-for-a-quorum',
    file: 'ops/audit/evidence.ts',
    find: 'counted.length * 2 >',
    replace: 'counted.length * 2 >=',
    by: { file, test: 'judged by its own voters' },
  },
  {
    name: 'audit-changes-voters-a-slot-early',
    file: 'server/telemetry/traces/span-context.ts',
    find: 'slot < this.voters.slot',
    replace: 'false',
    by: { file, test: 'judged by its own voters' },
  },
  {
    name: 'audit-trusts-arrival-order',
    file: 'ops/audit/auditor.ts',
    find: 'arrival: this.clock, until,',
    replace: 'arrival: this.clock, until: this.clock,',
    by: { file, test: 'delayed reports are no overlap' },
  },
  {
    name: 'audit-trusts-a-deposed-leader',
    file: 'server/telemetry/traces/ownership-reports.ts',
    find: 'at < confirmedAt',
    replace: 'true',
    by: { file, test: 'a deposed leader' },
  },
  {
    name: 'audit-bridges-a-lost-report',
    file: 'ops/audit/ownership.ts',
    find: 'report.sequence === previous.sequence + 1',
    replace: 'true',
    by: { file, test: 'left and returned' },
  },
  {
    name: 'audit-trusts-old-stamps',
    file: 'ops/audit/auditor.ts',
    find: 'run === this.run && ',
    replace: '',
    by: { file, test: 'stamps from before a restart' },
  },
  {
    name: 'audit-relates-all-clusters',
    file: 'ops/audit/configurations.ts',
    find: 'if (config === 0) return false',
    replace: '',
    by: { file, test: 'two clusters of one name' },
  },
]

// Reads a verdict in tests that share their machine.

import type { Verdict } from '../../../ops/monitoring/alerts/findings/verdict.ts'

const BUSY_MACHINE = [
  'ShardglassProcessorStarved',
  'ShardglassEventLoopSaturated',
  'ShardglassSlowRequests',
]

/** The findings, without those that may be true of the machine that runs the test. */
export function causesOf({ findings }: Pick<Verdict, 'findings'>) {
  return findings.filter(({ condition }) => !BUSY_MACHINE.includes(condition))
}

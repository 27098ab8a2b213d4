// Gives the findings on the controller its own reasons as their advice. A metric says only that the
// controller stands still or is blocked, whereas each reason ends with the command that helps.

import type { ControllerStatus } from '../../../server/shardmaster/fleet/view.ts'
import { type Finding, type Verdict, verdictOf } from '../alerts/findings/verdict.ts'

/** Above this count, the advice refers to the controller's own list. */
const REASONS_LISTED = 3

export function withControllerReasons(verdict: Verdict, status: ControllerStatus): Verdict {
  const advised = (finding: Finding): Finding => {
    const reasons = reasonsFor(finding, status)
    if (reasons.length === 0) return finding
    const listed = reasons.slice(0, REASONS_LISTED).join('; ')
    const more = reasons.length > REASONS_LISTED ? ' See shardctl repair status for the rest.' : ''
    return { ...finding, action: `It reports that ${listed}.${more}` }
  }
  const all = [...verdict.findings, ...verdict.notes].map(advised)
  return verdictOf(verdict.at, all, verdict.headline)
}

function reasonsFor({ condition }: Finding, status: ControllerStatus): readonly string[] {
  const { standstill, work } = status
  if (condition === 'ShardglassControllerStandstill') return standstill === null ? [] : [standstill]
  if (condition !== 'ShardglassControllerBlocked') return []
  return [...new Set(work.flatMap(({ state, reason }) => (state === 'blocked' ? reason : [])))]
}

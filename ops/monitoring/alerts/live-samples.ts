// Keeps the samples of dead targets out of the rules.
//
// When a scrape fails, Prometheus marks the target's series as stale, but only those that it has
// scraped since its own start. If a target dies while Prometheus restarts, its last samples count
// as current for five minutes: a dead leader then appears to lead beside its successor. The rule
// files therefore drop the samples of a target that is down. ops/monitoring/health/ needs no such filter,
// because it reads one scrape at a time.

import { parser } from '@prometheus-io/lezer-promql'
import { REPLICA_LABELS } from './recording-rules.ts'

/**
 * Drops the series of targets that are down. It also matches on `instance`, because a replica that
 * has moved may still be a target at its old address.
 */
const UNLESS_DOWN = `unless on (${REPLICA_LABELS}, instance) up == 0`

/**
 * Adds UNLESS_DOWN to each instant selector of a scraped metric in `expr`. Range selectors are left
 * alone, so they keep the samples from before the failure.
 */
export function ofLiveTargets(expr: string): string {
  let result = ''
  let copied = 0
  parser.parse(expr).iterate({
    enter: ({ name, from, to }) => {
      if (name !== 'VectorSelector') return name !== 'MatrixSelector'
      const selector = expr.slice(from, to)
      if (!isScraped(selector)) return false
      result += `${expr.slice(copied, from)}(${selector} ${UNLESS_DOWN})`
      copied = to
      return false
    },
  })
  return result + expr.slice(copied)
}

/**
 * Whether a selector names a metric that targets export: not `up`, nor a recorded name (with a
 * colon).
 */
function isScraped(selector: string): boolean {
  const [metric = ''] = selector.split('{')
  return metric !== 'up' && !metric.includes(':')
}

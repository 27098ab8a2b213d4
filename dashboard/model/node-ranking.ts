// Lists every node with the findings that blame it, worst first. The order follows the findings and
// has no thresholds of its own, so it agrees with the overview and healthy rows keep their place.

import type { Finding } from '../../ops/monitoring/alerts/findings/verdict.ts'
import type { Target } from '../../ops/monitoring/alerts/scrape.ts'
import type { GroupView } from './groups.ts'
import { isResponding, type NodeView } from './node-status.ts'

export type NodeProblem = Pick<Finding, 'condition' | 'level' | 'runbook'>

export type RankedNode = {
  readonly node: NodeView
  /** The node's group; null if the node never responded and no configuration names it. */
  readonly group: GroupView | null
  /** The node's replica id; null in the same case as `group`. */
  readonly replica: number | null
  /** The findings that blame the node: root causes first, then their symptoms. */
  readonly problems: readonly NodeProblem[]
}

/** Sorts the nodes, worst first. `findings` are the root causes, the most urgent first. */
export function rankNodes(
  nodes: readonly NodeView[],
  groups: readonly GroupView[],
  targets: readonly Target[],
  findings: readonly Finding[],
): readonly RankedNode[] {
  const all = [...findings, ...findings.flatMap(({ symptoms }) => symptoms)]
  const places = new Map(targets.map(target => [target.url, target]))
  const ranked = nodes.map(node => {
    const own = all.filter(finding => finding.nodes.includes(node.url))
    const place = places.get(node.url) ?? node.status
    const group = groups.find(({ gid }) => gid === place?.gid) ?? null
    const replica = place?.replica ?? null
    const problems = own
      .filter(one => one === own.find(({ condition }) => condition === one.condition))
      .map(({ condition, level, runbook }) => ({ condition, level, runbook }))
    const cause = findings.findIndex(one => own.includes(one) && one.level !== 'note')
    const rank =
      cause >= 0 ? cause : findings.length + stateRank({ node, group, replica, problems })
    return { node, group, replica, problems, rank }
  })
  return ranked.sort((one, other) => one.rank - other.rank)
}

/** Ranks a node that no root cause blames: unresponsive nodes first, unused ones last. */
function stateRank({ node, group, problems }: RankedNode): number {
  const isUnused = group === null || (group.isPlaced && !group.isMember)
  if (isUnused && problems.length === 0) return 4
  if (!isResponding(node)) return 0
  if (problems.length > 0) return 1
  return node.status?.isReady ? 3 : 2
}

/** Turns an alert's name into a label: `ShardglassDiskSlow` → `disk slow`. */
export function conditionLabel({ condition }: NodeProblem): string {
  return condition
    .replace('Shardglass', '')
    .replace(/\B[A-Z]/g, ' $&')
    .toLowerCase()
}

// Finds the broken links within a group, for every check of whether a replica may stop.

import { isFailing, provesCut } from '../../server/network/links/report.ts'
import type { Cut } from '../../server/shardmaster/members/connectivity.ts'
import type { NodeStatus } from './node-status.ts'

/**
 * The broken links between responding replicas. Unlike a finding, this includes links that have
 * only just failed: a needless wait is cheaper than an outage.
 */
export function cutsIn(
  gid: number,
  nodes: readonly { readonly status: NodeStatus | null }[],
  isBroken = isCut,
): readonly Cut[] {
  const group = nodes.flatMap(({ status }) => (status?.gid === gid ? [status] : []))
  return group.flatMap(one =>
    group
      .filter(other => one.replica < other.replica && isBroken(one, other))
      .map((other): Cut => [one.replica, other.replica]),
  )
}

/** Like `cutsIn`, without the links of which one end knows nothing yet, as just after its start. */
export function confirmedCutsIn(
  gid: number,
  nodes: readonly { readonly status: NodeStatus | null }[],
): readonly Cut[] {
  return cutsIn(gid, nodes, (one, other) => {
    const states = [stateOf(one, other), stateOf(other, one)]
    return states.some(provesCut) || states.every(isFailing)
  })
}

function isCut(one: NodeStatus, other: NodeStatus): boolean {
  const states = [stateOf(one, other), stateOf(other, one)]
  // After a restart, the peers of a replica take a moment to notice what it already knows.
  const isWorking = states.some(state => state !== 'unknown' && !isFailing(state))
  return states.some(provesCut) || (states.some(isFailing) && !isWorking)
}

function stateOf(from: NodeStatus, to: NodeStatus): string {
  const state = from.links?.find(({ replica }) => replica === to.replica)?.state
  return state ?? 'unknown'
}

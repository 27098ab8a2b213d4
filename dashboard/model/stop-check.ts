// Checks whether a machine may stop, as of the last poll.

import { stopObstacle } from '../../ops/cluster-state/model/stop.ts'
import type { Names } from '../../ops/cluster-state/names.ts'
import type { ClusterView } from './cluster-view.ts'
import { groupsOf, isOutgoing } from './groups.ts'

/** One sentence for each group that cannot do without the machine. */
export function stopBlockers(view: ClusterView, names: Names, machine: string): readonly string[] {
  const needed = groupsOf(view).filter(({ isMember, held }) => isMember || held.some(isOutgoing))
  return needed.flatMap(({ gid, places, replicas }) => {
    const stopping = replicas
      .filter(({ url }) => names.machine(url) === machine)
      .map(({ url, status }) => status?.replica ?? places.indexOf(url))
    if (stopping.length === 0) return []
    return stopObstacle(gid, replicas, stopping, names.replicas(gid, places)) ?? []
  })
}

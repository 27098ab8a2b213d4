// Checks whether broken links forbid stopping a machine.

import { cutsIn } from '../../ops/views/group-cuts.ts'
import type { Names } from '../../ops/views/names.ts'
import { connectedSpare, cutsText } from '../../server/shardmaster/connectivity.ts'
import { isVoting } from '../../server/shardmaster/survival.ts'
import type { ClusterView } from './cluster-reader.ts'
import { groupsOf } from './groups.ts'
import { isResponding } from './node-status.ts'

/** One sentence for each group whose other voters are not linked well enough to form a majority. */
export function linkBlockers(view: ClusterView, names: Names, machine: string): readonly string[] {
  return groupsOf(view).flatMap(({ gid, name, replicas, leader }) => {
    const voting = replicas.filter(node => isResponding(node) && isVoting(node.status?.role))
    const staying = voting.filter(({ url }) => names.machine(url) !== machine)
    const ids = staying.flatMap(({ status }) => status?.replica ?? [])
    const cuts = cutsIn(gid, staying)
    if (cuts.length === 0 || staying.length === voting.length) return []
    if (connectedSpare(ids, leader?.status?.members.length ?? replicas.length, cuts) >= 0) return []
    const nameOf = (id: number): string => staying[ids.indexOf(id)]?.name ?? `${gid}/${id}`
    return `Without ${machine}, ${name.toLowerCase()} would have no directly connected majority: ${cutsText(cuts, nameOf)}.`
  })
}

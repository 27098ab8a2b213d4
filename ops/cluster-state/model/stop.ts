// Whether replicas may stop. The voters that stay must be ready, undrained and directly connected.

import {
  connectedSpare,
  cutsAmong,
  cutsText,
} from '../../../server/shardmaster/members/connectivity.ts'
import { type NameOf, spareOf } from '../../../server/shardmaster/members/survival.ts'
import { cutsIn } from '../group-cuts.ts'
import { leaderOf, type Observed, respondingIn } from './leader.ts'

/** Why the replicas with the ids `stopping` must not stop; null if they may. */
export function stopObstacle(
  gid: number,
  nodes: readonly Observed[],
  stopping: readonly number[],
  nameOf: NameOf,
): string | null {
  const live = respondingIn(gid, nodes)
  const leader = leaderOf(gid, live)?.status
  if (leader === undefined) return `group ${gid} has no leader`
  if (!leader.isReady) return `group ${gid} has no leader that is ready`
  const nodeOf = (id: number): Observed | undefined => live.find(one => one.status.replica === id)
  const voters = leader.members.map(({ replica, incarnation }) => {
    const name = nameOf(replica)
    const status = nodeOf(replica)?.status
    if (stopping.includes(replica)) return `${name} would stop`
    if (!status) return `${name} does not respond`
    if (status.isDraining) return `${name} is drained`
    return status.isReady && status.incarnation === incarnation ? null : `${name} is not ready`
  })
  const absent = voters.filter(reason => reason !== null)
  if (spareOf(voters.length - absent.length, voters.length) < 0)
    return `group ${gid} would lose its majority: ${absent.join(', ')}`
  const staying = leader.members.filter((_, at) => voters[at] === null).map(one => one.replica)
  const cuts = cutsAmong(staying, cutsIn(gid, live))
  if (connectedSpare(staying, voters.length, cuts) >= 0) return null
  return `group ${gid} would have no directly connected majority: ${cutsText(cuts, nameOf)}`
}

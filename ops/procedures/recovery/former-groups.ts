// The search for a shard takes a silent group that has left to hold nothing (shardkv/recovery/
// locator.ts). So no procedure that starts such a search may run while a former group could still
// have the only copy of a shard, unless the operator gives that group up too.
//
// The controller stops a former group only once that has confirmed that it holds nothing. A group
// that is still assigned to machines has not. Without agents, nothing records that.

import { leaderOf } from '../../cluster-state/model/leader.ts'
import type { ClusterState } from './cluster-state.ts'

type State = Pick<ClusterState, 'groups' | 'present' | 'configs' | 'machines' | 'views'>

/** Why no shard may be declared lost yet; null if one may. `givenUp` are about to be abandoned. */
export function whyFormerGroupsMatter(
  { present, configs, machines, views }: State,
  givenUp: readonly number[] = [],
): string | null {
  const assigned = machines
    .flatMap(({ replicas }) => replicas)
    .filter(({ order, founders }) => order === 'run' && founders === null)
    .map(({ gid }) => gid)
  const abandoned = Object.keys(configs[0]?.abandoned ?? {}).map(Number)
  const settled = [0, ...present, ...abandoned, ...givenUp]
  const silent = [...new Set(assigned)]
    .filter(gid => !settled.includes(gid) && leaderOf(String(gid), views) === undefined)
    .sort((one, other) => one - other)
  if (silent.length === 0) return null
  return (
    `group ${silent.join(', ')} has left and has no leader, and may hold the only copy of some shards: ` +
    `bring it back or recover it, or give it up with shardctl abandon ${[...givenUp, ...silent].join(' ')}`
  )
}

/** Also those that have handed over all their shards, and were switched off. */
export function leaderlessFormerGroups({ groups, present, views }: State): readonly number[] {
  return Object.keys(groups)
    .map(Number)
    .filter(gid => !present.includes(gid) && leaderOf(String(gid), views) === undefined)
}

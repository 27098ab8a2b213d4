// Determines which shards cannot be served now, and why. A replica without a quorum still lists its
// shards as serving, so the state of the whole group is checked too.

import type { HeldShard } from '../../ops/cluster-state/node-status.ts'
import type { GroupView } from './groups.ts'

/**
 * Returns the cause of each shard's outage, or null if the shard is served. `owners` maps each
 * shard to its group in the configuration.
 */
export function outagesOf(
  owners: readonly number[],
  groups: readonly GroupView[],
): readonly (string | null)[] {
  const troubles = new Map(groups.map(group => [group.gid, troubleOf(group)]))
  // The copies in groups that work.
  const copies = owners.map((): HeldShard[] => [])
  for (const { gid, held } of groups)
    if (troubles.get(gid) === null) for (const one of held) copies[one.shard]?.push(one)
  return owners.map((owner, shard) => {
    if (owner === 0) return 'no group has joined'
    return outageOf(owner, copies[shard] ?? [], troubles)
  })
}

function outageOf(
  owner: number,
  current: readonly HeldShard[],
  troubles: ReadonlyMap<number, string | null>,
): string | null {
  // During a move the source serves until it has handed over, whatever the destination's state.
  if (current.some(one => one.phase === 'serving' && !one.isSuspended && !one.isLost)) return null
  if (current.some(({ isLost }) => isLost)) return 'lost in a recovery'
  if (current.some(({ isSuspended }) => isSuspended)) return 'suspended until a recovery completes'
  const source = current.find(({ phase, peer }) => phase === 'awaited' && peer !== 0)?.peer
  const trouble = troubles.get(owner) ?? null
  if (trouble !== null || source === undefined) return trouble
  return troubles.has(source) ? (troubles.get(source) ?? null) : `group ${source} is down`
}

function troubleOf({ name, answering, voting, majority, leader }: GroupView): string | null {
  if (answering === 0) return `${name} is down`
  if (voting < majority) return `${name} has lost quorum`
  if (leader === null) return `${name} has no leader`
  return leader.status?.machine.isDataMissing ? `${name} has lost its data` : null
}

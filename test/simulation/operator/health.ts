// Finds why a cluster is not healthy, judged from inside all its replicas.

import { decisionRange, dueRange, lockRange } from '../../../server/shardkv/layout.ts'
import type { ShardkvStatus } from '../../../server/shardkv/status.ts'
import { gidsOf } from '../../../server/shardmaster/changes/change.ts'
import type { Config } from '../../../server/shardmaster/config/config.ts'
import { hasTypo } from './runbook.ts'
import type { Site } from './site.ts'

/** Null: all replicas vote, and each shard is served by its owner and is nowhere else. */
export function ailmentOf(site: Site): string | null {
  const { cluster } = site
  const master = cluster.leader(0)
  const config = master && cluster.machineOf(master).config()
  if (!config) return 'the shardmasters have no leader'
  if (config.shards.includes(0)) return 'no group has joined'
  const running = cluster.nodes.filter(node => !node.isOff).map(node => node.address.gid)
  const gids = [...new Set([...running, ...gidsOf(config.groups)])]
  const ailments = gids.flatMap(gid => {
    const ailment = ailmentOfGroup(site, config, gid)
    return ailment === null ? [] : [`group ${gid} ${ailment}`]
  })
  if (site.full.size > 0) ailments.push('keys cannot be deleted from full disks')
  return ailments.join('; ') || null
}

function ailmentOfGroup({ cluster, invariants }: Site, config: Config, gid: number): string | null {
  const isPresent = gid === 0 || config.groups[gid] !== undefined
  if (isPresent && hasTypo(config, gid)) return 'has wrong addresses'
  const leader = cluster.leader(gid)
  if (leader === null) return isPresent ? 'has no leader' : null
  const unready = cluster.group(gid).find(node => !node.status()?.isReady)
  if (isPresent && unready !== undefined) return `lacks the vote of ${unready.name}`
  if (gid === 0) return null
  const status = leader.status()?.machine as ShardkvStatus
  const served = invariants.servedBy(leader)
  const owned = [...config.shards.keys()].filter(shard => config.shards[shard] === gid)
  const moving = status.shards.filter(
    ({ phase, peer }) => phase !== 'kept' && (phase !== 'serving' || peer !== 0),
  )
  const isCurrent = status.config === config.num || !isPresent
  if (isCurrent && moving.length === 0 && served.join() === owned.join()) return null
  const moves = moving.map(
    one => `, shard ${one.shard} ${one.phase} (group ${one.peer}, since ${one.config})`,
  )
  return `is at configuration ${status.config} of ${config.num}, serves [${served}] of [${owned}]${moves.join('')}`
}

const LEFTOVERS = {
  'a lock': lockRange,
  'an unfinished transaction': decisionRange,
  'a key with a TTL': dueRange,
}

/** What must be gone some time after the last client has stopped; null: nothing is left. */
export function leftoverOf({ cluster, invariants }: Site): string | null {
  for (const node of cluster.kv.values()) {
    if (!node.status()?.isReady) continue
    for (const shard of invariants.servedBy(node)) {
      for (const [name, rangeOf] of Object.entries(LEFTOVERS)) {
        if ([...node.store.range(rangeOf(shard))].length > 0)
          return `${node.name} keeps ${name} in shard ${shard}`
      }
    }
    if (node.store.hash !== cluster.leader(node.address.gid)?.store.hash)
      return `${node.name} differs from its leader`
  }
  return null
}

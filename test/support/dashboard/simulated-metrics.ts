// The `/metrics` of a simulated node: the gauges that follow from the statuses, and what a test adds.

import type { NodeStatus } from '../../../ops/cluster-state/node-status.ts'
import type { ScrapeResult, Target } from '../../../ops/monitoring/alerts/scrape.ts'
import type { Simulated } from './simulated-nodes.ts'

/** Series without the prefix → value. */
export type Gauges = Record<string, number | boolean | undefined>

export function simulatedScrape(cluster: Simulated, { url, role }: Target): ScrapeResult {
  const status = cluster.statuses.get(url)
  const isService = role === 'archive' || role === 'dashboard'
  if (!isService && (status === undefined || (status.gid === 0 && cluster.isMasterAway)))
    return { type: 'down' }
  const gauges = { ...(status && gaugesOf(cluster, status)), ...cluster.metrics.get(url) }
  const lines = Object.entries(gauges).map(
    ([name, value]) =>
      `${name.startsWith('process_') ? '' : 'shardglass_'}${name} ${Number(value)}`,
  )
  return { type: 'up', text: lines.join('\n') }
}

function gaugesOf(cluster: Simulated, status: NodeStatus): Gauges {
  const { gid, role, members, rules, machine } = status
  const voters = [...cluster.statuses.values()].filter(
    one => one.gid === gid && one.role !== 'stranger',
  )
  const hasQuorum = 2 * voters.length > members.length
  return {
    paxos_is_leader: role === 'leader' && hasQuorum,
    paxos_is_ready: status.isReady && hasQuorum,
    paxos_is_voter: role !== 'stranger',
    paxos_members: members.length,
    rules_current: rules?.current,
    rules_newest: rules?.newest,
    data_missing: machine.isDataMissing,
    ...(gid === 0 ? shardmasterGauges(cluster) : shardGauges(cluster, status)),
  }
}

function shardmasterGauges({ config }: Simulated): Gauges {
  const gauges: Record<string, number> = { master_config_number: config.num }
  for (const gid of config.shards) {
    const name = `master_group_shards{owner="${gid}"}`
    gauges[name] = (gauges[name] ?? 0) + 1
  }
  return gauges
}

function shardGauges({ config }: Simulated, { machine }: NodeStatus): Gauges {
  const served = machine.shards.filter(({ phase }) => phase === 'serving').map(one => one.shard)
  const listed = config.shards.length > 256 ? [] : [...config.shards.keys()]
  return {
    'shards{phase="serving"}': served.length,
    'recovery_shards{state="lost"}': machine.shards.filter(one => one.isLost).length,
    ...Object.fromEntries(listed.map(n => [`shard_serving{shard="${n}"}`, served.includes(n)])),
  }
}

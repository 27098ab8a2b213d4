// Relates the conditions of replicas that may share a host process, and then fail together.

import { machineOf } from '../scrape.ts'
import type { Evidence } from './evidence.ts'
import type { Explanation } from './explanations.ts'

/** The machine of a shardkv replica in a cluster with agents; null for any other subject. */
export function hostingMachineOf({ isManaged, target }: Evidence): string | null {
  return isManaged && target?.role === 'shardkv' ? machineOf(target) : null
}

/** Names the machine of an archive, since a cluster may have two. A replica's name tells it. */
export function archiveOnMachine(evidence: Evidence, predicate: string): Explanation {
  const { target } = evidence
  if (target?.role !== 'archive') return {}
  return { text: `The archive on ${machineOf(target)} ${evidence.render(predicate)}.` }
}

/** Moving shards between the groups of a saturated host would not relieve it. */
export function saturatedHost(evidence: Evidence): Explanation {
  const machine = hostingMachineOf(evidence)
  const replicas = evidence.observation.targets.filter(
    one => one.role === 'shardkv' && machineOf(one) === machine,
  )
  if (replicas.length < 2) return {}
  return {
    action: `The replicas of a host process share one event loop. If machine ${machine} has idle cores, raise SHARDGLASS_HOSTS in its .env and restart its agent; otherwise add cores or machines.`,
  }
}

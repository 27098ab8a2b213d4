// The scrape plan for the local cluster. Prometheus may start before the cluster and outlive it.

import { join, resolve } from 'node:path'
import {
  ALERTMANAGER,
  type ScrapePlan,
  type ScrapeTarget,
} from '../../monitoring/generators/prometheus-config.ts'
import type { LocalCluster } from './defaults.ts'

/** The names of the rule files, which lie in ops/ beside prometheus.yml. */
export const RULE_FILES = ['alerts.yml', 'recording.yml']
export const INTERVAL_SECONDS = 5
/** The shardmasters (0) and the groups that join at the first start. Other groups run as spares. */
const JOINING = new Set([0, 1, 2])

/** Returns the plan for the committed ops/prometheus.yml, with paths relative to that file. */
export function committedPlan(cluster: LocalCluster): ScrapePlan {
  const tokenFile = join('..', cluster.files.readerToken)
  return {
    ...planOf(cluster),
    cluster: 'local',
    tokenFile,
    ruleFiles: RULE_FILES,
    alertmanager: ALERTMANAGER,
  }
}

/** Returns the plan for a running local cluster, with its actual ports and absolute paths. */
export function runningPlan(cluster: LocalCluster, name: string, rulesFolder: string): ScrapePlan {
  const tokenFile = resolve(cluster.files.readerToken)
  const ruleFiles = RULE_FILES.map(file => join(rulesFolder, file))
  return { ...planOf(cluster), cluster: name, tokenFile, ruleFiles }
}

function planOf(
  cluster: LocalCluster,
): Pick<ScrapePlan, 'shardmasters' | 'others' | 'intervalSeconds'> {
  const spares = cluster.nodes
    .filter(({ gid }) => !JOINING.has(gid))
    .map(({ port, gid, replica }): ScrapeTarget => {
      return { address: `127.0.0.1:${port}`, role: 'shardkv', group: gid, replica }
    })
  const services = (['archive', 'dashboard'] as const).map((role): ScrapeTarget => {
    return { address: `127.0.0.1:${cluster.ports[role]}`, role, group: 0, replica: 0 }
  })
  const others = [...spares, ...services]
  return { shardmasters: cluster.shardmasters, others, intervalSeconds: INTERVAL_SECONDS }
}

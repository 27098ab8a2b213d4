// Waits for the groups that join at the first start. Only they and the shardmasters are needed to
// serve keys, so the other processes load afterwards: on a few cores they would delay the
// elections, and the handoff that follows the second join.

import { readSecret } from '../../../server/credentials/secrets.ts'
import { poll } from '../../../server/process/poll.ts'
import { movingShards, readStatus } from '../../cluster-state/cluster-view.ts'
import type { NodeStatus } from '../../cluster-state/node-status.ts'
import { FIRST_CONFIG, JOINING, type LocalCluster } from './defaults.ts'

/** From the start of this process. The others then load, whatever is missing. */
const WAIT_MS_MAX = 20_000
const POLL_MS = 250

/** Each round asks as few nodes as it can, since they are busy starting. */
export async function untilFirstGroupsServe(
  { nodes, files }: LocalCluster,
  isOver: () => boolean,
): Promise<void> {
  const call = { token: readSecret(files.adminToken), timeoutMs: 2_000 }
  const groupServes = async (gid: number): Promise<boolean> => {
    for (const { url } of nodes.filter(node => node.gid === gid)) {
      const { status } = await readStatus(url, call)
      if (status?.isReady) return hasItsShards(status.machine)
    }
    return false
  }
  const allServe = async (): Promise<boolean> => {
    for (const gid of JOINING) if (!(await groupServes(gid))) return false
    return true
  }
  const timeoutMs = WAIT_MS_MAX - performance.now()
  await poll(allServe, isDone => isDone, { intervalMs: POLL_MS, timeoutMs, isOver })
}

/** The handoffs of a later configuration may need the spare group, so they are not awaited. */
export function hasItsShards({ config, shards }: NodeStatus['machine']): boolean {
  if (config === FIRST_CONFIG) return movingShards(shards).length === 0
  return config !== null && config > FIRST_CONFIG
}

// What must hold after all faults are repaired: everything is served again, handoffs end, every key
// reads the same everywhere, and the whole history could be that of a single copy.

import { singleRequest } from '../../../server/client/calls/operation.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { settled } from '../../support/cluster/settled.ts'
import { checkHistory, type Verdict } from '../history/checker.ts'
import type { Operation } from '../history/history.ts'
import { Random } from '../history/random.ts'
import { ChaosViolation } from './arena.ts'
import type { ChaosCluster } from './cluster.ts'
import { eventually } from './command.ts'
import { HttpWay, RecordedClient } from './recorder.ts'

const SETTLE_MS_MAX = 60_000
const COMPARE_MS_MAX = 20_000
const READ_MS_MAX = 20_000

/** Waits until all nodes are ready, know the newest configuration, and no shard is on its way. */
export async function settle(cluster: ChaosCluster): Promise<void> {
  const config = await cluster.shardmasters(SETTLE_MS_MAX).query()
  const gids = [...new Set(cluster.members.map(({ gid }) => gid))]
  const [down] = cluster.members.filter(({ isRunning }) => !isRunning)
  if (down !== undefined)
    throw new ChaosViolation(`${down.name} ended: ${down.output.slice(-2_000)}`)
  await settled(cluster, { config, gids, timeoutMs: SETTLE_MS_MAX }).catch(({ message }) => {
    throw new ChaosViolation(message)
  })
}

/** Reads every key once more, at nodes by chance, into the history. */
export async function readBack(
  cluster: ChaosCluster,
  keys: readonly string[],
  history: Operation[],
): Promise<void> {
  const urls = cluster.members.filter(({ gid }) => gid > 0).map(({ url }) => url)
  const random = new Random(keys.length, 'read back')
  const limits = { attemptMs: 2_000, timeoutMs: READ_MS_MAX }
  const { token } = cluster
  const way = new HttpWay({ id: 'read-back', token, nodes: () => urls, random, ...limits })
  const client = new RecordedClient('end', way, history)
  try {
    for (const key of keys) {
      if (!(await client.run(key, { op: 'get' }))) {
        throw new ChaosViolation(`${key} cannot be read at the end`)
      }
    }
  } finally {
    await way.close()
  }
}

/** Every replica of the owning group holds the same value and version of each key. */
export async function compareReplicas(
  cluster: ChaosCluster,
  keys: readonly string[],
): Promise<void> {
  const connections = new Connections({ perNode: 2 })
  try {
    for (const key of keys) {
      let seen: readonly string[] = []
      const isEqual = await eventually(async () => {
        seen = await copiesOf(cluster, connections, key)
        return seen.length >= 3 && new Set(seen).size === 1
      }, COMPARE_MS_MAX)
      if (!isEqual) throw new ChaosViolation(`replicas differ at ${key}: ${seen.join(' | ')}`)
    }
  } finally {
    await connections.close()
  }
}

/** What each replica of the group that serves the key has of it; others refuse and are left out. */
async function copiesOf(
  cluster: ChaosCluster,
  connections: Connections,
  key: string,
): Promise<readonly string[]> {
  const request = singleRequest({ op: 'get', key, consistency: 'stale' })
  const headers = { authorization: `Bearer ${cluster.token}`, 'shardglass-direct': '1' }
  const members = cluster.members.filter(({ gid }) => gid > 0)
  const copies = await Promise.all(
    members.map(async ({ url }) => {
      const answer = await connections.exchange(url, { ...request, headers }, { timeoutMs: 2_000 })
      if (answer.type === 'failed' || answer.status === 421) return null
      if (answer.status !== 200 && answer.status !== 404) return null
      return answer.status === 404 ? 'absent' : `${answer.headers.etag} ${answer.body}`
    }),
  )
  return copies.filter(copy => copy !== null)
}

/** Undecided is as bad as illegal. */
export function judgeHistory(history: readonly Operation[]): Verdict {
  return checkHistory(history)
}

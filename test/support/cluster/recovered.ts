// The ending that the disaster recovery tests share: the cluster serves every shard to new clients,
// and can be reconfigured. It starts no process, and leaves the same groups joined.

import * as assert from 'uvu/assert'
import type { ConfigView } from '../../../server/client/clerk.ts'
import { placesOf, shardOf } from '../../../server/shardmaster/config/config.ts'
import { type TestCluster, TOKEN, until } from './cluster.ts'
import { settled } from './settled.ts'

/**
 * Needs two joined groups. Its cost grows with the number of shards, so start the cluster with
 * few. The group with the highest gid leaves and joins again, which rebalances the shards.
 */
export async function assertRecovered(cluster: TestCluster): Promise<void> {
  const masters = cluster.shardmasters()
  const config = await masters.query()
  const gids = Object.keys(config.groups).map(Number)
  assert.ok(gids.length >= 2, 'the cluster has two groups')
  // Replicas that a recovery has given up may still run.
  const settledAt = (next: ConfigView) =>
    settled(cluster, { config: next, gids, leadersOnly: true })
  await settledAt(config)
  const keys = keyPerShard(config, 'recovered/')
  const value = await assertServes(cluster, config, keys)

  const last = gids.at(-1)!
  await settledAt(await masters.move(0, gids.find(gid => gid !== config.shards[0])!))
  await settledAt(await masters.leave(last))
  await settledAt(await masters.join(last, placesOf(config, last)!.filter(Boolean)))

  const clerk = cluster.clerk()
  for (const key of keys)
    assert.is(String((await clerk.get(key))?.value), value, `${key} after the moves`)
  await Promise.all(keys.map(key => clerk.delete(key)))
}

/** One key of each shard, in the order of the shards. */
export function keyPerShard({ shards, partitioner }: ConfigView, prefix: string): string[] {
  assert.is(partitioner, 'hash')
  return shards.map((_, shard) => {
    let count = 0
    while (shardOf(prefix + count, partitioner, shards.length) !== shard) count += 1
    return prefix + count
  })
}

/**
 * A new Clerk and a node of each group take turns: each reads what the one before wrote, so two
 * owners of a shard would show. Returns the last value.
 */
async function assertServes(cluster: TestCluster, config: ConfigView, keys: string[]) {
  const clerk = cluster.clerk()
  let value = `clerk at ${config.num}`
  await Promise.all(keys.map(key => clerk.put(key, value)))
  for (const gid of Object.keys(config.groups)) {
    const { url } = await cluster.leader(Number(gid))
    const next = `group ${gid} at ${config.num}`
    const turn = async (key: string) => {
      assert.equal(await request(url, key, { method: 'GET' }), [200, value], `${key} at ${url}`)
      assert.equal(await request(url, key, { method: 'PUT', body: next }), [204, ''])
      assert.is(String((await clerk.get(key))?.value), next)
    }
    await Promise.all(keys.map(turn))
    value = next
  }
  return value
}

/** Retries what a slow machine can cause: an election or a timeout. */
async function request(url: string, key: string, init: RequestInit) {
  const once = init.method === 'PUT' ? { 'idempotency-key': crypto.randomUUID() } : {}
  const headers = { authorization: `Bearer ${TOKEN}`, ...once }
  let result = []
  await until(`${url} answers ${init.method} ${key}`, async () => {
    const response = await fetch(`${url}/v1/kv/${key}`, { ...init, headers })
    result = [response.status, await response.text()]
    return response.status !== 503 && response.status !== 504
  })
  return result
}

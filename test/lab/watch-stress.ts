// Watches under stress, for run-watchers.ts: a node's memory while many start at once, and how long a frozen process
// delays them.

import { execFile } from 'node:child_process'
import { get } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { shardOf } from '../../server/shardmaster/config/config.ts'
import { type ClusterNode, type TestCluster, TOKEN } from '../support/cluster/cluster.ts'

const KEYS = 1_000
const VALUE_BYTES = 4_000

/** All watches go to the leader, which also reads their pages. */
export async function measureMemory(cluster: TestCluster, watchers: number): Promise<void> {
  const clerk = cluster.clerk(60_000)
  const value = 'x'.repeat(VALUE_BYTES)
  await Promise.all(Array.from({ length: KEYS }, (_, index) => clerk.put(`big/${index}`, value)))
  const node = await cluster.leader(1)
  const before = await residentMb(node)
  const startedAt = performance.now()
  const all = Promise.all(Array.from({ length: watchers }, () => listedBytes(node.url)))
  let peak = before
  do peak = Math.max(peak, await residentMb(node))
  while ((await Promise.race([all, sleep(100, null)])) === null)
  const least = (Math.min(...(await all)) / 1e6).toFixed(1)
  console.log(`${watchers} watches of at least ${least} MB each in ${secondsSince(startedAt)}`)
  console.log(`resident memory: ${before} MB before, ${peak} MB at the peak, +${peak - before} MB`)
}

async function residentMb({ pid }: ClusterNode): Promise<number> {
  const { stdout } = await promisify(execFile)('ps', ['-o', 'rss=', '-p', String(pid)])
  return Math.round((Number(stdout) * 1024) / 1e6)
}

/** The bytes up to `current`. The stream stays open. */
function listedBytes(base: string): Promise<number> {
  const headers = { authorization: `Bearer ${TOKEN}`, 'shardglass-ping': '1' }
  return new Promise((resolve, reject) => {
    let bytes = 0
    get(`${base}/v1/watch?prefix=big/`, { headers, agent: false }, response => {
      response.on('error', reject).on('end', () => reject(new Error('a stream has ended')))
      response.on('data', (chunk: Buffer) => {
        bytes += chunk.length
        if (chunk.includes('event: current')) resolve(bytes)
      })
    }).on('error', reject)
  })
}

/** The key is in group 2, while Clerks watch at the first node of group 1. */
export async function measureFailover(cluster: TestCluster): Promise<void> {
  const { shards } = await cluster.shardmasters().query()
  let key = 'key'
  while (shards[shardOf(key, 'hash', shards.length)] !== 2) key += shards.length + key.length
  const cases = {
    'the node that serves the watch': async () => [cluster.node('kv1-0')],
    "the leader of the key's group": async () => [await cluster.leader(2)],
    'the first shardmaster': async () => [cluster.node('sm0')],
    'the leading shardmaster': async () => [await cluster.leader(0)],
    'all of the other group': async () => cluster.group(1),
  }
  console.log('frozen: time until a later put reaches an open watch, and the watch of a new Clerk')
  for (const [name, nodes] of Object.entries(cases)) {
    await cluster.ready()
    console.log(`${name}: ${await delays(cluster, key, await nodes())}`)
  }
}

async function delays(cluster: TestCluster, key: string, frozen: readonly ClusterNode[]) {
  const clerk = cluster.clerk(60_000)
  await clerk.put(key, 'before')
  const open = clerk.watch({ key })
  while ((await open.next()).value.type !== 'current');
  for (const { pid } of frozen) process.kill(pid!, 'SIGSTOP')
  const frozenAt = performance.now()
  const times = [open, cluster.clerk().watch({ key })].map(async events => {
    for await (const event of events)
      if (event.type === 'put' && String(event.value) === 'after') break
    return secondsSince(frozenAt)
  })
  await clerk.put(key, 'after')
  const text = (await Promise.all(times)).join(', ')
  for (const { pid } of frozen) process.kill(pid!, 'SIGCONT')
  return text
}

function secondsSince(ms: number): string {
  return `${((performance.now() - ms) / 1_000).toFixed(1)} s`
}

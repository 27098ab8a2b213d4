// Outcomes on real processes: retries at another node, a group that dies with shards still to give, and shardctl.

import { randomUUID } from 'node:crypto'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Clerk } from '../../server/client/clerk.ts'
import { shardOf } from '../../server/shardmaster/config/config.ts'
import { configOf, refusal, scriptedNode } from '../server/client/scripted-node.ts'
import { TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'

const test = suite('outcomes of a real cluster')
const KEYS = Array.from({ length: 200 }, (_, index) => `key-${index}`)
let cluster: TestCluster
/** Keys of group 1 and of group 2. */
let [first, second]: string[][] = []

test.before(async () => {
  cluster = await TestCluster.start({
    groups: [3, 1],
    joining: [1],
    shardmasters: 1,
    storage: 'memory',
  })
  const masters = cluster.shardmasters(60_000)
  const { shards } = await masters.join(2, [cluster.node('kv2-0').url])
  first = KEYS.filter(key => shards[shardOf(key, 'hash', shards.length)] === 1)
  second = KEYS.filter(key => !first.includes(key))
})
test.after(() => cluster?.stop())

async function addAll(node: string, route: string, keys: string[], name: string, ms = 60_000) {
  const headers = {
    authorization: `Bearer ${TOKEN}`,
    'content-type': 'application/json',
    'idempotency-key': name,
    'shardglass-timeout-ms': String(ms),
  }
  const body = JSON.stringify({ ops: keys.map(key => ({ op: 'add', key })) })
  const url = `${cluster.node(node).url}/v1/${route}`
  return (await fetch(url, { method: 'POST', headers, body })).json()
}

test('a transaction works right after the join, and retries at any node run once', async () => {
  const keys = [first[0], second[0]]
  await cluster.clerk(60_000).atomic(
    [],
    keys.map(key => ({ op: 'add', key })),
  )
  await until('all shards have arrived', async () => {
    const all = await Promise.all(cluster.nodes.slice(1).map(({ name }) => cluster.status(name)))
    return all.every(status => {
      const { config, shards = [] } = status?.machine ?? {}
      return config === 2 && shards.every(({ phase }) => phase === 'serving')
    })
  })
  let transaction = ''
  await until('a transaction is not aborted', async () => {
    transaction = randomUUID()
    return (await addAll('kv1-0', 'atomic', keys, transaction)).outcome === 'applied'
  })
  const batch = randomUUID()
  for (const node of ['kv1-0', 'kv1-1', 'kv2-0']) {
    assert.is((await addAll(node, 'atomic', keys, transaction)).outcome, 'applied')
    const { results } = await addAll(node, 'batch', keys, batch)
    assert.equal(
      results.map(({ value }) => value),
      ['3', '3'],
    )
    assert.is((await addAll(node, 'batch', keys.slice(1), batch)).results[0].status, 422)
  }
})

test('while shards are awaited from a dead group, only their keys fail', async () => {
  await cluster.kill('kv2-0')
  await cluster.shardmasters(60_000).leave(2)
  const endpoints = cluster.group(1).map(({ url }) => url)
  for (const clerk of [
    cluster.clerk(60_000),
    new Clerk({ endpoints, token: TOKEN, timeoutMs: 60_000 }),
  ]) {
    const calls = new Map(KEYS.map((key, at) => [key, at % 2 ? clerk.get(key) : clerk.add(key)]))
    const affected = Promise.allSettled(second.map(key => calls.get(key)))
    await Promise.all(first.map(key => calls.get(key))).finally(() => clerk.close())
    assert.ok((await affected).every(({ status }) => status === 'rejected'))
  }
  const { results } = await addAll('kv1-0', 'batch', KEYS, randomUUID(), 5_000)
  assert.equal(
    KEYS.filter((_, at) => results[at].status === 200),
    first,
  )
})

test('shardctl does not say not_applied when a step after its change fails', async () => {
  let isBegun = false
  const master = await scriptedNode(({ method, target }) => {
    if (target === '/v1/config') return configOf(0, [0], {})
    if (isBegun || !target.startsWith('/v1/upgrade')) return refusal(401, 'unauthorized')
    isBegun = method === 'POST'
    const groups = [{ gid: 0, rules: 2, members: [] }]
    const state = {
      rules: 2,
      newest: 3,
      groups,
      waitsFor: [],
      without: [],
      isHeld: true,
      startsInMs: null,
    }
    return { status: 200, body: JSON.stringify(state) }
  })
  const env = { SHARDGLASS_SHARDMASTERS: master.url, SHARDGLASS_TOKEN: TOKEN }
  const { code, err } = await runShardctl(['--json', 'upgrade', 'finish'], env)
  await master.close()
  assert.equal([isBegun, code, JSON.parse(err).outcome], [true, 3, 'unknown'])
})

test.run()

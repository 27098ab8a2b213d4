// Every kind of read directly after a transaction over two groups of real processes.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Clerk, ListOptions } from '../../server/client/clerk.ts'
import { shardOf } from '../../server/shardmaster/config/config.ts'
import { TestCluster } from '../support/cluster/cluster.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('reads after transactions')
const TURNS = 25
let cluster: TestCluster
let clerk: Clerk
let placeOf: (key: string) => { shard: number; gid: number }

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [1, 1] })
  clerk = cluster.clerk(60_000)
  const { shards, partitioner } = await cluster.shardmasters(60_000).query()
  placeOf = key => {
    const shard = shardOf(key, partitioner, shards.length)
    return { shard, gid: shards[shard]! }
  }
})
test.after(() => cluster?.stop())

/** Writes one key of each group in a transaction. */
async function putPair(prefix: string): Promise<string[]> {
  const candidates = Array.from({ length: 200 }, (_, index) => prefix + index)
  const keys = [1, 2].map(gid => candidates.find(key => placeOf(key).gid === gid)!)
  await clerk.atomic(
    [],
    keys.map(key => ({ op: 'put', key, value: '0' })),
  )
  return keys
}

async function listed(options: ListOptions): Promise<number> {
  let count = 0
  for await (const _ of clerk.list(options)) count += 1
  return count
}

async function watched(options: { prefix: string }): Promise<number> {
  let count = 0
  for await (const { type } of clerk.watch(options)) {
    if (type === 'current') break
    if (type === 'put') count += 1
  }
  return count
}

test('a list, a count and a new watch have all keys of an acknowledged transaction', async () => {
  const counted = (options: ListOptions) => clerk.count(options)
  for (const [name, read] of Object.entries({ listed, counted, watched })) {
    for (let turn = 0; turn < TURNS; turn++) {
      const prefix = `${name}/${turn}/`
      await putPair(prefix)
      assert.is(await read({ prefix }), 2, prefix)
    }
  }
})

test('lists end under a steady stream of transactions', async () => {
  const prefixes = [1, 2, 3, 4, 5, 6].map(writer => `stream/${writer}/`)
  await Promise.all(prefixes.map(putPair))
  let isOver = false
  const writers = prefixes.map(async prefix => {
    while (!isOver) await putPair(prefix)
  })
  try {
    for (let turn = 0; turn < TURNS; turn++) assert.is(await listed({ prefix: 'stream/' }), 12)
  } finally {
    isOver = true
    await Promise.all(writers)
  }
})

test('a client that meets the locks of its last transaction is not told of overload', async () => {
  const keys = await putPair('loop/')
  for (let turn = 0; turn < TURNS; turn++) {
    await clerk.transact(async t => {
      await Promise.all(keys.map(async key => t.put(key, String(Number(await t.get(key)) + 1))))
    })
  }
  for (const key of keys) assert.is(Number((await clerk.get(key))?.value), TURNS)
  for (const { url } of [...cluster.group(1), ...cluster.group(2)]) {
    const headers = { authorization: `Bearer ${cluster.shardctlEnv.SHARDGLASS_TOKEN}` }
    const metrics = await (await fetch(`${url}/metrics`, { headers })).text()
    assert.match(metrics, /code="overloaded".*\} 0/)
    assert.not.match(metrics, /code="overloaded".*\} [1-9]/)
  }
})

test('a shard is listed and counted while the other group is down', async () => {
  const prefix = 'alone/'
  const [, key] = await putPair(prefix)
  assert.is(await clerk.count({ prefix }), 2)
  await cluster.kill(cluster.group(1)[0]!.name)
  const options = { prefix, shard: placeOf(key!).shard }
  assert.equal([await listed(options), await clerk.count(options)], [1, 1])
})

test.run()

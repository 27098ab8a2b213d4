// The development cluster inside the test's own process.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DevCluster } from '../../../../ops/machine/dev/cluster.ts'
import { Clerk } from '../../../../server/client/clerk.ts'

const test = suite('development cluster')

async function withCluster(options, work) {
  const cluster = await DevCluster.start(options)
  const { shardmasters, token } = cluster.access
  const clerk = new Clerk({ shardmasters, token, timeoutMs: 60_000 })
  try {
    await work(cluster, clerk)
  } finally {
    await clerk.close()
    await cluster.stop()
  }
}

function statuses({ groups, token }) {
  const headers = { authorization: `Bearer ${token}` }
  const read = async url => (await fetch(`${url}/v1/status`, { headers })).json()
  return Promise.all(Object.values(groups).flat().map(read))
}

test('at the start, each of two groups serves half of the shards at the newest version', () =>
  withCluster({}, async ({ access }, clerk) => {
    const found = await statuses(access)
    assert.is(found.length, 2)
    for (const { rules, machine } of found) {
      assert.is(rules.current, rules.newest)
      assert.equal(
        machine.shards.map(({ phase }) => phase),
        Array(32).fill('serving'),
      )
    }
    await clerk.atomic(
      [],
      [...'abcdefgh'].map(key => ({ op: 'add', key, amount: 1 })),
    )
    for (const { machine } of await statuses(access)) {
      assert.ok(machine.shards.some(({ keys, unfinished }) => keys > 0 || unfinished > 0))
    }
  }))

test('a group of three replicas outlives one of them', () =>
  withCluster({ groups: 1, replicas: 3 }, async (cluster, clerk) => {
    await clerk.add('count')
    await cluster.stopNode(cluster.access.url)
    assert.instance(await fetch(cluster.access.url).catch(error => error), Error)
    assert.is((await clerk.add('count')).value, 2)
  }))

test.run()

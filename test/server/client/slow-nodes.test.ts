// What the Clerk tells a node about its deadlines, and where it turns when a replica is frozen.

import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Call } from '../../../server/client/calls/call.ts'
import { NodeQueue } from '../../../server/client/calls/node-queue.ts'
import { problemOf } from '../../../server/client/problem.ts'
import { Router } from '../../../server/client/routing/router.ts'

const test = suite('slow and frozen nodes')
const SERVERS = ['http://a:1', 'http://b:1', 'http://c:1']
const SILENCE = { type: 'failed', reason: 'timeout', isDefinite: false, cause: new Error('silent') }

async function routerOf(servers) {
  const config = { num: 1, shards: [1], groups: { 1: servers }, partitioner: 'hash' }
  const router = new Router({ query: async () => config, handoffs: async () => [] })
  await router.latest({})
  return router
}

test('a silent leader is never tried twice in a row, whichever replica failed before it', async () => {
  for (const servers of [SERVERS, ['', SERVERS[0], '', ...SERVERS.slice(1)]]) {
    const router = await routerOf(servers)
    const leader = servers.indexOf(SERVERS[1])
    const asked = new Set()
    for (const _ of servers) {
      router.onServed({ gid: 1, base: SERVERS[1] }, 0)
      router.learn(router.target('k'), problemOf(421, { config: 1, gid: 1, leader }))
      router.suspect(router.target('k'))
      asked.add(router.target('k').base)
    }
    assert.equal([...asked].sort(), [SERVERS[0], SERVERS[2]])
  }
})

/** The seconds that the node is given for reads with these timeouts, and the ms for its retries. */
async function timesGiven(timeoutsMs, attemptTimeoutMs?) {
  let given = null
  const exchange = async (_, { headers }) => {
    const timeoutMs = headers['shardglass-timeout-ms']
    const retryMs = headers['shardglass-retry-ms']
    given = [Math.round(timeoutMs / 100) / 10, Math.round(retryMs / 10) * 10]
    return SILENCE
  }
  const queue = new NodeQueue({ connections: { exchange }, headers: () => ({}), attemptTimeoutMs })
  const calls = timeoutsMs.map(
    (timeoutMs, index) => new Call({ op: 'get', key: `k${index}` }, { timeoutMs }),
  )
  for (const call of calls) call.close()
  await Promise.all(calls.map(call => new Promise(resolve => queue.submit(call, resolve))))
  return given
}

test('a node gets the whole deadline, and gives up on a key while all calls still wait', async () => {
  assert.equal(await timesGiven([10_000]), [9.5, 400])
  assert.equal(await timesGiven([200, 10_000]), [9.5, 100])
  assert.equal(await timesGiven([Number.POSITIVE_INFINITY]), [60, 400])
  assert.equal(await timesGiven([10_000], 2_000), [1.9, 400])
})

test.run()

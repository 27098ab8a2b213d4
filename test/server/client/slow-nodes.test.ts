// What the Clerk's short first deadlines mean for nodes that are slow, and for replicas that are frozen.

import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Call } from '../../../server/client/calls/call.ts'
import { NodeQueue } from '../../../server/client/calls/node-queue.ts'
import { lockStore } from '../../../server/client/locks/store.ts'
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

test('the reads of a lock leave a frozen replica within the second that a single try has', async () => {
  for (const router of [await routerOf(SERVERS), new Router(null, SERVERS)]) {
    const waits = []
    const exchange = async (base, _, { timeoutMs, silenceMs = timeoutMs }) => {
      const body = Buffer.from('{"keys":[],"next":null}')
      if (base !== SERVERS[0])
        return { type: 'answer', status: 200, headers: { 'shardglass-shard': '0' }, body }
      waits.push(silenceMs)
      return SILENCE
    }
    const sources = { connections: { exchange }, headers: {}, timeoutMs: 60_000, refresh() {} }
    const store = lockStore('job', null, router, sources)
    const list = () => store.list('job/', new AbortController().signal).next()
    assert.ok((await list().catch(list)).done)
    assert.equal(waits, [500])
  }
})

function read(key, timeoutMs, state = {}) {
  return Object.assign(new Call({ op: 'get', key }, { timeoutMs, hasDefaultTimeout: false }), state)
}

/** The deadline that the node is given for these calls. */
async function nodeDeadline(calls, silenceMsFirst) {
  let deadlineMs = null
  const exchange = async (_, { headers }) => {
    deadlineMs = Number(headers['shardglass-timeout-ms'])
    return SILENCE
  }
  const silence = { silenceMsFirst, silenceMsMax: 2_000 }
  const queue = new NodeQueue({ connections: { exchange }, headers: () => ({}), ...silence })
  for (const call of calls) call.close()
  await Promise.all(calls.map(call => new Promise(resolve => queue.submit(call, resolve))))
  return deadlineMs
}

test('a call is cut short by the deadline of another in its batch only once', async () => {
  assert.is(await nodeDeadline([read('a', 60), read('b', 60_000)], 500), 50)
  const retried = read('b', 60_000, { isStalled: true, timeouts: 1 })
  assert.is(await nodeDeadline([read('a', 60), retried], 500), 801, '800, and 1 for the body')
})

test('a lone call at the only endpoint is not cut short', async () => {
  assert.is(await nodeDeadline([read('a', 60_000)], 500), 400)
  assert.is(await nodeDeadline([read('a', 60_000)], Number.POSITIVE_INFINITY), 1_800)
})

test.run()

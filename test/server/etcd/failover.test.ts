// What a front says when it reaches no leader: the real link, to nodes whose responses are scripted.

import { once } from 'node:events'
import { createServer } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Clerk } from '../../../server/client/clerk.ts'
import { PATIENCE_MS } from '../../../server/client/keyspaces/keyspace-client.ts'
import { KEYSPACE_PATH, linkOf } from '../../../server/client/keyspaces/link.ts'
import { startFront } from '../../../server/etcd/front.ts'
import { decodeCalls, kindOf } from '../../../server/shardkv/keyspaces/calls.ts'
import { encode } from '../../../server/shardkv/keyspaces/form.ts'
import { resultsForm } from '../../../server/shardkv/keyspaces/results.ts'
import { GrpcClient } from '../../support/etcd/grpc-client.ts'
import { until } from '../../support/until.ts'

const test = suite('failover of etcd clients')
const NO_LEADER = '14 etcdserver: no leader'
const UNSENT = '14 there is no connection available'
const UNKNOWN = '14 etcdserver: request timed out'
const KEY = { key: 'a' }
const WRITES = {
  Put: KEY,
  DeleteRange: KEY,
  Txn: { success: [{ request_put: KEY }] },
  Compact: { revision: 1 },
  LeaseGrant: { TTL: 60 },
  LeaseRevoke: { ID: 1n },
  Lock: { name: 'a', lease: 1n },
  Unlock: KEY,
  Campaign: { name: 'a', lease: 1n },
}
const READS = { Range: KEY, Txn: {}, LeaseTimeToLive: { ID: 1n }, LeaseLeases: {}, Alarm: {} }
const closing = []

Object.assign(PATIENCE_MS, { failAtOnce: 100, failSoon: 200 })
test.after.each(async () => {
  for (const close of closing.splice(0)) await close()
})

function resultOf({ type }, isDeleting: boolean) {
  if (type === 'status') return { type: 'failed', failure: 'missing', compacted: 0 }
  const outcomes = [{ type: 'op', revision: 2, page: null, deleted: 0 }]
  return { type: 'done', revision: 2, isDeleting, outcome: { type: 'txn', isMet: true, outcomes } }
}

/** `rig.script` gets each batch's kind and first call, and returns `ok`, `deleting` or a problem's code. */
async function start(script) {
  const rig = { script, isSilent: false }
  const respond = async (request, response) => {
    if (rig.isSilent) return
    if (!request.url.startsWith(KEYSPACE_PATH)) return response.writeHead(204).end()
    const calls = decodeCalls(await buffer(request))
    const code = await rig.script(kindOf(calls[0]), calls[0])
    if (code === 'ok' || code === 'deleting') {
      const results = calls.map(call => resultOf(call, code === 'deleting'))
      return response.end(encode(resultsForm, results))
    }
    const outcome = code === 'timeout' ? 'unknown' : 'not_applied'
    response.writeHead(503).end(JSON.stringify({ type: `urn:shardglass:${code}`, outcome }))
  }
  const nodes = [0, 1].map(() => createServer(respond).listen(0, '127.0.0.1'))
  await Promise.all(nodes.map(node => once(node, 'listening')))
  const endpoints = nodes.map(node => `http://127.0.0.1:${node.address().port}`)
  const clerk = new Clerk({ endpoints, token: 'any' })
  const address = { host: '127.0.0.1', port: 0 }
  const options = { address, tls: null, tokens: 'open', members: () => [], log: assert.unreachable }
  const front = await startFront({ ...options, link: linkOf(clerk) })
  const url = `http://127.0.0.1:${front.port}`
  const plain = new GrpcClient(url)
  const needing = new GrpcClient(url)
  needing.metadata.set('hasleader', 'true')
  closing.push(
    () => [plain, needing, clerk].map(client => client.close()),
    front.stop,
    () => nodes.map(node => node.close().closeAllConnections()),
  )
  return Object.assign(rig, { url, plain, needing })
}

function endOf(client, name: string, request): Promise<string> {
  return client.call(name, request, { deadline: Date.now() + 60_000 }).then(
    () => 'ok',
    ({ code, details }) => `${code} ${details}`,
  )
}

async function allEnd(client, requests, expected: string): Promise<void> {
  const checks = Object.entries(requests).map(async ([name, request]) =>
    assert.is(await endOf(client, name, request), expected, name),
  )
  await Promise.all(checks)
}

test('without a leader, reads and unsent writes get the errors on which clients go elsewhere', async () => {
  const { plain, needing } = await start(() => 'no-leader')
  await Promise.all([allEnd(plain, READS, NO_LEADER), allEnd(plain, WRITES, UNSENT)])
  for (const requests of [READS, WRITES]) await allEnd(needing, requests, NO_LEADER)
  const streams = ['Watch', 'LeaseKeepAlive', 'Observe'].map(name => needing.stream(name))
  streams.push(plain.stream('LeaseKeepAlive'))
  streams.at(-1).call.write({ ID: 1n })
  await until('the streams end', () => streams.every(({ error }) => error !== null))
  for (const { error } of streams) assert.is(`${error.code} ${error.details}`, NO_LEADER)
  const { leader, errors } = await plain.call('Status')
  assert.equal([leader, errors], [0n, ['etcdserver: no leader']])
})

test('the checks of health agree with the calls, and liveness stays', async () => {
  const rig = await start(() => 'ok')
  const { url, plain, needing } = rig
  const paths = ['health', 'readyz', 'readyz/linearizable_read']
  const liveness = ['livez', 'health?serializable=true', 'readyz?exclude=linearizable_read']
  const statuses = async (list, method = 'GET') => {
    const responses = await Promise.all(list.map(path => fetch(`${url}/${path}`, { method })))
    return [...new Set(responses.map(({ status }) => status))].join()
  }
  const watch = plain.stream('grpc.health.v1.Health/Watch')
  await watch.ask({})
  rig.script = () => 'no-leader'
  assert.is(await endOf(needing, 'Put', KEY), NO_LEADER)
  assert.equal([await statuses(paths), await statuses(paths, 'OPTIONS')], ['503', '503'])
  assert.is(await statuses(liveness), '200')
  assert.is((await plain.call('Check')).status, 2)
  await until('the watcher hears of it', () => watch.responses.length > 1)
  rig.script = () => 'ok'
  await until('the watcher hears of the end', () => watch.responses.length > 2)
  assert.equal(watch.responses, [{ status: 1 }, { status: 2 }, { status: 1 }])
  assert.is(await endOf(needing, 'Put', KEY), 'ok')
  assert.is(await statuses(paths), '200')
})

test('a write that may have run waits for its outcome, while the writes behind it are refused', async () => {
  const held = Promise.withResolvers()
  const firstAttempts = new Map([
    ['lost', 'timeout'],
    ['hanging', held.promise],
  ])
  const rig = await start((_kind, { success }) => {
    const key = success?.[0].key
    const code = firstAttempts.get(key) ?? 'no-leader'
    firstAttempts.delete(key)
    return code
  })
  const hanging = endOf(rig.needing, 'Put', { key: 'hanging' })
  await until('the first is sent', () => firstAttempts.size < 2)
  const lost = endOf(rig.needing, 'Put', { key: 'lost' })
  await until('both are sent', () => firstAttempts.size === 0)
  // The second refusal comes after a pause, in which the front looks at its batches again.
  for (const _ of [1, 2]) assert.is(await endOf(rig.plain, 'Put', KEY), UNSENT)
  rig.script = () => 'ok'
  held.resolve('ok')
  assert.equal([await lost, await hanging], ['ok', 'ok'])
})

test('a call that has written, and then loses the leader, has an unknown outcome', async () => {
  const calls = { ...WRITES, Compact: { revision: 1, physical: true } }
  const rig = await start(null)
  for (const name of ['Compact', 'DeleteRange', 'LeaseRevoke']) {
    rig.script = () => 'ok'
    await until('the front serves', async () => (await rig.plain.call('Check')).status === 1)
    rig.script = kind => (kind === 'write' ? 'deleting' : 'no-leader')
    assert.is(await endOf(rig.needing, name, calls[name]), UNKNOWN, name)
  }
})

test('a move and a slow leader are waited for, also after a failed attempt', async () => {
  const longMs = 5 * PATIENCE_MS.failSoon
  for (const isMove of [true, false]) {
    let isOver: Promise<unknown> | null = null
    let isMoving = isMove
    const { needing } = await start(async () => {
      if (isOver !== null) return isMoving ? 'shard-moving' : isOver.then(() => 'ok')
      isOver = sleep(longMs).then(() => (isMoving = false))
      return 'no-leader'
    })
    assert.is(await endOf(needing, 'Put', KEY), 'ok')
  }
})

test('a read ends also if every node is silent, and so no attempt fails', async () => {
  const rig = await start(() => 'ok')
  assert.is(await endOf(rig.plain, 'Put', KEY), 'ok')
  rig.isSilent = true
  assert.is(await endOf(rig.plain, 'Range', KEY), NO_LEADER)
})

test.run()

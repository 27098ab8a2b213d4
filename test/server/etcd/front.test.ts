// What the front does where etcd has no counterpart: pages, slow watchers, lost leaders and browsers.

import { once } from 'node:events'
import { request } from 'node:http'
import { connect, constants } from 'node:http2'
import { json } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Counts } from '../../../server/etcd/counts.ts'
import { range } from '../../../server/etcd/kv.ts'
import { membersFor } from '../../../server/etcd/members.ts'
import { RANGE_REQUEST } from '../../../server/etcd/wire/messages.ts'
import { keyOf } from '../../support/core/directed-keyspace.ts'
import { startFrontCluster } from '../../support/etcd/front-cluster.ts'
import { until } from '../../support/until.ts'

const test = suite('etcd front')
let rig: Awaited<ReturnType<typeof startFrontCluster>>

test.before(async () => {
  rig = await startFrontCluster({ replicas: 3 })
})
test.after(() => rig.stop())
test.after.each(() => assert.equal(rig.faults, []))

const under = (prefix: string) => ({ key: `${prefix}/`, range_end: `${prefix}0` })

async function fill(prefix: string, count: number): Promise<void> {
  const putOf = index => ({ request_put: { key: `${prefix}/${keyOf(index)}` } })
  for (let first = 0; first < count; first += 100) {
    const success = Array.from({ length: 100 }, (_, at) => putOf(first + at))
    await rig.etcd.call('Txn', { success })
  }
}

test('a paged list counts its keys once, also if its pages alternate between two fronts', async () => {
  await fill('list', 6_000)
  const real = rig.keyspace(1)
  let passed = 0
  const call = async (...args) => {
    const result = await real.call(...args)
    passed += result.outcome.outcomes[0].page.count
    return result
  }
  const scope = { client: { id: 1, call }, context: {} }
  const fronts = [new Counts(), new Counts()]
  let next = { ...RANGE_REQUEST.create(), ...under('list'), limit: 100 }
  for (let page = 0; page < 59; page++) {
    const { kvs, count, header } = await range(scope, next, fronts[page % 2])
    assert.equal([kvs[0].key, count], [`list/${keyOf(100 * page)}`, 6_000 - 100 * page])
    next = { ...next, key: `${kvs.at(-1).key}\0`, revision: header.revision }
  }
  assert.ok(passed < 5 * 6_000, `${passed} keys were passed`)
})

test('a large delete is one response to its caller, and one to a watcher', async () => {
  await fill('gone', 4_000)
  const watch = rig.etcd.stream('Watch')
  await watch.ask({ create_request: { ...under('gone'), prev_kv: true } })
  const { header, deleted } = await rig.etcd.call('DeleteRange', under('gone'))
  assert.is(deleted, 4_000)
  assert.is((await rig.etcd.call('Range', under('gone'))).header.revision, header.revision)
  await until('the events', () => watch.responses.length > 1)
  const { events } = watch.responses[1]
  assert.is(events.filter(({ kv, prev_kv }) => kv.key === prev_kv.key).length, 4_000)
  watch.call.cancel()
})

test('a watcher that does not read delays no other, and later gets every event', async () => {
  const [slow, quick] = [0, 1].map(() => rig.connect(rig.url).stream('Watch'))
  for (const watch of [slow, quick]) await watch.ask({ create_request: under('slow') })
  slow.call.pause()
  const revisions = []
  for (let index = 0; index < 60; index++) {
    if (index === 30) await rig.move()
    revisions.push((await rig.etcd.put('slow/key', Buffer.alloc(300_000))).header.revision)
  }
  await until('the events of the quick watcher', () => quick.events().length === 60)
  assert.ok(slow.events().length < 60)
  slow.call.write({ progress_request: {} })
  slow.call.resume()
  await until('the progress', () => slow.responses.at(-1).watch_id === -1n)
  for (const watch of [slow, quick]) {
    assert.equal(
      watch.events().map(({ kv }) => kv.mod_revision),
      revisions,
    )
    watch.call.cancel()
  }
})

test('without credentials, a web page reaches no keyspace', async () => {
  const statusOf = headers =>
    new Promise(resolve => {
      const options = { method: 'POST', headers, agent: false }
      request(`${rig.url}/v3/kv/put`, options, response =>
        resolve(response.resume().statusCode),
      ).end('{"key":"YQ=="}')
    })
  assert.is(await statusOf({}), 200)
  assert.is(await statusOf({ origin: rig.url }), 200)
  assert.is(await statusOf({ origin: 'http://other.example' }), 403)
  assert.is(await statusOf({ 'sec-fetch-site': 'cross-site' }), 403)
  assert.is(await statusOf({ host: 'rebound.example' }), 403)
})

test('the members are URLs that select the same keyspace, or else the one that was used', () => {
  const urlsFor = (authority: string) => {
    const caller = { authority, connection: { serverName: null, isSecure: true, localPort: 4379 } }
    const members = membersFor(caller, ['https://a.test:4379', 'https://b.test:4379'], 1n)
    return members.flatMap(({ clientURLs }) => clientURLs).join()
  }
  assert.is(urlsFor('b.test:4379'), 'https://a.test:4379,https://b.test:4379')
  assert.is(urlsFor('events.b.test'), 'https://events.a.test:4379,https://events.b.test:4379')
  assert.is(urlsFor('proxy.test:2379'), 'https://proxy.test:2379')
  assert.is(urlsFor('upstream'), 'https://a.test:4379,https://b.test:4379')
})

test('JSON over HTTP/2, as a proxy sends it, is served beside gRPC', async () => {
  const session = connect(rig.url)
  const post = (path: string, body: object, headers = {}) =>
    session.request({ ':method': 'POST', ':path': path, ...headers }).end(JSON.stringify(body))
  const key = btoa('h2')
  try {
    const watch = post('/v3/watch', { create_request: { key } })
    assert.ok(JSON.parse(await once(watch, 'data')).result.created)
    const event = once(watch, 'data')
    const { header } = await json(post('/v3/kv/put', { key, value: btoa('x'.repeat(100_000)) }))
    assert.match(String(await event), `"revision":"${header.revision}"`)
    watch.close(constants.NGHTTP2_CANCEL)
    assert.is(atob((await json(post('/v3/kv/range', { key }))).kvs[0].value).length, 100_000)
    assert.is((await json(post('/v3/kv/put', {}))).code, 3)
    assert.is((await json(post('/v3/kv/put', { key }, { ':authority': 'rebound.test' }))).code, 7)
    assert.is((await json(session.request({ ':path': '/health' }))).health, 'true')
  } finally {
    session.destroy()
  }
})

test('a write outlasts a failover, and without a majority only a stream that needs a leader ends', async () => {
  const plain = rig.etcd.stream('Watch')
  const demanding = rig.connect(rig.url)
  demanding.metadata.set('hasleader', 'true')
  const needing = demanding.stream('Watch')
  for (const watch of [plain, needing]) await watch.ask({ create_request: { key: 'last' } })
  const { shards, groups } = await rig.masters.query()
  const headers = { authorization: `Bearer ${rig.cluster.access.token}` }
  const urls = groups[shards[1]]
  const { leader } = await (await fetch(`${urls[0]}/v1/status`, { headers })).json()
  const first = urls[leader]
  const second = urls[(leader + 1) % 3]
  await Promise.all([rig.cluster.stopNode(first), rig.etcd.put('last', 'write')])
  await until('the event', () => plain.events().length === 1 && needing.events().length === 1)
  await rig.cluster.stopNode(second)
  await until('the end of the stream', () => needing.error !== null)
  assert.is(needing.error.details, 'etcdserver: no leader')
  assert.is(plain.error, null)
  plain.call.cancel()
})

test.run()

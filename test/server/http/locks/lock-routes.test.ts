// Locks over HTTP, beside Clerks. test/cluster/locks.test.ts adds earlier releases and a crash.

import '../../../support/steady-clock.ts'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KvNode } from '../../../support/http/kv-node.ts'
import { LiveApi } from '../../../support/http/live-api.ts'
import { prepare } from '../../../support/prepare.ts'
import { sized } from '../../../support/size.ts'
import { until } from '../../../support/until.ts'

const test = suite('lock routes')
const LONG = { ttlMs: 600_000 }
let api: LiveApi

prepare(test, async () => {
  api = await LiveApi.start()
})
test.after(() => api?.stop())

const acquire = (name, options, wait = '1h') =>
  api.send(`POST /v1/locks/${name}?ttl=10min&wait=${wait}`, options)
const renew = (name, { etag }, more) =>
  api.send(`PUT /v1/locks/${name}?ttl=1h`, { 'if-match': etag, ...more })
const release = (name, { etag }, node = 0) =>
  api.send(`DELETE /v1/locks/${name}`, { 'if-match': etag, node })

async function queued(name, count) {
  while ((await api.clerk.lockInfo(name)).waiting !== count) await sleep(1)
}

test('a lock is acquired, inspected, renewed and released, each at any node', async () => {
  const name = 'größe/1'
  const held = await acquire(name, { body: 'Zoë', 'idempotency-key': 'first' }, 0)
  assert.is(held.etag, `"${held.json.version}"`)
  for (const wait of [0, '30ms']) {
    const { json } = await acquire(name, { body: 'Zoë', node: 1 }, wait)
    assert.equal(
      [json.status, json.type, json.outcome],
      [409, 'urn:shardglass:lock-held', 'not_applied'],
    )
  }
  const again = { node: 1, 'idempotency-key': 'renewal' }
  assert.is((await renew(name, held, again)).etag, held.etag)
  const { holder, waiting } = (await api.send(`GET /v1/locks?key=${name}`)).json
  assert.equal(
    [holder.value, holder.version, holder.ttl > 600, waiting],
    ['Zoë', held.json.version, true, 0],
  )
  assert.is((await release(name, held, 1)).status, 204)
  await using next = await api.clerk.lock(name, LONG)
  assert.is((await renew(name, held, again)).status, 412)
  assert.is((await release(name, held)).status, 204)
  assert.is((await api.clerk.get(name)).version, next.version)
})

test('await using releases a lock when its block throws', async () => {
  const work = async () => {
    await using lock = await api.clerk.lock('block', LONG)
    throw lock
  }
  assert.is((await work().catch(lock => lock)).isHeld, false)
  assert.equal(await api.clerk.lockInfo('block'), { holder: null, waiters: [], waiting: 0 })
})

test('the node does not renew a lock that it has granted', async () => {
  await until(
    'it is granted',
    async () => (await api.send('POST /v1/locks/brief?ttl=1&wait=1h')).status === 200,
  )
  assert.is((await acquire('brief', {}, 30)).status, 200)
})

test('HTTP waiters and Clerks pass through one lock in order of arrival, and through a move', async () => {
  const first = await acquire('crowd')
  const overHttp = async (body, index) => {
    const held = await acquire('crowd', {
      body,
      node: index % 2,
      'idempotency-key': `crowd-${body}`,
    })
    assert.is(held.status, 200, held.text)
    return { release: () => release('crowd', held, index % 3 === 0 ? 0 : 1) }
  }
  const byClerk = value => api.newClerk().lock('crowd', { ...LONG, value })
  const labels = Array.from({ length: sized(16, 100) }, (_, index) => String(index))
  const history = []
  const hold = async (label, lock) => {
    history.push(label)
    await (label === labels[labels.length / 2] ? api.move('crowd') : sleep(1))
    history.push(label)
    await lock.release()
  }
  const turns = []
  for (const [index, label] of labels.entries()) {
    turns.push((index % 4 < 2 ? overHttp : byClerk)(label, index).then(lock => hold(label, lock)))
    await queued('crowd', turns.length)
  }
  const { waiters } = (await api.send('GET /v1/locks/crowd')).json
  assert.equal(
    waiters.map(({ value }) => value),
    labels,
  )
  await Promise.all([release('crowd', first), ...turns])
  assert.equal(
    history,
    labels.flatMap(label => [label, label]),
  )
})

test('a retried acquire gets its lock back at another node, but never one that has expired', async () => {
  const attempt = node => acquire('retried', { node, 'idempotency-key': 'once' }, 0)
  const held = await attempt(0)
  assert.is((await acquire('retried', { 'idempotency-key': 'another' }, 0)).status, 409)
  const waiter = api.clerk.lock('retried', LONG)
  await queued('retried', 1)
  assert.is((await attempt(1)).etag, held.etag)
  await api.clerk.touch('retried', 1)
  const other = await waiter
  assert.is((await attempt(1)).status, 409)
  await other.release()
  assert.ok((await attempt(0)).json.version > other.version)
})

test('a retry that queues behind its own first attempt gets the same lock', async () => {
  const first = await acquire('twice')
  const attempts = [0, 1].map(node => acquire('twice', { node, 'idempotency-key': 'twice' }))
  await queued('twice', 2)
  await release('twice', first)
  const [one, other] = await Promise.all(attempts)
  assert.equal([one.status, one.etag], [200, other.etag])
})

test('an attempt that ends during its write frees the lock, unless a retry may have been granted it', async () => {
  for (const headers of [{}, { 'idempotency-key': 'retryable' }]) {
    const node = new KvNode()
    node.backend.script = ({ type }) => {
      if (type === 'write') node.app.endStreams()
      return 'run'
    }
    const { outcome } = await (await node.request('POST', '/v1/locks/job', { headers })).json()
    const expected = 'idempotency-key' in headers ? [true, 'unknown'] : [false, 'not_applied']
    assert.equal([node.backend.data.has('job'), outcome], expected)
  }
})

test("a waiter's write follows a release at its node without waiting for the release's result", async () => {
  const node = new KvNode()
  const { backend } = node
  const headers = { 'if-match': (await node.request('POST', '/v1/locks/job')).headers.get('etag') }
  const waiter = node.request('POST', '/v1/locks/job?wait=1h')
  // The second read is the one after the feed has started. This feed reports no changes.
  await until('it watches', () => backend.seen.filter(({ type }) => type === 'get').length >= 2)
  const released = node.request('DELETE', '/v1/locks/job', { headers })
  const from = backend.seen.length
  await Promise.all([released, waiter])
  node.app.endStreams()
  assert.is(backend.seen[from].write?.op, 'put')
})

test('a mistaken request is refused with its cause', async () => {
  for (const [line, options, cause] of [
    ['POST /v1/locks', {}, 'name the lock'],
    ['POST /v1/locks/x?ttl=0', {}, 'ttl must be'],
    ['POST /v1/locks/x', { 'if-match': '"1"' }, 'renew with PUT'],
    ['POST /v1/locks/x', { body: 'x'.repeat(1025) }, 'exceeds 1024'],
    ['POST /v1/locks/x', { body: Buffer.from([255]) }, 'UTF-8'],
    ['POST /v1/locks/x', { body: '{"ttl":60}' }, 'put ?ttl= in the URL'],
    ['POST /v1/locks/x', { body: '{"by": "a", "ttlMs": 60}' }, 'put ?ttl= in the URL'],
    ['POST /v1/locks/x?ttl=1', { body: 'ttl=1&wait=5' }, 'put ?wait= in the URL'],
    ['PUT /v1/locks/x?ttl=1', {}, 'If-Match'],
    ['PUT /v1/locks/x', { 'if-match': '1' }, 'needs ?ttl='],
    ['DELETE /v1/locks/x', { 'if-match': '*' }, 'If-Match'],
  ]) {
    assert.match((await api.send(line, options)).json.detail, cause)
  }
})

test('a node takes 1,000 acquires of one lock at a time', async () => {
  const node = new KvNode()
  const held = []
  const submit = node.backend.submit.bind(node.backend)
  node.backend.submit = (...call) => held.push(call)
  const headers = { 'shardglass-timeout-ms': '60000' }
  const all = Array.from({ length: 1_001 }, () =>
    node.request('POST', '/v1/locks/job', { headers }),
  )
  assert.match((await (await Promise.race(all)).json()).detail, '1000 requests wait')
  node.backend.submit = submit
  for (const call of held) submit(...call)
  assert.is((await Promise.all(all)).filter(({ status }) => status === 409).length, 999)
})

test('a renewal does not make a permanent key expire', async () => {
  const { version } = await api.clerk.put('permanent', 'data')
  assert.match((await renew('permanent', { etag: `"${version}"` })).json.detail, 'not a lock')
  assert.is((await api.clerk.lockInfo('permanent')).holder.ttlMs, null)
})

test('a lock that its holder has overwritten is named as no lock', async () => {
  const lock = await api.clerk.lock('leader', LONG)
  await api.clerk.put('leader', 'address')
  await lock.release()
  for (const timeoutMs of [0, 30]) {
    const error = await api.clerk.lock('leader', { timeoutMs }).catch(error => error)
    const { json } = await acquire('leader', {}, `${timeoutMs}ms`)
    assert.equal([error.code, json.type], ['timeout', 'urn:shardglass:lock-held'])
    for (const { detail } of [error, json]) assert.match(detail, 'no TTL, so it is not a lock')
  }
})

test('a TTL that is shorter than a write is named as the cause', async () => {
  const node = new KvNode()
  const submit = node.backend.submit.bind(node.backend)
  node.backend.submit = (...call) => setTimeout(submit, 5, ...call)
  const response = await node.request('POST', '/v1/locks/tiny?ttl=1ms')
  assert.match((await response.json()).detail, 'its TTL is too short')
})

test.run()

// The front's limits of size and nesting, on both sides of each.

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  KEYSPACE_REQUEST_BYTES as BYTES_MAX,
  KEYSPACE_KEY_BYTES_MAX as KEY_BYTES_MAX,
  KEYSPACE_REQUEST_BYTES_MAX,
  TXN_OPS_MAX,
} from '../../../server/base/limits.ts'
import { startFrontCluster } from '../../support/etcd/front-cluster.ts'
import { Endpoint } from '../../support/etcd/oracle/endpoint.ts'

const TOO_LARGE = 'etcdserver: request is too large'
const TOO_MANY_OPS = 'etcdserver: too many operations in txn request'
const READ = { request_range: { key: 'a' } }

let rig: Awaited<ReturnType<typeof startFrontCluster>>
let endpoint: Endpoint

test.before(async () => {
  rig = await startFrontCluster()
  endpoint = new Endpoint(rig.url)
})
test.after(async () => {
  endpoint.close()
  await rig.stop()
})
test.after.each(() => assert.equal(rig.faults, []))

/** Null stands for success. */
async function assertError(name: string, request: object, error: string | null): Promise<void> {
  for (const transport of ['grpc', 'json'])
    assert.is((await endpoint.call(name, request, transport)).body.error ?? null, error, transport)
}

async function post(path: string, body) {
  const response = await fetch(`${rig.url}/v3/${path}`, { method: 'POST', body, duplex: 'half' })
  const { error } = await response.json()
  return [response.status, error.message ?? error]
}

function nested(depth: number) {
  return { success: [depth === 1 ? READ : { request_txn: nested(depth - 1) }] }
}

test('a request may have 1.5 MiB in protobuf, and a key 1,880 bytes', async () => {
  const fitting = BYTES_MAX - 7
  await assertError('Put', { key: 'a', value: Buffer.alloc(fitting) }, null)
  await assertError('Put', { key: 'a', value: Buffer.alloc(fitting + 1) }, TOO_LARGE)
  await assertError('DeleteRange', { key: 'a' }, null)
  await assertError('Put', { key: 'k'.repeat(KEY_BYTES_MAX) }, null)
  const tooLong = 'shardglass: a key has 1881 bytes: the limit is 1880'
  await assertError('Put', { key: 'k'.repeat(KEY_BYTES_MAX + 1) }, tooLong)
})

test('a far larger request is refused before its end', async () => {
  const size = 3 * KEYSPACE_REQUEST_BYTES_MAX
  for (const bytes of [2 * BYTES_MAX, size])
    assert.is((await endpoint.call('Put', { key: 'a', value: Buffer.alloc(bytes) })).status, 8)
  for (const path of ['kv/put', 'watch']) {
    const start = body => body.enqueue(Buffer.from(`{"key":"${'A'.repeat(size)}`))
    assert.equal(await post(path, new ReadableStream({ start })), [400, TOO_LARGE])
  }
})

test('a transaction may have 128 operations or comparisons, and as many levels', async () => {
  const forms = [
    count => ({ success: Array(count).fill(READ) }),
    count => ({ failure: Array(count).fill(READ) }),
    count => ({ compare: Array(count).fill({ key: 'a' }) }),
    count => ({ success: [{ request_txn: { success: Array(count - 1).fill(READ) } }] }),
    nested,
  ]
  for (const txnOf of forms) {
    await assertError('Txn', txnOf(TXN_OPS_MAX), null)
    await assertError('Txn', txnOf(TXN_OPS_MAX + 1), TOO_MANY_OPS)
  }
})

test('the decoders stop at their bounds of depth and items', async () => {
  await assertError('Txn', nested(400), TOO_MANY_OPS)
  await assertError('Txn', { success: Array(60_000).fill({}) }, TOO_MANY_OPS)
  const levels = 50_000
  const deep = `${'{"success":[{"request_txn":'.repeat(levels)}{}${'}]}'.repeat(levels)}`
  assert.equal(await post('kv/txn', deep), [400, TOO_MANY_OPS])
})

test('JSON of the greatest size that is hard on a pattern is refused like any other', async () => {
  const size = 2 * KEYSPACE_REQUEST_BYTES_MAX - 100
  const bodies = [
    `{"limit":1234567890123456,"key":"${'\\n'.repeat(size / 2)}!"}`,
    `{"limit":1234567890123456,"key":"${'\\"'.repeat(size / 2)}`,
    `{"key":"${'\\n'.repeat(size / 2)}!"}`,
    `{"limit":${'9'.repeat(size)}}`,
    `{"key":${' '.repeat(size)}`,
    '['.repeat(size),
  ]
  for (const body of bodies) assert.is((await post('kv/range', body))[0], 400, body.slice(0, 40))
})

test.run()

// Snapshot lists and gets in transactions, by HTTP and the Clerk, on two groups in this process.

import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DevCluster } from '../../../../ops/machine/dev/cluster.ts'
import { Clerk, ShardmasterClient } from '../../../../server/client/clerk.ts'
import { ApiContract } from '../../../support/http/api-contract.ts'

const test = suite('reads at one instant')
const consistency = 'snapshot'
const MIB = 1024 * 1024
const get = key => ({ op: 'get', key })
const put = (key, value = key) => ({ op: 'put', key, value })
const keysOf = (prefix, length) => Array.from({ length }, (_, n) => prefix + n)
const sumOf = values => values.reduce((sum, value) => sum + Number(value), 0)
let cluster: DevCluster
let clerk: Clerk
let contract: ApiContract

test.before(async () => {
  cluster = await DevCluster.start()
  const { shardmasters, token } = cluster.access
  clerk = new Clerk({ shardmasters, token, timeoutMs: 60_000 })
  contract = new ApiContract((await call('/openapi.json')).body)
})

test.after(async () => {
  await clerk.close()
  await cluster.stop()
})

async function call(path, body, more = {}) {
  const { url, token } = cluster.access
  const method = body ? 'POST' : 'GET'
  const headers = {
    authorization: `Bearer ${token}`,
    'content-type': 'application/json',
    'shardglass-timeout-ms': '60000',
    ...more,
  }
  const response = await fetch(url + path, { method, headers, body: body && JSON.stringify(body) })
  await contract?.check(method, path.split('?')[0], response)
  return { status: response.status, body: await (more.accept ? response.text() : response.json()) }
}

async function write(operations) {
  for (let at = 0; at < operations.length; at += 1_000) {
    const { body } = await call('/v1/batch', { ops: operations.slice(at, at + 1_000) })
    assert.equal(
      body.results.filter(({ status }) => status >= 300),
      [],
    )
  }
}

async function list(options) {
  const found = []
  for await (const entry of clerk.list(options)) found.push(entry)
  return found
}

test('control bytes are base64 in snapshots and transactions, and text elsewhere', async () => {
  const zeros = Buffer.alloc(300_000)
  const keys = keysOf('zeros/', 2)
  for (const key of keys) await clerk.put(key, zeros)
  const [base64, text] = [{ base64: zeros.toString('base64') }, zeros.toString()]
  const range = '/v1/keys?prefix=zeros/&values=true'
  for (const [path, ops, expected] of [
    ['/v1/atomic', keys.map(get), base64],
    ['/v1/atomic', [...keys.map(get), put('beside-zeros')], base64],
    [`${range}&consistency=snapshot`, undefined, base64],
    ['/v1/batch', keys.map(get), text],
    [range, undefined, text],
  ]) {
    const { body } = await call(path, ops && { ops })
    assert.ok(isDeepStrictEqual((body.results ?? body.keys)[1].value, expected), path)
  }
  const listed = await list({ prefix: 'zeros/', values: true, consistency })
  assert.is(listed.filter(({ value }) => zeros.equals(value)).length, 2)
  for (const key of [...keys, 'beside-zeros']) await clerk.delete(key)
})

test('a snapshot of keys at rest equals their list, with every option', async () => {
  await write(['o/a', 'o/b/1', 'o/b/2', 'o/c', 'o/é/1', 'p'].map(key => put(key)))
  const ranges = [{}, { from: 'o/b/2', to: 'o/d' }, { after: 'o/b/' }, { from: 'z' }, { limit: 2 }]
  for (const range of ranges) {
    for (const order of [
      {},
      { reverse: true },
      { delimiter: '/' },
      { reverse: true, delimiter: '/' },
    ]) {
      const options = { prefix: 'o/', values: true, ...range, ...order }
      const expected = await list(options)
      assert.equal(await list({ ...options, consistency }), expected)
      if (!range.limit) assert.is(await clerk.count({ ...options, consistency }), expected.length)
    }
  }
  const byShard = keysOf(0, 64).map(shard => clerk.count({ prefix: 'o/', shard, consistency }))
  assert.is(sumOf(await Promise.all(byShard)), 5)
  const lines = await call('/v1/keys?prefix=p&consistency=snapshot', null, {
    accept: 'application/x-ndjson',
  })
  assert.match(lines.body, /^\{"key":"p","version":\d+\}\n\{"next":null\}\n$/)
  for (const query of ['stale', 'snapshot&shard=64', 'snapshot&limit=10001']) {
    assert.is((await call(`/v1/keys?consistency=${query}`)).status, 400)
  }
})

test('a snapshot holds 10,000 keys and 8 MiB, and names the backup beyond either', async () => {
  await write(keysOf('n/', 10_000).map(key => put(key)))
  assert.is((await call('/v1/keys?prefix=n/&consistency=snapshot')).body.keys.length, 10_000)
  for (const key of keysOf('v/', 8)) await clerk.put(key, 'x'.repeat(MIB - key.length))
  assert.is((await list({ prefix: 'v/', values: true, consistency })).length, 8)
  assert.is((await clerk.atomic([], keysOf('v/', 8).map(get))).results[7].value.length, MIB - 3)
  await write([put('n/more'), put('v/more')])
  for (const query of ['n/', 'n/&count=true', 'v/&values=true']) {
    const { status, body } = await call(`/v1/keys?consistency=snapshot&prefix=${query}`)
    assert.is(status, 413)
    assert.match(body.detail, 'use a backup')
  }
  assert.is(await clerk.count({ prefix: 'v/', consistency }), 9)
})

test('gets return values, versions, TTLs and absence, with or without a write', async () => {
  const value = Buffer.from([255, 0])
  const { version } = await clerk.put('g/binary', value, { ttlMs: 3_600_000 })
  await clerk.put('g/empty', '')
  for (const writes of [[], [put('g/written')]]) {
    const ops = [get('g/binary'), get('g/none'), get('g/empty'), ...writes]
    const { results } = await clerk.atomic([{ key: 'g/binary', version }], ops)
    const [{ ttlMs, ...binary }, none, empty] = results
    assert.equal(binary, { key: 'g/binary', version, value })
    assert.ok(ttlMs > 0 && ttlMs <= 3_600_000)
    assert.equal(none, { key: 'g/none', version: 0, value: null })
    assert.is(empty.value.length, 0)
    const failed = await clerk.atomic([{ key: 'g/binary', version: 0 }], ops)
    assert.equal(failed, { isDone: false, key: 'g/binary', version })
    assert.is((await call('/v1/atomic', { ops })).body.results.length, ops.length)
  }
})

test('a get precedes the write of its key, and a retry returns the same value', async () => {
  const keys = keysOf('q/', 12)
  await write(keys.map(key => put(key)))
  const ops = [...keys.map(get), ...keys.map(key => ({ op: 'delete', key }))]
  const take = () => call('/v1/atomic', { ops }, { 'idempotency-key': 'taker/1' })
  const first = await take()
  assert.equal(
    first.body.results.slice(0, 12).map(({ value }) => value),
    keys,
  )
  assert.equal(await take(), first)
  assert.is(await clerk.count({ prefix: 'q/', consistency }), 0)
  const late = await call('/v1/atomic', { ops: [put('q/1'), get('q/1')] })
  assert.match(late.body.detail, 'before its write')
})

test('too large a get beside a write aborts the transaction', async () => {
  await clerk.put('l/large', 'x'.repeat(MIB / 2 + 1))
  const { status, body } = await call('/v1/atomic', {
    ops: [get('l/large'), get('l/other'), put('l/written')],
  })
  assert.equal([status, body.key, body.outcome], [413, 'l/large', 'not_applied'])
  assert.is(await clerk.get('l/written'), null)
})

test('a reader takes snapshots within its prefix only', async () => {
  const { shardmasters, token: adminToken } = cluster.access
  const admin = new ShardmasterClient({ shardmasters, token: adminToken, timeoutMs: 60_000 })
  const { token } = await admin.tokens.create({ name: 'app', role: 'reader', prefix: 'r/' })
  await admin.close()
  await write([put('r/1'), put('s/1')])
  const asReader = (path, body) => call(path, body, { authorization: `Bearer ${token}` })
  while ((await asReader('/v1/keys')).status === 401) await sleep(50)
  assert.is((await asReader('/v1/keys?consistency=snapshot&count=true&to=z')).body.count, 1)
  assert.is((await asReader('/v1/keys?consistency=snapshot&prefix=s/')).status, 403)
  for (const [op, status] of [
    [get('r/2'), 200],
    [get('s/1'), 403],
    [put('r/2'), 403],
  ]) {
    assert.is((await asReader('/v1/atomic', { ops: [get('r/1'), op] })).status, status)
  }
})

test('a read-only transact ends with its second run, though every run is overtaken', async () => {
  const keys = keysOf('t/', 200)
  let runs = 0
  const values = await clerk.transact(async t => {
    assert.ok(++runs <= 2)
    const first = await t.get(keys[0])
    await clerk.atomic(
      [],
      [-1, 1].map((amount, n) => ({ op: 'add', key: keys[n], amount })),
    )
    return [first, ...(await Promise.all(keys.slice(1).map(key => t.get(key))))]
  })
  assert.equal([runs, sumOf(values)], [2, 0])
})

test('a transact that is too large for a snapshot still validates its reads', async () => {
  const keys = keysOf('w/', 8)
  for (const key of keys) await clerk.put(key, Buffer.alloc(MIB))
  let runs = 0
  const flag = await clerk.transact(async t => {
    const [value] = await Promise.all(['w/flag', ...keys].map(key => t.get(key)))
    if (++runs === 1) await clerk.put('w/flag', 'set')
    return String(value)
  })
  assert.equal([runs, flag], [2, 'set'])
})

test('a run that reads beyond its snapshot is validated', async () => {
  const keys = keysOf('u/', 3)
  let runs = 0
  const values = await clerk.transact(async t => {
    const first = await t.get(keys[0])
    runs += 1
    await clerk.atomic(
      [],
      keys.map(key => put(key, String(runs))),
    )
    return [first, await t.get(keys[Math.min(runs, 2)])].map(String)
  })
  assert.equal(values, ['2', '2'])
})

test.run()

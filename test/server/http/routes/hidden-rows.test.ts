// No native route shows or changes the rows of keyspaces.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { rowPrefix } from '../../../../server/base/keyspace-rows.ts'
import { nativeRange } from '../../../../server/shardkv/layout.ts'
import {
  entriesIn,
  keyspaceOf,
  putOp,
  startCluster,
  txnOf,
} from '../../../support/keyspace-calls.ts'

const test = suite('rows of keyspaces on native routes')
const ROW = `${[...rowPrefix(1)].map(byte => `%${byte.charCodeAt(0).toString(16).padStart(2, '0')}`).join('')}h`
/** With the partitioner `first-byte` and two shards, these share the keyspace's shard. */
const NATIVE = ['a', 'c/d']
/** The routes without a key in their URL. A new one needs a case here if it reads or writes keys. */
const KEYLESS = [
  'GET /docs',
  'GET /healthz',
  'GET /metrics',
  'GET /openapi.json',
  'GET /readyz',
  'GET /v1/clients',
  'GET /v1/clients/usage',
  'GET /v1/instances',
  'GET /v1/instances/{slot}',
  'GET /v1/links',
  'GET /v1/members',
  'GET /v1/status',
  'GET /v1/targets',
  'GET /v1/top',
  'POST /v1/atomic',
  'POST /v1/backup/step',
  'POST /v1/batch',
  'POST /v1/deep-trace',
  'POST /v1/defrag',
  'POST /v1/drain',
  'POST /v1/drain/undo',
  'POST /v1/host/reads',
  'POST /v1/keyspace-calls',
  'POST /v1/keyspace-usage',
  'POST /v1/leader/step-down',
  'POST /v1/leader/transfer',
  'POST /v1/recover',
  'POST /v1/restore',
  'POST /v1/trace-pause',
]
let rig: Awaited<ReturnType<typeof startCluster>>
let keyspace: ReturnType<typeof keyspaceOf>

test.before(async () => {
  rig = await startCluster(2, { shards: 2, partitioner: 'first-byte' })
  keyspace = keyspaceOf(rig.clerk)
  for (const key of NATIVE) await rig.clerk.put(key, 'v')
  await keyspace.call(txnOf(putOp('/secret/x', 'secret')))
})
test.after(() => rig.stop())

async function send(line: string, json?: object, headers = {}) {
  const [method, path] = line.split(' ')
  const { url, token } = rig.cluster.access
  const type = json && { 'content-type': 'application/json' }
  const response = await fetch(url + path, {
    method,
    body: json && JSON.stringify(json),
    headers: { authorization: `Bearer ${token}`, ...type, ...headers },
  })
  return { status: response.status, text: await response.text() }
}

async function read(path: string) {
  const { status, text } = await send(`GET ${path}`)
  assert.equal(status, 200, text)
  return JSON.parse(text)
}

const keysOf = entries => entries.map(({ key }) => key)

test('every route that takes a key, a prefix or a bound refuses that of a row', async () => {
  const { paths } = await read('/openapi.json')
  const others = []
  const accepted = []
  for (const [path, operations] of Object.entries(paths)) {
    for (const [verb, { parameters = [] }] of Object.entries(operations)) {
      if (verb === 'head') continue
      const route = `${verb.toUpperCase()} ${path}`
      const names = parameters.filter(one => one.in === 'query').map(one => one.name)
      const bounds = names.includes('prefix') ? ['prefix', 'after', 'from', 'to'] : []
      const lines = /\{(key|name)\}/.test(path)
        ? [route.replace(/\{\w+\}/, ROW)]
        : ['key', ...bounds]
            .filter(name => names.includes(name))
            .map(name => `${route}?${name}=${ROW}`)
      if (lines.length === 0) others.push(route)
      for (const line of lines) {
        const { status, text } = await send(line)
        if (status !== 400) accepted.push(route)
        else assert.match(text, /UTF-8|needs \?prefix=|cursor|after must/, line)
      }
    }
  }
  // These two read no store: one hashes the key, and one filters the locks that clients have used.
  assert.deepEqual(accepted.sort(), ['GET /v1/clients/locks', 'GET /v1/key-hash'])
  assert.deepEqual(others.sort(), KEYLESS)
})

test('a key in JSON is text, and so never a row', async () => {
  const key = `${rowPrefix(1)}h`
  const before = await entriesIn(keyspace)
  for (const path of ['/v1/batch', '/v1/atomic']) {
    const ops = [{ op: 'put', key, value: 'native' }]
    assert.equal((await send(`POST ${path}`, { ops })).status, 200, path)
    assert.equal(`${(await rig.clerk.get(key)).value}`, 'native')
    await rig.clerk.delete(key)
  }
  assert.deepEqual(await entriesIn(keyspace), before)
})

test('lists, counts, sizes, snapshots and exports have only native keys', async () => {
  for (const consistency of ['linearizable', 'snapshot']) {
    const list = `/v1/keys?consistency=${consistency}`
    assert.deepEqual(keysOf((await read(list)).keys), NATIVE)
    assert.deepEqual(keysOf((await read(`${list}&after=c/d`)).keys), [])
    assert.deepEqual(keysOf((await read(`${list}&shard=1&values=true`)).keys), NATIVE)
  }
  assert.deepEqual(keysOf((await read('/v1/keys?reverse=true&limit=1')).keys), ['c/d'])
  assert.doesNotMatch((await send('GET /v1/keys?delimiter=/')).text, /secret|\ufffd/)
  assert.equal((await read('/v1/keys?count=true')).count, 2)
  assert.equal((await read('/v1/sizes')).total.keys, 2)
  const lines = await send('GET /v1/keys', undefined, { accept: 'application/x-ndjson' })
  // `top` shows an admin the keys of keyspaces, marked as such.
  const hot = JSON.parse(await rig.ctl(['top', '--json'])).hottest.filter(row => !row.keyspace)
  for (const text of [lines.text, await rig.ctl(['export']), JSON.stringify(hot)])
    assert.doesNotMatch(text, /secret|\ufffd/)
})

test('no bounds reach a row', () => {
  const bounds = ['', 'a', '\xff', `${rowPrefix(1)}h`, '\xff\xff']
  const { to: end } = nativeRange(1, '', '')
  for (const from of bounds) {
    for (const to of bounds) {
      const range = nativeRange(1, from, to)
      assert.ok(range.from <= range.to && range.to <= end && end.endsWith('d\xff'))
    }
  }
})

test('a watch passes rows unseen, live or resumed, also with a forged cursor', async () => {
  const first = await read('/v1/changes')
  assert.deepEqual(keysOf(first.changes), NATIVE)
  const seen = []
  for await (const event of rig.clerk.watch({ signal: AbortSignal.timeout(60_000) })) {
    if (event.type === 'current' && !seen.includes('current')) {
      seen.push('current')
      // These have more rows than one reply of a group.
      const puts = Array.from({ length: 100 }, (_, n) => putOp(`secret${n}`, 'secret'))
      await Promise.all(Array.from({ length: 90 }, () => keyspace.call(txnOf(...puts))))
      await rig.clerk.put('e', 'v')
    } else if ('key' in event) seen.push(event.key)
    if (seen.includes('e')) break
  }
  assert.deepEqual(seen, [...NATIVE, 'current', 'e'])
  const resumed = await read(`/v1/changes?after=${first.cursor}`)
  assert.deepEqual([resumed.reset, keysOf(resumed.changes)], [false, ['e']])
  const listedTo = Buffer.from(rowPrefix(1), 'latin1').toString('base64url')
  assert.deepEqual((await read(`/v1/changes?after=${resumed.cursor}.${listedTo}`)).changes, [])
})

test.run()

// Tokens with permissions, and `--keyspace`, through shardctl on a cluster in this process.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readRecords, writeRecord } from '../../../ops/procedures/backup/records.ts'
import { KeyspaceKeys } from '../../../ops/shardctl/keyspaces/keys.ts'
import { ByteWriter } from '../../../server/base/bytes.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { startFrontCluster } from '../../support/etcd/front-cluster.ts'

const test = suite('shardctl for tenants')
const folder = mkdtempSync(join(tmpdir(), 'shardglass-'))
let rig: Awaited<ReturnType<typeof startFrontCluster>>

/** The output, with the error and the exit code of a failure. */
async function ctl(line, token = rig.cluster.access.token) {
  const env = {
    SHARDGLASS_SHARDMASTERS: rig.cluster.access.shardmasters.join(),
    SHARDGLASS_TOKEN: token,
  }
  const { code, out, err } = await runShardctl(line.split(' '), env)
  return code === 0 ? String(out).trim() : `${err}exit ${code}`
}
const inDefault = line => ctl(`${line} --keyspace default`)

function post(path, body, token = rig.cluster.access.token) {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const url = rig.cluster.access.shardmasters[0] + path
  return fetch(url, { method: 'POST', headers, body: body && JSON.stringify(body) })
}

test.before(async () => {
  rig = await startFrontCluster()
})
test.after(async () => {
  await rig.stop()
  rmSync(folder, { recursive: true, force: true })
})

test('each native route allows a key only with its right', async () => {
  const token = await ctl('token create team --read flags/ --readwrite t/a/')
  const { url } = rig.cluster.access
  const READS = {
    get: key => ['GET', `/v1/kv/${key}`],
    list: key => ['GET', `/v1/keys?prefix=${key}`],
    sizes: key => ['GET', `/v1/sizes?prefix=${key}`],
    watch: key => ['GET', `/v1/watch?prefix=${key}`],
    history: key => ['GET', `/v1/history?key=${key}`],
    holder: key => ['GET', `/v1/locks/${key}`],
    batch: key => ['POST', '/v1/batch', { ops: [{ op: 'get', key }] }],
    check: key => [
      'POST',
      '/v1/atomic',
      { checks: [{ key, version: 0 }], ops: [{ op: 'delete', key: 't/a/x' }] },
    ],
  }
  const WRITES = {
    put: key => ['PUT', `/v1/kv/${key}`, 1],
    add: key => ['POST', `/v1/add/${key}`, 1],
    delete: key => ['DELETE', `/v1/kv/${key}`],
    deleteAll: key => ['DELETE', `/v1/keys?prefix=${key}`],
    lock: key => ['POST', `/v1/locks/${key}?ttl=10`],
    batch: key => ['POST', '/v1/batch', { ops: [{ op: 'delete', key }] }],
    atomic: key => ['POST', '/v1/atomic', { ops: [{ op: 'delete', key }] }],
  }
  const allowedBy = async route => {
    const allowed = []
    for (const key of ['flags/x', 't/a/x', 't/b/x', 't/']) {
      const [method, path, body] = route(key)
      const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
      const response = await fetch(url + path, { method, headers, body: JSON.stringify(body) })
      await response.body?.cancel()
      assert.not.ok([400, 401, 405].includes(response.status), `${path}: ${response.status}`)
      if (response.status !== 403) allowed.push(key)
    }
    return allowed.join()
  }
  for (const [name, route] of Object.entries(READS))
    assert.is(await allowedBy(route), 'flags/x,t/a/x', name)
  for (const [name, route] of Object.entries(WRITES))
    assert.is(await allowedBy(route), 't/a/x', name)
  assert.match(await ctl('put flags/x 1', token), 'may only read the key')
  assert.match(await ctl('token list', token), 'exit 4')
  assert.match(await ctl('token list'), /team +writer +readwrite:t\/a\/,read:flags\//)
})

test('permissions that could not hold are refused', async () => {
  for (const [flags, message] of [
    ['--role admin --read a', 'cannot have permissions'],
    ['--role reader --readwrite a', 'needs the role writer'],
    ['--prefix a --read b', 'not both'],
    ['--readwrite=', '--readwrite is empty'],
    [`--read ${'a'.repeat(1025)}`, '1024 bytes together'],
  ])
    assert.match(await ctl(`token create wrong ${flags}`), message)
  const all = await ctl('token create all --read *')
  assert.match(await ctl('get any', all), 'no such key')
  const permissions = [{ access: 'write', prefix: 'a' }]
  const response = await post('/v1/tokens', { name: 'wrong', role: 'writer', permissions })
  assert.match((await response.json()).detail, 'must be readwrite')
})

test('release 0.6.0 finds a token with permissions in no export and no backup', async () => {
  assert.match(
    await ctl('keyspace credentials default --user dns --read dns/'),
    ' get dns/ --prefix',
  )
  const { tokens, keyspaceTokens, restrictedTokens } = await (
    await post('/v1/tokens/export')
  ).json()
  assert.equal([tokens.entries, keyspaceTokens], [[], undefined])
  assert.equal(restrictedTokens.at(-1).permissions, [{ access: 'read', prefix: 'dns/' }])
  const record = { type: 'tokens', tokens: { entries: restrictedTokens, forgottenUpTo: 0 } }
  const writer = new ByteWriter()
  writeRecord(writer, record)
  const bytes = writer.done()
  assert.equal([bytes[0], readRecords(bytes, 1)], [6, [record]])
})

test('get, put, del and list work on the keys that an etcd client sees', async () => {
  const { header } = await rig.etcd.put('app/\xc3\xbc', 'from etcd')
  assert.is(await inDefault('get app/ü'), 'from etcd')
  assert.match(await ctl('get app/ü'), 'exit 1')
  assert.match(await inDefault('put app/ü no --if-absent --ttl 60'), 'exit 1')
  assert.equal((await rig.etcd.call('LeaseLeases')).leases, [])
  const next = await inDefault(`put app/ü yes --ttl 60 --if-version ${header.revision}`)
  assert.is(next, `version ${header.revision + 1}`)
  await inDefault('put app/ü kept --keep-ttl')
  await inDefault('put app/new plain --keep-ttl')
  assert.ok(Number(await inDefault('get app/ü --ttl')) > 50)
  assert.is(await inDefault('get app/new --ttl'), 'none')
  await rig.etcd.put('app/\xff', '')
  assert.is(await inDefault('list app/'), 'app/new\napp/ü\napp/\\xff')
  assert.is(await inDefault('list app/ --from app/o --limit 1'), 'app/ü')
  assert.is(await inDefault('list app/ --from b --count'), '0')
  assert.match(await inDefault('export app/'), 'app/\\xff is not UTF-8')
  assert.match(await inDefault('del app/new --keyspace other'), 'exit 2')
  assert.match(await inDefault('list --reverse'), 'cannot be used with')
  assert.match(await ctl('get a --keyspace misspelt'), 'exit 4')
  assert.is(await inDefault('del app/new'), 'deleted')
  assert.match(await inDefault('del app/new'), 'exit 1')
  assert.is(await inDefault('del --prefix app/ --yes'), '2 keys deleted')
})

test('an export of many pages imports whole, and a lock keeps its lease', async () => {
  const path = join(folder, 'keys.jsonl')
  const plain = Array.from({ length: 4_000 }, (_, at) => ({ key: `k/${1e4 + at}`, value: `${at}` }))
  const large = { key: `k/${'x'.repeat(1_500)}`, value: 'v'.repeat(1_200_000) }
  const leased = ['lock', 'new'].map(key => ({ key, value: '', ttl: 5 }))
  const lines = [...plain, large].map(one => JSON.stringify(one)).join('\n')
  writeFileSync(path, [lines, ...leased.map(one => JSON.stringify(one))].join('\n'))
  await inDefault('put lock held --ttl 600')
  assert.is(await inDefault(`import ${path}`), '4003 keys imported')
  assert.ok(Number(await inDefault('get lock --ttl')) > 500)
  assert.ok(Number(await inDefault('get new --ttl')) <= 5)
  assert.ok((await inDefault('export k/')) === lines)
  assert.is(await inDefault('list k/ --count'), '4001')
})

test('a watch lists, follows, resumes at its cursor, and lists anew after a compaction', async () => {
  const keys = new KeyspaceKeys(rig.keyspace(1), 10_000)
  const upToCurrent = async watch => {
    const lines = []
    for (;;) {
      const { type, key = '', cursor } = (await watch.next()).value
      if (type === 'current') return { text: lines.join(), cursor }
      lines.push(`${type} ${key}`.trim())
    }
  }
  await keys.put('w/a', '1')
  const watch = keys.watch({ prefix: 'w/' })
  const { text, cursor } = await upToCurrent(watch)
  assert.is(text, 'reset,put w/a')
  await keys.put('w/b', '1')
  await keys.delete('w/a')
  assert.is((await upToCurrent(watch)).text, 'put w/b,delete w/a')
  const resumed = () => upToCurrent(keys.watch({ prefix: 'w/', after: cursor }))
  assert.is((await resumed()).text, 'put w/b,delete w/a')
  const { version: revision } = await keys.put('other', '')
  await rig.etcd.call('Compact', { revision, physical: true })
  assert.is((await resumed()).text, 'reset,put w/b')
})

test.run()

import assert from 'node:assert/strict'
import fs from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { suite } from 'uvu'
import { ChainWriter } from '../../../../ops/procedures/backup/folder.ts'
import { openSnapshot } from '../../../../ops/procedures/backup/snapshot.ts'
import { Comparison } from '../../../../ops/procedures/restore/differences.ts'
import { applyDifferences } from '../../../../ops/procedures/restore/live-keys.ts'
import { shardOf } from '../../../../server/shardmaster/config/config.ts'
import { del, fill, ORIGIN, put, stateOf, writeBackup } from '../../../support/backup-files.ts'
import { built, Child } from '../../../support/cluster/child.ts'
import { TestCluster, TOKEN, until } from '../../../support/cluster/cluster.ts'
import { runShardctl } from '../../../support/cluster/shardctl.ts'

// The cases build on each other: the cluster is empty, then closed, then restored.
const test = suite('shardctl restore')
const SHARDS = 8
const RECORDS = [
  ...Array.from({ length: 4500 }, (_, n) => put(`key/${n}`, `v${n}`)),
  put('größe', Buffer.alloc(1024 * 1024, 0xfe)),
  put('empty', ''),
  put('session', 's', 3_600_000),
]
const SIGNED = { at: 1, by: 'ada' }
const APP = { name: 'app', role: 'writer', hash: '1'.repeat(64), created: SIGNED }
const LEAKED = { ...APP, name: 'leaked', hash: '2'.repeat(64), revoked: SIGNED }
const TOKENS = { type: 'tokens', tokens: { entries: [APP, LEAKED], forgottenUpTo: 0 } }
let cluster: TestCluster
let clerk: ReturnType<TestCluster['clerk']>
let env = {}
let file = ''

test.before(async () => {
  const shardmasterFlags = ['--shards', String(SHARDS)]
  cluster = await TestCluster.start({ groups: [3, 1], shardmasters: 1, shardmasterFlags })
  clerk = cluster.clerk()
  env = { ...cluster.shardctlEnv, SHARDGLASS_TIMEOUT: '60' }
  file = await writeBackup(
    join(cluster.folder, 'all.backup'),
    [...RECORDS, TOKENS],
    Date.now() - 600_000,
  )
})
test.after(() => cluster?.stop())

const restoredTokens = async () =>
  (await cluster.shardmasters().tokens.list())
    .filter(({ source }) => source === 'cluster')
    .map(({ name, state }) => `${name} ${state}`)
const latest = () => cluster.shardmasters().query()

async function ctl(args, code = 0, input = null) {
  const said = await runShardctl(args, env, input)
  assert.equal(said.code, code, said.err)
  return said.out + said.err
}

async function contents(prefix = '', from = clerk) {
  const listed = await Readable.from(from.list({ prefix, values: true })).toArray()
  return Object.fromEntries(
    listed.map(({ key, value }) => [del(key).key, value.toString('latin1')]),
  )
}

async function request(url, init = {}) {
  const headers = {
    authorization: `Bearer ${TOKEN}`,
    'content-type': 'application/json',
    ...init.headers,
  }
  const response = await fetch(url, { ...init, headers })
  return `${response.status} ${await response.text()}`
}

/** At this rate the small keys take a second or two, and the large one would take a minute. */
async function killHalfway(signal = 'SIGKILL') {
  const child = new Child('restore').run(
    built('ops/shardctl.js', ['restore', file, '--rate', '20kB']),
    env,
  )
  const hasKeys = async ({ name }) =>
    (await cluster.status(name))?.machine.shards.some(({ keys }) => keys > 0)
  await until('all replicas have a part', async () => {
    assert.ok(child.isRunning, child.output)
    return (await Promise.all(cluster.nodes.slice(1).map(hasKeys))).every(Boolean)
  }).finally(() => child.kill(signal))
  return child.output
}

test('a pipe that breaks, a damaged file and wrong flags change nothing', async () => {
  const bytes = fs.readFileSync(file)
  assert.match(await ctl(['restore', '-'], 4, bytes.subarray(0, -1)), /standard input is truncated/)
  const damaged = await ctl(['restore', '-', '--json'], 4, bytes.with(500, bytes[500] ^ 1))
  assert.equal(JSON.parse(damaged).code, 'backup-damaged')
  assert.match(await ctl(['restore', file, '--prefix', ''], 2), /must not be empty/)
  assert.match(await ctl(['restore', file, '--shard', '8'], 2), /shards 0 to 7/)
  assert.match(await ctl(['restore', '--abandon'], 4), /no restore is in progress/)
  assert.match(await ctl(['restore', file, '--dry-run']), /would restore/)
  const batch = { method: 'POST', body: 'no batch' }
  assert.match(await request(`${cluster.node('kv2-0').url}/v1/restore`, batch), /^400/)
  assert.equal((await latest()).num, 2)
})

test('an interrupted restore leaves every node closed until it is abandoned', async () => {
  assert.match(await killHalfway('SIGINT'), /interrupted.*restore --abandon/)
  for (const { url } of cluster.nodes.slice(1)) {
    for (const path of ['kv/key/1', 'kv/key/1?consistency=stale', 'keys', 'keys?count=true']) {
      assert.match(await request(`${url}/v1/${path}`), /^503 .*shardglass:restoring/)
    }
    assert.match(
      await request(`${url}/v1/kv/a`, { method: 'PUT', body: '1' }),
      /^503 .*not_applied/,
    )
  }
  assert.match(await ctl(['leave', '2'], 4), /restore is in progress/)
  assert.match(await ctl(['status']), /restore is in progress/)
  await ctl(['restore', '--abandon'])
  assert.deepEqual(await contents(), {})
  assert.deepEqual(await restoredTokens(), ['leaked revoked'])
})

test('a restore resumes from a pipe under a new leader; waiting clients and a new group then go on', async () => {
  const expected = await stateOf(await openSnapshot(file))
  const patient = cluster.clerk(120_000)
  const watch = patient.watch({ prefix: 'key/' })
  while ((await watch.next()).value.type !== 'current');
  await killHalfway()
  const waiting = Promise.all([patient.get('empty'), patient.get('key/4499'), patient.count()])
  const { name } = await cluster.leader(1)
  await cluster.kill(name)
  cluster.restart(name)
  await cluster.ready([(await cluster.addGroup(3, cluster.shardmasterUrls)).name], '/healthz')
  assert.equal(
    JSON.parse(await ctl(['restore', '-', '--json'], 0, fs.readFileSync(file))).resumed,
    true,
  )
  const [empty, last, count] = await waiting
  assert.deepEqual([`${empty.value}`, `${last.value}`, count], ['', 'v4499', RECORDS.length])
  const seen = new Set()
  for await (const event of watch) {
    if (event.type === 'reset') seen.clear()
    if (event.key !== undefined) seen.add(event.key)
    if (event.type === 'current' && seen.size > 0) break
  }
  assert.equal(seen.size, 4500)
  assert.deepEqual(await restoredTokens(), ['app valid', 'leaked revoked'])
  await until('group 3 has joined', async () => '3' in (await latest()).groups)
  assert.deepEqual(await contents(), expected)
  assert.ok((await clerk.get('session')).ttlMs <= 3_000_000)
  assert.match(await ctl(['restore', file], 4), /not empty/)
})

test('a prefix comes back as of a time, after a preview', async () => {
  const folder = join(cluster.folder, 'folder')
  const chain = new ChainWriter(folder, ORIGIN)
  const keys = ['ü/changed', 'ü/missing', 'ü/same', 'outside']
  await fill(
    await chain.next(),
    [...keys.map(key => put(key, 'old')), put('ü/expired', 'x', 5)],
    Date.now() - 7_200_000,
  )
  await fill(await chain.next(), [...keys, 'ü/expired'].map(del), Date.now())
  await Promise.all([
    clerk.put('ü/changed', 'new'),
    clerk.put('ü/extra', 'new'),
    clerk.put('ü/same', 'old'),
  ])
  const state = async () =>
    Object.entries(await contents('ü/'))
      .map(([key, value]) => `${key.slice(3)}=${value}`)
      .join()
  const restore = ['restore', folder, '--prefix', 'ü/']
  assert.match(await ctl([...restore, '--yes', '--delete-extra'], 4), /no key with this prefix/)
  restore.push('--at', '1h ago')
  const preview = await ctl(restore, 2)
  for (const row of [
    'missing +1 +create',
    'changed +1 +overwrite',
    'extra +1 +keep',
    'expired +1 +skip',
    '--yes',
  ]) {
    assert.match(preview, new RegExp(row))
  }
  assert.equal(await state(), 'changed=new,extra=new,same=old')
  await ctl([...restore, '--yes', '--only-missing'])
  assert.equal(await state(), 'changed=new,extra=new,missing=old,same=old')
  assert.match(await ctl([...restore, '--yes', '--delete-extra']), /1 key restored, 1 deleted\n/)
  assert.deepEqual(
    [await state(), await clerk.get('outside')],
    ['changed=old,missing=old,same=old', null],
  )
})

test('--shard restores the keys of those shards of this cluster', async () => {
  const keys = Array.from({ length: 40 }, (_, n) => `key/${n}`)
  await clerk.batch(keys.map(key => ({ op: 'delete', key })))
  await ctl(['restore', file, '--shard', '2,6-7', '--yes'])
  for (const key of keys) {
    assert.equal(
      (await clerk.get(key)) !== null,
      [2, 6, 7].includes(shardOf(key, 'hash', SHARDS)),
      key,
    )
  }
})

test("a client's write after the comparison is not overwritten", async () => {
  const path = await writeBackup(`${file}2`, [put('r/changed', 'old'), put('r/missing', 'old')])
  const write = (value, ...keys) => Promise.all(keys.map(key => clerk.put(`r/${key}`, value)))
  await write('new', 'changed', 'extra')
  const comparison = new Comparison(
    clerk,
    await openSnapshot(path),
    { prefixes: ['r/'], shards: null },
    Date.now,
  )
  await comparison.load()
  const options = {
    deleteExtra: true,
    now: Date.now,
    throttle: () => write('newer', 'changed', 'extra', 'missing'),
  }
  const applied = await applyDifferences(clerk, comparison.differences(), options)
  assert.deepEqual(applied, { written: 0, deleted: 0, skipped: 3 })
  assert.deepEqual(Object.values(await contents('r/')), ['newer', 'newer', 'newer'])
})

test.run()

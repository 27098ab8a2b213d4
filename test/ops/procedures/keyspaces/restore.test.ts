// `shardctl restore --keyspace` against a cluster in this process.

import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { chainsIn } from '../../../../ops/procedures/backup/folder.ts'
import { Loader } from '../../../../ops/procedures/keyspaces/loader.ts'
import { SavedKeyspace } from '../../../../ops/procedures/keyspaces/saved-keyspace.ts'
import { rowPrefix } from '../../../../server/base/keyspace-rows.ts'
import { txnOf } from '../../../../server/shardkv/keyspaces/calls.ts'
import { EVERYTHING, Rows } from '../../../../server/shardkv/keyspaces/rows.ts'
import { RunningShardctl } from '../../../support/cluster/running-shardctl.ts'
import { runShardctl, shardctlSays } from '../../../support/cluster/shardctl.ts'
import { DirectedKeyspace, keyOf, put, remove } from '../../../support/core/directed-keyspace.ts'
import { startFrontCluster } from '../../../support/etcd/front-cluster.ts'
import { fill } from '../../../support/etcd/real-fronts.ts'
import { fakeS3 } from '../../../support/s3/fake.ts'
import { BUCKET, startFront, useEndpoint } from '../../../support/s3/front.ts'
import { until } from '../../../support/until.ts'

const test = suite('shardctl restore --keyspace')
const folder = mkdtempSync(join(tmpdir(), 'shardglass-keyspace-'))
const FILE = join(folder, 'one.backup')
const ALL = { key: '\0', range_end: '\0' }
let rig: Awaited<ReturnType<typeof startFrontCluster>>
let env = {}

test.before.each(async () => {
  rig = await startFrontCluster({ groups: 1, replicas: 1 })
  const { shardmasters, token } = rig.cluster.access
  env = { SHARDGLASS_SHARDMASTERS: shardmasters.join(), SHARDGLASS_TOKEN: token }
})
test.after.each(async () => {
  await rig.stop()
  assert.deepEqual(rig.faults, [])
})
test.after(() => rmSync(folder, { recursive: true }))

const json = async (...args: string[]) => JSON.parse(await shardctlSays(['--json', ...args], env))
const idOf = async (name: string) => (await json('keyspace', 'create', name)).id

async function restore(path: string, line: string): Promise<string> {
  const { code, out, err } = await runShardctl(['restore', path, ...line.split(' ')], env)
  return `${err}${out}exit ${code}`
}

async function keysOf(id: number) {
  const keys = []
  const loader = new Loader({ name: '', client: rig.keyspace(id), timeoutMs: 60_000 })
  for await (const page of loader.keys()) keys.push(...page)
  return keys
}

test('in place it brings keys back but not leases, ends watches, and leaves the rest alone', async () => {
  const { etcd, clerk, masters } = rig
  const other = await idOf('other')
  await etcd.call('LeaseGrant', { ID: 5n, TTL: 600 })
  for (const key of ['same', 'changed', 'changed', 'early']) await etcd.put(key, 'old')
  await etcd.put('\xff\0lost', Buffer.alloc(1_500_000))
  await etcd.call('DeleteRange', { key: 'early' })
  const saved = await keysOf(1)
  for (const key of ['ended', 'leader']) await etcd.put(key, 'old', { lease: 5n })
  await shardctlSays(['backup', FILE], env)
  await etcd.call('LeaseRevoke', { ID: 5n })
  await etcd.call('LeaseGrant', { ID: 6n, TTL: 600 })
  await etcd.call('DeleteRange', { key: '\xff\0lost' })
  await etcd.put('leader', 'new', { lease: 6n })
  const leader = (await keysOf(1)).find(({ key }) => key === 'leader')
  await etcd.put('changed', 'new')
  const { revision } = (await etcd.put('extra', 'new')).header
  await rig.keyspace(other).call(txnOf(put('neighbour')))
  await clerk.put('native', 'new')
  const watch = etcd.stream('Watch')
  await watch.ask({ create_request: ALL })
  const config = await masters.query()

  const rows =
    /missing +1 +create +\S*\\xff.*changed +1 +overwrite +changed\nextra +1 +delete +extra\nunchanged +1 .*leased +1 +keep +leader\nreleased +1 +skip +ended\n/s
  assert.match(await restore(FILE, '--keyspace default --dry-run'), rows)
  assert.match(await restore(FILE, '--keyspace default'), /not confirmed.*exit 2/s)
  assert.equal((await etcd.call('Status')).header.revision, revision)
  assert.match(
    await restore(FILE, '--keyspace default --yes'),
    /restored 4 keys; default has 1 lease,.*exit 0/s,
  )

  assert.deepEqual(await keysOf(1), saved.toSpliced(1, 0, leader))
  assert.deepEqual((await etcd.call('LeaseLeases')).leases, [{ ID: 6n }])
  await until('the end of the watch', () => watch.responses.length > 1)
  const [, { canceled, compact_revision: resumed }] = watch.responses
  assert.deepEqual([canceled, resumed, watch.events()], [true, revision + 2, []])
  assert.equal((await etcd.put('next', '')).header.revision, revision + 3)
  assert.equal((await keysOf(other)).length, 1)
  assert.equal(String((await clerk.get('native')).value), 'new')
  assert.deepEqual(await masters.query(), config)
})

test('a moment of a chain in a bucket goes under a new name, or into a deleted keyspace', async () => {
  const bucket = await startFront(fakeS3())
  useEndpoint(bucket.url)
  const chain = `s3://${BUCKET}/chain`
  const { id } = await json('keyspace', 'create', 'shop', '--quota', '5MB', '--retention', '2h')
  const follow = new RunningShardctl(['backup', '--follow', chain, '--every', '100ms'], env)
  const cuts = async () => (await chainsIn(chain).catch(() => []))[0]?.files ?? []
  try {
    await until('the first cut', async () => (await cuts()).length > 0)
    await rig.keyspace(id).call({ type: 'grant', lease: 5n, seconds: 600 })
    await rig.keyspace(id).call(txnOf(put('a', 'one'), put('b', 'one', 5n)))
    // The next cut may have begun before that write, and the one after it needs a change.
    for (const value of ['one', 'two']) {
      const { length } = await cuts()
      await rig.clerk.put('native', value)
      await until('a further cut', async () => (await cuts()).length > length)
    }
    const saved = await keysOf(id)
    const at = `--at ${new Date((await cuts()).at(-1).at).toISOString()} --yes --keyspace shop`
    await shardctlSays(['keyspace', 'delete', 'shop', '--yes'], env)
    await follow.kill('SIGTERM')
    assert.match(await restore(chain, '--keyspace shop'), /after the deletion of.*exit 4/s)
    assert.match(await restore(chain, `${at} --as copy`), /copy will be created.*exit 0/s)
    assert.match(await restore(chain, `${at} --as copy`), /copy is not empty.*exit 4/s)
    assert.match(await restore(chain, at), /exit 0/)
    const [copy, , shop] = (await json('keyspace', 'list')).keyspaces
    assert.deepEqual([await keysOf(copy.id), await keysOf(id)], [saved, saved])
    assert.deepEqual([copy.quota, copy.retentionMs, shop.id], [5 * 2 ** 20, 7_200_000, id])
    // The copy has not seen the revisions that its source issued after the backup.
    assert.ok(copy.revision > 1e13 && shop.revision < 100)
  } finally {
    await follow.kill('SIGTERM')
    await bucket.stop()
  }
})

test('no way of loading data gives a lock a second holder', async () => {
  const { etcd, clerk, masters } = rig
  const TTL = 600
  const rescued = join(folder, 'rescued.jsonl')
  const table = join(folder, 'table.csv')
  for (const ID of [5n, 6n]) await etcd.call('LeaseGrant', { ID, TTL })
  await etcd.put('job/5', '', { lease: 5n })
  await clerk.put('jobs/data', 'old')
  const former = await clerk.lock('jobs/passed', { ttlMs: 100_000 })
  await shardctlSays(['backup', FILE], env)
  writeFileSync(rescued, (await runShardctl(['export'], env)).out)
  writeFileSync(table, 'key,value,ttl\njobs/passed,a,1\njobs/new,b,\n')
  await former.release()
  await etcd.call('DeleteRange', { key: 'job/5' })
  await etcd.put('job/6', '', { lease: 6n })
  const queue = async () => (await etcd.call('Range', { key: 'job/', range_end: 'job0' })).kvs
  const held = await queue()
  const shards = `0-${(await masters.query()).shards.length - 1}`
  // The exit code, and whether the native locks are still their holders'. An import overwrites them.
  const ways = [
    [`restore ${FILE}`, 4, true],
    [`restore ${FILE} --yes --prefix jobs/`, 0, true],
    [`restore ${FILE} --yes --prefix jobs/ --only-missing`, 0, true],
    [`restore ${FILE} --yes --prefix jobs/ --delete-extra`, 0, true],
    [`restore ${FILE} --yes --shard ${shards} --delete-extra`, 0, true],
    [`restore ${FILE} --yes --keyspace default`, 0, true],
    [`restore ${FILE} --yes --keyspace default --as copy`, 0, true],
    [`restore ${FILE} --yes --keyspace other --as default`, 4, true],
    ['restore --abandon', 4, true],
    [`reopen ${shards} --yes`, 0, true],
    [`keyspace import default --from ${rig.url} --idle-for 0`, 4, true],
    [`import ${rescued}`, 0, false],
    [`import ${table}`, 0, false],
  ]
  for (const [line, code, staysHeld] of ways) {
    const names = ['jobs/passed', 'jobs/new']
    const startedAt = performance.now()
    const locks = await Promise.all(names.map(name => clerk.lock(name, { ttlMs: 1000 * TTL })))
    const ran = await runShardctl(line.split(' '), env)
    assert.equal(ran.code, code, `${line}: ${ran.err}`)
    for (const [at, name] of names.entries()) {
      const { version, ttlMs = Number.POSITIVE_INFINITY } = await clerk.get(name)
      assert.ok(ttlMs >= 1000 * TTL - 2 - (performance.now() - startedAt), `${line} frees ${name}`)
      if (staysHeld) assert.equal(version, locks[at].version, line)
      await locks[at].release()
      await clerk.delete(name)
    }
    assert.deepEqual(await queue(), held, line)
    assert.equal((await etcd.call('LeaseTimeToLive', { ID: 6n })).grantedTTL, TTL, line)
  }
  // A new flag of `restore` needs a row, unless it changes no key's fate.
  const neutral = '--at --from-cluster --tokens --no-tokens --identity --dry-run --rate --help'
  const known = [neutral, ...ways.map(([line]) => line)].join(' ').split(' ')
  const flags = (await shardctlSays(['restore', '--help'], env)).match(/(?<=^ {2})--[a-z-]+/gm)
  assert.deepEqual(
    flags.filter(flag => !known.includes(flag)),
    [],
  )
})

test('an import sets the values of keys with a TTL, and shortens none', async () => {
  const { clerk } = rig
  const file = join(folder, 'ttls.csv')
  await clerk.put('longer', 'old', { ttlMs: 9_000_000 })
  await clerk.put('shorter', 'old', { ttlMs: 100_000 })
  await clerk.put('without', 'old')
  const keys = ['absent', 'longer', 'shorter', 'without']
  writeFileSync(file, `key,value,ttl\n${keys.map(key => `${key},new,1h\n`).join('')}`)
  assert.deepEqual(await json('import', file), { imported: 4 })
  const entries = await Promise.all(keys.map(key => clerk.get(key)))
  assert.deepEqual(
    entries.map(({ value, ttlMs }) => `${value} ${Math.ceil(ttlMs / 1_800_000) / 2} h`),
    ['new 1 h', 'new 2.5 h', 'new 1 h', 'new 1 h'],
  )
})

test('a wrong or damaged backup, or too small a quota, changes nothing', async () => {
  const empty = join(folder, 'empty.backup')
  const damaged = join(folder, 'damaged.backup')
  await shardctlSays(['backup', empty], env)
  await idOf('shop')
  await fill(rig.etcd, 0, 100, 11_000)
  await shardctlSays(['backup', FILE], env)
  writeFileSync(damaged, readFileSync(FILE).subarray(0, -1))
  await shardctlSays(['keyspace', 'set', 'default', '--quota', '1MB'], env)
  const before = await json('keyspace', 'list')
  const mistakes = [
    [damaged, '--keyspace default', /damaged\.backup .*exit 4/s],
    [empty, '--keyspace default', /has no data of the keyspace default.*exit 4/s],
    [FILE, '--keyspace shpo', /no keyspace shpo, only default, shop: .*exit 4/s],
    [FILE, '--keyspace default', /do not fit into the quota of 1.*exit 4/s],
    [FILE, '--keyspace shop --as default', /default is not empty.*exit 4/s],
    [FILE, '--keyspace shop --as Shop', /name must be.*exit 2/s],
    [FILE, '--keyspace shop --prefix a', /cannot be used with.*exit 2/s],
    [FILE, '--keyspace shop --keyspace default', /--keyspace.*exit 2/s],
    [FILE, '--as copy', /--as needs --keyspace.*exit 2/s],
  ]
  for (const [path, line, message] of mistakes)
    assert.match(await restore(path, `${line} --yes`), message)
  assert.deepEqual(await json('keyspace', 'list'), before)
})

test('an interrupted restore keeps clients out, and the next one finishes it', async () => {
  const halfway = join(folder, 'halfway.backup')
  await fill(rig.etcd, 0, 1_000, 200)
  const saved = await keysOf(1)
  for (const ID of [5n, 6n]) await rig.etcd.call('LeaseGrant', { ID, TTL: 600 })
  await rig.etcd.put('lock/5', '', { lease: 5n })
  await shardctlSays(['backup', FILE], env)
  await rig.etcd.call('LeaseRevoke', { ID: 5n })
  await rig.etcd.put('lock/6', '', { lease: 6n })
  saved.push((await keysOf(1)).at(-1))
  const args = ['restore', FILE, '--keyspace', 'default', '--yes', '--rate', '100kB']
  const first = new RunningShardctl(args, env)
  await until('some keys are loaded', async () => {
    const { loading, keys } = await rig.keyspace(1).call({ type: 'status' })
    return loading !== null && keys > 1
  })
  assert.equal(await first.kill('SIGINT'), 130)
  assert.match(first.err, /interrupted; default refuses clients until you run the restore again/)
  const closed = { code: 14, details: /closed until shardctl restore ends/ }
  await assert.rejects(rig.etcd.call('Range', ALL), closed)
  await assert.rejects(rig.etcd.put('a', ''), closed)
  assert.equal((await rig.etcd.stream('LeaseKeepAlive').ask({ ID: 6n })).TTL, 600)
  const health = async () => String((await runShardctl(['health'], env)).out)
  assert.match(await health(), /The keyspace default refuses clients.*run it again/s)
  await shardctlSays(['backup', halfway], env)
  const refusal = await restore(halfway, '--keyspace default')
  const [, at] = /\((--at \S+)\)/.exec(first.err)
  assert.match(refusal, new RegExp(`made while restoring default: give ${at} .*exit 4`, 's'))
  assert.match(await restore(FILE, `--keyspace default --yes ${at}`), /exit 0/)
  assert.doesNotMatch(await health(), /refuses clients/)
  assert.deepEqual(await keysOf(1), saved)
})

test('a backup within a large delete has all its keys, and one that lacks a row is refused', async () => {
  const space = new DirectedKeyspace()
  space.call({ type: 'grant', lease: 1n, seconds: 60 })
  space.fill(2_000, 1n)
  const { bytes } = space.status
  assert.ok(space.write(remove()).isDeleting)
  const rows = [...new Rows(1, 1, space.shards.life(1).store).range('', EVERYTHING)]
  const open = async (without: string) => {
    const lacking = rows.findIndex(([row]) => row[0] === without)
    const records = rows.map(([row, value]) => ({ type: 'put', key: rowPrefix(1) + row, value }))
    const saved = new SavedKeyspace()
    const source = { writes: () => [records.filter((_, at) => at !== lacking)] }
    await saved.open(source, 'default', () => () => {}).finally(() => saved.close())
    return saved
  }
  const whole = await open('')
  assert.deepEqual([whole.keys, whole.bytes >= bytes], [2_000, true])
  for (const kind of ['r', 'l']) await assert.rejects(open(kind), /lacks keys or leases/)
})

test('a backup within a transaction of large deletes has the keys from before it', async () => {
  const space = new DirectedKeyspace()
  space.fill(3_000)
  assert.ok(space.write(put('a'), remove({ from: 'k', to: 'l' }), put('z')).isDeleting)
  const rows = [...new Rows(1, 1, space.shards.life(1).store).range('', EVERYTHING)]
  const records = rows.map(([row, value]) => ({ type: 'put', key: rowPrefix(1) + row, value }))
  const saved = new SavedKeyspace()
  await saved
    .open({ writes: () => [records] }, 'default', () => () => {})
    .finally(() => saved.close())
  assert.equal(saved.keys, 3_000)
})

test('a backup has no key that a tombstone has deleted, unless it was put again', async () => {
  const space = new DirectedKeyspace()
  space.fill(300)
  space.write(remove({ from: keyOf(1), to: '' }))
  space.write(put(keyOf(200)))
  const rows = [...new Rows(1, 1, space.shards.life(1).store).range('', EVERYTHING)]
  const records = rows.map(([row, value]) => ({ type: 'put', key: rowPrefix(1) + row, value }))
  const saved = new SavedKeyspace()
  await saved.open({ writes: () => [records] }, 'default', () => () => {})
  const pages = await Array.fromAsync(saved.pages()).finally(() => saved.close())
  assert.deepEqual(
    pages.flat().map(({ key }) => key),
    [keyOf(0), keyOf(200)],
  )
})

test.run()

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { generateIdentity, identityToRecipient } from 'age-encryption'
import { suite } from 'uvu'
import { chainsIn } from '../../../../ops/procedures/backup/folder.ts'
import { readRecords, writeRecord } from '../../../../ops/procedures/backup/records.ts'
import { openSnapshot } from '../../../../ops/procedures/backup/snapshot.ts'
import { ByteWriter } from '../../../../server/base/bytes.ts'
import { ROW_LIMITS, rowPrefix } from '../../../../server/base/keyspace-rows.ts'
import {
  KEYSPACE_REQUEST_BYTES,
  KEYSPACE_REQUEST_BYTES_MAX,
  VALUE_BYTES_MAX,
} from '../../../../server/base/limits.ts'
import { ShardmasterClient } from '../../../../server/client/clerk.ts'
import { backupStep } from '../../../../server/shardkv/backup/protocol.ts'
import { decode, encode } from '../../../../server/shardkv/keyspaces/form.ts'
import { headerForm } from '../../../../server/shardkv/keyspaces/header.ts'
import { leaseForm, leaseKey } from '../../../../server/shardkv/keyspaces/rows.ts'
import { fromJson } from '../../../../server/shardmaster/config/schema.ts'
import { put, stateOf, writeBackup } from '../../../support/backup-files.ts'
import { RunningShardctl } from '../../../support/cluster/running-shardctl.ts'
import {
  EVERY_KEY,
  entriesIn,
  keyspaceOf,
  putOp,
  startCluster,
  txnOf,
} from '../../../support/keyspace-calls.ts'
import { LAST_RELEASE, releaseRoot } from '../../../support/releases/releases.ts'
import { until } from '../../../support/until.ts'

const test = suite('backup and restore of keyspaces')
const folder = fs.mkdtempSync(join(tmpdir(), 'keyspace-backups-'))
const CREATE = { type: 'configure', creates: true, quota: null, retentionMs: null }
const STATUS = { type: 'status' }
const row = (name: string, value = '') => ({ ...put('a', value), key: rowPrefix(1) + name })
const running = []

async function start(groups: number, flags: object) {
  running.push(await startCluster(groups, flags))
  return running.at(-1)
}

test.after.each(() => Promise.all(running.splice(0).map(rig => rig.stop())))
test.after(() => fs.rmSync(folder, { recursive: true }))

test('another cluster gets keys of any bytes, their history and their leases', async () => {
  const old = await start(1, { shards: 3 })
  const before = keyspaceOf(old.clerk, 7)
  await old.clerk.put('native', 'v')
  await before.call({ ...CREATE, txnOps: 200 })
  await before.call({ type: 'grant', lease: -5n, seconds: 3_600 })
  await before.call(txnOf(putOp('\0\xff\x80', 'first'), putOp('gone', 'x')))
  await before.call(txnOf(putOp('\xfe'.repeat(1880), randomBytes(KEYSPACE_REQUEST_BYTES_MAX), -5n)))
  const drop = { type: 'delete', from: 'gone', to: 'gone\0', wantsPrevious: false }
  await before.call(txnOf(putOp('\0\xff\x80', 'second'), drop))
  const history = await Promise.all([2, 3, 4].map(revision => entriesIn(before, revision)))
  assert.deepEqual(
    history.map(keys => keys.length),
    [2, 3, 2],
  )
  const [file, keyFile] = ['all.backup', 'key.txt'].map(name => join(folder, name))
  const identity = await generateIdentity()
  fs.writeFileSync(keyFile, identity, { mode: 0o600 })
  await old.ctl(['backup', file, '--encrypt-to', await identityToRecipient(identity)])
  const lost = await before.call(txnOf(putOp('late', 'x')))
  const restore = ['restore', file, '--identity', keyFile]
  assert.match(await old.ctl(['backup', 'check', file, '--identity', keyFile]), /^ok/)

  const fresh = await start(2, { shards: 4, partitioner: 'first-byte' })
  const after = keyspaceOf(fresh.clerk, 7)
  await fresh.ctl(restore)
  assert.deepEqual(await entriesIn(after), history[2])
  for (const revision of [2, 3, 4])
    assert.deepEqual(await entriesIn(after, revision), history[revision - 2])
  const lease = await after.call({ type: 'lease', lease: -5n, keysFrom: '' })
  assert.deepEqual([lease.seconds, lease.keys], [3_600, ['\xfe'.repeat(1880)]])
  assert.equal((await after.call(STATUS)).limits.txnOps, 200)
  assert.ok((await after.call(STATUS)).revision > lost.revision)

  const part = await fresh.ctl([...restore, '--shard', '0-3', '--yes'])
  assert.match(part, /unchanged +1 +keep +native\n0 keys restored.*leaves out the keyspace/s)
})

test('a lease starts anew and ends with its keys, and an unfinished delete completes', async () => {
  const old = await start(1, { shards: 2 })
  const before = keyspaceOf(old.clerk)
  await before.call({ type: 'grant', lease: 1n, seconds: 3_600 })
  await before.call(txnOf(putOp('a', ''), putOp('b', ''), putOp('leased', '', 1n)))
  const file = join(folder, 'leased.backup')
  await old.ctl(['backup', file])
  // No cut can be aimed between two slices, so the rows are edited to be those of such a cut.
  const rows = await stateOf(await openSnapshot(file))
  const edit = (name, form, fields) => {
    const stored = decode(form, Buffer.from(rows[rowPrefix(1) + name], 'latin1'))
    rows[rowPrefix(1) + name] = encode(form, { ...stored, ...fields }).toString('latin1')
  }
  edit('h', headerForm, { deletion: { from: 'a', to: 'c', lease: 0n, sub: 0 } })
  edit(`l${leaseKey(1n)}`, leaseForm, { seconds: 1 })
  const records = Object.entries(rows).map(([key, value]) => ({
    ...put('a', Buffer.from(value, 'latin1')),
    key,
  }))
  await writeBackup(file, records, Date.now() - 7_200_000)

  const fresh = await start(1, { shards: 3 })
  const after = keyspaceOf(fresh.clerk)
  const startedAt = performance.now()
  await fresh.ctl(['restore', file])
  await until('the lease has ended', async () => (await after.call(STATUS)).leases === 0)
  assert.ok(performance.now() - startedAt >= 1_000)
  assert.deepEqual(
    (await entriesIn(after, 3)).map(({ key }) => key),
    ['leased'],
  )
  assert.deepEqual(await entriesIn(after), [])
})

test('a cluster counts as empty once its keyspaces are deleted, and keeps nothing of them', async () => {
  const { clerk, ctl } = await start(2, { shards: 4 })
  const names = async () =>
    JSON.parse(await ctl(['--json', 'keyspace', 'list'])).keyspaces.map(({ name }) => name)
  const keyspace = keyspaceOf(clerk)
  const file = join(folder, 'again.backup')
  await ctl(['keyspace', 'create', 'saved'])
  await keyspace.call(txnOf(putOp('a', 'saved')))
  const saved = [await entriesIn(keyspace), await entriesIn(keyspaceOf(clerk, 0))]
  await ctl(['backup', file])
  await ctl(['keyspace', 'create', 'later'])
  const late = await keyspace.call(txnOf(putOp('b', 'late')))
  for (const name of ['saved', 'default', 'later']) {
    assert.match(await ctl(['restore', file], 4), /not empty \(group \d has keyspaces/)
    await ctl(['keyspace', 'delete', name, '--yes'])
  }
  await ctl(['restore', file])
  assert.deepEqual([await entriesIn(keyspace), await entriesIn(keyspaceOf(clerk, 0))], saved)
  assert.deepEqual(await names(), ['default', 'saved'])
  assert.ok((await keyspace.call(STATUS)).revision > late.revision)
})

test('the last release backs up a cluster with keyspaces, and this one restores them', async () => {
  const old = await start(1, { shards: 2 })
  const keyspace = keyspaceOf(old.clerk)
  await old.clerk.put('native', 'v')
  await old.ctl(['keyspace', 'credentials', 'default'])
  await keyspace.call(txnOf(putOp('\xff', 'x')))
  await keyspace.call(txnOf(putOp('\xfe'.repeat(1024), randomBytes(KEYSPACE_REQUEST_BYTES))))
  const file = join(folder, 'by-release.backup')
  const shardctl = join(releaseRoot(LAST_RELEASE), 'dist/ops/shardctl.js')
  await promisify(execFile)(process.execPath, [shardctl, 'backup', file], { env: old.env })
  const fresh = await start(1, { shards: 3 })
  await fresh.ctl(['restore', file])
  assert.deepEqual(await entriesIn(keyspaceOf(fresh.clerk)), await entriesIn(keyspace))
  assert.equal(await fresh.ctl(['get', 'native']), 'v')
})

test('each cut of a continuous backup lies between two commands', async () => {
  const old = await start(1, { shards: 2 })
  const keyspace = keyspaceOf(old.clerk)
  const path = join(folder, 'follow')
  const write = () => keyspace.call(txnOf(putOp('a', 'x'), putOp('b', 'x'), putOp('c', 'x')))
  await write()
  const follow = new RunningShardctl(['backup', '--follow', path, '--every', '100ms'], old.env)
  const files = async () => (await chainsIn(path).catch(() => []))[0]?.files ?? []
  let isWriting = true
  const writing = (async () => {
    while (isWriting) await Promise.all([write(), write()])
  })()
  try {
    await until('four cuts', async () => (await files()).length >= 4)
  } finally {
    isWriting = false
    await writing
    await follow.kill('SIGTERM')
  }
  const revisions = []
  for (const { at } of await files()) {
    const rows = await stateOf(await openSnapshot(path, { at }))
    const header = decode(headerForm, Buffer.from(rows[`${rowPrefix(1)}h`], 'latin1'))
    assert.equal(Object.keys(rows).length, 1 + 3 + 3 * (header.revision - 1))
    revisions.push(header.revision)
  }
  const fresh = await start(1, { shards: 1 })
  await fresh.ctl(['restore', path, '--at', new Date((await files())[2].at).toISOString()])
  const entries = await entriesIn(keyspaceOf(fresh.clerk))
  assert.deepEqual(
    entries.map(one => one.modRevision),
    new Array(3).fill(revisions[2]),
  )
})

test('a lost shard gets its keyspace back, at a higher revision, and so does an empty one', async () => {
  const { cluster, clerk, ctl } = await start(2, { shards: 2 })
  const { shardmasters, groups, token } = cluster.access
  const masters = new ShardmasterClient({ shardmasters, token, timeoutMs: 60_000 })
  const gid = (await masters.query()).shards[1]
  const keyspace = keyspaceOf(clerk)
  await keyspace.call(txnOf(putOp('\xff', 'saved')))
  const saved = await entriesIn(keyspace)
  const file = join(folder, 'lost.backup')
  await ctl(['backup', file])
  const late = await keyspace.call(txnOf({ type: 'delete', ...EVERY_KEY, wantsPrevious: false }))
  await cluster.stopNode(groups[gid][0])
  await masters.leave(gid).finally(() => masters.close())
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  await until('the group is given up', async () => {
    const abandon = { method: 'POST', headers, body: JSON.stringify({ gid }) }
    const response = await fetch(`${shardmasters[0]}/v1/config/abandon`, abandon)
    await response.text()
    return response.ok
  })
  await until('the shard is lost', async () => {
    const { machine } = await (await fetch(`${groups[3 - gid][0]}/v1/status`, { headers })).json()
    return machine.shards.some(({ isLost }) => isLost)
  })
  assert.match(await ctl(['reopen', '1'], 2), /Keyspaces in them: default\./)
  assert.match(await ctl(['export', '--skip-lost']), /The keyspace default is missing: .*lost/)
  assert.match(await ctl(['keyspace', 'list'], 3), /default: .*lost/)
  const restored = await ctl(['restore', file, '--shard', '1', '--yes'])
  assert.match(restored, /0 deleted, with the keyspace default \(1 key\)/)
  assert.deepEqual(await entriesIn(keyspace), saved)
  assert.ok((await keyspace.call(STATUS)).revision > late.revision)

  // A shard that serves again without its data has none of a created keyspace either.
  const shop = JSON.parse(await ctl(['--json', 'keyspace', 'create', 'shop']))
  const created = keyspaceOf(clerk, shop.id)
  await created.call(txnOf(putOp('order', 'open')))
  const orders = await entriesIn(created)
  assert.match(await ctl(['backup', file]), /from before a recovery.*it is kept as/)
  assert.doesNotMatch(await ctl(['backup', file]), /it is kept as/)
  await created.call({ type: 'drop' })
  await keyspace.call(txnOf({ type: 'delete', ...EVERY_KEY, wantsPrevious: false }))
  const both = /with the keyspaces default \(1 key\), shop \(1 key\)/
  assert.match(await ctl(['restore', file, '--shard', '0-1', '--dry-run']), both)
  assert.deepEqual(await entriesIn(keyspace), [])
  assert.match(await ctl(['restore', file, '--shard', '0-1', '--yes']), both)
  assert.deepEqual([await entriesIn(keyspace), await entriesIn(created)], [saved, orders])
})

test('rows have record kinds and limits of their own', () => {
  const encoded = record => {
    const writer = new ByteWriter()
    writeRecord(writer, record)
    return writer.done()
  }
  const records = [put('a', ''), row('h')].flatMap(one => [one, { ...one, type: 'delete' }])
  assert.deepEqual(
    records.map(record => encoded(record)[0]),
    [0, 1, 4, 5],
  )
  const key = rowPrefix(1).padEnd(ROW_LIMITS.key)
  const tooLarge = [
    put('a'.repeat(1025), ''),
    put('a', Buffer.alloc(VALUE_BYTES_MAX + 1)),
    { ...row(''), key: `${key}x` },
    row('h', 'x'.repeat(ROW_LIMITS.value + 1)),
  ]
  for (const record of tooLarge)
    assert.throws(() => readRecords(encoded(record), 5), /length|large/)
  const from = { slot: 1, index: 0 }
  const step = {
    op: 'read',
    epoch: '',
    from,
    slotMin: 0,
    changeBytes: 1,
    scan: [[0, key]],
    scanBytes: 1,
  }
  assert.deepEqual(fromJson(backupStep, step), step)
})

test.run()

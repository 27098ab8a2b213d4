// Disks that fill up and volumes that are rolled back, with real processes.

import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { shardOf } from '../../../server/shardmaster/config/config.ts'
import { TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { assertRecovered } from '../../support/cluster/recovered.ts'
import { settled } from '../../support/cluster/settled.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { entriesIn, keyspaceOf, putOp, txnOf } from '../../support/keyspace-calls.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('full and rolled-back disks')
const MIB = 1024 * 1024
const LARGE = Buffer.alloc(MIB / 4, 'x')
const HEADERS = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' }
const mounts: string[] = []
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({
    processes: true,
    groups: [3, 1],
    shardmasters: 1,
    flags: ['--traces', 'off'],
    shardmasterFlags: ['--shards', '8'],
  })
})
test.after(() => cluster?.stop())
process.on('exit', () => {
  for (const mount of mounts) {
    spawnSync('umount', ['--lazy', mount])
    fs.rmSync(mount, { recursive: true })
  }
})

const shardctl = (...args) => runShardctl(['--timeout', '60', ...args], cluster.shardctlEnv)
const importing = lines =>
  runShardctl(['--timeout', '60', 'import', '-'], cluster.shardctlEnv, lines)
const statusText = async () => String((await shardctl('status')).out)
const metrics = async ({ url }) => (await fetch(`${url}/metrics`, { headers: HEADERS })).text()
const codeOf = call =>
  call.then(
    () => 'ok',
    error => error.code,
  )

async function keysOf(gid, prefix, count) {
  const { shards } = await cluster.shardmasters().query()
  const keys = []
  for (let index = 0; keys.length < count; index++) {
    if (shards[shardOf(prefix + index, 'hash', shards.length)] === gid) keys.push(prefix + index)
  }
  return keys
}

function copy(from, to) {
  fs.cpSync(from, to, { recursive: true, filter: path => !fs.lstatSync(path).isSocket() })
}

async function everyReplica(what, holds) {
  for (const { name } of cluster.group(1)) {
    await until(`${name} ${what}`, async () => {
      const status = await cluster.status(name)
      return status !== null && holds(status)
    })
  }
}

const allVote = () => everyReplica('votes', ({ role, isReady }) => isReady && role !== 'stranger')

/** Returns a key that was written after the snapshot, while the second replica was down. */
async function rollBackThirdReplica(prefix, alsoWrite = async () => {}) {
  const [, two, three] = cluster.group(1)
  const snapshot = `${three.folder}.snapshot`
  await cluster.kill(two.name)
  process.kill(three.pid, 'SIGSTOP')
  // The signal is asynchronous, and the log may still be renaming a segment.
  await until('the snapshot is taken', async () => {
    fs.rmSync(snapshot, { recursive: true, force: true })
    return (await codeOf(Promise.resolve().then(() => copy(three.folder, snapshot)))) === 'ok'
  })
  process.kill(three.pid, 'SIGCONT')
  const [key] = await keysOf(1, prefix, 1)
  const clerk = cluster.clerk()
  // Each put is a record, and the first report may still be about the time before the snapshot.
  const reports = new Set()
  await until('the first replica hears of later votes', async () => {
    await clerk.put(key, 'acknowledged', { ttlMs: 3_600_000 })
    await alsoWrite()
    return (
      reports.add(fs.readFileSync(join(cluster.group(1)[0].folder, 'votes'), 'latin1')).size > 4
    )
  })
  await cluster.kill(three.name)
  fs.rmSync(three.folder, { recursive: true })
  fs.renameSync(snapshot, three.folder)
  return key
}

test('a snapshot of a running replica gets no vote while a witness is up', async () => {
  const [, two, three] = cluster.group(1)
  const key = await rollBackThirdReplica('kept/')
  cluster.restart(three.name)
  await until('it exits', () => !three.isRunning)
  assert.match(three.output, 'its data directory was rolled back')
  for (const { name } of [two, three]) cluster.restart(name)
  await allVote()
  assert.is(String((await cluster.clerk().get(key))?.value), 'acknowledged')
})

test('a witness that returns too late reports the loss, and its writes can be imported', async () => {
  const [one, two, three] = cluster.group(1)
  const clerk = cluster.clerk()
  const { id, shard } = JSON.parse((await shardctl('--json', 'keyspace', 'create', 'shop')).out)
  await cluster.shardmasters().move(shard, 1)
  await settled(cluster)
  const key = await rollBackThirdReplica('lost/', () =>
    keyspaceOf(clerk, id).call(txnOf(putOp('order', 'acknowledged'))),
  )
  await cluster.kill(one.name)
  for (const { name } of [two, three]) cluster.restart(name)
  await cluster.ready([two.name, three.name])
  assert.is(await clerk.get(key), null, 'no running replica can know')
  await clerk.put('later', 'acknowledged')

  cluster.restart(one.name)
  await until('the witness exits', () => !one.isRunning)
  assert.match(one.output, 'acknowledged writes may be lost')
  cluster.restart(one.name)
  await allVote()
  assert.match(await statusText(), 'acknowledged writes may be lost')
  assert.match(await metrics(one), /^shardglass_disk_lost_writes_directories 1$/m)

  const [dir] = (await cluster.status(one.name)).disk.lostWrites
  const saved = join(cluster.folder, 'rescued.backup')
  const [, printed] = /save it with shardctl (backup FILE --dir \S+),/.exec(await statusText())
  assert.is((await runShardctl(printed.replace('FILE', saved).split(' '), {})).code, 0)
  const exported = await runShardctl(['export', 'lost/', '--dir', dir], {})
  assert.is(exported.code, 0, exported.err)
  assert.is((await importing(exported.out)).code, 0)
  const { value, ttlMs } = await clerk.get(key)
  assert.equal([String(value), ttlMs > 0], ['acknowledged', true])
  assert.is(String((await clerk.get('later'))?.value), 'acknowledged')
  assert.match((await shardctl('export', '--dir', one.folder)).err, 'its replica is running')
  fs.rmSync(dir, { recursive: true })
  assert.equal((await cluster.status(one.name)).disk.lostWrites, [])
  assert.is((await entriesIn(keyspaceOf(clerk, id))).length, 0)
  const restored = await shardctl('restore', saved, '--keyspace', 'shop', '--as', 'found', '--yes')
  assert.match(String(restored.out), 'restored 1 key; ')
  await assertRecovered(cluster)
})

/** False without the right to mount. */
async function moveToSmallDisks() {
  for (const { name, folder } of cluster.group(1)) {
    const mount = fs.mkdtempSync(join(tmpdir(), 'small-disk-'))
    mounts.push(mount)
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=256m', 'tmpfs', mount]).status !== 0)
      return false
    await cluster.kill(name)
    for (const old of fs.readdirSync(folder).filter(entry => entry.startsWith('old-'))) {
      fs.rmSync(join(folder, old), { recursive: true })
    }
    copy(folder, join(mount, 'data'))
    fs.rmSync(folder, { recursive: true })
    fs.symlinkSync(join(mount, 'data'), folder)
  }
  await restartGroup()
  await reservesAreWhole()
  return true
}

function reservesAreWhole() {
  const sizeIn = mount => fs.statSync(join(mount, 'data/reserve'), { throwIfNoEntry: false })?.size
  return until('the reserve files are written', () => mounts.every(one => sizeIn(one) === 48 * MIB))
}

async function restartGroup(whileDown = () => {}) {
  for (const { name, isRunning } of cluster.group(1)) if (isRunning) await cluster.kill(name)
  whileDown()
  for (const { name } of cluster.group(1)) cluster.restart(name)
  await cluster.ready()
}

/** Through a node of the other group. Retries what an election can cause. */
async function forwarded(method, path, body, key = crypto.randomUUID()) {
  const headers = { ...HEADERS, 'idempotency-key': key }
  let response = null
  await until(`a response to ${path}`, async () => {
    response = await fetch(cluster.group(2)[0].url + path, { method, headers, body })
    return response.status !== 503 && response.status !== 504
  })
  return response
}

const groupIsFull = () =>
  until(
    'the group is full',
    async () => (await cluster.status((await cluster.leader(1)).name))?.isGroupFull === true,
  )

function fillUp(mount) {
  assert.throws(() => {
    for (;;) fs.appendFileSync(join(mount, 'filler'), LARGE)
  }, /ENOSPC/)
}

let hasSmallDisks = false

test('with all disks full of data, reads and deletes work, and then writes resume', async () => {
  hasSmallDisks = await moveToSmallDisks()
  if (!hasSmallDisks) return console.log('\nSKIPPED: full disks (mounting a tmpfs needs root)')
  const clerk = cluster.clerk()
  const keys = await keysOf(1, 'bulk/', 1_100)
  const [retried, refused, deleted] = await keysOf(1, 'small/', 3)
  const [elsewhere] = await keysOf(2, 'small/', 1)
  await clerk.put(deleted, 'x')
  const retry = () => forwarded('PUT', `/v1/kv/${retried}`, 'x', 'before-the-disks-filled')
  const etag = (await retry()).headers.get('etag')
  let count = 0
  while ((await codeOf(clerk.put(keys[count], LARGE))) !== 'disk-full')
    assert.ok(++count < keys.length)
  // Estimates settle after a flush or a restart. Smaller disks keep them on the full side.
  await everyReplica('has flushed', ({ slots }) => slots.durable === slots.applied)
  for (const mount of mounts) fillUp(mount)
  await groupIsFull()

  assert.is((await retry()).headers.get('etag'), etag)
  assert.is((await forwarded('PUT', `/v1/kv/${refused}`, 'x')).status, 507)
  const ops = [refused, elsewhere].map(key => ({ op: 'put', key, value: 'x' }))
  assert.is((await forwarded('POST', '/v1/atomic', JSON.stringify({ ops }))).status, 507)
  assert.is(await clerk.get(elsewhere), null)
  const batch = [clerk.add(refused, 1), clerk.put(retried, 'y'), clerk.delete(deleted)]
  assert.equal(await Promise.all(batch.map(codeOf)), ['disk-full', 'disk-full', 'ok'])
  assert.match((await importing(JSON.stringify({ key: refused, value: 'x' }))).err, 'disk-full')
  assert.match(await statusText(), /disk of replica kv1-\d is full/)
  assert.match(await metrics(cluster.group(1)[0]), /^shardglass_disk_is_full 1$/m)
  assert.match(String((await shardctl('defrag', '1/0')).out), 'more free space')

  await restartGroup()
  assert.ok(LARGE.equals((await clerk.get(keys[0])).value))
  await Promise.all(keys.slice(8, count + 1).map(key => clerk.delete(key)))
  for (const key of keys.slice(8, 16)) {
    await until('writes resume', async () => (await codeOf(clerk.put(key, LARGE))) === 'ok')
  }
})

test('defrag returns the space of deleted keys to the file system', async () => {
  if (!hasSmallDisks) return
  for (const mount of mounts) fs.rmSync(join(mount, 'filler'))
  await everyReplica('has free pages', ({ disk }) => disk.reclaimableBytes > 48 * MIB)
  const { code, out } = await shardctl('defrag', '1')
  assert.is(code, 0, String(out))
  for (const mount of mounts)
    assert.ok(fs.statSync(join(mount, 'data/store/data.mdb')).size < 32 * MIB)
  assert.is(await cluster.clerk().count({ prefix: 'bulk/' }), 16)
})

test('disks that another program fills leave restarts, reads, deletes and moves away', async () => {
  if (!hasSmallDisks) return
  const clerk = cluster.clerk()
  const masters = cluster.shardmasters()
  const [key, moved] = await keysOf(1, 'bulk/', 2)
  await reservesAreWhole()
  await until('one disk is full', async () => {
    fillUp(mounts[0])
    return (await cluster.status('kv1-0'))?.disk.isFull
  })
  await until('the others take writes', async () => (await codeOf(clerk.put(key, 'x'))) === 'ok')

  await restartGroup(() => mounts.forEach(fillUp))
  mounts.forEach(fillUp)
  await groupIsFull()
  assert.is(await codeOf(clerk.put(key, 'y')), 'disk-full')
  assert.is(await clerk.delete(key), true)
  await settled(cluster, {
    config: await masters.move(shardOf(moved, 'hash', 8), 2),
    leadersOnly: true,
  })
  assert.ok(LARGE.equals((await clerk.get(moved)).value))

  for (const mount of mounts) fs.rmSync(join(mount, 'filler'))
  await everyReplica('has space', ({ disk, isGroupFull }) => !disk.isFull && !isGroupFull)
  await assertRecovered(cluster)
})

test.run()

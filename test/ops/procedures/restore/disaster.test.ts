// docs/operate/backup.md with real processes. The cases build on each other: a nightly job and a follower back up a
// cluster, keep running while it is lost and created again at the same addresses, and then it is restored.

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { suite } from 'uvu'
import { chainsIn } from '../../../../ops/procedures/backup/folder.ts'
import { openSnapshot } from '../../../../ops/procedures/backup/snapshot.ts'
import { put, stateOf, writeBackup } from '../../../support/backup-files.ts'
import { TestCluster, TOKEN, until } from '../../../support/cluster/cluster.ts'
import { settled } from '../../../support/cluster/settled.ts'
import { runShardctl } from '../../../support/cluster/shardctl.ts'
import { ShardctlProcess, spawnShardctl } from '../../../support/cluster/shardctl-process.ts'

const test = suite('a disaster')
const HOUR = 3_600_000
const [JOB, FIRST_ADMIN, SECOND_ADMIN] = ['job', 'first', 'second'].map(name => `${name}-${TOKEN}`)
const KEYS = Object.fromEntries(
  Array.from({ length: 50 }, (_, n) => [`${'abc'[n % 3]}/${n}`, `v${n}`]),
)
const secrets = {}
let cluster: TestCluster
let follower: ShardctlProcess
let [folder, nightly, cursor, beforeRevocations] = ['', '', '', '']

const env = (token = TOKEN) => ({
  ...cluster.shardctlEnv,
  SHARDGLASS_TOKEN: token,
  SHARDGLASS_TIMEOUT: '60',
})
const clockAhead = ms => ({
  NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(`const{now}=Date;Date.now=()=>now()+${ms}`)}`,
})
function follow(path, flags = [], more = {}) {
  follower?.child.kill('SIGKILL')
  return new ShardctlProcess(['backup', '--json', '--follow', path, ...flags], {
    ...env(JOB),
    ...more,
  })
}
const stateIn = async path => stateOf(await openSnapshot(path))

async function ctl(args, more = {}, code = 0) {
  const run = 'NODE_OPTIONS' in more ? spawnShardctl : runShardctl
  const said = await run(args, { ...env(), ...more })
  assert.equal(said.code, code, said.err)
  return { out: `${said.out}`, err: said.err }
}

function whileRunning(job, what, holds) {
  return until(what, () => {
    assert.equal(job.child.exitCode, null, job.err)
    return holds()
  })
}

async function contents() {
  const listed = await Readable.from(cluster.clerk().list({ values: true })).toArray()
  return Object.fromEntries(listed.map(({ key, value }) => [key, `${value}`]))
}

async function untilStatus(token, status) {
  for (const { url, name } of cluster.nodes) {
    await until(`${name} responds with ${status}`, async () => {
      const response = await fetch(`${url}/v1/status`, {
        headers: { authorization: `Bearer ${token}` },
      })
      await response.text()
      return response.status === status
    })
  }
}

function writeTokens(admins) {
  const record = (name, role, secret) => ({
    name,
    role,
    hash: createHash('sha256').update(secret).digest('hex'),
  })
  const records = Object.entries({ test: TOKEN, ...admins }).map(([name, secret]) =>
    record(name, 'admin', secret),
  )
  fs.writeFileSync(
    join(cluster.folder, 'tokens.json'),
    JSON.stringify([...records, record('job', 'backup', JOB)]),
  )
}

/** Kills every node and starts it with nothing but a tokens file with these admins. */
async function createAnew(admins) {
  await Promise.all(cluster.nodes.map(({ name }) => cluster.kill(name)))
  writeTokens(admins)
  for (const { name } of cluster.nodes) {
    fs.rmSync(join(cluster.folder, name), { recursive: true })
    cluster.restart(name)
  }
  await cluster.ready()
  return identityOnceJoined()
}

async function identityOnceJoined() {
  return (await settled(cluster)).identity.id
}

test.before(async () => {
  cluster = await TestCluster.start({
    processes: true,
    groups: [1, 1],
    shardmasters: 1,
    shardmasterFlags: ['--shards', '8'],
  })
  folder = join(cluster.folder, 'backups')
  nightly = join(cluster.folder, 'nightly.backup')
})
test.after(async () => {
  await follower?.kill('SIGKILL')
  await cluster?.stop()
})

test('a nightly job and a follower back up keys, tokens and revocations with the role backup', async () => {
  writeTokens({ admin: FIRST_ADMIN })
  for (const { name } of cluster.nodes) cluster.signal(name, 'SIGHUP')
  await untilStatus(FIRST_ADMIN, 200)
  await identityOnceJoined()
  const [clerk, { tokens }] = [cluster.clerk(), cluster.shardmasters()]
  await clerk.batch(Object.entries(KEYS).map(([key, value]) => ({ op: 'put', key, value })))
  await clerk.put('session', 's', { ttlMs: HOUR })
  for (const name of ['app', 'leaked'])
    secrets[name] = (await tokens.create({ name, role: 'writer' })).token
  for await (const event of clerk.watch()) {
    cursor = event.cursor
    if (event.type === 'current') break
  }
  follower = follow(folder, ['--every', '200ms', '--keep', '1s'])
  await whileRunning(follower, 'the first cut', () => follower.results.length > 0)
  beforeRevocations = follower.results[0].at
  for (const name of ['leaked', 'admin']) await tokens.revoke(name)
  await whileRunning(follower, 'a cut has both revocations', async () => {
    return (await openSnapshot(folder)).tokens.entries.filter(({ revoked }) => revoked).length === 2
  })
  assert.equal((await ctl(['backup', nightly], env(JOB))).err, '')
})

test('both jobs keep the old backups when every machine is lost and created again', async () => {
  const [oldChain] = await chainsIn(folder)
  const saved = fs.readFileSync(nightly)
  const identity = await createAnew({ admin: SECOND_ADMIN, forgotten: FIRST_ADMIN })
  const { out, err } = await ctl(['backup', nightly, '--json'], env(JOB))
  assert.match(err, /is of another cluster.*it is kept as/)
  assert.deepEqual(fs.readFileSync(JSON.parse(out).kept), saved)
  await whileRunning(follower, 'a chain of the new cluster', () =>
    follower.results.some(result => result.identity === identity && result.isFull),
  )
  assert.match(follower.err, /a new chain begins/)
  assert.deepEqual(await stateIn(oldChain.path), { ...KEYS, session: 's' })
})

test('the restore brings back all keys, tokens and revocations, also from a machine whose clock is ahead', async () => {
  await untilStatus(FIRST_ADMIN, 200)
  const preview = await ctl(['restore', folder, '--at', beforeRevocations, '--dry-run'])
  assert.match(preview.out, /with 1 token and 2 revocations/)
  const { out, err } = await ctl(['restore', folder], {
    ...env(FIRST_ADMIN),
    ...clockAhead(2 * HOUR),
  })
  assert.match(out, /51 records into 8 shards in 2 groups, with 1 token and 2 revocations\n/)
  assert.match(
    err,
    /clock is (2 h|1\d\d min( \d+ s)?) ahead[\s\S]*the token of this command is revoked/,
  )
  assert.deepEqual(await contents(), { ...KEYS, session: 's' })
  for (const token of [secrets.leaked, FIRST_ADMIN]) await untilStatus(token, 401)
  for (const token of [secrets.app, SECOND_ADMIN]) await untilStatus(token, 200)
  for await (const { type, reason } of cluster.clerk().watch({ after: cursor })) {
    assert.deepEqual([type, reason], ['reset', 'other-cluster'])
    break
  }
})

test('the follower goes on with the restored cluster, which the next restore would take', async () => {
  await cluster.clerk().put('afterwards', 'v')
  await whileRunning(follower, 'a cut has the key', () =>
    stateIn(folder).then(
      state => 'afterwards' in state,
      () => false,
    ),
  )
  assert.equal(await follower.kill('SIGTERM'), 0, follower.err)
  const first = await openSnapshot(folder, { at: Date.parse(beforeRevocations) })
  assert.deepEqual(await stateOf(first), { ...KEYS, session: 's' })
})

test('several prefixes are restored together, and TTLs go by the cluster there too', async () => {
  const clerk = cluster.clerk()
  for (const key of ['a/0', 'b/1', 'c/2', 'session']) await clerk.delete(key)
  const restore = ['restore', folder, '--yes', '--delete-extra']
  const prefixes = (...all) => all.flatMap(prefix => ['--prefix', prefix])
  assert.match(
    (await ctl([...restore, ...prefixes('a/', 'typo/')], {}, 4)).err,
    /no key with this prefix, "typo\/"/,
  )
  const { out } = await ctl(
    [...restore, ...prefixes('se', 'b/', 'a/', 'a/0')],
    clockAhead(2 * HOUR),
  )
  assert.match(out, /3 keys restored, 0 deleted/)
  const { 'c/2': _, ...expected } = KEYS
  assert.deepEqual(await contents(), { ...expected, session: 's', afterwards: 'v' })
})

test('a follower whose clock is a year ahead prunes nothing, says so, and ends with a last cut', async () => {
  const before = fs.readdirSync(folder)
  follower = follow(folder, ['--every', '1h', '--keep', '30d'], clockAhead(365 * 24 * HOUR))
  await whileRunning(follower, 'the first cut', () => follower.results.length > 0)
  await cluster.clerk().put('last', 'write')
  assert.equal(await follower.kill('SIGTERM'), 0, follower.err)
  assert.match(follower.err, /"keepMs":2592000000[\s\S]*clock is 365 days ahead/)
  assert.deepEqual(
    before.filter(name => !fs.existsSync(join(folder, name))),
    [],
  )
  const snapshot = await openSnapshot(folder)
  assert.equal(new Date(snapshot.cut.at).toISOString(), follower.results.at(-1).at)
  assert.ok(snapshot.cut.at < Date.now() + HOUR)
  assert.equal((await stateOf(snapshot)).last, 'write')
})

test('a follower deletes outdated chains and unfinished files before it can write anything', async () => {
  const chains = await chainsIn(folder)
  const partial = join(chains.at(-1).path, '00000009.0123abcd.partial')
  fs.writeFileSync(partial, 'left by a killed process')
  await cluster.kill('kv2-0')
  await until('the newest chain is old enough', () => Date.now() > chains.at(-1).files[0].at + 100)
  follower = follow(folder, ['--keep', '100ms'])
  const deleted = () => follower.err.match(/"type":"deleted"/g) ?? []
  await whileRunning(follower, 'all deletions', () => deleted().length === chains.length - 1)
  assert.equal(await follower.kill('SIGTERM'), 143)
  assert.deepEqual(await chainsIn(folder), [chains[0], chains.at(-1)])
  assert.ok(!fs.existsSync(partial))
})

test('keys that have expired since the cut are counted apart, and --no-tokens restores none', async () => {
  await createAnew({})
  const records = [put('kept', 'v', 2 * HOUR), put('expired', 'v', HOUR / 2)]
  const file = await writeBackup(
    join(cluster.folder, 'old.backup'),
    [...records, { type: 'tokens', tokens: (await openSnapshot(folder)).tokens }],
    Date.now() - HOUR,
  )
  assert.match(
    (await ctl(['restore', file, '--no-tokens'])).out,
    /1 record into 8 shards in 2 groups; 1 more had expired/,
  )
  assert.deepEqual(await contents(), { kept: 'v' })
  await untilStatus(secrets.app, 401)
})

test.run()

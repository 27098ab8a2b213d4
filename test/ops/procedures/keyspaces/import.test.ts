// `shardctl keyspace import` from a real etcd into a cluster in this process, and the way out.

import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import { freePorts } from '../../../../ops/machine/local/ports.ts'
import { createCa } from '../../../../ops/machine/provision/x509.ts'
import { EtcdConnection } from '../../../../ops/procedures/keyspaces/etcd-connection.ts'
import { EtcdImport } from '../../../../ops/procedures/keyspaces/etcd-import.ts'
import { Loader } from '../../../../ops/procedures/keyspaces/loader.ts'
import { Program } from '../../../lab/compare/program.ts'
import { RunningShardctl } from '../../../support/cluster/running-shardctl.ts'
import { runShardctl } from '../../../support/cluster/shardctl.ts'
import { startFrontCluster } from '../../../support/etcd/front-cluster.ts'
import { ETCD, ETCDCTL, hasEtcd, startRealEtcd } from '../../../support/etcd/real-etcd.ts'
import { fill } from '../../../support/etcd/real-fronts.ts'
import { loopbackCertificate, tlsFiles } from '../../../support/network/tls-files.ts'
import { until } from '../../../support/until.ts'

const all = suite('shardctl keyspace import')
const test = hasEtcd('the import from etcd') ? all : all.skip
const folder = mkdtempSync(join(tmpdir(), 'shardglass-import-'))
const EVERYTHING = { key: '\0', range_end: '\0' }
const stops = []
let rig: Awaited<ReturnType<typeof startFrontCluster>>
let env = {}

all.before.each(async () => {
  rig = await startFrontCluster({ groups: 1, replicas: 1 })
  const { shardmasters, token } = rig.cluster.access
  env = { SHARDGLASS_SHARDMASTERS: shardmasters.join(), SHARDGLASS_TOKEN: token }
  stops.push(rig.stop)
})
all.after.each(async () => {
  await Promise.all(stops.splice(0).map(stop => stop()))
  assert.deepEqual(rig.faults, [])
})
all.after(() => rmSync(folder, { recursive: true }))

/** With short ticks, the first election takes no second. */
async function startSource(flags: readonly string[] = [], options = {}) {
  const ticks = ['--heartbeat-interval', '10', '--election-timeout', '100']
  const { url, stop } = await startRealEtcd([...ticks, ...flags], options)
  stops.push(stop)
  return { url, etcd: rig.connect(url) }
}

const argsOf = (url: string, idle = '0') =>
  ['keyspace', 'import', 'default', '--from', url, '--idle-for', idle] as const
const keysOf = async etcd => (await etcd.call('Range', EVERYTHING)).kvs

async function imports(url: string, flags: readonly string[] = [], variables = {}) {
  const { code, out, err } = await runShardctl([...argsOf(url), ...flags], { ...env, ...variables })
  return `${err}${out}exit ${code}`
}

async function assertEqual(source): Promise<void> {
  const { kvs, header } = await source.call('Range', EVERYTHING)
  assert.deepEqual(await keysOf(rig.etcd), kvs)
  assert.ok((await rig.etcd.put('next', '')).header.revision > header.revision)
}

const { stdout: installed } = spawnSync('etcd', ['--version'], { encoding: 'utf8' })
const RELEASES = { '3.5': ETCD, ...(/Version: 3\.4\./.test(installed) && { '3.4': 'etcd' }) }

for (const [release, path] of Object.entries(RELEASES)) {
  test(`it follows the writers of etcd ${release}, and ends equal once they stop`, async () => {
    const { url, etcd } = await startSource([], { path })
    await fill(etcd, 0, 1_000, 100)
    await etcd.call('LeaseGrant', { ID: 2n ** 62n + 1n, TTL: 600 })
    await etcd.call('LeaseGrant', { ID: 8n, TTL: 700 })
    await etcd.put('\0\xff', 'leased', { lease: 2n ** 62n + 1n })
    const running = new RunningShardctl([...argsOf(url, '0.5'), '--lease-wait', '0'], env, {
      columns: 100,
    })
    let round = 0
    const write = async () => {
      await etcd.put(`key/${round++ % 7}`, `${round}`)
      await etcd.call('DeleteRange', { key: `key/000000${round}` })
    }
    await until('the note', () => write().then(() => running.err.includes('still being written')))
    // The events of these revisions come in fragments.
    for (const key of ['large1', 'large2', 'large2']) await etcd.put(key, Buffer.alloc(1_000_000))
    await etcd.call('DeleteRange', { key: 'large1', range_end: 'large3' })
    const closed = { code: 14, details: /closed until shardctl keyspace import ends/ }
    await assert.rejects(keysOf(rig.etcd), closed)
    await assert.rejects(rig.etcd.call('Status'), closed)
    await write()
    assert.equal(await running.code, 0, running.err)
    assert.match(running.err, /copying: 1 of 10\d\d keys.*compared .*: equal\n/s)
    assert.match(running.out, /^imported \d+ keys and 2 leases as of etcd's revision/)
    assert.deepEqual(
      rig.acts
        .filter(({ keyspace }) => keyspace === 'default')
        .map(({ act }) => act)
        .slice(-2),
      ['beginImport', 'endLoad'],
    )
    await assertEqual(etcd)
    const lease = await rig.etcd.call('LeaseTimeToLive', { ID: 2n ** 62n + 1n, keys: true })
    assert.deepEqual([lease.grantedTTL, lease.TTL > 500, lease.keys], [600, true, ['\0\xff']])
  })
}

test('a renewed lease keeps it waiting, and a second import takes over', async () => {
  const { url, etcd } = await startSource()
  await etcd.call('LeaseGrant', { ID: 5n, TTL: 600 })
  await etcd.put('leader', 'a', { lease: 5n })
  const first = new RunningShardctl(argsOf(url, '1.5'), env)
  const renewals = etcd.stream('LeaseKeepAlive')
  const renew = () => renewals.ask({ ID: 5n })
  await until('the note', () => renew().then(() => first.err.includes('granted or renewed')))
  await until('the wait', () => /may still hold the lease 5, .* for 5 ?min/.test(first.err))
  await etcd.call('LeaseRevoke', { ID: 5n })
  assert.match(await imports(url), /imported 0 keys and 0 leases.*exit 0/s)
  await etcd.put('late', 'a')
  assert.equal(await first.code, 4)
  assert.match(first.err, /another import or restore, or a recovery, has taken over default/)
  assert.deepEqual(await keysOf(rig.etcd), [])
})

test('each obstacle is named, and the import goes on once it is removed', async () => {
  const { url, etcd } = await startSource(['--max-request-bytes', '4000000'])
  await rig.etcd.put('mine', 'kept')
  assert.match(await imports(url), /default is not empty \(keys: 1, leases: 0\).*exit 4/s)
  assert.equal((await rig.etcd.call('DeleteRange', { key: 'mine' })).deleted, 1)
  await fill(etcd, 0, 1_000, 3_000)
  await etcd.put('x'.repeat(1_881), '')
  await etcd.put('\xff'.repeat(1_880), '')
  await etcd.put('y', Buffer.alloc(2_000_000))
  const quota = size => runShardctl(['keyspace', 'set', 'default', '--quota', size], env)
  await quota('1MB')
  assert.match(
    await imports(url),
    /quota of 1.* set default --quota.*refuses clients until.*exit 4/s,
  )
  assert.match(String((await runShardctl(['keyspace', 'list'], env)).out), /default .* importing/)
  await quota('1GB')
  assert.match(await imports(url), /the key "x+…" has 1881 bytes, and the limit is 1880.*exit 4/s)
  await etcd.call('DeleteRange', { key: 'x', range_end: 'y' })
  assert.match(
    await imports(url),
    /the value of "y" has 2000000 bytes.*--max-request-bytes.*exit 4/s,
  )
  await runShardctl(['keyspace', 'set', 'default', '--max-request-bytes', '2MB'], env)
  await etcd.call('DeleteRange', { key: 'key/0000000', range_end: 'key/0000300' })
  assert.match(await imports(url), /imported 702 keys.*exit 0/s)
  await assertEqual(etcd)
})

test('a compaction of the source is named, and only a third in a row ends the import', async () => {
  const { url, etcd } = await startSource()
  const tls = { ca: null, cert: null, key: null, rejectUnauthorized: true }
  const source = new EtcdConnection({ urls: [new URL(url)], tls, user: null, timeoutMs: 60_000 })
  stops.push(() => source.close())
  const notes = []
  const run = (compactions: number) => {
    let left = compactions
    const throttle = async () => {
      if (left-- <= 0) return
      await etcd.call('DeleteRange', { key: `key/000000${left % 10}` })
      await etcd.put('key/0000010', `${left}`)
      await etcd.call('Compact', (await etcd.put('a', `${left}`)).header)
    }
    const client = rig.keyspace(1)
    const loader = new Loader({ name: 'default', client, timeoutMs: 60_000, throttle })
    const onNote = note => notes.push(note)
    return new EtcdImport({
      etcd: source,
      loader,
      idleMs: 0,
      leaseWaitMs: 0,
      onNote,
      onProgress() {},
    }).run()
  }
  // So few keys are read before the first is written, and the compaction meets the watch.
  await fill(etcd, 0, 100, 10)
  await assert.rejects(run(100), /etcd has compacted the revision .*, and 3 passes have failed/)
  await fill(etcd, 0, 2_000, 10)
  notes.length = 0
  await run(1)
  assert.match(notes[0], /^etcd has compacted the revision that was being read; going on/)
  await assertEqual(etcd)
})

test('wrong addresses, certificates and passwords are named, and create no keyspace', async () => {
  const ca = createCa()
  const filesOf = issuer => tlsFiles(folder, loopbackCertificate(issuer), issuer.cert).options
  const own = filesOf(ca)
  const foreign = filesOf(createCa())
  const [port, unused] = await freePorts(2)
  const secure = `https://127.0.0.1:${port}`
  const serving = ['--cert-file', own.tlsCert, '--key-file', own.tlsKey, '--bcrypt-cost', '4']
  const { url, etcd } = await startSource(
    [...serving, '--trusted-ca-file', own.tlsCa, '--client-cert-auth'],
    { alsoAt: [secure] },
  )
  await etcd.put('a', 'v')
  for (const line of ['user add root:se:cret', 'user add app:app', 'auth enable'])
    await promisify(execFile)(ETCDCTL, ['--endpoints', url, ...line.split(' ')])
  const trust = ['--cacert', own.tlsCa]
  const as = ({ tlsCert, tlsKey }) => ['--cert', tlsCert, '--key', tlsKey]
  const mistakes = [
    [`127.0.0.1:${unused}`, [], /ECONNREFUSED/],
    [`http://127.0.0.1:${port}`, [], /https:\/\/ if it has TLS/],
    [url.replace('http', 'https'), trust, /does not speak TLS/],
    [rig.cluster.access.shardmasters[0], [], /does not speak gRPC/],
    [secure, ['--cacert', foreign.tlsCa, ...as(own)], /not trusted .*--cacert/],
    [`localhost:${port}`, [...trust, ...as(own)], /certificate is for another name/],
    [secure, trust, /requires a client certificate/],
    [secure, [...trust, ...as(foreign)], /refused the client certificate/],
    [secure, [...trust, ...as({ ...own, tlsKey: foreign.tlsKey })], /does not match/],
    [secure, ['--cert', own.tlsCert], /both --cert and --key/],
    [url, [], /user name is empty; give --user/],
    [url, ['--user', 'root:wrong'], /check --user and its password/],
    [url, ['--user', 'root'], /ETCDCTL_PASSWORD/],
    [url, ['--user', 'app:app'], /allowed to read all keys/],
  ]
  for (const [from, flags, message] of mistakes) {
    const { code, err } = await runShardctl(
      ['keyspace', 'import', 'new', '--from', from, ...flags],
      env,
    )
    assert.match(err, message)
    assert.notEqual(code, 0)
  }
  assert.doesNotMatch(String((await runShardctl(['keyspace', 'list'], env)).out), /new/)
  const variables = { ETCDCTL_CACERT: own.tlsCa, ETCDCTL_USER: 'root:se:cret' }
  const members = `127.0.0.1:${unused},127.0.0.1:${port}`
  assert.match(await imports(members, as(own), variables), /imported 1 key .*exit 0/s)
  const unchecked = ['--insecure-skip-tls-verify', '--user', 'root', '--password', 'se:cret']
  const args = ['keyspace', 'import', 'new', '--from', secure, '--idle-for', '0', '--json']
  const { out } = await runShardctl([...args, ...unchecked, ...as(own)], env)
  const expected = { name: 'new', revision: 3, keys: 1, leases: 0, etcdRevision: 2 }
  const credentials = ['# app has no prefix', 'shardctl keyspace credentials new --user=root']
  assert.deepEqual(JSON.parse(String(out)), { ...expected, credentials })
})

test('etcdctl make-mirror copies keys and values out, but no revision, version or lease', async () => {
  const { url, etcd } = await startSource()
  await rig.etcd.call('LeaseGrant', { ID: 5n, TTL: 600 })
  for (const key of ['z', 'z', 'z', 'gone', 'a']) await rig.etcd.put(key, key, { lease: 5n })
  const mirror = new Program(ETCDCTL, ['--endpoints', rig.url, 'make-mirror', url])
  stops.push(() => mirror.stop())
  await until('the copy', async () => mirror.pid > 0 && (await keysOf(etcd)).length === 3)
  await rig.etcd.call('DeleteRange', { key: 'gone' })
  await rig.etcd.put('later', 'later')
  await until('the changes', async () => (await keysOf(etcd))[1].key === 'later')
  const copied = (await keysOf(etcd)).map(
    kv =>
      `${kv.key}=${kv.value} ${kv.create_revision} ${kv.mod_revision} ${kv.version} ${kv.lease}`,
  )
  assert.deepEqual(copied, ['a=a 2 2 1 0', 'later=later 6 6 1 0', 'z=z 4 4 1 0'])
})

all.run()

// `shardctl keyspace import` from a real etcd into a cluster in this process.

import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { freePorts } from '../../../../ops/machine/local/ports.ts'
import { createCa } from '../../../../ops/machine/provision/x509.ts'
import { EtcdConnection } from '../../../../ops/procedures/keyspaces/etcd-connection.ts'
import { EtcdImport } from '../../../../ops/procedures/keyspaces/etcd-import.ts'
import { Loader } from '../../../../ops/procedures/keyspaces/loader.ts'
import { bytesOf } from '../../../../server/base/bytes.ts'
import { linkOf } from '../../../../server/client/keyspaces/link.ts'
import { ShardglassError } from '../../../../server/client/problem.ts'
import { startFront } from '../../../../server/etcd/front.ts'
import { RunningShardctl } from '../../../support/cluster/running-shardctl.ts'
import { runShardctl } from '../../../support/cluster/shardctl.ts'
import { startFrontCluster } from '../../../support/etcd/front-cluster.ts'
import { etcdctl, etcdReleases, hasEtcd, startRealEtcd } from '../../../support/etcd/real-etcd.ts'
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
  env = rig.shardctlEnv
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

for (const [release, path] of Object.entries(etcdReleases())) {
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
    await assert.rejects(etcdctl(rig.url, 'snapshot', 'save', join(folder, 'db')), closed.details)
    await write()
    assert.equal(await running.code, 0, running.err)
    assert.match(running.err, /checking: \d+ keys.*copied 10\d\d keys.*compared .*: equal\n/s)
    assert.match(running.out, /^imported \d+ keys and 2 leases as of etcd's revision/)
    assert.deepEqual(
      rig.acts
        .filter(({ what }) => what?.includes('name=default'))
        .map(({ what }) => what.split(':')[0])
        .slice(-2),
      ['import into a keyspace', 'finish loading a keyspace'],
    )
    await assertEqual(etcd)
    const lease = await rig.etcd.call('LeaseTimeToLive', { ID: 2n ** 62n + 1n, keys: true })
    assert.deepEqual([lease.grantedTTL, lease.TTL > 500, lease.keys], [600, true, ['\0\xff']])
  })

  test(`one program leaves etcd ${release}, while another writes, renews and compacts`, async () => {
    const { url, etcd } = await startSource(['--bcrypt-cost', '4'], { path })
    for (const ID of [1n, 2n]) await etcd.call('LeaseGrant', { ID, TTL: 600 })
    const prefix = bytesOf('/äpp/')
    for (const name of ['gone', 'kept']) await etcd.put(prefix + name, name, { lease: 1n })
    await etcd.put(bytesOf('/äpp0'), 'other', { lease: 2n })
    const rights = ['role add r', 'role grant-permission r --prefix read /äpp/', 'user add app:app']
    for (const line of [...rights, 'user grant-role app r', 'user add root:root', 'auth enable'])
      await etcdctl(url, ...line.split(' '))
    const { token } = await etcd.call('Authenticate', { name: 'root', password: 'root' })
    etcd.metadata.set('token', token)
    const flags = ['--prefix', '/äpp/', '--user', 'app:app', '--lease-wait', '0']
    const running = new RunningShardctl([...argsOf(url, '1'), ...flags], env)
    let code = null
    running.code.then(ended => (code = ended))
    const renewals = etcd.stream('LeaseKeepAlive')
    const neighbour = async () => {
      await renewals.ask({ ID: 2n })
      return etcd.put('/other', 'v')
    }
    const own = () => neighbour().then(() => etcd.put(`${prefix}late`, 'v'))
    await until('the note', () => own().then(() => running.err.includes('still being written')))
    const { header } = await etcd.call('DeleteRange', { key: `${prefix}gone` })
    await etcd.call('Compact', { revision: header.revision - 1 })
    await until('the end', () => neighbour().then(() => code !== null))
    assert.equal(code, 0, running.err)
    assert.match(running.out, /^imported 2 keys and 1 lease /)
    const { kvs } = await etcd.call('Range', { key: prefix, range_end: bytesOf('/äpp0') })
    assert.deepEqual(await keysOf(rig.etcd), kvs)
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
  await fill(etcd, 0, 1_000, 3_000)
  await rig.etcd.put('mine', 'kept')
  assert.match(await imports(url), /default is not empty \(keys: 1, leases: 0\).*exit 4/s)
  assert.equal((await rig.etcd.call('DeleteRange', { key: 'mine' })).deleted, 1)
  await etcd.put('x'.repeat(1_881), '')
  await etcd.put('\xff'.repeat(1_880), '')
  await etcd.put('y', Buffer.alloc(2_000_000))
  const quota = size => runShardctl(['keyspace', 'set', 'default', '--quota', size], env)
  await quota('1MB')
  const refusal = await imports(url)
  assert.match(refusal, /the key "x+…" has 1881 bytes, and the limit is 1880/)
  assert.match(refusal, /the value of "y" has 2000000 bytes.*--max-request-bytes/)
  assert.match(refusal, /nothing was copied: found 2 keys .* set default --quota.*exit 4/s)
  assert.deepEqual(await keysOf(rig.etcd), [])
  await quota('1GB')
  await etcd.call('DeleteRange', { key: 'x', range_end: 'y' })
  assert.match(await imports(url), /found 1 key beyond the limits of default\n/)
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
    await etcdctl(url, ...line.split(' '))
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

test("etcdctl's variables, switches and files mean what they mean there", async () => {
  const ca = createCa()
  const own = tlsFiles(folder, loopbackCertificate(ca), ca.cert).options
  const [port] = await freePorts(1)
  const secure = `https://127.0.0.1:${port}`
  const serving = ['--cert-file', own.tlsCert, '--key-file', own.tlsKey]
  const { etcd } = await startSource([...serving, '--trusted-ca-file', own.tlsCa], {
    alsoAt: [secure],
  })
  await etcd.put('a', 'v')
  chmodSync(own.tlsKey, 0o644)
  const client = { ETCDCTL_ENDPOINTS: secure, ETCDCTL_CERT: own.tlsCert, ETCDCTL_KEY: own.tlsKey }
  const ways = [
    [['--cacert', own.tlsCert, '--command-timeout=30s', '--dial-timeout', '3s'], {}, /^imported/],
    [['--insecure-skip-tls-verify=true', '--insecure-transport=false'], {}, /^imported/],
    [[], { ETCDCTL_INSECURE_SKIP_TLS_VERIFY: 'True' }, /^imported/],
    [
      ['--insecure-skip-tls-verify=false'],
      { ETCDCTL_INSECURE_SKIP_TLS_VERIFY: '1' },
      /not trusted/,
    ],
    [[], { ETCDCTL_INSECURE_SKIP_TLS_VERIFY: 'yes' }, /must be true or false/],
    [[], { ETCDCTL_ENDPOINTS: '' }, /give --from/],
  ]
  for (const [at, [flags, variables, expected]] of ways.entries()) {
    const args = ['keyspace', 'import', `k${at}`, '--idle-for', '0', ...flags]
    const { out, err } = await runShardctl(args, { ...env, ...client, ...variables })
    assert.match(`${out}${err}`, expected)
  }
})

test('a source without v3 keys, of an old release, or without a quorum is named at once', async () => {
  const { url, etcd } = await startSource()
  assert.match(await imports(url), /never had a key of the v3 API.*exit 4/s)
  await etcd.put('a', 'v')
  assert.match(await imports(url, ['--prefix', 'b']), /no key begins with "b".*exit 4/s)
  const link = linkOf(rig.clerk)
  const address = { host: '127.0.0.1', port: 0 }
  const old = { link, address, tls: null, tokens: 'open', members: () => [], version: '3.2.26' }
  const front = await startFront({ ...old, log() {} })
  stops.push(front.stop)
  assert.match(await imports(`127.0.0.1:${front.port}`), /older than 3\.4.*snapshot save.*exit 4/s)
  const [absent] = await freePorts(1)
  await etcdctl(url, 'member', 'add', 'absent', '--peer-urls', `http://127.0.0.1:${absent}`)
  await until('no leader', async () => (await etcd.call('Status')).leader === 0n)
  assert.match(await imports(url, ['--timeout', '1']), /lacks a quorum.*member\/snap\/db.*exit 3/s)
  assert.equal((await rig.etcd.call('Status')).header.revision, 1)
})

test('it waits for a cluster that is away, and no call of before then arrives late', async () => {
  const { url, etcd } = await startSource()
  await fill(etcd, 0, 1_000, 10)
  const tls = { ca: null, cert: null, key: null, rejectUnauthorized: true }
  const source = new EtcdConnection({ urls: [new URL(url)], tls, user: null, timeoutMs: 60_000 })
  stops.push(() => source.close())
  const real = rig.keyspace(1)
  const lost = new ShardglassError({ code: 'timeout', detail: 'away', outcome: 'unknown' })
  const late = []
  const seen = new Set()
  // The first load is held back, and the response to the end is lost.
  const call = async one => {
    const isFirst = !seen.has(one.type) && seen.add(one.type)
    if (isFirst && one.type === 'load') throw late.push(one) && lost
    if (one.type === 'endLoad') assert.equal((await real.call(late[0])).failure, 'superseded')
    const result = await real.call(one)
    if (one.type === 'endLoad') throw lost
    return result
  }
  const waits = []
  const outages = { waitMs: 60_000, onWait: cause => waits.push(cause), onBack() {} }
  const client = { id: 1, environment: real.environment, call }
  const loader = new Loader({ name: 'default', client, timeoutMs: 60_000, outages })
  const options = { etcd: source, loader, idleMs: 0, leaseWaitMs: 0, onNote() {}, onProgress() {} }
  const { keys } = await loader.persistently(() => new EtcdImport(options).run())
  assert.deepEqual([keys, waits.length], [1_000, 2])
  await assertEqual(etcd)
})

all.run()

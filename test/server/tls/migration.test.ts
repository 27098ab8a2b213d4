// One real cluster goes through the procedures of docs/operate/by-hand.md and tls.md, under load.

import { spawnSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { connect } from 'node:tls'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { createCa } from '../../../ops/machine/provision/x509.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { setTlsConnector } from '../../../server/client/connection/connect.ts'
import { built, Child } from '../../support/cluster/child.ts'
import { PEER_TOKEN, TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { archiveFlags } from '../../support/cluster/topology.ts'
import { Writers } from '../../support/cluster/writers.ts'
import { rawExchange } from '../../support/http/kv-node.ts'
import { loopbackCertificate, tlsFiles } from '../../support/network/tls-files.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('a cluster changes to TLS')
const [oldCa, newCa] = [createCa(), createCa()]
const BOTH = oldCa.cert + newCa.cert
const VALUE = 'a-value-that-nobody-may-see'
const canCapture = process.getuid() === 0 && spawnSync('tcpdump', ['--version']).status === 0
const archive = new Child('archive')
const files = new Map<string, ReturnType<typeof tlsFiles>>()
let cluster: TestCluster
let clerk: Clerk
let writers: Writers
const watched = new Set<string>()
let archiveUrl = ''
let metricsPort = 0
let scheme = 'http'

const secure = url => url.replace('http:', 'https:')
const processes = () => [...cluster.nodes, archive]
const urlOf = one => (one.url ?? archiveUrl).replace('http', scheme)

prepare(test, async () => {
  const ports = await freePorts(2)
  archiveUrl = `http://127.0.0.1:${ports[0]}`
  metricsPort = ports[1]
  const flags = ['--archive', archiveUrl]
  cluster = await TestCluster.start({
    processes: true,
    groups: [3, 1],
    flags,
    shardmasterFlags: ['--shards', '4'],
  })
  const first = loopbackCertificate(oldCa)
  for (const { name } of processes()) files.set(name, tlsFiles(cluster.folder, first, oldCa.cert))
  setTlsConnector({
    isEnforced: false,
    loaded: {},
    connect: options => connect({ ...options, ca: BOTH }),
  })
  await restart(archive, [])
  const { shardmasterUrls: shardmasters } = cluster
  clerk = new Clerk({ shardmasters, token: TOKEN, ca: BOTH, timeoutMs: 120_000 })
  writers = new Writers(clerk, 1)
  const watch = async () => {
    for await (const { key } of clerk.watch({ prefix: 'last/' })) watched.add(key)
  }
  watch().catch(error => console.log(`the watch ended: ${error}`))
})

test.after(async () => {
  await clerk?.close()
  await writers?.stop()
  await archive.kill()
  await cluster?.stop()
})

async function get(url, path) {
  let answer: Awaited<ReturnType<typeof callNode>>
  await until(url + path, async () => {
    answer = await callNode(url, { path, token: TOKEN, timeoutMs: 10_000 })
    return answer.status === 200
  })
  return String(answer.body)
}

async function restart(one, flags) {
  await one.kill('SIGTERM')
  if (one === archive) {
    const all = [...archiveFlags(cluster.folder, new URL(archiveUrl).host), ...flags]
    archive.run(built('ops/start-archive.js', all))
  } else cluster.restart(one.name, flags)
  await get(urlOf(one), '/readyz')
}

function httpsFlags(one) {
  if (one === archive) return files.get(one.name).flags
  const peers = cluster.group(one.gid).map(({ replica, url }) => `${replica}=${secure(url)}`)
  const metrics = one.name === 'kv2-0' ? ['--metrics-listen', `127.0.0.1:${metricsPort}`] : []
  return [...files.get(one.name).flags, '--peers', peers.join(), ...metrics]
}

function shardctl(...args) {
  return runShardctl(['--timeout', '60', ...args], {
    SHARDGLASS_TOKEN: TOKEN,
    SHARDGLASS_SHARDMASTERS: cluster.group(0).map(urlOf).join(),
    SHARDGLASS_TLS_CA: files.get('sm0').options.tlsCa,
  })
}

async function progress() {
  const goal = writers.acknowledged + 30
  await until('more writes', () => writers.acknowledged >= goal)
}

/** A shard move, a put, a get and a span export, as seen on the cluster's own ports. */
async function secretsInCapture() {
  const ports = processes().map(one => Number(new URL(urlOf(one)).port))
  const filter = `tcp and host 127.0.0.1 and (${ports.map(port => `port ${port}`).join(' or ')})`
  const capture = new Child('tcpdump').run([
    'tcpdump',
    '-i',
    'lo',
    '-B',
    '32768',
    '-U',
    '-w',
    '-',
    filter,
  ])
  try {
    await until('the capture', () => capture.output.includes('listening on'))
    const stored = async () =>
      /^shardglass_archive_stored_spans (\d+)/m.exec(await get(urlOf(archive), '/metrics'))[1]
    const before = await stored()
    for (const key of 'abcd') await clerk.put(key, VALUE)
    const owner = (await clerk.config()).shards[0]
    assert.is((await shardctl('move', '0', String(3 - owner), '--wait')).code, 0)
    for (const key of 'abcd')
      assert.is(await get(urlOf(cluster.node('kv2-0')), `/v1/kv/${key}`), VALUE)
    await until('more spans', async () => (await stored()) !== before)
    await until('the end of the capture', async () => {
      await rawExchange(ports[0], 'GET /end-of-capture HTTP/1.0\r\n\r\n')
      return capture.output.includes('end-of-capture')
    })
    return [TOKEN, PEER_TOKEN, VALUE].filter(secret => capture.output.includes(secret))
  } finally {
    await capture.kill()
  }
}

/** One process after the other, so that old and new files meet. */
async function reloadAll(texts) {
  for (const one of processes()) {
    const from = one.output.length
    files.get(one.name).write(texts)
    one.signal('SIGHUP')
    await until(`the reload of ${one.name}`, () =>
      one.output.includes('reloaded the TLS files', from),
    )
  }
  await progress()
}

async function hasCertificate(url, { cert }) {
  const seconds = Date.parse(new X509Certificate(cert).validTo) / 1000
  const sample = `shardglass_tls_expiry_timestamp_seconds{certificate="own"} ${seconds}`
  return (await get(url, '/metrics')).includes(sample)
}

test('without TLS a capture shows both tokens and the value', async () => {
  if (!canCapture) return console.log('\nSKIPPED: packet captures need tcpdump and root')
  assert.equal(await secretsInCapture(), [TOKEN, PEER_TOKEN, VALUE])
})

test('the addresses do not change before every replica serves TLS', async () => {
  const { code, err } = await shardctl('members', 'scheme', 'https')
  assert.is(code, 4, err)
  assert.match(err, 'every replica must respond over https first')
})

test('two rolling restarts change the cluster from http to https', async () => {
  for (const one of processes())
    await restart(one, [...files.get(one.name).flags, '--tls-mode', 'allow'])
  await until(
    'https addresses',
    async () => (await shardctl('members', 'scheme', 'https')).code === 0,
  )
  await progress()
  scheme = 'https'
  for (const one of processes()) await restart(one, httpsFlags(one))
  await progress()
  assert.not.match(await get(urlOf(cluster.node('sm0')), '/v1/targets'), '"http"')
  assert.match(await rawExchange(metricsPort, 'GET /metrics HTTP/1.0\r\n\r\n'), 'tls-required')
})

test('with TLS a capture shows neither the tokens nor the value', async () => {
  if (canCapture) assert.equal(await secretsInCapture(), [])
})

test('shardctl and a starting node name their mistakes', async () => {
  const plain = await shardctl('--shardmasters', cluster.shardmasterUrls.join(), 'get', 'a')
  assert.match(plain.err, /^shardctl: tls: .*use https:\/\/, not http:\/\/\n$/)
  const other = tlsFiles(cluster.folder, loopbackCertificate(newCa), newCa.cert)
  const distrustful = await shardctl('--tls-ca', other.options.tlsCa, 'status')
  assert.match(String(distrustful.out), 'not signed by a trusted CA')
  assert.match((await shardctl('join', '3', archiveUrl)).err, 'this cluster requires TLS')
  const { code, output } = await cluster.startWith('sm0', other.flags)
  assert.is(code, 78)
  assert.match(output, 'must be https://, unless --tls-mode is allow')
})

test('a bad reload keeps the certificate, and a good one needs no signal', async () => {
  const node = cluster.node('kv2-0')
  const renewed = loopbackCertificate(oldCa, 60)
  files.get(node.name).write({ cert: renewed.cert })
  node.signal('SIGHUP')
  await until('the error', () => /keeping the previous.*does not match/.test(node.output))
  assert.not(await hasCertificate(urlOf(node), renewed))
  for (const { write } of files.values()) write(renewed)
  for (const url of [...processes().map(urlOf), `https://127.0.0.1:${metricsPort}`]) {
    await until(`the new certificate at ${url}`, () => hasCertificate(url, renewed))
  }
})

test('three reloads replace the CA', async () => {
  await reloadAll({ ca: BOTH })
  await reloadAll(loopbackCertificate(newCa))
  await reloadAll({ ca: newCa.cert })
  assert.is((await shardctl('put', 'a', 'new')).code, 0)
})

test('a replica with a certificate of the old CA is rejected, and both sides say why', async () => {
  const node = cluster.node('kv1-2')
  await node.kill('SIGTERM')
  files.get(node.name).write({ ...loopbackCertificate(oldCa), ca: BOTH })
  cluster.restart(node.name, httpsFlags(node))
  const cause = "peer's certificate is not signed by a trusted CA"
  await until('both logs', () =>
    [node, cluster.node('kv1-0')].every(({ output }) => output.includes(cause)),
  )
  await progress()
})

test('a watch that began over http sees a transaction across the groups', async () => {
  const keys = [...'abcd'].map(letter => `last/${letter}`)
  await clerk.atomic(
    [],
    keys.map(key => ({ op: 'put', key, value: 'v' })),
  )
  await until('its changes', () => keys.every(key => watched.has(key)))
})

test('no request failed, and no write was lost', async () => {
  await writers.stop()
  console.log(`\n${writers.acknowledged} writes`)
  assert.equal([writers.refused, writers.unknown, await writers.check()], [0, 0, []])
})

test.run()

// A running deployment with TLS: the rotation of the peer token, and the procedure for a stolen machine.
// Machine 3 is the one to lock out, and keeps running. The steps build on each other.

import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Connections } from '../../../server/client/connection/connections.ts'
import { dashboardToken, hashToken, newToken } from '../../../server/http/gate/auth.ts'
import { until } from '../../support/cluster/cluster.ts'
import { ManagedCluster, PATIENCE_MS } from '../../support/cluster/managed.ts'
import { callFromNewClerks } from '../../support/cluster/new-clerks.ts'
import { prepare } from '../../support/prepare.ts'
import { isFullSize, sized } from '../../support/size.ts'

const test = suite('locking out a machine')
const STAYING = [1, 2]
const PEER_ROUTES = [
  ['agent', '/v1/agent'],
  [0, '/v1/members'],
  [1, '/v1/members'],
]
/** What becomes of each file of a machine's folder, outside data/. A new file needs a row. */
const FILES = {
  'tls/node.key': 'replaced',
  'tls/node.crt': 'replaced',
  'tls/ca.crt': 'replaced',
  'peer.token': 'replaced',
  'peer.token.retired': 'opens nothing',
  'tokens.json': 'hashes, which are revoked',
  '.env': "the operator's, who is told",
  'machine.json': 'no secret',
  'first-start.used.json': 'no secret',
  Procfile: 'no secret',
  'systemd/shardglass.service': 'no secret',
  'systemd/shardglass.target': 'no secret',
}
/** Name → secret of the client tokens from before the eviction. */
const tokens = {}
let cluster: ManagedCluster

prepare(test, async () => {
  cluster = await ManagedCluster.start()
  await write('first')
})

test.after(() => cluster?.stop())

const read = (...path) => readFileSync(join(...path), 'utf8').trim()
const evict = (...more) => cluster.shardglass('evict', '--machines', cluster.host(3), ...more)
const identityIn = home => ({ cert: read(home, 'tls/node.crt'), key: read(home, 'tls/node.key') })
const failureOf = command =>
  command.then(
    output => assert.unreachable(`it succeeded: ${output}`),
    error => error.message,
  )

function filesIn(folder) {
  const names = readdirSync(folder, { recursive: true }).filter(name => !name.startsWith('data'))
  const files = names.filter(name => statSync(join(folder, name)).isFile())
  return Object.fromEntries(files.map(name => [name, read(folder, name)]))
}

/** Whether the log or the store of the machine's replica of group 1 has the text. */
function hasStored(home, text) {
  const folder = join(home, 'data/kv1')
  const files = readdirSync(folder, { recursive: true }).filter(name =>
    /\.wal$|data\.mdb$/.test(name),
  )
  return files.some(name => readFileSync(join(folder, name)).includes(text))
}

async function call(url, path, token, tls = {}, more = {}) {
  const connections = new Connections({ perNode: 1, tls: { ca: cluster.ca, ...tls } })
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const request = { method: 'GET', path, headers, ...more }
  const answer = await connections.exchange(url, request, { timeoutMs: 30_000 })
  await connections.close()
  return answer
}

async function statusOf(...args) {
  const { status } = await call(...args)
  // Many unknown tokens from one address get a 429.
  return status === 429 ? 401 : status
}

/** The distinct statuses of the machines' agents and replicas. */
async function statusesAt(numbers, token, identity = {}) {
  const found = new Set()
  for (const number of numbers) {
    for (const [listener, path] of PEER_ROUTES)
      found.add(await statusOf(cluster.url(number, listener), path, token, identity))
  }
  return [...found]
}

async function versionsInHistory(number) {
  const { status, body } = await cluster.request(cluster.url(number, 1), '/v1/history?key=kept')
  const entries = status === 200 ? JSON.parse(body.toString()).entries : []
  return entries.flatMap(({ type, version }) => (type === 'write' ? [version] : []))
}

/** Resolves once the archive has the write. */
async function write(value) {
  const clerk = cluster.clerk()
  await clerk.put('kept', value)
  const { version } = await clerk.get('kept')
  await clerk.close()
  const isListed = async () => (await versionsInHistory(1)).includes(version)
  await until('the history lists the write', isListed, PATIENCE_MS)
}

/** Adds a token as a node does whose copy has one that the shardmasters lack. */
async function addFromMachine(name, role) {
  const [token, home] = [newToken(), cluster.home(3)]
  const entry = { name, role, hash: hashToken(token), created: { at: 1, by: 'admin' } }
  const report = {
    process: 'late',
    cluster: null,
    usesArchive: false,
    isSaved: true,
    fileTokens: [],
  }
  const [url, peerToken] = [cluster.url(1, 0), read(home, 'peer.token')]
  let position = null
  const isAccepted = async () => {
    const post = { method: 'POST', body: JSON.stringify({ ...report, position, missing: [entry] }) }
    const { status, body } = await call(url, '/v1/tokens/sync', peerToken, identityIn(home), post)
    position = status === 200 ? JSON.parse(body.toString()).position : null
    return (await statusOf(url, '/v1/members', token)) === 200
  }
  await until(`${name} is accepted`, isAccepted, PATIENCE_MS)
  return token
}

// The number of connections that the Clerks open is not checked here. That count
// depends on the machine's speed, so server/tls/slow-nodes.test.ts bounds it in virtual time.
test('many new Clerks at once are all served', async () => {
  assert.equal(await callFromNewClerks(sized(30, 100), () => cluster.clerk()), [])
})

test('an agent refuses a step towards a peer token that would cut it off', async () => {
  const before = read(cluster.home(1), 'peer.token')
  for (const step of ['switch', 'drop']) {
    const put = { method: 'PUT', body: JSON.stringify({ step, token: newToken() }) }
    const url = cluster.url(1, 'agent')
    assert.is(await statusOf(url, '/v1/agent/peer-token', cluster.token, {}, put), 409)
  }
  assert.is(read(cluster.home(1), 'peer.token'), before)
})

test('one command replaces the peer token, while a client keeps writing', async () => {
  const [old, identity] = [read(cluster.admin, 'peer.token'), identityIn(cluster.home(1))]
  const clerk = cluster.clerk()
  let isRunning = true
  const renewal = cluster.shardglass('renew', '--peer-token').finally(() => {
    isRunning = false
  })
  renewal.catch(() => undefined)
  let count = 0
  for (; isRunning; count++) await clerk.add('count', 1)
  await renewal
  assert.is((await clerk.get('count')).value.toString(), `${count}`)
  await clerk.close()
  const current = read(cluster.admin, 'peer.token')
  assert.equal(await statusesAt([1, 2, 3], current, identity), [200])
  assert.equal(await statusesAt([1, 2, 3], old, identity), [401])
  for (const number of [1, 2, 3]) {
    assert.is(read(cluster.home(number), 'peer.token'), current)
    assert.is(read(cluster.out, cluster.host(number), 'peer.token'), current)
  }
  await write('second')
  assert.is((await versionsInHistory(2)).length, 2)
})

test('without --yes, and for each mistake, evict changes nothing', async () => {
  tokens.admin = cluster.token
  tokens.prometheus = read(cluster.admin, 'prometheus/reader.token')
  for (const name of ['shop', 'billing'])
    tokens[name] = (await cluster.shardmasters.tokens.create({ name, role: 'writer' })).token
  tokens.added = await addFromMachine('added', 'admin')
  tokens.namesake = await addFromMachine('billing', 'writer')
  await cluster.shardglass('refresh')
  const before = filesIn(cluster.out)
  assert.match(await evict(), /Tokens revoked: added, admin, backup, billing, prometheus, shop\n/)
  for (const [flags, cause] of [
    [['--machines', 'elsewhere'], 'there is no machine elsewhere'],
    [['--machines', cluster.host(2)], 'the shardmasters have no majority'],
    [['--keep-tokens', 'added'], 'whoever has seen an admin token'],
    [['--keep-tokens', 'billing'], 'one may be forged'],
    [['--keep-tokens', 'shopp'], 'no valid token of that name'],
  ]) {
    assert.match(await failureOf(evict(...flags, '--yes')), cause)
  }
  const planFile = join(cluster.admin, 'cluster.json')
  const plan = JSON.parse(read(planFile))
  writeFileSync(planFile, JSON.stringify({ ...plan, machines: plan.machines.toSpliced(1, 1) }))
  assert.match(await failureOf(evict('--yes')), `does not list: ${cluster.host(2)}`)
  writeFileSync(planFile, `${before['admin/cluster.json']}\n`)
  assert.equal(filesIn(cluster.out), before)
})

test('an interrupted eviction keeps renew away, and continues with the same CA', async () => {
  const taken = filesIn(cluster.home(3))
  const open = connect({
    ...{ host: cluster.host(1), port: Number(new URL(cluster.url(1, 1)).port), ca: cluster.ca },
    ...identityIn(cluster.home(3)),
  })
  await once(open.on('error', () => {}).resume(), 'secureConnect')
  const damaged = join(cluster.home(2), 'tokens.json')
  const whole = read(damaged)
  writeFileSync(damaged, 'damaged')
  const flags = ['--keep-tokens', 'shop,backup', '--yes']
  assert.match(await failureOf(evict(...flags)), 'The eviction is unfinished')
  assert.ok(open.closed)
  assert.match(await failureOf(cluster.shardglass('renew')), 'an eviction is unfinished')
  writeFileSync(damaged, whole)
  const { ca } = cluster
  const output = await evict(...flags)
  assert.is(cluster.ca, ca)
  assert.match(output, `shardglass replace --machine ${cluster.host(3)}`)
  assert.match(output, '.env')
  assert.not.ok(existsSync(join(cluster.admin, 'eviction.json')))
  assert.equal(filesIn(cluster.home(3)), taken, 'the machine was sent nothing')
})

test('nothing that the machine holds, has seen or has added opens the cluster', async () => {
  const taken = filesIn(cluster.home(3))
  assert.equal(Object.keys(taken).sort(), Object.keys(FILES).sort())
  const elsewhere = [...STAYING.map(one => cluster.home(one)), join(cluster.out, cluster.host(3))]
  for (const [name, fate] of Object.entries(FILES)) {
    if (fate === 'replaced')
      for (const folder of elsewhere) assert.not.match(read(folder, name), taken[name], name)
  }
  const [oldIdentity, newIdentity] = [identityIn(cluster.home(3)), identityIn(cluster.home(1))]
  const peerToken = read(cluster.admin, 'peer.token')
  for (const [what, token, identity, status] of [
    ['its key, even with the new peer token', peerToken, oldIdentity, 403],
    ['its peer token, even with a new key', taken['peer.token'], newIdentity, 401],
    ['its retired peer token', taken['peer.token.retired'], newIdentity, 401],
    ["the dashboard's token", dashboardToken(taken['peer.token']), newIdentity, 401],
    ['the admin token', tokens.admin, {}, 401],
    ["Prometheus's token", tokens.prometheus, {}, 401],
    ['a created token', tokens.billing, {}, 401],
    ['a token that it has added and backdated', tokens.added, {}, 401],
    ['one under the name of another', tokens.namesake, {}, 401],
    ['the new peer token', peerToken, newIdentity, 200],
    ['the new admin token', cluster.token, {}, 200],
    ["Prometheus's new token", read(cluster.admin, 'prometheus/reader.token'), {}, 200],
    ['a kept token', tokens.shop, {}, 200],
  ]) {
    const isSo = async () => (await statusesAt(STAYING, token, identity)).join() === `${status}`
    await until(`${what} gets ${status}`, isSo, PATIENCE_MS)
  }
  // A cluster that is founded again with these files knows no revocation.
  const hashes = JSON.parse(read(cluster.admin, 'tokens.json')).map(({ hash }) => hash)
  const own = ['backup/backup.token', 'admin.token', 'prometheus/reader.token']
  assert.equal(
    hashes,
    own.map(file => hashToken(read(cluster.admin, file))),
  )
})

test('the running machine learns of no further write', async () => {
  await write('third')
  await cluster.untilFleet('machine 3 is silent', ({ machines }) =>
    machines.some(({ name, silentMs }) => name === cluster.host(3) && silentMs > 5_000),
  )
  await cluster.kill(3)
  assert.equal(
    [1, 3].map(number => hasStored(cluster.home(number), 'third')),
    [true, false],
  )
  assert.not.match(read(cluster.home(3), 'data/kv1/cluster-tokens.json'), 'revoked')
})

if (isFullSize) {
  test('a successor joins, and finds the whole history of a key', async () => {
    await cluster.shardglass('replace', '--machine', cluster.host(3), '--with', cluster.host(4))
    cluster.start(4)
    await cluster.fullStrength()
    for (const number of [1, 4]) {
      const isWhole = async () => (await versionsInHistory(number)).length === 3
      await until(`machine ${number} lists all three writes`, isWhole, PATIENCE_MS)
    }
  })
}

test.run()

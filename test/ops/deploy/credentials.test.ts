// Certificates and the admin folder of a running deployment, and founding it again after the loss
// of all data. The steps build on each other.

import { X509Certificate } from 'node:crypto'
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { servedAt } from '../../../ops/legacy-init/agents.ts'
import { createCa, issueCertificate } from '../../../ops/provision/x509.ts'
import { until } from '../../support/cluster/cluster.ts'
import { ManagedCluster, PATIENCE_MS } from '../../support/cluster/managed.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('credentials of a running deployment')
const MACHINES = [1, 2, 3]
let cluster: ManagedCluster

prepare(test, async () => {
  cluster = await ManagedCluster.start()
  await cluster.shardctl('put', 'kept', 'safe')
})

test.after(() => cluster?.stop())

const outside = name => join(cluster.folder, name)
const tlsFile = (number, name) => readFileSync(join(cluster.home(number), 'tls', name), 'utf8')
const served = (number, listener) =>
  servedAt({ host: cluster.host(number), basePort: cluster.basePort }, listener)
const kept = () => cluster.shardctl('get', 'kept')

function refusalOf(...args) {
  return cluster.shardglass(...args).then(
    output => assert.unreachable(`${args.join(' ')} succeeded: ${output}`),
    error => error.message,
  )
}

async function boot(number) {
  cluster.start(number)
  const isUp = async () => (await served(number, 'agent')).includes(':')
  await until('the agent responds', isUp, PATIENCE_MS)
  await cluster.fullStrength()
}

test('renew sends the certificates, and every process serves them when it returns', async () => {
  const before = tlsFile(1, 'node.crt')
  const output = await cluster.shardglass('renew', '--new-keys')
  assert.is.not(tlsFile(1, 'node.crt'), before)
  for (const number of MACHINES) {
    assert.match(output, `${cluster.host(number)} serves a certificate`)
    const { fingerprint256 } = new X509Certificate(tlsFile(number, 'node.crt'))
    for (const listener of ['agent', 0, 1])
      assert.is(await served(number, listener), fingerprint256)
  }
})

test('an agent refuses files that would lock it out, and keeps its own', async () => {
  const before = ['ca.crt', 'node.crt', 'node.key'].map(name => tlsFile(1, name))
  const foreign = createCa()
  const ownCa = { cert: cluster.ca, key: readFileSync(join(cluster.admin, 'ca.key'), 'utf8') }
  for (const [update, cause] of [
    [{ ca: foreign.cert, own: null }, 'not signed by a root CA'],
    [{ ca: cluster.ca, own: issueCertificate(ownCa, 'other.example', { days: 1 }) }, 'not for'],
    [{ ca: 'text', own: null }, 'no certificate'],
  ]) {
    const headers = { authorization: `Bearer ${cluster.token}`, 'content-type': 'application/json' }
    const put = { method: 'PUT', headers, body: JSON.stringify(update) }
    const { status, body } = await cluster.request(cluster.url(1, 'agent'), '/v1/agent/tls', put)
    assert.is(status, 409)
    assert.match(body.toString(), cause)
  }
  assert.equal(
    ['ca.crt', 'node.crt', 'node.key'].map(name => tlsFile(1, name)),
    before,
  )
})

test("a lost admin folder is rebuilt, with the CA's key or without", async () => {
  await cluster.shardglass('renew', '--aliases', 'kv.example.com')
  cpSync(cluster.admin, outside('lost'), { recursive: true })
  const flags = [
    ...['rebuild-admin', '--from', cluster.host(2), '--base-port', `${cluster.basePort}`],
    ...[
      '--token-file',
      outside('lost/admin.token'),
      '--tls-ca',
      join(cluster.home(2), 'tls/ca.crt'),
    ],
  ]
  rmSync(cluster.out, { recursive: true })
  writeFileSync(outside('wrong.key'), createCa().key, { mode: 0o600 })
  assert.match(
    await refusalOf(...flags, '--ca-key', outside('wrong.key')),
    'matches no certificate',
  )
  await cluster.shardglass(...flags, '--ca-key', outside('lost/ca.key'))
  const { aliases } = JSON.parse(readFileSync(join(cluster.admin, 'cluster.json'), 'utf8'))
  assert.equal(aliases, ['kv.example.com'])
  assert.match(await cluster.shardglass('renew'), `${cluster.host(3)} serves a certificate`)
  rmSync(cluster.out, { recursive: true })
  assert.match(await cluster.shardglass(...flags), 'renew --ca add')
  assert.is(await kept(), 'safe')
  assert.match(await refusalOf('renew'), 'renew --ca add')
  assert.match(await refusalOf('add', '--spare', '--machines', cluster.host(4)), 'renew --ca add')
})

test('no step to a new CA runs ahead of a machine', async () => {
  const oldCa = cluster.ca
  await cluster.shutDown(3)
  assert.match(await refusalOf('renew', '--ca', 'add'), `${cluster.host(3)} failed`)
  assert.match(await refusalOf('renew', '--ca', 'switch'), `${cluster.host(3)} cannot be asked`)
  await boot(3)
  assert.match(await refusalOf('renew', '--ca', 'switch'), `${cluster.host(3)} does not trust`)
  await cluster.shardglass('renew', '--ca', 'add')
  await cluster.shardglass('renew', '--ca', 'switch', '--files-only')
  assert.match(await refusalOf('renew', '--ca', 'drop'), 'still has a certificate of the old CA')
  await cluster.shardglass('renew')
  await cluster.shardglass('renew', '--ca', 'drop')
  for (const number of MACHINES) assert.is(tlsFile(number, 'ca.crt'), cluster.ca)
  assert.not.match(cluster.ca, oldCa)
  assert.is(await kept(), 'safe')
})

test('an agent finishes a change of its key that a crash has interrupted', async () => {
  await cluster.kill(3)
  await cluster.shardglass('renew', '--new-keys', '--files-only')
  const [issued, tls] = [join(cluster.out, cluster.host(3), 'tls'), join(cluster.home(3), 'tls')]
  mkdirSync(join(tls, 'pending'))
  cpSync(join(issued, 'node.crt'), join(tls, 'node.crt'))
  cpSync(join(issued, 'node.key'), join(tls, 'pending/node.key'))
  await boot(3)
  assert.not.ok(existsSync(join(tls, 'pending')))
})

test('after the loss of all data, clients keep their CA and tokens in a cluster that is founded again', async () => {
  const access = {
    ca: cluster.ca,
    token: (await cluster.shardmasters.tokens.create({ name: 'app', role: 'writer' })).token,
  }
  await cluster.shardctl('backup', outside('backup'))
  await Promise.all(MACHINES.map(number => cluster.kill(number)))
  rmSync(outside('machines'), { recursive: true })
  renameSync(cluster.out, outside('former'))
  await cluster.shardglass(
    ...[
      'init',
      '--machines',
      [1, 2, 4].map(number => cluster.host(number)).join(),
      '--groups',
      '1',
    ],
    ...['--base-port', `${cluster.basePort}`, '--reuse', outside('former')],
  )
  const peerToken = folder => readFileSync(join(folder, 'admin/peer.token'), 'utf8')
  assert.is.not(peerToken(cluster.out), peerToken(outside('former')))
  for (const number of [1, 2, 4]) cluster.start(number)
  await cluster.fullStrength()
  await cluster.shardctl('restore', outside('backup'))
  const clerk = cluster.clerk(access)
  const read = () =>
    clerk.get('kept').then(
      entry => entry?.value.toString(),
      error => error.message,
    )
  await until(
    'the restored token reads the key',
    async () => (await read()) === 'safe',
    PATIENCE_MS,
  )
})

test.run()

// `shardctl keyspace` against a cluster in this process.

import { createHash, X509Certificate } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createCa } from '../../../ops/machine/provision/x509.ts'
import { emptiestShard } from '../../../server/client/keyspaces/catalog.ts'
import { spanOfKey, txnOf } from '../../../server/shardkv/keyspaces/calls.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { startFrontCluster } from '../../support/etcd/front-cluster.ts'
import { replayGolden } from '../../support/golden.ts'

const test = suite('shardctl keyspace')
const folder = mkdtempSync(join(tmpdir(), 'shardglass-'))
let rig: Awaited<ReturnType<typeof startFrontCluster>>

const envOf = ({ cluster: { access } }) => ({
  SHARDGLASS_SHARDMASTERS: access.shardmasters.join(),
  SHARDGLASS_TOKEN: access.token,
})
const run = (line: string, on = rig) => runShardctl(line.split(' '), envOf(on))
async function json(line: string, on = rig) {
  const { code, out, err } = await run(`--json ${line}`, on)
  assert.is(code, 0, err)
  return JSON.parse(String(out))
}
const put = (id: number, key: string, text = '') =>
  rig
    .keyspace(id)
    .call(txnOf({ type: 'put', key, value: Buffer.from(text), lease: 0n, wantsPrevious: false }))
async function exported() {
  const { shardmasters, token } = rig.cluster.access
  const headers = { authorization: `Bearer ${token}` }
  return (await fetch(`${shardmasters[0]}/v1/tokens/export`, { method: 'POST', headers })).json()
}

test.before(async () => {
  rig = await startFrontCluster()
})
test.after(async () => {
  await rig.stop()
  rmSync(folder, { recursive: true, force: true })
})

test('the commands and their mistakes read as in the golden file', () =>
  replayGolden(fileURLToPath(new URL('golden/keyspaces.golden', import.meta.url)), async line => {
    const { code, out, err } = await run(line.replace('shardctl ', ''))
    return `${err}${out}${code === 0 ? '' : `exit ${code}`}`.replace(/[0-9a-f]{64}/g, 'SECRET')
  }))

test('a new keyspace goes to an empty shard, of the group with the fewest', () => {
  assert.is(emptiestShard([1, 1, 1, 2, 2], [{ id: 1 }]), 3)
  assert.is(emptiestShard([1, 1, 1, 2], [{ id: 1 }]), 3)
  assert.is(emptiestShard([1, 1, 1, 2], [{ id: 1 }, { id: 7 }]), 2)
})

test('concurrent creates give each name one id, and a shard of its own', async () => {
  const made = await Promise.all([...'abcabc'].map(name => json(`keyspace create ${name}`)))
  assert.equal(
    made.slice(3).map(({ id }) => id),
    made.slice(0, 3).map(({ id }) => id),
  )
  assert.is(new Set(made.map(({ shard }) => shard)).size, 3)
})

test('a create that was killed after the catalog is listed, and finished by the next', async () => {
  await put(0, 'half', '1234567')
  const { code, err } = await run('keyspace list')
  assert.equal([code, /^half: it has no data/.test(err)], [3, true])
  assert.is((await run('keyspace credentials half')).code, 4)
  const { id, isNew } = await json('keyspace create half')
  assert.equal([id, isNew], [1234567, true])
})

test('create leaves an existing keyspace as it is, and refuses other settings', async () => {
  const line = 'keyspace create small --quota 1MB --retention 1h'
  const first = await json(line)
  for (const flags of ['--retention 1s', '--quota 2MB', '--quota 1MB --retention never']) {
    const { code, err } = await run(`keyspace create small ${flags}`)
    assert.equal([code, err.includes('shardctl keyspace set small')], [4, true], err)
  }
  assert.equal(await json(line), { ...first, isNew: false })
})

test("the front's port and a node's name each other", async () => {
  for (const line of ['status', 'health', 'get key', 'keyspace list', 'machine list']) {
    const env = { ...envOf(rig), SHARDGLASS_SHARDMASTERS: rig.url }
    const { out, err } = await runShardctl(['--timeout', '1', ...line.split(' ')], env)
    assert.ok(`${out}${err}`.includes("this port serves etcd's v3 API"), `${line}: ${out}${err}`)
  }
  for (const path of ['/version', '/v3/kv/range', '/v3beta/kv/range']) {
    const response = await fetch(rig.cluster.access.shardmasters[0] + path)
    assert.match((await response.json()).detail, "the front's port, the base port + 279")
  }
})

test('delete revokes every token that lists the keyspace, and the name keeps its id', async () => {
  const { id } = await json('keyspace create gone')
  const { revision } = await put(id, 'key')
  for (const names of ['gone', 'default gone --user both', 'default --user other'])
    await json(`keyspace credentials ${names}`)
  assert.equal((await json('keyspace delete gone')).revoked, ['both', 'gone'])
  const valid = (await json('token list')).tokens.map(({ name }) => name)
  assert.equal(
    ['gone', 'both', 'other'].filter(name => valid.includes(name)),
    ['other'],
  )
  assert.not((await json('keyspace list')).keyspaces.some(({ name }) => name === 'gone'))
  const again = await json('keyspace create gone')
  assert.equal([again.id, again.keys, again.revision > revision], [id, 0, true])
})

test('a name that only a token still knows keeps its id and its keys', async () => {
  const { id } = await json('keyspace create lost')
  await put(id, 'key')
  await json('keyspace credentials lost')
  await rig.keyspace(0).call(txnOf({ type: 'delete', ...spanOfKey('lost'), wantsPrevious: false }))
  const again = await json('keyspace create lost')
  assert.equal([again.id, again.keys, again.isNew], [id, 1, false])
})

test('a certificate is self-signed, private, known by its hash, and never overwritten', async () => {
  const [ca, out] = ['ca.crt', 'pki'].map(name => join(folder, name))
  writeFileSync(ca, createCa().cert)
  const line = `--tls-ca ${ca} keyspace credentials default --cert-dir ${out}`
  assert.is((await run(`${line} --user other`)).code, 4)
  assert.equal(readdirSync(out), [])
  const { user, cert } = await json(line)
  const modes = readdirSync(out).map(name => [name, statSync(join(out, name)).mode & 0o777])
  assert.equal(
    modes,
    ['ca.crt', 'client.crt', 'client.key'].map(name => [name, 0o600]),
  )
  assert.match((await run(line)).err, 'client.crt exists')
  const certificate = new X509Certificate(readFileSync(cert))
  assert.ok(certificate.verify(certificate.publicKey))
  const { tokens, keyspaceTokens } = await exported()
  const { hash } = keyspaceTokens.find(({ name }) => name === user)
  assert.is(hash, createHash('sha256').update(certificate.raw).digest('hex'))
  assert.equal(tokens.entries, [], 'released backups decode this field')
})

test('a backup brings keyspace tokens and their revocations to another cluster', async () => {
  const file = join(folder, 'backup')
  const source = await startFrontCluster({ groups: 1 })
  const other = await startFrontCluster({ groups: 1 })
  try {
    for (const user of ['kept', 'ended'])
      await json(`keyspace credentials default --user ${user}`, source)
    await json('token revoke ended', source)
    await json(`backup ${file}`, source)
    await json(`restore ${file}`, other)
    assert.equal(await other.masters.tokens.list(), await source.masters.tokens.list())
  } finally {
    await Promise.all([source.stop(), other.stop()])
  }
})

const SAVED = join(folder, 'acts.backup')
/** Each command that changes keyspaces or many keys, in an order that works, with its log lines. */
const ACTS = [
  ['keyspace create shop --quota 2MB', ['create a keyspace shop']],
  ['keyspace set shop --retention 2h', ['change the settings of a keyspace shop']],
  ['keyspace credentials shop', ['create a token shop']],
  ['keyspace list', []],
  [`backup ${SAVED} --job nightly`, ['back up the cluster', 'record a backup']],
  [`backup check ${SAVED}`, []],
  ['backup record --job nightly', ['record a backup']],
  ['backup jobs', []],
  ['backup retire nightly', ['retire a backup job']],
  [
    `restore ${SAVED} --keyspace shop --yes`,
    ['restore a keyspace shop', 'finish loading a keyspace shop'],
  ],
  [
    `restore ${SAVED} --keyspace shop --as copy --yes`,
    ['create a keyspace copy', 'restore a keyspace copy', 'finish loading a keyspace copy'],
  ],
  ['del --prefix secret/ --yes', ['delete the keys with a prefix']],
  [`restore ${SAVED} --prefix secret/ --yes`, ['restore keys from a backup']],
  ['keyspace delete shop --yes', ['revoke a token shop', 'delete a keyspace shop']],
]
/** Checked in keyspaces/import.test.ts, which has an etcd, and in cluster/audit-log.test.ts. */
const ELSEWHERE = ['keyspace import', 'backup schedule']

test('each administrative act on data is logged with its token, and with no key', async () => {
  const own = await startFrontCluster({ groups: 1, replicas: 1 })
  const empty = await startFrontCluster({ groups: 1, replicas: 1 })
  const linesOf = async (line: string, on = own) => {
    const { token } = await on.masters.tokens.create({ name: `ada${++count}`, role: 'admin' })
    on.acts.length = 0
    const { code, err } = await runShardctl(line.split(' '), {
      ...envOf(on),
      SHARDGLASS_TOKEN: token,
    })
    assert.is(code, 0, `${line}: ${err}`)
    assert.not.match(JSON.stringify(on.acts), 'secret/')
    const texts = on.acts
      .filter(({ actor, event }) => actor === `ada${count}` && event === 'administered')
      .map(({ what }) => what.replace(/: (?:name|step)=([a-z]+).*/, ' $1').split(':')[0])
    return [...new Set(texts)]
  }
  let count = 0
  try {
    await own.clerk.put('secret/key', 'value')
    for (const [line, expected] of ACTS) assert.equal(await linesOf(line), expected, line)
    count = 100
    assert.equal(await linesOf(`restore ${SAVED}`, empty), [
      'restore the cluster begin',
      'restore keys from a backup',
      'import tokens',
      'restore the cluster finish',
      'record a backup',
    ])
  } finally {
    await Promise.all([own.stop(), empty.stop()])
  }
  const listed = [...ACTS.map(([line]) => line), ...ELSEWHERE]
  for (const group of ['keyspace', 'backup']) {
    const help = `${(await run(`${group} --help`)).out}`.split('Commands:')[1].split('\n\n')[0]
    for (const [, name] of help.matchAll(/^ {2}(?!help)(\w+)/gm))
      assert.ok(
        listed.some(line => line.startsWith(`${group} ${name}`)),
        `${group} ${name}`,
      )
  }
})

test("list, du and key-history reach other keyspaces while the catalog's group is down", async () => {
  const { shards, groups } = await rig.masters.query()
  await json('keyspace credentials a b c')
  await rig.cluster.stopNode(groups[shards[0]][0])
  const { code, out } = await run('--json --timeout 1 keyspace list')
  const { keyspaces, problem } = JSON.parse(String(out))
  assert.equal([code, problem !== null], [3, true])
  assert.is(new Set(keyspaces.map(({ gid }) => gid)).size, 2)
  for (const { name, gid, keys } of keyspaces)
    assert.is(keys === undefined, gid === shards[0], name)
  const { name } = keyspaces.find(one => one.gid !== shards[0] && one.name !== 'default')
  assert.ok((await json(`--timeout 1 du --keyspace ${name}`)).total)
  // This cluster has no archive, which only a node that was asked for the history can say.
  assert.match((await run(`--timeout 1 key-history k --keyspace ${name}`)).err, 'archive')
  const unknown = await run('--timeout 1 du --keyspace other-name')
  assert.equal([unknown.code, unknown.err.includes('no token names other-name')], [3, true])
})

test.run()

// Every command, guard and count that means "the data", on a cluster whose only data is a keyspace:
// while that is open, half restored, and deleted. The catalog is in another group than the keyspace.

import assert from 'node:assert/strict'
import fs from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import { CATALOG_ID } from '../../server/base/keyspace-rows.ts'
import { keysOf } from '../../server/shardkv/inventory.ts'
import { TestCluster, until } from '../support/cluster/cluster.ts'
import { settled } from '../support/cluster/settled.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { entriesIn, keyspaceOf, putOp, txnOf } from '../support/keyspace-calls.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('all the data')
const KEYS = 100
let cluster: TestCluster
let shop: { id: number; gid: number }
let keyspace: ReturnType<typeof keyspaceOf>
let state = ''

prepare(test, async () => {
  const flags = { flags: ['--traces', 'off'], shardmasterFlags: ['--shards', '4'] }
  cluster = await TestCluster.start({ groups: [1, 1], shardmasters: 1, ...flags })
  shop = JSON.parse((await run('--json keyspace create shop')).out)
  await cluster.shardmasters().move(CATALOG_ID, 3 - shop.gid)
  await settled(cluster)
  keyspace = keyspaceOf(cluster.clerk(), shop.id)
})
test.after(() => cluster?.stop())

/** `@name` is a path in the cluster's folder, and `@state` stands for the state's name. */
const pathOf = (name: string) => join(cluster.folder, name.replace('state', state))

async function run(line: string) {
  const args = line.split(' ').map(word => (word[0] === '@' ? pathOf(word.slice(1)) : word))
  const { code, out, err } = await runShardctl(['--timeout', '60', ...args], cluster.shardctlEnv)
  return { out: String(out), said: `${out}${err}exit ${code}` }
}

const says = (line: string) => async () => (await run(line)).said

/** Stops the keyspace's group, and copies its directory as a quarantine would keep it. */
async function copyDirectory(): Promise<void> {
  const [{ name, folder }] = cluster.group(shop.gid)
  await cluster.kill(name)
  const filter = path => !fs.lstatSync(path).isSocket()
  fs.cpSync(folder, pathOf('state'), { recursive: true, filter })
  cluster.restart(name)
  await cluster.ready()
}

async function countedByNodes(): Promise<string> {
  const statuses = await Promise.all([1, 2].map(gid => cluster.status(cluster.group(gid)[0].name)))
  const shards = statuses.flatMap(({ machine }) => machine.shards)
  return `${shards.reduce((sum, shard) => sum + keysOf(shard), 0)} keys`
}

async function previewOfLeave(): Promise<string> {
  const { warnings } = await cluster.shardmasters().plan({ op: 'leave', gid: shop.gid })
  return warnings.join()
}

async function nightly(): Promise<string> {
  if (state !== 'open') fs.copyFileSync(pathOf('open.backup'), pathOf('state.backup'))
  return (await run('backup @state.backup')).said
}

const STATES = {
  async open() {
    const puts = Array.from({ length: KEYS }, (_, at) => putOp(`k${at}`, 'v'))
    // The second round leaves history, which is rows but no keys.
    for (let round = 0; round < 2; round++) await keyspace.call(txnOf(...puts))
  },
  async loading() {
    const load = { loader: 1, purpose: 'restoring', replaces: true, asOf: 1 }
    const key = { key: 'k0', value: Buffer.from('v'), lease: 0n }
    const keys = [{ ...key, version: 1, createRevision: 2, modRevision: 2 }]
    await keyspace.call({ type: 'beginLoad', ...load })
    await until('it is cleared', async () => !(await keyspace.call({ type: 'status' })).isSweeping)
    await keyspace.call({ type: 'load', loader: 1, keys, leases: [] })
  },
  deleted: () => run('keyspace delete shop --yes'),
}

const WHOLE = 'the keyspace shop \\(100 keys\\)'
const HALF = 'the keyspace shop \\(half restored\\)'
/** What each says in the three states, in this order. Later rows use the files of earlier ones. */
const SURFACES = [
  [says('export'), `leaves out ${WHOLE}.*exit 0`, `leaves out ${HALF}`, '^0 keys\nexit 0'],
  [says('list --count'), `^0\n.*leaves out ${WHOLE}`, `leaves out ${HALF}`, '^0\nexit 0'],
  [says('--json list --count'), '"keys":100', '"state":"restoring"', '^{"count":0}\nexit 0'],
  [says('du'), ' 100 .* shop', ' 1 .* shop', '\\(total\\)\nexit 0'],
  [says('keyspace list'), 'shop .* 100 ', 'shop .* restoring', '^(?!.*shop).*exit 0'],
  [
    nightly,
    `^(?!.*kept).*it has ${WHOLE}`,
    `it has ${HALF}.*half loaded now: it is kept`,
    'deleted now: it is kept',
  ],
  [
    says('backup check @state.backup'),
    `it has ${WHOLE}`,
    `it has ${HALF}`,
    '^(?!.*it has).*exit 0',
  ],
  [
    says('restore @state.backup --dry-run'),
    '^(?!.*no keys).*is not empty.*exit 4',
    'has no keys; an earlier one was kept.*is not empty.*exit 4',
    'would restore.*has no keys; an earlier one was kept.*exit 0',
  ],
  [
    says('export --dir @state'),
    `leaves out ${WHOLE}.*exit 4`,
    `leaves out ${HALF}.*exit 4`,
    '^0 keys\n(?!.*leaves).*exit 0',
  ],
  [
    says('export k --dir @state'),
    `note: .* ${WHOLE}.*exit 0`,
    `note: .* ${HALF}.*exit 0`,
    '^(?!.*leaves).*exit 0',
  ],
  [
    says('backup @state.saved --dir @state'),
    `it has ${WHOLE}.*exit 0`,
    `it has ${HALF}.*exit 0`,
    '^(?!.*it has).*exit 0',
  ],
  [
    says('restore @state.saved --keyspace shop --as copy --dry-run'),
    'one data directory.*missing +100 .*exit 0',
    'made while restoring shop.*exit 4',
    'has no keyspace shop.*exit 4',
  ],
]
/** The same for the counts that a group's leader takes a little later. */
const COUNTS = [
  [countedByNodes, '^100 keys', '^1 keys', '^0 keys'],
  [previewOfLeave, 'holds 100 keys', 'holds 1 keys', '\\(0 keys'],
]

for (const [column, [name, enter]] of Object.entries(STATES).entries()) {
  test(`none forgets or miscounts a keyspace that is ${name}`, async () => {
    state = name
    await enter()
    await copyDirectory()
    const wrong = []
    for (const [surface, ...expected] of SURFACES) {
      const said = await surface()
      if (!new RegExp(expected[column], 's').test(said)) wrong.push([expected[column], said])
    }
    for (const [count, ...expected] of COUNTS) {
      const pattern = new RegExp(expected[column], 's')
      const isRight = async () => pattern.test(await count())
      await until('it is counted', isRight).catch(async () => wrong.push([pattern, await count()]))
    }
    assert.deepEqual(wrong, [])
  })
}

test('the backup of a directory without the catalog brings its keyspace back', async () => {
  assert.match((await run('restore @open.saved --keyspace shop --as found --yes')).said, /exit 0/)
  const { keyspaces } = JSON.parse((await run('--json keyspace list')).out)
  const { id } = keyspaces.find(({ name }) => name === 'found')
  const entries = await entriesIn(keyspaceOf(cluster.clerk(), id))
  assert.deepEqual([entries.length, entries[0].key, entries[0].version], [KEYS, 'k0', 2])
})

test('the backup of a directory has its native keys, and deletes none of other shards', async () => {
  const clerk = cluster.clerk()
  const keys = Array.from({ length: 20 }, (_, at) => `n${at}`)
  for (const key of keys) await clerk.put(key, 'v', { ttlMs: 3_600_000 })
  state = 'native'
  await copyDirectory()
  const { shards } = JSON.parse((await run('--json backup @state.saved --dir @state')).out)
  assert.match(
    (await run('restore @state.saved --prefix n --delete-extra --yes')).said,
    /a directory with only shards .*exit 4/s,
  )
  const held = (await run('export n --dir @state')).out.trim().split('\n').map(JSON.parse)
  for (const key of keys) await clerk.delete(key)
  await run(`restore @state.saved --shard ${shards} --delete-extra --yes`)
  const restored = []
  for await (const { key, ttlMs } of clerk.list()) restored.push([key, ttlMs > 0])
  assert.deepEqual(restored, held.map(({ key }) => [key, true]).sort())
  assert.ok(held.length > 0 && held.length < keys.length)
})

test('no directory counts as saved while a part of it is not', async () => {
  fs.cpSync(pathOf('open'), pathOf('kept/kv1-1/lost-writes-1'), { recursive: true })
  fs.cpSync(pathOf('open/store'), pathOf('kept/kv1-1/store-differed-2'), { recursive: true })
  fs.cpSync(pathOf('open'), pathOf('deleted/lost-writes-3'), { recursive: true })
  for (const [line, pattern] of [
    ['backup @a --dir @kept/kv1-1', /contains lost-writes-1, store-differed-2.*exit 2/s],
    ['backup @a --dir @kept/kv1-1/lost-writes-1', /shop \(100 keys\).*exit 0/s],
    ['backup @a --dir @kept/kv1-1/store-differed-2', /a exists.*exit 2/s],
    ['backup @b --dir @kept/kv1-1/store-differed-2', /exit 0/],
    ['backup @c --dir @deleted', /also contains lost-writes-3.*exit 4/s],
    ['export --dir @deleted', /also contains lost-writes-3.*exit 4/s],
    ['backup @open/d --dir @open', /would be removed with the directory.*exit 2/s],
    [`backup @d --dir ${cluster.group(1)[0].folder}`, /its replica is running.*exit 2/s],
    ['backup --follow @d --dir @open', /cannot be used with.*exit 2/s],
  ])
    assert.match((await run(line)).said, pattern)
})

test.run()

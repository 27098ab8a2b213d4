// Snapshots between real etcd and a cluster in this process, in both directions.

import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { fileSource } from '../../../../ops/shardctl/keyspaces/import-file.ts'
import { runShardctl } from '../../../support/cluster/shardctl.ts'
import { changeOf, contentsOf, databaseOf, withChecksum } from '../../../support/etcd/bolt-files.ts'
import { startFrontCluster } from '../../../support/etcd/front-cluster.ts'
import {
  ETCD,
  etcdctl,
  etcdReleases,
  etcdutl,
  hasEtcd,
  startRealEtcd,
} from '../../../support/etcd/real-etcd.ts'
import { fill } from '../../../support/etcd/real-fronts.ts'
import { Random } from '../../../support/random.ts'
import { sized } from '../../../support/size.ts'
import { until } from '../../../support/until.ts'

const all = suite("etcd's snapshots")
const test = hasEtcd("etcd's snapshots") ? all : all.skip
const folder = mkdtempSync(join(tmpdir(), 'shardglass-snapshots-'))
const EVERYTHING = { key: '\0', range_end: '\0' }
const LEASES = [1n, 2n ** 62n + 1n, -7n]
const stops = []
let files = 0
let rig = null
let env = {}

async function startRig(options = {}) {
  rig = await startFrontCluster({ groups: 1, replicas: 1, ...options })
  env = rig.shardctlEnv
  stops.push(rig.stop)
}

all.after.each(async () => {
  await Promise.all(stops.splice(0).map(stop => stop()))
  assert.deepEqual(rig.faults, [])
})
all.after(() => rmSync(folder, { recursive: true }))

async function startEtcd(options = {}) {
  const flags = ['--heartbeat-interval', '10', '--election-timeout', '100', '--bcrypt-cost', '4']
  const started = await startRealEtcd(flags, options)
  stops.push(started.stop)
  return { ...started, etcd: rig.connect(started.url) }
}

function fileWith(bytes): string {
  const path = join(folder, `${files++}.db`)
  writeFileSync(path, bytes)
  return path
}

async function save(url: string): Promise<string> {
  const path = fileWith('')
  await etcdctl(url, 'snapshot', 'save', path)
  return path
}

async function says(...args): Promise<string> {
  const { code, out, err } = await runShardctl(args, env)
  return `${err}${out}exit ${code}`
}

const imports = (path, ...flags) => says('keyspace', 'import', 'default', '--from', path, ...flags)
const revisionOf = async etcd => (await etcd.call('Range', { key: 'a' })).header.revision

async function stateOf(etcd) {
  const leases = []
  for (const { ID } of (await etcd.call('LeaseLeases')).leases) {
    const { grantedTTL, keys } = await etcd.call('LeaseTimeToLive', { ID, keys: true })
    leases.push(`${ID} ${grantedTTL} ${keys.toSorted()}`)
  }
  return { kvs: (await etcd.call('Range', EVERYTHING)).kvs, leases: leases.sort() }
}

async function churn(etcd, random, steps: number): Promise<void> {
  const bytes = length => Buffer.from(Array.from({ length }, () => random.between(0, 255)))
  const keys = ['\0', '\xff\xff', 'a', 'a\0', 'x'.repeat(1_880), bytes(30).toString('latin1')]
  const keyOf = () => (random.chance(0.4) ? random.pick(keys) : `k${random.between(0, 200)}`)
  const held = new Set((await etcd.call('LeaseLeases')).leases.map(({ ID }) => ID))
  const putOf = (key, sizes) => {
    const value = Buffer.alloc(random.pick(sizes), bytes(7))
    return { key, value, lease: random.pick([0n, ...held]) }
  }
  for (let left = steps; left > 0; left--) {
    const kind = random.pick(['put', 'put', 'put', 'txn', 'txn', 'delete', 'lease', 'compact'])
    const ID = random.pick(LEASES)
    const key = keyOf()
    if (kind === 'put') await etcd.call('Put', putOf(key, [0, 1, 4_000, 70_000, 1_500_000]))
    else if (kind === 'txn') {
      const names = [...new Set(Array.from({ length: 60 }, keyOf))]
      const success = names.map(name => ({ request_put: putOf(name, [0, 20, 900]) }))
      await etcd.call('Txn', { success })
    } else if (kind === 'delete') await etcd.call('DeleteRange', { key, range_end: `${key}\xff` })
    else if (kind === 'compact')
      await etcd.call('Compact', { revision: (await etcd.put(key, '')).header.revision })
    else if (held.delete(ID)) await etcd.call('LeaseRevoke', { ID })
    else
      await etcd.call('LeaseGrant', { ID, TTL: random.between(600, 9e9) }).then(() => held.add(ID))
  }
}

for (const [release, path] of Object.entries(etcdReleases()))
  for (let seed = 1; seed <= sized(path === ETCD ? 3 : 1, 20); seed++)
    test(`from etcd ${release} to a keyspace and back, with seed ${seed}`, async () => {
      await startRig()
      const random = new Random(seed, `round trip ${release}`)
      const source = await startEtcd({ path })
      await churn(source.etcd, random, 60)
      const first = await stateOf(source.etcd)
      const saved = await save(source.url)
      assert.match(
        await imports(saved),
        new RegExp(`revision ${await revisionOf(source.etcd)};.*exit 0`, 's'),
      )
      assert.deepEqual(await stateOf(rig.etcd), first)
      assert.ok((await revisionOf(rig.etcd)) > 1e13)

      // Without a change, the revision is that of the jump.
      await churn(rig.etcd, random, seed % 3 === 0 ? 0 : 40)
      const snapshot = await save(rig.url)
      const status = JSON.parse(await etcdutl('snapshot', 'status', snapshot, '-w', 'json'))
      assert.equal(status.revision, await revisionOf(rig.etcd))
      const { etcd, url } = await startEtcd({ path, snapshot })
      assert.deepEqual(await stateOf(etcd), await stateOf(rig.etcd))
      assert.equal(await revisionOf(etcd), await revisionOf(rig.etcd))

      for (const side of [etcd, rig.etcd]) await churn(side, new Random(seed, 'both sides'), 25)
      assert.deepEqual(await stateOf(etcd), await stateOf(rig.etcd))
      const { keys } = await contentsOf(readFileSync(await save(url)))
      assert.equal(keys.length, (await stateOf(etcd)).kvs.length)
    })

test('a watch goes on in etcd if it has seen all but the last revision, and else lists again', async () => {
  await startRig()
  for (const key of ['a', 'b']) await rig.etcd.put(key, 'v')
  const { revision } = (await rig.etcd.call('DeleteRange', { key: 'a' })).header
  const { etcd } = await startEtcd({ snapshot: await save(rig.url) })
  const watches = [revision, revision - 1].map(start_revision => {
    const watch = etcd.stream('Watch')
    watch.call.write({ create_request: { ...EVERYTHING, start_revision } })
    return watch
  })
  await until('both respond', () => watches.every(({ responses }) => responses.length === 2))
  assert.deepEqual(
    watches[0].events().map(({ type, kv }) => [type, kv.key]),
    [[1, 'a']],
  )
  assert.equal(watches[1].responses[1].compact_revision, revision)
})

test('etcd can empty a deep tree of any shape', async () => {
  await startRig()
  for (const length of [13, 31, 500]) {
    const key = Array.from({ length }, (_, at) => changeOf(at + 2, `k${at}`, 'v'.repeat(200)))
    const snapshot = fileWith(withChecksum(databaseOf({ key, meta: [] })))
    await etcdutl('snapshot', 'status', snapshot)
    const { etcd, url } = await startEtcd({ snapshot })
    assert.equal((await etcd.call('DeleteRange', EVERYTHING)).deleted, length)
    await etcd.call('Compact', { ...(await etcd.put('last', '')).header, physical: true })
    assert.equal((await contentsOf(readFileSync(await save(url)))).keys.length, 1)
  }
})

test("a member's db gives one program's keys and leases, and the commands for its users", async () => {
  await startRig()
  const first = await startEtcd()
  for (const ID of [1n, 2n]) await first.etcd.call('LeaseGrant', { ID, TTL: 600 })
  await fill(first.etcd, 0, 3_000, 100)
  await first.etcd.put('key/lock', 'v', { lease: 1n })
  await first.etcd.put('other', 'v', { lease: 2n })
  const rights = ['role add r', 'role grant-permission r --prefix readwrite key/']
  for (const line of [...rights, 'user add app:app', 'user grant-role app r'])
    await etcdctl(first.url, ...line.split(' '))
  const restoreFlags = ['--bump-revision', '1000', '--mark-compacted']
  const { db, etcd, program, url } = await startEtcd({
    snapshot: await save(first.url),
    restoreFlags,
  })
  const revision = await revisionOf(etcd)
  const running = fileSource(db, { prefix: '', replaces: false, onProgress() {}, onNote() {} })
  await etcd.put('later', 'v')
  await save(url)
  await assert.rejects(running.check().finally(running.close), /has changed while it was read/)
  await program.stop()
  const said = await imports(db, '--prefix', 'key/')
  assert.match(said, /has no checksum.*imported 3001 keys and 1 lease .*exit 0/s)
  assert.match(said, new RegExp(`revision ${revision + 1};.*\n.* --user=app --readwrite=key/\n`))
})

test('--replace takes a keyspace back, and ends its watches', async () => {
  await startRig()
  await rig.etcd.put('a', 'old')
  const { kvs } = await stateOf(rig.etcd)
  await rig.etcd.call('LeaseGrant', { ID: 5n, TTL: 600 })
  await rig.etcd.put('b', 'released', { lease: 5n })
  const snapshot = await save(rig.url)
  await rig.etcd.put('lock', 'v', { lease: 5n })
  for (const key of ['a', 'b']) await rig.etcd.put(key, 'new')
  const before = await stateOf(rig.etcd)
  const watch = rig.etcd.stream('Watch')
  await watch.ask({ create_request: EVERYTHING })
  assert.match(await imports(snapshot), /default is not empty.*--replace.*exit 4/s)
  const typo = await says('keyspace', 'import', 'defualt', '--from', snapshot, '--replace')
  assert.match(typo, /no keyspace named defualt/)
  const interrupted = { loader: 1, purpose: 'importing', replaces: true, asOf: 0 }
  await rig.keyspace(1).call({ type: 'beginLoad', ...interrupted })
  assert.match(await imports(snapshot), /unfinished import.*--replace.*exit 4/s)
  const said = await imports(snapshot, '--replace')
  assert.match(said, /kept its 1 lease .* file's 1 key with a lease\nimported 1 key and 0 leases/)
  assert.deepEqual(await stateOf(rig.etcd), { ...before, kvs: [...kvs, before.kvs.at(-1)] })
  await until('the end of the watch', () => watch.responses.at(-1).compact_revision > 0)
})

test('a wrong file or flag changes nothing, and other commands name the right one', async () => {
  await startRig()
  await fill(rig.etcd, 0, 1_000, 100)
  const before = await stateOf(rig.etcd)
  const snapshot = await save(rig.url)
  const whole = readFileSync(snapshot)
  const mistakes = [
    [[fileWith(whole.subarray(0, 50_000))], /is truncated: it has 50000 of \d+ bytes/],
    [[fileWith(Buffer.from(whole).fill(0, 60_000, 60_001))], /does not match its SHA-256/],
    [[folder], /give member\/snap\/db/],
    [['snapshot.bd'], /there is no file snapshot.bd/],
    [['/dev/null'], /no regular file/],
    [[snapshot, '--prefix', ''], /--prefix is empty/],
    [[snapshot, '--prefix', 'key/'], /takes no --prefix/],
    [[rig.url], /--replace needs a file/],
  ]
  for (const [[from, ...flags], message] of mistakes)
    for (const name of ['default', 'new']) {
      const said = await says('keyspace', 'import', name, '--replace', '--from', from, ...flags)
      assert.match(said, message)
      assert.match(said, /exit [24]$/)
    }
  assert.deepEqual(await stateOf(rig.etcd), before)
  assert.doesNotMatch(await says('keyspace', 'list'), /new/)
  for (const command of ['restore', 'import', 'import --keyspace default', 'backup check'])
    assert.match(
      await says(...command.split(' '), snapshot),
      /keyspace import NAME --from/,
      command,
    )
})

all.run()

// The longest key, and the largest value and transaction, on every path of a keyspace's data.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { GREATEST_LIMITS } from '../../../server/shardkv/keyspaces/limits.ts'
import { runShardctl, shardctlSays } from '../../support/cluster/shardctl.ts'
import { startFrontCluster } from '../../support/etcd/front-cluster.ts'
import { entriesIn } from '../../support/keyspace-calls.ts'
import { until } from '../../support/until.ts'

const test = suite('raised limits')
const { keyBytes, txnOps, requestBytes } = GREATEST_LIMITS
const KEYS = [...'\0%k\xff'].map(byte => byte.repeat(keyBytes))
const ALL = { key: '\0', range_end: '\0' }
const TOO_LARGE = { details: 'etcdserver: request is too large' }
const TOO_MANY_OPS = { details: 'etcdserver: too many operations in txn request' }
const folder = mkdtempSync(join(tmpdir(), 'shardglass-limits-'))

let rig: Awaited<ReturnType<typeof startFrontCluster>>
let env = {}

test.before(async () => {
  rig = await startFrontCluster({ groups: 2 })
  const { shardmasters, token } = rig.cluster.access
  env = { SHARDGLASS_SHARDMASTERS: shardmasters.join(), SHARDGLASS_TOKEN: token }
})
test.after(async () => {
  await rig.stop()
  rmSync(folder, { recursive: true })
})
test.after.each(() => assert.deepEqual(rig.faults, []))

const json = async (...args: string[]) => JSON.parse(await shardctlSays(['--json', ...args], env))
const keysIn = async range => (await rig.etcd.call('Range', range)).kvs.map(({ key }) => key)

function puts(count: number, bytes = 0) {
  const put = (_, at) => ({ request_put: { key: `t${at}`, value: randomBytes(bytes) } })
  return { success: Array.from({ length: count }, put) }
}

async function eventsOf(request, count: number) {
  const watch = rig.etcd.stream('Watch')
  watch.call.write({ create_request: { start_revision: 1, prev_kv: true, ...request } })
  const events = () => watch.responses.flatMap(({ events }) => events)
  await until('the events', () => events().length >= count)
  watch.call.cancel()
  return events()
}

test('the longest keys are leased, watched, and told apart by bounds of any length', async () => {
  const { etcd } = rig
  await etcd.call('LeaseGrant', { ID: -1n, TTL: 600 })
  for (const key of KEYS) await etcd.put(key, 'first', { lease: -1n })
  assert.deepEqual((await etcd.call('LeaseTimeToLive', { ID: -1n, keys: true })).keys, KEYS)
  for (const key of KEYS) {
    const before = key.slice(0, -1)
    const after = key + '\0'.repeat(5_000)
    assert.deepEqual(await keysIn({ key }), [key])
    assert.deepEqual(await keysIn({ key: before, range_end: after }), [key])
    assert.deepEqual(await keysIn({ key: before, range_end: key }), [])
    assert.deepEqual(await keysIn({ key: after }), [])
    assert.equal((await eventsOf({ key }, 1))[0].kv.key, key)
  }
  await etcd.call('LeaseRevoke', { ID: -1n })
  assert.deepEqual(await keysIn(ALL), [])
  assert.deepEqual(await keysIn({ ...ALL, revision: 1 + KEYS.length }), KEYS)
  for (const key of KEYS) await etcd.put(key, 'second')
})

test('a raised limit applies at once and exactly, and levels of nesting stay at 128', async () => {
  const { etcd } = rig
  await assert.rejects(etcd.call('Txn', puts(256)), TOO_MANY_OPS)
  await assert.rejects(etcd.put('v', Buffer.alloc(1_800_000)), TOO_LARGE)
  await json('keyspace', 'set', 'default', '--max-txn-ops', `${txnOps}`)
  await json('keyspace', 'set', 'default', '--max-request-bytes', '4MiB')
  await assert.rejects(etcd.call('Txn', puts(txnOps + 1)), TOO_MANY_OPS)
  await assert.rejects(etcd.put('v', Buffer.alloc(requestBytes - 7)), TOO_LARGE)
  const nested = depth => (depth === 0 ? {} : { success: [{ request_txn: nested(depth - 1) }] })
  await etcd.call('Txn', nested(128))
  await assert.rejects(etcd.call('Txn', nested(129)), TOO_MANY_OPS)
  for (const flag of ['--max-txn-ops=127', '--max-txn-ops=1025', '--max-request-bytes=5MB']) {
    const { code, err } = await runShardctl(['keyspace', 'set', 'default', flag], env)
    assert.match(`${code} ${err}`, /^2 .*must be a \w+ from/)
  }
})

test('the largest value is replaced, returned and watched beside its predecessor', async () => {
  const values = [randomBytes(requestBytes - 10), randomBytes(requestBytes - 10)]
  await rig.etcd.put('v', values[0])
  assert.ok(values[0].equals((await rig.etcd.put('v', values[1], { prev_kv: true })).prev_kv.value))
  const [, { kv, prev_kv: previous }] = await eventsOf({ key: 'v' }, 2)
  assert.ok(values[0].equals(previous.value) && values[1].equals(kv.value))
  assert.equal((await rig.etcd.call('Txn', puts(txnOps, 100))).responses.length, txnOps)
})

test("a watch's fragments keep the size that clients expect by default", async () => {
  const { header } = await rig.etcd.call('Txn', puts(3, 1_000_000))
  const watch = rig.etcd.stream('Watch')
  watch.call.write({ create_request: { ...ALL, start_revision: header.revision, fragment: true } })
  const sizes = () => watch.responses.map(({ events }) => events.length).filter(Boolean)
  await until('the events', () =>
    watch.responses.some(one => one.events.length > 0 && !one.fragment),
  )
  watch.call.cancel()
  assert.deepEqual(sizes(), [1, 1, 1])
})

test('keys, values and limits stay through a move, a backup and a restore', async () => {
  const entries = await entriesIn(rig.keyspace(1))
  const [{ gid }] = (await json('keyspace', 'list')).keyspaces
  await rig.move()
  await until('the move', async () => (await json('keyspace', 'list')).keyspaces[0].gid !== gid)
  const file = join(folder, 'limits.backup')
  await shardctlSays(['backup', file], env)
  await shardctlSays(['restore', file, '--keyspace', 'default', '--as', 'copy', '--yes'], env)
  const { keyspaces } = await json('keyspace', 'list')
  assert.equal(keyspaces.length, 2)
  for (const { id, maxTxnOps, maxRequestBytes } of keyspaces) {
    assert.deepEqual([maxTxnOps, maxRequestBytes], [txnOps, requestBytes])
    assert.deepEqual(await entriesIn(rig.keyspace(id)), entries)
  }
})

test.run()

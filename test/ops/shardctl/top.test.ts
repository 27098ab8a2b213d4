// Hot keys, contention and failures as an operator sees them: `shardctl top` and `/metrics`.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { shardOf } from '../../../server/shardmaster/config/config.ts'
import { TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('shardctl top')
const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' }
let cluster: TestCluster
/** One key of each group, the coordinator's first. */
let keys: { key: string; shard: number; gid: number }[]

prepare(test, async () => {
  cluster = await TestCluster.start({ shardmasters: 1, groups: [1, 1] })
  const masters = cluster.shardmasters()
  const { partitioner, shards } = await masters.query()
  const all = Array.from({ length: 200 }, (_, index) => {
    const shard = shardOf(`secret-${index}`, partitioner, shards.length)
    return { key: `secret-${index}`, shard, gid: shards[shard] }
  })
  keys = [1, 2]
    .map(gid => all.find(one => one.gid === gid))
    .sort((one, other) => one.shard - other.shard)
})
test.after(() => cluster?.stop())

const urlOf = ({ gid }) => cluster.group(gid)[0].url
const top = (...flags) => runShardctl(['top', '--timeout', '100', ...flags], cluster.shardctlEnv)

/** The sum of the series that match, at the node that serves this key. */
async function metric(place, pattern) {
  const text = await (await fetch(`${urlOf(place)}/metrics`, { headers })).text()
  assert.not.match(text, 'secret')
  const lines = text.split('\n').filter(line => new RegExp(`^shardglass_${pattern} `).test(line))
  assert.ok(lines.length > 0, pattern)
  return lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
}

/** Runs `check` while so many clients repeat `operation`. */
async function under(clients, operation, check) {
  let isOver = false
  const running = Array.from({ length: clients }, async () => {
    while (!isOver) await operation()
  })
  const checking = check().finally(() => {
    isOver = true
  })
  await Promise.all([checking, ...running])
}

test('a busy lock and a busy counter cause no contention', async () => {
  const clerk = cluster.clerk()
  const worker = async () => {
    const lock = await clerk.lock('leader', { ttlMs: 60_000 })
    await clerk.add('rate', 1, { ttlMs: 60_000 })
    await lock.release()
  }
  await Promise.all(Array.from({ length: 8 }, worker))
  for (const place of keys) assert.is(await metric(place, 'contended_key_shard'), -1)
})

test('16 transactions on one key are reported as contention, not as overload', async () => {
  const clerk = cluster.clerk()
  const [home, shared] = keys
  const operations = keys.map(({ key }) => ({ op: 'add', key, amount: 1 }))
  await under(
    16,
    () => clerk.atomic([], operations, { timeoutMs: 300_000 }),
    async () => {
      await until('a queue', async () => (await metric(shared, 'contended_key_waiters')) >= 2)
      assert.is(await metric(shared, 'contended_key_shard'), shared.shard)
      const { out, code, err } = await top()
      assert.is(code, 0, err)
      const row = `${shared.shard} +${shared.gid} .* ${shared.key}\n`
      assert.match(String(out), new RegExp(`most contended keys\nSHARD.*KEY\n${row}`))
      const { hottest } = JSON.parse((await top('--json', '--shard', String(home.shard))).out)
      assert.is(hottest[0].key, home.key)
    },
  )
  assert.is(await metric(home, 'requests_total.*code="overloaded".'), 0)
  assert.ok((await metric(home, `shard_operations_total.shard="${shared.shard}".`)) >= 16)
})

test('the node that forwards to a dead group counts errors, and top says who is missing', async () => {
  const [alive, dead] = keys
  await cluster.kill(cluster.group(dead.gid)[0].name)
  const put = { op: 'put', key: dead.key, value: '1' }
  for (const [op, method, path, body] of [
    ['put', 'PUT', `kv/${dead.key}`, 1],
    ['batch', 'POST', 'batch', { ops: [{ ...put, key: alive.key }, put] }],
    ['atomic', 'POST', 'atomic', { ops: [put] }],
  ]) {
    const failures = () => metric(alive, `requests_total.op="${op}",code="(no-leader|timeout)".`)
    const before = await failures()
    const request = {
      method,
      body: JSON.stringify(body),
      headers: { ...headers, 'shardglass-timeout-ms': '200' },
    }
    await (await fetch(`${urlOf(alive)}/v1/${path}`, request)).text()
    assert.ok((await failures()) > before, op)
  }
  const { code, err } = await top()
  assert.is(code, 0)
  assert.match(err, `${new URL(urlOf(dead)).host} is not included`)
})

test.run()

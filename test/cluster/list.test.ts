// Lists of a real cluster whose shards move all the time, and shardctl's files.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { whileShardsMove } from '../support/cluster/churn.ts'
import { TestCluster, TOKEN } from '../support/cluster/cluster.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { prepare } from '../support/prepare.ts'
import { sized } from '../support/size.ts'

const test = suite('lists while shards move')
let cluster: TestCluster
const KEYS = Array.from({ length: 1_500 }, (_, number) => `key ${number}`).sort()
const SHARDS = 8

prepare(test, async () => {
  const shardmasterFlags = ['--shards', String(SHARDS)]
  cluster = await TestCluster.start({ shardmasters: 1, groups: [1, 1], shardmasterFlags })
  const puts = KEYS.map(key => ({ op: 'put', key, value: `${key}'s` }) as const)
  for (const result of await cluster.clerk().batch(puts)) assert.is(result.type, 'written')
})
test.after(() => cluster?.stop())

test('each key comes exactly once, in order', async () => {
  const clerk = cluster.clerk()
  let lists = 0
  await whileShardsMove(cluster, { killsLeaders: false, progress: () => lists }, async rounds => {
    for (; lists < sized(5, 15) || rounds() < sized(3, 12); lists++) {
      const found: string[] = []
      for await (const { key } of clerk.list({ prefix: 'key' })) found.push(key)
      assert.is(found.join(), KEYS.join(), `list ${lists}`)
    }
  })
})

test('the lists of all shards have each key once, and a list ends at its limit', async () => {
  const clerk = cluster.clerk()
  const listed = async (options: { readonly shard?: number; readonly limit?: number }) => {
    const found: string[] = []
    for await (const { key } of clerk.list({ prefix: 'key', ...options })) found.push(key)
    return found
  }
  const lists = await Promise.all(Array.from({ length: SHARDS }, (_, shard) => listed({ shard })))
  assert.equal(lists.flat().sort(), KEYS)
  assert.is(await clerk.count({ prefix: 'key', shard: 0 }), lists[0]?.length)
  for (const limit of [0, 3, 1_001, 2_000]) {
    assert.equal(await listed({ limit }), KEYS.slice(0, limit))
  }
})

test('shardctl deletes a prefix of many keys, and no other', async () => {
  const clerk = cluster.clerk()
  const keys = ['gone', 'gone0', ...Array.from({ length: 2_000 }, (_, at) => `gone/${at}`)]
  await clerk.batch(keys.map(key => ({ op: 'put', key, value: '' }) as const))
  const args = ['del', '--prefix', 'gone/', '--yes', '--fast']
  assert.is((await runShardctl(args, cluster.shardctlEnv)).out.toString(), '2000 keys deleted\n')
  assert.is(await clerk.count({ prefix: 'gone' }), 2)
})

test('shardctl imports what it exported', async () => {
  const env = cluster.shardctlEnv
  const { out } = await runShardctl(['export', 'key 1'], env)
  const lines = out.toString().trim().split('\n')
  assert.is(lines[0], '{"key":"key 1","value":"key 1\'s"}')
  const again = lines.map(line => line.replace('"key":"key', '"key":"again')).join('\r\n')
  const said = await runShardctl(['import', '-'], env, Buffer.from(`\ufeff${again}\r\n\r\n`))
  assert.is(said.out.toString(), `${lines.length} keys imported\n`)
  const count = await runShardctl(['list', 'again', '--count'], env)
  assert.is(count.out.toString(), `${lines.length}\n`)
  const broken = await runShardctl(
    ['import', '-'],
    env,
    Buffer.from('{"key":"a","value":"b"}\nkey\n'),
  )
  assert.is(broken.code, 2)
  assert.match(broken.err, 'line 2 is not valid JSON')
})

test('a dry run shows what would be imported, finds what would be refused, and writes nothing', async () => {
  const args = ['import', '-', '--dry-run', '--prefix', 'dry/', '--format', 'csv']
  const run = (file: string) => runShardctl(args, cluster.shardctlEnv, Buffer.from(file))
  const { code, out, err } = await run('key,value,ttl,owner\na,1,2min,ada\n')
  assert.equal(
    [code, String(out)],
    [0, 'key "dry/a", value "1", ttl 120\n1 keys would be imported\n'],
  )
  assert.is(err, 'shardctl: note: line 2: column "owner" is ignored\n')
  const refused = await run(`key,value\na,1\n${'k'.repeat(1021)},2\n`)
  assert.is(refused.code, 2)
  assert.match(refused.err, 'line 3: a key is')
  assert.is(await cluster.clerk().count({ prefix: 'dry/' }), 0)
})

test('shardctl lists, counts and exports a range of keys', async () => {
  const range = ['--from', 'key 1498', '--to', 'key 150']
  const printed = async (...args: string[]) =>
    (await runShardctl([...args, ...range], cluster.shardctlEnv)).out.toString()
  assert.is(await printed('list'), 'key 1498\nkey 1499\nkey 15\n')
  assert.is(await printed('list', 'key 14', '--count'), '2\n')
  assert.is(await printed('export', 'key 15'), '{"key":"key 15","value":"key 15\'s"}\n')
})

test('an import ends at an invalid key, names its line, and sets none behind it', async () => {
  const file = `key,value\nbefore/1,x\n${'k'.repeat(1_025)},x\nbehind/1,x\n`
  const { code, err } = await runShardctl(['import', '-'], cluster.shardctlEnv, Buffer.from(file))
  assert.is(code, 2)
  assert.match(err, /line 3: a key is 1–1024 bytes.* 1 keys are imported, of those up to line 2/)
  assert.is(await cluster.clerk().count({ prefix: 'be' }), 1)
})

test('a program is told whether an import that broke off has set keys', async () => {
  const outcomeOf = async (file: string) => {
    const args = ['--json', 'import', '-']
    return JSON.parse((await runShardctl(args, cluster.shardctlEnv, Buffer.from(file))).err).outcome
  }
  assert.is(await outcomeOf('{"key":"a","value":"b"}\nkey\n'), 'unknown')
  assert.is(await outcomeOf('{"value":"b"}\n'), 'not_applied')
})

test('all keys come as lines in one answer, which shardctl imports', async () => {
  const headers = { authorization: `Bearer ${TOKEN}`, accept: 'application/x-ndjson' }
  const answer = await fetch(`${cluster.group(1)[0]!.url}/v1/keys?prefix=key&values=true`, {
    headers,
  })
  const file = Buffer.from(await answer.arrayBuffer())
  const { out, err } = await runShardctl(
    ['import', '-', '--prefix', 'copy/'],
    cluster.shardctlEnv,
    file,
  )
  assert.equal([out.toString(), err], [`${KEYS.length} keys imported\n`, ''])
})

test.run()

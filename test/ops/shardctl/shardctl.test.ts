import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { scriptedNode } from '../../server/client/scripted-node.ts'
import { TestCluster, TOKEN } from '../../support/cluster/cluster.ts'
import { runShardctl, type Said } from '../../support/cluster/shardctl.ts'
import { replayShardctl } from '../../support/cluster/transcript.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('shardctl')
const dead = await scriptedNode(() => 'reset')
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({
    groups: [1, 1],
    joining: [1],
    shardmasters: 3,
    shardmasterFlags: ['--shards', '8'],
  })
})

test.after(() => Promise.all([cluster?.stop(), dead.close()]))

const env = () => ({ ...cluster.shardctlEnv, SHARDGLASS_TIMEOUT: '60' })
const shardctl = (args: readonly string[], input: Uint8Array | null = null): Promise<Said> =>
  runShardctl(args, env(), input)

function replay(name: string): Promise<void> {
  const names = Object.fromEntries(
    cluster.nodes.map(({ name, url }) => [name.replace('-0', ''), url]),
  )
  return replayShardctl(join(import.meta.dirname, `golden/${name}.golden`), { env: env(), names })
}

async function json(...args: string[]) {
  const { code, out, err } = await shardctl([...args, '--json'])
  assert.is(code, 0, err)
  return JSON.parse(out.toString())
}

test('values go in and come out byte for byte', async () => {
  const value = Buffer.from([0, 255, 10, 13, 128, 10])
  assert.is((await shardctl(['put', 'raw', '-'], value)).code, 0)
  const got = await shardctl(['get', 'raw'])
  assert.is(got.code, 0)
  assert.equal(got.out, value)
  assert.equal(await json('get', 'raw'), {
    key: 'raw',
    version: 1,
    base64: value.toString('base64'),
  })
})

test('the commands on keys print their results, and exit with the documented codes', async () => {
  await replay('keys')
  const { ttl } = await json('export', 'short')
  assert.ok(ttl > 100 && ttl <= 300, String(ttl))
  await json('put', 'long', 'x', '--ttl', '1h')
  assert.is(Math.ceil((await json('export', 'long')).ttl / 600), 6)
})

test('a cluster that does not answer ends with 3, a wrong token with 4', async () => {
  const nobody = ['--shardmasters', dead.url, '--timeout', '0.5']
  assert.is((await shardctl([...nobody, 'get', 'k'])).code, 3)
  const denied = await shardctl(['--token', 'wrong', 'put', 'k', 'v', '--json'])
  assert.is(denied.code, 4)
  assert.is(JSON.parse(denied.err).code, 'unauthorized')
})

test('a plan changes nothing; the change is what the plan said', async () => {
  const servers = cluster.group(2).map(({ url }) => url)
  const before = await json('config')
  const plan = await json('plan', 'join', '2', ...servers)
  assert.is((await json('config')).num, before.num)
  assert.is(plan.base, before.num)
  const stale = ['join', '2', ...servers, '--if-config', String(plan.base - 1)]
  assert.is((await shardctl(stale)).code, 1)
  const joined = await shardctl([
    ...['join', '2', ...servers, '--if-config', String(plan.base)],
    ...['--reason', 'more room', '--wait', '--json'],
  ])
  assert.is(joined.code, 0, joined.err)
  assert.equal(JSON.parse(joined.out.toString()).shards, plan.shards)
})

test('after --wait the shards have arrived', async () => {
  for (let index = 0; index < 10; index++) await shardctl(['put', `m${index}`, `v${index}`])
  const { shards } = await json('config')
  const shard = shards.indexOf(1)
  const moved = await shardctl(['move', String(shard), '2', '--wait'])
  assert.is(moved.code, 0, moved.err)
  const status = await cluster.status('kv2-0')
  const machine = status?.machine as { shards: { shard: number; phase: string }[] }
  assert.is(machine.shards.find(state => state.shard === shard)?.phase, 'serving')
  for (let index = 0; index < 10; index++) {
    assert.is((await shardctl(['get', `m${index}`])).out.toString(), `v${index}`)
  }
})

test('a change that changes nothing says so, and is not in the history', async () => {
  assert.is((await json('move', '7', '2', '--wait')).num, 3)
  await replay('changes')
})

test('history shows who did what and why, newest first', async () => {
  const history = await json('history', '--limit', '5')
  const ops = history.map((config: { cause: { op: string } }) => config.cause.op)
  assert.equal(ops.slice(0, 3), ['move', 'join', 'join'])
  assert.is(history[1].cause.reason, 'more room')
  assert.is((await json('config', '1')).num, 1)
})

test('keys can be reached through endpoints alone', async () => {
  const endpoints = [dead.url, ...cluster.group(1).map(({ url }) => url)].join(',')
  const args = ['--endpoints', endpoints, 'get', 'm1']
  const { code, out } = await runShardctl(args, { SHARDGLASS_TOKEN: TOKEN })
  assert.equal([code, out.toString()], [0, 'v1'])
})

test('every command works with one shardmaster down, and status says which', async () => {
  await cluster.kill('sm0')
  assert.is((await shardctl(['get', 'm1'])).out.toString(), 'v1')
  const { code, out } = await shardctl(['status'])
  assert.is(code, 0)
  const lines = out.toString().split('\n')
  const line = (url: string) => lines.find(text => text.startsWith(`${url} `)) ?? ''
  assert.match(line(cluster.node('sm0').url), /unreachable/)
  assert.match(line(cluster.node('kv1-0').url), /leader +yes/)
})

test.run()

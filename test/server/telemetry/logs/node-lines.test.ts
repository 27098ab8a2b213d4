// What real nodes say when they do not fit together, and when peers come and go.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type ClusterNode, TestCluster, until } from '../../../support/cluster/cluster.ts'
import { prepare } from '../../../support/prepare.ts'

const test = suite('lines of real nodes')
const ODD = 'kv1-2'
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({ shardmasters: 1, canFreeze: true })
})

test.after(async () => cluster?.stop())

/** Starts one node with other flags, and waits until these lines are there; each once. */
async function misfit(flags: readonly string[], own: RegExp, theirs: RegExp): Promise<void> {
  await cluster.kill(ODD)
  const others = cluster.nodes.filter(({ name }) => name !== ODD)
  const before = new Map(cluster.nodes.map(({ name, output }) => [name, output.length]))
  const countIn = ({ name, output }: ClusterNode, line: RegExp) =>
    output.slice(before.get(name)).match(new RegExp(line, 'g'))?.length ?? 0
  const counts = () => [countIn(cluster.node(ODD), own), ...others.map(one => countIn(one, theirs))]
  cluster.restart(ODD, flags)
  await until(`${own} and ${theirs}`, () => {
    const [mine = 0, ...rest] = counts()
    return mine > 0 && Math.max(...rest) > 0
  }).catch(error => {
    throw new Error(cluster.nodes.map(({ output }) => output.slice(-1_500)).join('\n'), {
      cause: error,
    })
  })
}

test('a wrong peer token is named in the log', async () => {
  const file = join(cluster.folder, 'other.token')
  writeFileSync(file, 'peer-token-of-another-cluster-0123456789', { mode: 0o600 })
  const own = / error peer token was rejected: .*--peer-token-file url=http\S+ wanted=1\/0/
  const theirs = / error rejected a node with a different peer token: .* peer=1\/2 from=127/
  await misfit(['--peer-token-file', file], own, theirs)
})

test('a peer of another cluster is named in the log', async () => {
  const data = join(cluster.folder, 'elsewhere')
  const own = / error peer belongs to another cluster: .* url=http\S+ wanted=1\/0/
  const theirs = / error rejected a node of another cluster: .* peer=1\/2/
  await misfit(['--cluster', 'other', '--data', data], own, theirs)
})

test('swapped addresses are named in the log', async () => {
  const [a, b, c] = cluster.group(1).map(({ url }) => url)
  const own = / error reached the wrong node: .*--peers.* wanted=1\/0 answer=this is replica 1\/1/
  const theirs = / error rejected a connection meant for another node: .* wanted=1\/[01]/
  await misfit(['--peers', `0=${b},1=${a},2=${c}`], own, theirs)
})

test('a replica in place of the shardmasters is named in the log', async () => {
  const [{ url = '' } = {}] = cluster.group(1)
  const own =
    / error reached the wrong node: .*--shardmasters.* wanted=0\/0 answer=this is replica 1\/0/
  const theirs = / error rejected a connection meant for another node: .* wanted=0\/0/
  await misfit(['--shardmasters', url], own, theirs)
})

test("a shard count or partitioner that differs from the cluster's is named in the log", async () => {
  await cluster.kill('sm0')
  for (const [flag, wrong, right] of [
    ['--shards', '128', '64'],
    ['--partitioner', 'first-byte', 'hash'],
  ] as const) {
    const { code, output } = await cluster.startWith('sm0', [flag, wrong])
    assert.is(code, 78)
    assert.match(output, new RegExp(`refuses to start reason=${flag} ${wrong}: .* with ${right}`))
  }
  cluster.restart('sm0', ['--shards', '64', '--partitioner', 'hash'])
  await cluster.ready(['sm0'])
})

test('the log names a peer that is lost and comes back, and another that is frozen', async () => {
  await cluster.kill(ODD)
  cluster.restart(ODD)
  await cluster.ready()
  const { name } = cluster.group(1).find(node => node.name !== ODD)
  cluster.signal(name, 'SIGSTOP')
  try {
    await cluster.kill(ODD)
    const { length } = cluster.node(ODD).output
    cluster.restart(ODD)
    await until('the restart', () => cluster.node(ODD).output.slice(length).includes(' serving '))
  } finally {
    cluster.signal(name, 'SIGCONT')
  }
  await cluster.ready()
  const said = () =>
    cluster
      .group(1)
      .map(({ output }) => output)
      .join('')
  await until('it is back', () => / info peer is reachable again peer=1\/2/.test(said()))
  assert.match(said(), / warn cannot reach a peer peer=1\/2/)
  assert.not.match(said(), /is running twice/)
})

test('SIGHUP reads tokens again and stops nothing; lines as JSON are all JSON', async () => {
  await cluster.kill(ODD)
  const { length } = cluster.node(ODD).output
  cluster.restart(ODD, ['--log-format', 'json', '--log-level', 'debug'])
  await cluster.ready([ODD])
  const output = () => cluster.node(ODD).output.slice(length)
  cluster.signal(ODD, 'SIGHUP')
  await until('the tokens', () => output().includes('tokensRead'))
  await cluster.ready([ODD])
  const lines = output().trim().split('\n').slice(0, -1)
  for (const line of lines) {
    const { time, name, level, text } = JSON.parse(line)
    assert.ok(Date.parse(time) > 0 && name === ODD && level !== undefined && text !== '', line)
  }
  assert.ok(lines.length > 5)
})

test.run()

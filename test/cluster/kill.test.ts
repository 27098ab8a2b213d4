// The story "kill -9": real processes end by signals, and no acknowledged write is lost.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TestCluster, until } from '../support/cluster/cluster.ts'
import { Writers } from '../support/cluster/writers.ts'
import { prepare } from '../support/prepare.ts'
import { sized } from '../support/size.ts'

const test = suite('killing real processes')
const GIDS = sized([1], [1, 2])
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({ processes: true, groups: GIDS.map(() => 3) })
})
test.after(() => cluster?.stop())

test('kill -9 of each leader in turn loses no acknowledged write', async () => {
  const writers = new Writers(cluster.clerk(), 6)
  for (const gid of [...GIDS, 0, 1]) {
    const { name } = await cluster.leader(gid)
    await cluster.kill(name)
    const before = writers.acknowledged
    await until('writes go on', () => writers.acknowledged > before + 50)
    cluster.restart(name)
    await cluster.ready([name])
  }
  await writers.stop()
  assert.equal(await writers.check(), [])
})

test('kill -9 of all processes at once loses no acknowledged write', async () => {
  const writers = new Writers(cluster.clerk(3_000), 6)
  await until('some writes', () => writers.acknowledged > 100)
  const names = cluster.nodes.map(({ name }) => name)
  await Promise.all(names.map(name => cluster.kill(name)))
  await writers.stop()
  for (const name of names) cluster.restart(name)
  await cluster.ready()
  assert.equal(await writers.check(cluster.clerk()), [])
})

test('SIGTERM hands over: the node ends by itself and writes go on', async () => {
  const writers = new Writers(cluster.clerk(), 6)
  await until('some writes', () => writers.acknowledged > 50)
  const { name } = await cluster.leader(1)
  await cluster.kill(name, 'SIGTERM')
  assert.is(cluster.node(name).ended, 'code 0', cluster.node(name).output)
  assert.match(cluster.node(name).output, /stopped\n$/)
  const before = writers.acknowledged
  await until('writes go on', () => writers.acknowledged > before + 50)
  await writers.stop()
  assert.equal(await writers.check(), [])
  cluster.restart(name)
  await cluster.ready([name])
})

test('a data directory of another node is refused with the code for it', async () => {
  const { name } = cluster.group(1)[0]!
  await cluster.kill(name)
  const other = await cluster.startWith(name, ['--data', cluster.group(1)[1]!.folder])
  assert.is(other.code, 78, other.output)
  assert.match(other.output, /refuses to start/)
  cluster.restart(name)
  await cluster.ready([name])
})

test.run()

// A data directory is replaced by an old copy. The copy lacks the replica's later promises, so with
// one more replica that missed them it could decide without acknowledged writes.

import { cpSync, lstatSync, readdirSync, rmSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type ClusterNode, TestCluster, until } from '../../support/cluster/cluster.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('old copies of data directories')
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [3] })
})
test.after(() => cluster?.stop())

test('an old copy of a directory has no vote, loses no acknowledged write, and catches up', async () => {
  const [one, two, three] = cluster.group(1) as [ClusterNode, ClusterNode, ClusterNode]
  const clerk = cluster.clerk(30_000)
  await clerk.put('w0', 'before')
  await cluster.kill(three.name, 'SIGTERM')
  const copy = `${three.folder}.copy`
  // Sockets stay behind, as with any copy.
  const isData = (path: string) => !lstatSync(path).isSocket()
  cpSync(three.folder, copy, { recursive: true, filter: isData })
  cluster.restart(three.name)
  await cluster.ready()
  await cluster.kill(two.name, 'SIGTERM')
  for (const key of ['w1', 'w2', 'w3']) await clerk.put(key, 'acknowledged')
  await cluster.kill(three.name, 'SIGTERM')
  rmSync(three.folder, { recursive: true })
  cpSync(copy, three.folder, { recursive: true })
  await cluster.kill(one.name)
  cluster.restart(two.name)
  cluster.restart(three.name)
  await until('it ends', () => !three.isRunning)
  assert.match(three.output, 'its data directory was rolled back')
  assert.match(two.output, 'rejected a replica whose data directory was rolled back')
  assert.ok(readdirSync(three.folder).some(name => name.startsWith('old-')))
  cluster.restart(three.name)
  cluster.restart(one.name)
  await cluster.ready()
  for (const key of ['w1', 'w2', 'w3']) {
    assert.is((await clerk.get(key))?.value.toString(), 'acknowledged')
  }
})

test('ordinary restarts, also of a whole cluster, are not taken for old copies', async () => {
  const names = cluster.nodes.map(({ name }) => name)
  const before = new Map(cluster.nodes.map(({ name, output }) => [name, output.length]))
  for (let turn = 0; turn < 2; turn++) {
    for (const name of names) await cluster.kill(name)
    for (const name of names) cluster.restart(name)
    await cluster.ready()
  }
  for (const { name, output } of cluster.nodes) {
    assert.not.match(
      output.slice(before.get(name)),
      /rejected a (node|replica|connection)|rolled back/,
    )
  }
})

test.run()

// A data directory is replaced by an old copy. The copy lacks the replica's later promises, so with
// one more replica that missed them it could decide without acknowledged writes.

import { cpSync, lstatSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { REAL_ENVIRONMENT } from '../../../server/client/keyspaces/environment.ts'
import { KeyspaceClient } from '../../../server/client/keyspaces/keyspace-client.ts'
import { linkOf } from '../../../server/client/keyspaces/link.ts'
import { txnOf } from '../../../server/shardkv/keyspaces/calls.ts'
import { type ClusterNode, TestCluster, until } from '../../support/cluster/cluster.ts'
import { settled } from '../../support/cluster/settled.ts'
import { put } from '../../support/core/directed-keyspace.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('old copies of data directories')
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [3] })
})
test.after(() => cluster?.stop())

/** Stops the node, copies its directory, and starts it. The result puts the copy back. */
async function copyOf({ name, folder }: ClusterNode): Promise<() => void> {
  await cluster.kill(name, 'SIGTERM')
  const copy = `${folder}.copy`
  // Sockets stay behind, as with any copy.
  cpSync(folder, copy, { recursive: true, filter: path => !lstatSync(path).isSocket() })
  cluster.restart(name)
  return () => {
    rmSync(folder, { recursive: true })
    renameSync(copy, folder)
  }
}

test('an old copy of a directory has no vote, loses no acknowledged write, and catches up', async () => {
  const [one, two, three] = cluster.group(1) as [ClusterNode, ClusterNode, ClusterNode]
  const clerk = cluster.clerk(30_000)
  await clerk.put('w0', 'before')
  const restore = await copyOf(three)
  await cluster.ready()
  await cluster.kill(two.name, 'SIGTERM')
  for (const key of ['w1', 'w2', 'w3']) await clerk.put(key, 'acknowledged')
  await cluster.kill(three.name, 'SIGTERM')
  restore()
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

test('once a loss of writes is known, versions and revisions jump, and watches start over', async () => {
  const [one, two, three] = cluster.group(1) as [ClusterNode, ClusterNode, ClusterNode]
  const before = await settled(cluster)
  assert.is(before.epoch, undefined, 'an old copy that lost nothing has raised no epoch')
  const clerk = cluster.clerk(30_000)
  const link = linkOf(clerk)
  const keyspace = new KeyspaceClient({ id: 1, caller: null, link, environment: REAL_ENVIRONMENT })
  const write = async () => ({
    version: (await clerk.put('fence', 'x')).version,
    revision: (await keyspace.call(txnOf(put('fence')))).revision,
  })
  await cluster.kill(two.name, 'SIGTERM')
  const restore = await copyOf(three)
  await write()
  const lost = await write()
  await cluster.kill(one.name)
  await cluster.kill(three.name)
  restore()
  cluster.restart(two.name)
  cluster.restart(three.name)
  await cluster.ready([two.name, three.name])
  assert.ok((await write()).revision < lost.revision, 'nobody knows of the loss yet')
  const stop = new AbortController()
  const watch = clerk.watch({ prefix: 'fence', signal: stop.signal })
  const nextReset = async () => {
    for (;;) if ((await watch.next()).value.type === 'reset') return
  }
  await nextReset()

  cluster.restart(one.name)
  await until('the witness ends', () => !one.isRunning)
  // An operator who removes the data at once does not remove the knowledge of the loss.
  const kept = readdirSync(one.folder).find(name => name.startsWith('lost-writes-'))
  rmSync(`${one.folder}/${kept}`, { recursive: true })
  cluster.restart(one.name)
  await nextReset()
  stop.abort()
  const { epoch } = await settled(cluster)
  const after = await write()
  assert.ok(after.version > epoch && epoch > lost.version)
  assert.ok(after.revision > lost.revision + 2 ** 40)

  const notes = () => JSON.parse(readFileSync(`${one.folder}/losses.json`, 'utf8'))
  await until('the shardmasters confirm the loss', () => notes()[0].isRecorded)
  const { num, cause } = await cluster.shardmasters().query()
  assert.equal([num, cause.op, cause.gid], [before.num + 1, 'rollback', 1])
})

test.run()

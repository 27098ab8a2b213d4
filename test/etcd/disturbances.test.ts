// Keyspaces on real processes with disks: kills and a move lose nothing, and one keyspace's excesses
// do not reach another in the same group.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TestCluster } from '../support/cluster/cluster.ts'
import { settled } from '../support/cluster/settled.ts'
import { createKeyspace, fill, NUMBERED, RealFront } from '../support/etcd/real-fronts.ts'
import { until } from '../support/until.ts'

const test = suite('keyspaces under disturbance')
let cluster: TestCluster
let fronts: RealFront[]

/** The ids of keyspaces, which are also their shards. */
const STEADY = 2
const WILD = 3
const SMALL = 4

test.before(async () => {
  cluster = await TestCluster.start({ processes: true, groups: [3, 3], shardmasters: 1 })
  fronts = [await new RealFront(cluster).start(), await new RealFront(cluster).start()]
  for (const id of [STEADY, WILD, SMALL]) await moveTo(id, 1)
  await createKeyspace(cluster, STEADY)
  await createKeyspace(cluster, WILD)
  await createKeyspace(cluster, SMALL, 1_000_000)
})
test.after(async () => {
  await Promise.all(fronts.map(front => front.stop()))
  await cluster.stop()
})
test.after.each(() => {
  for (const { output } of fronts) assert.not.match(output, 'fault')
})

async function moveTo(shard: number, gid: number): Promise<void> {
  const masters = cluster.shardmasters()
  if ((await masters.query()).shards[shard] !== gid) await masters.move(shard, gid)
  await settled(cluster)
}

/** Repeats `step` in several loops until the returned function is called. */
function repeat(loops: number, step: (loop: number) => Promise<unknown>): () => Promise<unknown> {
  let isOver = false
  const run = async (loop: number): Promise<void> => {
    while (!isOver) await step(loop)
  }
  const all = Promise.all(Array.from({ length: loops }, (_, loop) => run(loop)))
  return () => {
    isOver = true
    return all
  }
}

test('a killed front, a killed leader and a move lose no acknowledged write and no event', async () => {
  const clients = fronts.map(front => front.connect(1))
  const acknowledged = new Map<number, string>()
  const events = []
  let turn = 0
  let watch = null
  // As etcd's clients do, the watcher resumes at another front, after its last event.
  const resume = (): void => {
    const start_revision = (events.at(-1)?.kv.mod_revision ?? 1) + 1
    watch = clients[turn++ % 2].stream('Watch').call
    watch.on('data', response => events.push(...response.events))
    watch.on('error', ({ code }) => code === 1 || setTimeout(resume, 50))
    watch.write({ create_request: { ...NUMBERED, start_revision } })
  }
  resume()
  let count = 0
  const failures = [0, 0]
  const stop = repeat(8, async loop => {
    const key = `key/${count++}`
    await clients[loop % 2].put(key, key).then(
      ({ header }) => acknowledged.set(header.revision, key),
      () => new Promise(resolve => setTimeout(resolve, 20, failures[loop % 2]++)),
    )
  })
  const moreWrites = async (): Promise<void> => {
    const { size } = acknowledged
    await until('further writes', () => acknowledged.size > size + 300)
  }
  await moreWrites()
  await fronts[0].kill()
  await moreWrites()
  await fronts[0].start()
  const gid = (await cluster.shardmasters().query()).shards[1]
  const { name } = await cluster.leader(gid)
  await cluster.kill(name)
  await moreWrites()
  cluster.restart(name)
  await moveTo(1, 3 - gid)
  await moreWrites()
  await stop()
  const { kvs, header } = await clients[1].call('Range', NUMBERED)
  await until('the last event', () => events.at(-1).kv.mod_revision === header.revision)
  watch.cancel()
  assert.is(failures[1], 0, 'the front that lived rode out everything')
  assert.ok(turn > 1)
  const stored = kvs.toSorted((one, other) => one.mod_revision - other.mod_revision)
  assert.equal(
    events.map(({ kv }) => [kv.mod_revision, kv.key, kv.version]),
    stored.map(({ key }, index) => [index + 2, key, 1]),
  )
  for (const [revision, key] of acknowledged) assert.is(stored[revision - 2].key, key)
})

test('a huge list and delete, a deaf watcher and a full quota cost a neighbour no call and no election', async () => {
  const [front] = fronts
  const wild = front.connect(WILD)
  await fill(wild, 0, 100_000, 3_000)
  const ballots = () =>
    Promise.all(cluster.group(1).map(async ({ name }) => (await cluster.status(name)).ballot))
  const before = await ballots()
  const steady = front.connect(STEADY)
  const { ID: lease } = await steady.call('LeaseGrant', { TTL: 5 })
  const renewals = steady.stream('LeaseKeepAlive')
  let calls = 0
  const stop = repeat(2, async () => {
    await steady.put('steady', 'value', { lease })
    await steady.call('Range', { key: 'steady' })
    await renewals.ask({ ID: lease })
    calls += 1
  })
  const deaf = front.connect(WILD).stream('Watch')
  await deaf.ask({ create_request: { ...NUMBERED, start_revision: 1, prev_kv: true } })
  deaf.call.pause()
  const { kvs } = await wild.call('Range', NUMBERED)
  assert.is(
    kvs.reduce((sum, { value }) => sum + value.length, 0),
    300_000_000,
  )
  const { deleted, header } = await wild.call('DeleteRange', NUMBERED)
  assert.is(deleted, 100_000)
  await wild.call('Compact', { revision: header.revision, physical: true })
  assert.ok((await wild.call('Status')).dbSize < 20_000_000)
  const refusal = await fill(front.connect(SMALL), 0, 10_000, 1_000).catch(error => error.details)
  assert.is(refusal, 'etcdserver: mvcc: database space exceeded')
  await stop()
  for (const stream of [deaf, renewals]) stream.call.cancel()
  assert.ok(calls > 0)
  assert.equal(await ballots(), before)
})

test.run()

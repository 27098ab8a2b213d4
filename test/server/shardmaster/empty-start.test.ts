// A group that comes back with empty disks. Group 1 begins with shards 0 to 2, group 2 with 3 to 5.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KEYS, VirtualCluster } from '../../support/core/virtual-cluster.ts'

const test = suite('beginning empty')
const FLAG = { mayBeginEmpty: 'once' }
const EMPTIED = KEYS.map((key, shard) => (shard < 3 ? key : 'noSuchKey'))

/** The operator lets group 2 continue with whatever it runs on. */
function accept(cluster): void {
  cluster.until('it is refused', () => cluster.status(2).isDataMissing)
  const change = { op: 'recover', gid: 2, replica: null, formation: cluster.formationOf(2) }
  cluster.until('it is decided', () => cluster.change(change).type === 'config')
  cluster.settle()
}

test('the flag acts once, stands in the history, and reissues no version', () => {
  const cluster = VirtualCluster.filled()
  const before = cluster.put('k', 'old').version
  cluster.startOn(2, null, FLAG)
  cluster.settle()
  assert.equal(cluster.values(), EMPTIED)
  assert.is(cluster.latest.cause.reason, 'began empty: --begin-empty')
  assert.ok(cluster.put('k', 'new').version > before)
  const real = cluster.copyOf(2)
  cluster.startOn(2, null, FLAG)
  cluster.pass(15_000)
  assert.match(cluster.status(2).problem, /data of group 2 is missing/)
  const read = cluster.ask(2, { type: 'get', key: 'k', consistency: 'stale' })
  assert.equal(read, { type: 'noGroup', config: 0, missing: 2 })
  cluster.startOn(2, real, FLAG)
  cluster.assertHealthy(EMPTIED.with(5, 'new'))
})

test('a flag that was set while the group had its data does nothing, also after a rebuild', () => {
  const cluster = VirtualCluster.filled()
  cluster.start(2, FLAG)
  cluster.startOn(0, null)
  cluster.ask(0, { type: 'rebuild', without: [], servers: [], actor: '', reason: '' })
  cluster.pass(2_000)
  cluster.startOn(2, null, FLAG)
  cluster.pass(15_000)
  assert.ok(cluster.status(2).isDataMissing)
  accept(cluster)
  cluster.assertHealthy(EMPTIED)
})

test('a group that keeps its data in memory begins empty every time', () => {
  const cluster = VirtualCluster.filled()
  for (const num of [3, 4]) {
    cluster.startOn(2, null, { mayBeginEmpty: true })
    cluster.settle()
    assert.equal([cluster.latest.num, cluster.values()], [num, EMPTIED])
  }
})

test('a shard that is still at its source is fetched, and never served empty', () => {
  const cluster = VirtualCluster.filled()
  cluster.stop(2)
  cluster.move(0, 2)
  cluster.move(5, 1)
  cluster.startOn(2, null, FLAG)
  cluster.until('it has moved', () => {
    assert.ok(cluster.groupsWith(0).length <= 1)
    return cluster.groupsWith(0)[0] === 2
  })
  cluster.assertHealthy(EMPTIED)
})

for (const change of [
  { op: 'move', shard: 0, gid: 2 },
  { op: 'leave', gid: 1 },
]) {
  test(`after a ${change.op} it is also fetched from a source that the shardmasters have not heard since their restart`, () => {
    const cluster = VirtualCluster.filled()
    cluster.stop(2)
    cluster.change(change)
    cluster.stop(1)
    cluster.start(0)
    cluster.startOn(2, null, FLAG)
    cluster.pass(15_000)
    assert.equal([cluster.latest.cause.op, cluster.groupsWith(0)], ['recover', []])
    cluster.start(1)
    cluster.settle()
    assert.is(cluster.values()[0], KEYS[0])
  })
}

test('the real directories are taken back, without the shards that have moved since', () => {
  const cluster = VirtualCluster.filled()
  const real = cluster.copyOf(2)
  cluster.startOn(2, null)
  accept(cluster)
  const meanwhile = cluster.put('k', 'meanwhile').version
  cluster.move(3, 1)
  cluster.settle()
  cluster.put('i', 'moved')
  cluster.startOn(2, real)
  accept(cluster)
  assert.equal(cluster.values(), KEYS.with(3, 'moved'))
  assert.ok(cluster.put('k', 'k').version > meanwhile)
  cluster.assertHealthy(KEYS.with(3, 'moved'))
})

test.run()

// When the balancer acts, and what it respects.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { precedentOf } from '../../../../server/shardmaster/fleet/controller.ts'
import { ModelFleet, REPAIR_AFTER } from '../fleet/model-fleet.ts'
import { DAY, HOUR, MIB, ModelCluster } from './model-cluster.ts'

const test = suite('the balancer')

function skewed(options = {}): ModelCluster {
  const cluster = new ModelCluster(options)
  cluster.bytesOf = shard => (cluster.homes[shard] === 1 ? 10 * MIB : 0)
  return cluster
}

/** Nine tenths of the data have been deleted. */
function emptied(options = {}): ModelCluster {
  const cluster = new ModelCluster(options)
  cluster.bytesOf = () => (cluster.seconds <= 3 ? 100 : 10) * MIB
  return cluster.run(3)
}

test('while off it only names the cure, and once on it takes and records the steps', () => {
  const cluster = skewed().run(300)
  const { state, bytesSkew } = cluster.view.balancer
  assert.deepEqual([state, bytesSkew, cluster.moves, cluster.view.work], ['off', 1, [], []])
  const { history, balancer } = cluster.turnOn().run(120).view
  assert.deepEqual(history.map(({ op }) => op).reverse(), [
    'balancer',
    'move',
    'defrag',
    'defrag',
    'defrag',
  ])
  assert.equal(
    history.at(-2).reason,
    'group 1 holds 160 MiB and group 2 holds 0 B: moving 8 shards (80.0 MiB) to group 2',
  )
  assert.deepEqual(
    [balancer.state, balancer.bytesSkew, balancer.reclaimableBytes],
    ['resting', 0, 0],
  )
  cluster.act({ op: 'balancer', isOn: false })
  cluster.bytesOf = () => 0
  assert.equal(cluster.run(300).defrags.length, 3)
})

test('a small cluster, one heavy shard and a brief skew cause no move and no finding', () => {
  for (const bytesOf of [
    (cluster, shard) => (cluster.homes[shard] === 1 ? 100_000 : 0),
    (_, shard) => (shard === 0 ? 900 * MIB : 1_000),
    (cluster, shard) => (cluster.homes[shard] === 1 || cluster.seconds > 25 ? 10 * MIB : 0),
  ]) {
    const cluster = new ModelCluster().turnOn()
    cluster.bytesOf = shard => bytesOf(cluster, shard)
    const { state, bytesSkew } = cluster.run(120).view.balancer
    assert.deepEqual([state, bytesSkew, cluster.moves], ['resting', 0, []])
  }
})

test('it is refused with too many shards, and with too long a hold', () => {
  const on = { op: 'balancer', isOn: true }
  assert.match(new ModelCluster({ shardCount: 4_097 }).act(on).detail, /at most 4096 shards/)
  assert.match(new ModelCluster().act({ ...on, holdMs: 8_000 * DAY }).detail, /at most 7 days/)
})

test('the largest number of shards ends even too', () => {
  const cluster = skewed({ shardCount: 4_096 }).turnOn().run(540, 15)
  assert.ok(cluster.skewOf(cluster.bytesOf) <= 0.2)
})

test('a move for size takes shards that even out the load too', () => {
  const cluster = new ModelCluster().turnOn()
  const own = cluster.shardsOf(1)
  cluster.bytesOf = shard => (own.includes(shard) ? 10 * MIB : 0)
  cluster.loadOf = shard => (own.includes(shard) ? 50 + 7 * own.indexOf(shard) : 0)
  assert.ok(cluster.run(120).skewOf(cluster.loadOf) <= 0.15)
})

test('a pinned shard stays, and its group gets no others', () => {
  const cluster = skewed({ groups: 3 })
  const pinned = [...cluster.shardsOf(1).slice(0, 8), cluster.shardsOf(2)[0]]
  const moves = pinned.map(shard => ({ shard, gid: cluster.homes[shard] }))
  cluster.masters.change({ op: 'moves', moves, pin: true })
  assert.notDeepEqual(cluster.turnOn(0).run(300).moves, [])
  assert.ok(cluster.moves.every(({ shard, to }) => !pinned.includes(shard) && to === 3))
})

test('a shard that was moved by hand stays for the hold, also under a new leader', () => {
  for (const end of [cluster => cluster.run(600), cluster => cluster.turnOn(0).run(60)]) {
    const cluster = skewed().turnOn()
    for (const shard of cluster.shardsOf(1)) cluster.masters.move(shard, 2)
    assert.deepEqual(cluster.run(300).elect().run(3_000, 30).moves, [])
    assert.match(cluster.view.balancer.reason, /moved by hand stay for 60 min/)
    assert.equal(end(cluster).moves.length, 8)
  }
})

test('a shard does not return within a week', () => {
  const cluster = skewed().turnOn().run(120)
  const moved = cluster.moves.map(({ shard }) => shard)
  cluster.bytesOf = shard => (moved.includes(shard) ? 100 * MIB : 0)
  assert.equal(cluster.run(6 * DAY, HOUR).moves.length, 8)
  assert.equal(cluster.run(2 * DAY, HOUR).skewOf(cluster.bytesOf), 0)
})

test('data that comes and goes does not move shards back after that week either', () => {
  const cluster = new ModelCluster().turnOn()
  const [filled] = cluster.shardsOf(1)
  cluster.bytesOf = shard => (shard === filled && cluster.seconds % DAY < 6 * HOUR ? 150 : 10) * MIB
  const { length } = cluster.run(300).moves
  assert.ok(length > 0)
  assert.equal(
    cluster
      .run(8 * DAY, HOUR)
      .elect()
      .run(DAY, HOUR).moves.length,
    length,
  )
})

test('stale, missing or unhealthy reports cause no step', () => {
  const faults = [
    ['configPoll', () => null],
    ['configPoll', poll => ({ ...poll, life: 'another log' })],
    ['configPoll', poll => ({ ...poll, sizes: poll.sizes.slice(1) })],
    ['groupDisks', () => null],
    ['groupDisks', group => ({ ...group, replicas: group.replicas.slice(1) })],
    ['groupDisks', group => ({ ...group, voters: 2, replicas: group.replicas.slice(1) })],
    [
      'groupDisks',
      group => ({
        ...group,
        replicas: group.replicas.map(one => ({ ...one, isReady: one.replica > 0 })),
      }),
    ],
  ]
  for (const [type, fault] of faults) {
    for (const cluster of [skewed(), emptied()]) {
      const steps = () => cluster.moves.length + cluster.defrags.length
      cluster.turnOn().run(12)
      cluster.tamper = (gid, message) =>
        gid === 2 && message.type === type ? fault(message) : message
      assert.equal(cluster.run(120).view.balancer.state, 'waiting', `${type} ${fault}`)
      cluster.tamper = (_, message) => message
      cluster.run(20)
      assert.equal(steps(), 0, `${type} ${fault}`)
      cluster.run(30)
      assert.ok(steps() > 0, `${type} ${fault}`)
    }
  }
})

test('it yields to a pause, a restore and an upgrade', () => {
  const restore = { op: 'restore', step: 'begin', backup: 'a'.repeat(64), version: 1 }
  for (const [reason, begin] of [
    [/paused by ada/, cluster => cluster.act({ op: 'pause' })],
    [/restore/, cluster => cluster.masters.change(restore)],
    [/upgrade/, cluster => Object.assign(cluster.masters.rules, { newest: 6 })],
  ]) {
    const cluster = emptied().turnOn()
    begin(cluster)
    assert.match(cluster.run(120).view.balancer.reason, reason)
    assert.deepEqual(cluster.defrags, [])
  }
})

test('it yields to a drain and a repair, but not to the dead machine afterwards', () => {
  const fleet = new ModelFleet('a b c d', 'a b c', 'a b d').run(20)
  const precedent = () => precedentOf(fleet.inputs(), fleet.decision)
  assert.equal(precedent(), null)
  fleet.machine('c').drainedUntil = 22_000
  assert.equal(precedent(), 'machine c is drained')
  fleet.machine('c').isUp = false
  fleet.run(20)
  assert.match(precedent(), /other work goes first/)
  fleet.run(4 * REPAIR_AFTER)
  assert.equal(precedent(), null)
})

test('a group without a margin, or without room for the copy, is not defragmented', () => {
  const cramped = Object.assign(emptied(), { capacityOf: () => 4_500 * MIB })
  for (const cluster of [emptied({ voters: 1 }), emptied({ voters: 2 }), cramped]) {
    assert.deepEqual(cluster.turnOn().run(120).defrags, [])
    assert.equal(cluster.view.balancer.state, 'blocked')
  }
  assert.equal(emptied().turnOn().run(90).defrags.length, 6)
})

test('a defragmentation that is not reported yet holds the next one back', () => {
  const cluster = emptied().turnOn()
  const delayed = { 1: [], 2: [] }
  cluster.tamper = (gid, message) => {
    if (message.type !== 'groupDisks') return message
    return delayed[gid].push(message) > 3 ? delayed[gid].shift() : null
  }
  assert.equal(cluster.run(200).defrags.length, 6)
})

test('a store that keeps refilling is soon defragmented only once a day', () => {
  const cluster = new ModelCluster({ groups: 1 }).turnOn()
  cluster.bytesOf = () => (cluster.seconds % 1_200 < 200 ? 10 * MIB : 0)
  cluster
    .run(DAY)
    .elect()
    .run(1.5 * DAY)
  assert.equal(cluster.defrags.length, 3 * (4 + 2))
})

test('the plan of a change by hand warns of a disk that is too small', () => {
  const cluster = skewed()
  const plan = () =>
    cluster.run(3).masters.ask({ type: 'plan', change: { op: 'leave', gid: 1 } }).plan
  assert.doesNotMatch(JSON.stringify(plan()), /disk/)
  cluster.capacityOf = volume => (volume === '2/1' ? 600 : 9_000) * MIB
  const { diskWarning, warnings } = plan()
  assert.match(diskWarning, /may fill a disk: the disk of replica 2\/1 lacks at least 424 MiB/)
  assert.ok(warnings.includes(diskWarning))
})

test.run()

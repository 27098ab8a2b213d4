// A group that has lost the end of its log: what becomes of each shard, and whether the preview said so.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ofKind } from '../../../support/core/directed-shards.ts'
import { RecoveringShards } from '../../../support/core/recovering-shards.ts'

const test = suite('reconciling a recovered group')

function stopped(rules = 3) {
  const world = RecoveringShards.filled(rules)
  return { world, survivor: world.survivor(1) }
}

/** Shard 2 is lost, in group 1. */
function withLostShard() {
  const { world, survivor } = stopped()
  world.move(1, 1, 1, 2)
  assert.equal(world.forecast(survivor), { kept: [0, 1], lost: [2] })
  world.recover(survivor)
  world.pass(1_000)
  return world
}

function transact(world, gid, ...keys) {
  const write = { op: 'put', value: Buffer.from('both') }
  const items = keys.map(key => ({ key, condition: { type: 'none' }, write }))
  return world.request(gid, {
    type: 'atomic',
    items,
    session: { client: 't', number: 1, acked: 0 },
  })
}

/** Until the participant has its lock, and the coordinator does not know yet. */
function lock(world, coordinator, participant, ...keys) {
  transact(world, coordinator, ...keys)
  world.deliver(ofKind('task'))
  world.settle([participant])
}

const resolved = world =>
  world.events.flatMap(({ event }) =>
    event.type === 'transactionResolved' ? [`${event.outcome} ${event.shard}`] : [],
  )

test('a shard that was installed elsewhere is never served again, while the others are at once', () => {
  const { world, survivor } = stopped()
  world.move(2, 1, 2, 2)
  world.written(2, 'd', 'new')
  assert.equal(world.forecast(survivor), { kept: [1], dropped: [0] })
  assert.equal(world.forecast(survivor, [3]), { kept: [1], waiting: [0] })
  world.recover(survivor)
  assert.is(world.served([1]), '- - - -')
  world.pass(1_000, [1])
  assert.is(world.served([1]), '- 1:ok(old) - -')
  world.flush(1)
  world.restart(1)
  assert.is(world.served([1]), '- 1:ok(old) - -')
  world.pass(1_000)
  assert.is(world.served(), '2:ok(new) 1:ok(old) 2:ok(old) 2:ok(old)')
  assert.is(world.held(1, 0), 0)
})

test('the shard is also dropped if the group that took it has passed it on and is gone', () => {
  const { world, survivor } = stopped()
  world.move(3, 1, 2, 2)
  world.move(2, 1, 2, 2)
  assert.equal(world.forecast(survivor, [2]), { kept: [1], dropped: [0] })
  world.recover(survivor)
  world.pass(1_000, [1, 2])
  assert.equal(world.phases(1), ['absent', 'serving', 'absent', 'absent'])
})

test('a shard that only passed through the group is not served there, nor reported lost', () => {
  const { world, survivor } = stopped()
  world.move(1, 1, 1, 2)
  world.move(1, 1, 3, 2)
  assert.equal(world.forecast(survivor), { kept: [0, 1], dropped: [2] })
  world.recover(survivor)
  world.pass(1_000, [1, 2])
  assert.is(world.served(), '1:ok(old) 1:ok(old) 3:ok(old) 2:ok(old)')
  world.pass(2_000)
  assert.is(world.phases(1)[2], 'absent')
  assert.not.ok(world.events.some(({ event }) => event.outcome === 'lost'))
})

test('handoffs that had not finished are carried out, in both directions', () => {
  const { world, survivor } = stopped()
  const { version } = world.written(1, 'd', 'forgotten')
  world.configure(2, 1, 1, 2)
  world.settle([2])
  assert.equal(world.forecast(survivor), { kept: [0, 1], fetched: [2] })
  world.recover(survivor)
  world.pass(2_000)
  assert.is(world.served(), '2:ok(old) 1:ok(old) 1:ok(old) 2:ok(old)')
  assert.ok(world.written(2, 'd', 'x').version > version)
})

test('a copy that the lost replicas began is replaced', () => {
  const { world, survivor } = stopped()
  // More slots than the recovery takes, so the survivor begins its copy at a lower one.
  for (let count = 0; count < 150; count++) world.written(1, 'd2', 'forgotten')
  world.configure(2, 1, 2, 2)
  for (const gid of [1, 2]) world.settle([gid])
  world.deliver(ofKind('copyPart'))
  world.settle([2])
  assert.ok(world.held(2, 0) > 0)
  world.drop()
  world.recover(survivor)
  world.pass(3_000)
  assert.equal([world.read(2, 'd'), world.read(2, 'd2')], ['ok(old)', 'noSuchKey'])
})

test('versions continue above those that were lost, after a second recovery too', () => {
  const { world, survivor } = stopped()
  let highest = world.written(1, 'd', 'x').version
  for (let round = 0; round < 2; round++) {
    world.recover(survivor)
    world.pass(500)
    const { version } = world.written(1, 'd', 'x')
    assert.ok(version > highest)
    highest = version
  }
})

test('a list names a lost shard until it is reopened', () => {
  const world = withLostShard()
  const request = {
    type: 'list',
    gid: 1,
    first: 0,
    end: 4,
    from: '',
    to: '',
    limit: 9,
    hasValues: false,
  }
  const lost = () => world.replies.get(world.request(1, request)).lost
  assert.equal(lost(), [2])
  world.order({ op: 'reopen', shards: [2] })
  world.settle()
  assert.is(lost(), undefined)
})

test('a lost shard fails requests, moves like any other, and begins empty when it is reopened', () => {
  const world = withLostShard()
  assert.is(world.served(), '1:ok(old) 1:ok(old) 1:shardLost 2:ok(old)')
  assert.is(world.written(1, 'f', 'x').type, 'shardLost')
  world.move(1, 1, 3, 2)
  assert.is(world.served(), '1:ok(old) 1:ok(old) 3:shardLost 2:ok(old)')
  world.order({ op: 'reopen', shards: [0, 2] })
  world.settle()
  assert.is(world.served(), '1:ok(old) 1:ok(old) 3:noSuchKey 2:ok(old)')
})

test('a reopening from before the recovery does not hide a new loss', () => {
  const { world, survivor } = stopped()
  world.move(1, 1, 1, 2)
  world.recover(survivor)
  world.pass(1_000)
  const second = world.survivor(1)
  world.order({ op: 'reopen', shards: [2] })
  world.settle()
  world.written(1, 'f', 'restored')
  world.recover(second)
  world.pass(1_000)
  assert.is(world.read(1, 'f'), 'shardLost')
})

test('a shard from a silent group is awaited until that group is abandoned', () => {
  const world = RecoveringShards.filled()
  world.configure(1, 1, 1, 3)
  world.pass(8_000, [1, 3])
  assert.is(world.served([1, 3]), '1:ok(old) 1:ok(old) - -')
  world.order({ op: 'abandon', gid: 2 })
  world.pass(8_000, [1, 3])
  assert.is(world.served([1, 3]), '1:ok(old) 1:ok(old) 1:shardLost 3:shardLost')
  world.pass(2_000)
  assert.equal(world.phases(2).slice(2), ['kept', 'kept'], 'if it returns, its data is not deleted')
})

test('a report that a group made before it was abandoned keeps no shard awaited', () => {
  const world = RecoveringShards.filled()
  const { num: config } = world.configure(1, 1, 1, 2)
  world.pass(5_000, [1, 3])
  const message = {
    type: 'shardsLocated',
    adopted: config,
    handoffs: [{ shard: 2, config }],
    sightings: ['pending'],
  }
  world.step(1, { type: 'message', from: { gid: 2, replica: 0, incarnation: 'one' }, message })
  world.configure(1, 1, 1, 3)
  world.order({ op: 'abandon', gid: 2 })
  world.pass(8_000, [1, 3])
  assert.is(world.read(1, 'f'), 'shardLost')
})

test('abandoning a group does not lose a shard that never reached it', () => {
  const world = RecoveringShards.filled()
  world.onReport = () => undefined
  world.configure(3, 1, 2, 2)
  world.configure(2, 1, 2, 2)
  world.order({ op: 'abandon', gid: 3 })
  world.pass(10_000, [1, 2])
  assert.is(world.served([1, 2]), '1:ok(old) 1:ok(old) 2:ok(old) 2:ok(old)')
})

test('a forced cancellation from before the recovery is not carried out again', () => {
  const { world, survivor } = stopped()
  world.move(2, 1, 2, 2)
  world.configure(2, 1, 2, 2).cause = {
    op: 'cancel',
    gid: 0,
    shards: [],
    force: true,
    actor: '',
    reason: '',
  }
  world.settle()
  world.recover(survivor)
  world.pass(1_000, [1])
  world.pass(1_000)
  assert.is(world.phases(1)[0], 'absent')
})

test('the old majority stops serving when it hears of the recovery, and after a restart', () => {
  const world = RecoveringShards.filled()
  world.order({ op: 'recover', gid: 1, replica: 0, formation: 'g1' })
  world.settle()
  assert.is(world.served([1]), '- - - -')
  world.restart(1)
  assert.is(world.written(1, 'd', 'x').type, 'notLeader')
  world.recover(world.survivor(1))
  world.pass(500)
  assert.is(world.served([1]), '1:ok(old) 1:ok(old) - -', 'it can itself be recovered')
})

test('a transaction over a lost shard fails, and leaves no lock', () => {
  const world = withLostShard()
  const id = transact(world, 1, 'd', 'f', 'g')
  world.settle()
  assert.is(world.said(id), 'shardLost')
  world.pass(1_500)
  assert.is(world.served(), '1:ok(old) 1:ok(old) 1:shardLost 2:ok(old)')
})

test('a transaction that its coordinator has forgotten is aborted and reported', () => {
  const { world, survivor } = stopped()
  lock(world, 1, 2, 'd', 'g')
  world.drop()
  world.recover(survivor)
  world.pass(2_000)
  assert.equal([world.read(2, 'g'), resolved(world)], ['ok(old)', ['aborted 3']])
})

test('a participant that has forgotten a commit applies it again', () => {
  const world = RecoveringShards.filled()
  lock(world, 1, 2, 'd', 'g')
  const survivor = world.survivor(2)
  world.pass(1_000)
  world.recover(survivor)
  world.pass(2_000)
  assert.equal([world.read(2, 'g'), resolved(world)], ['ok(both)', ['committed 3']])
})

test('a participant that has forgotten its lock reports that, and the coordinator finishes', () => {
  const world = RecoveringShards.filled()
  const survivor = world.survivor(2)
  lock(world, 1, 2, 'd', 'g')
  world.deliver(ofKind('taskDone'))
  world.settle([1])
  world.drop()
  world.recover(survivor)
  world.pass(2_000)
  assert.equal(resolved(world), ['missing 3'])
  assert.not.ok(
    world
      .life(1)
      .machine.status()
      .shards.some(({ unfinished }) => unfinished),
  )
})

test.run()

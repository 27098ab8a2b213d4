// Reservations and the order of waiting transactions, step by step.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { fingerprintOfItems } from '../../../../server/shardkv/atomic/task.ts'
import { DirectedShards } from '../../../support/core/directed-shards.ts'

const test = suite('lock queue')

/** The owners of shards 0 to 3, which have the keys `d` to `g`. */
function cluster(owners = [1, 2, 2, 2], versionOf = _gid => RULES.length - 1) {
  const world = new DirectedShards(2, {}, versionOf)
  world.configure(...owners)
  world.settle()
  return world
}

function itemsOf(client, keys) {
  const write = { op: 'put', value: Buffer.from(client) }
  return [...keys].map(key => ({ key, condition: { type: 'none' }, write }))
}

/** Writes the client's name to each key. */
function begin(world, gid, client, keys, items = itemsOf(client, keys)) {
  return world.request(gid, { type: 'atomic', items, session: { client, number: 1, acked: 0 } })
}

/** Locks a key in group 2, as an earlier leader of group 1 may have. Returns what releases it. */
function lock(world, client, key, allKeys = key) {
  const fingerprint = fingerprintOfItems(itemsOf(client, allKeys))
  const at = {
    txn: { client, number: 1, acked: 0, fingerprint, home: 0 },
    shard: 'defg'.indexOf(key),
  }
  const run = task => world.decide(2, { type: 'task', time: 0, task: { ...at, ...task } })
  run({ type: 'hold', items: itemsOf(client, key) })
  return () => run({ type: 'finish', isDone: false })
}

const lockedIn = world => [...'efg'].filter(key => world.read(2, key) === 'nothing').join('')
const commitsIn = ({ events }) =>
  events.filter(({ event }) => event.outcome === 'done').map(({ event }) => event.client)

test('a transaction that waits keeps higher shards, and nothing in lower ones', () => {
  const world = cluster()
  const release = lock(world, 'other', 'f')
  const wide = begin(world, 1, 'wide', 'defg')
  world.settle()
  assert.is(lockedIn(world), 'fg')
  const narrow = begin(world, 1, 'narrow', 'de')
  world.settle()
  assert.equal([world.said(wide), world.said(narrow)], ['nothing', 'ok()'])
  release()
  world.settle()
  assert.equal([world.said(wide), world.read(2, 'e')], ['ok()', 'ok(wide)'])
})

test('two transactions that have each reserved a key of the other both commit', () => {
  const world = cluster([1, 2, 1, 2])
  const ids = [begin(world, 1, 'one', 'defg'), begin(world, 2, 'two', 'efg')]
  world.pass(200)
  assert.equal(
    ids.map(id => world.said(id)),
    ['ok()', 'ok()'],
  )
})

test('waiters are served in order of arrival, without waiting for their retries', () => {
  const world = cluster()
  const release = lock(world, 'other', 'g')
  for (const [gid, client, keys] of [
    [1, 'a', 'dg'],
    [2, 'b', 'fg'],
    [1, 'c', 'dg'],
    [2, 'd', 'g'],
  ]) {
    begin(world, gid, client, keys)
    world.settle()
  }
  release()
  begin(world, 2, 'late', 'g')
  world.settle()
  assert.equal(commitsIn(world), ['a', 'b', 'c', 'd', 'late'])
})

test('a decision that waits for a higher shard does not block a lower one', () => {
  const world = cluster()
  lock(world, 'holder', 'g', 'dfg')
  begin(world, 2, 'local', 'fg')
  begin(world, 1, 'holder', 'dfg')
  world.settle()
  assert.equal(commitsIn(world), ['holder', 'local'])
})

test('transactions of one group on the same keys still share a slot', () => {
  const world = cluster()
  lock(world, 'other', 'e')
  for (let client = 0; client < 30; client++) begin(world, 2, `c${client}`, 'fg')
  for (let turn = 0; turn < 4; turn++) world.sync(2)
  assert.is(commitsIn(world).length, 30)
})

test('a transaction that loses a reserved key aborts rather than wait out of order', () => {
  const world = cluster()
  const id = begin(world, 1, 'wide', 'defg')
  world.deliver()
  lock(world, 'other', 'g')
  world.settle()
  assert.equal([world.said(id), lockedIn(world)], ['givenUp', 'g'])
})

test('a retry that inherits a lower lock does not wait for a higher one', () => {
  const world = cluster()
  lock(world, 'wide', 'e', 'defg')
  const other = begin(world, 1, 'other', 'deg')
  world.settle()
  const retry = begin(world, 1, 'wide', 'defg')
  world.settle()
  assert.equal([world.said(retry), world.said(other)], ['givenUp', 'ok()'])
})

test('nothing is decided until every shard of a round is locked', () => {
  const world = cluster()
  const id = begin(world, 1, 'wide', 'defg')
  for (let turn = 0; turn < 9; turn++) {
    world.deliver(({ message: { task } }) => task?.type !== 'hold' || task.shard !== 2)
    for (const gid of world.gids) world.sync(gid)
  }
  assert.equal([world.said(id), lockedIn(world)], ['nothing', 'eg'])
  world.settle()
  assert.equal([world.said(id), world.read(2, 'f')], ['ok()', 'ok(wide)'])
})

test('a silent shard keeps the others of its round locked for under a second', () => {
  const world = cluster()
  begin(world, 1, 'wide', 'defg')
  const locked = []
  for (let ms = 10; ms <= 1_000; ms += 10) {
    world.skip(10)
    world.deliver(({ message: { task } }) => task?.type !== 'hold' || task.shard !== 2)
    for (const gid of world.gids) world.sync(gid)
    if (ms % 500 === 0) locked.push(lockedIn(world))
  }
  assert.equal([locked, world.read(2, 'g')], [['eg', ''], 'noSuchKey'])
})

test('a failed check or a full disk releases the other locks of its round at once', () => {
  for (const cause of ['checkFailed', 'diskFull']) {
    const world = cluster([1, 2, 1, 2])
    const items = itemsOf('wide', 'defg')
    if (cause === 'checkFailed') items[2].condition = { type: 'ifPresent' }
    else world.step(1, { type: 'disk', isFull: true })
    const id = begin(world, 1, 'wide', 'defg', items)
    world.settle()
    assert.equal([world.said(id), lockedIn(world)], [cause, ''])
    const next = begin(world, 2, 'next', 'eg')
    world.settle()
    assert.is(world.said(next), 'ok()')
  }
})

test('the reservations of a dead coordinator block no put, and expire', () => {
  const world = cluster()
  begin(world, 1, 'dead', 'defg')
  world.deliver()
  const ids = [world.put(2, 'g', 'x'), begin(world, 2, 'next', 'fg')]
  world.settle([2])
  assert.equal(
    ids.map(id => world.said(id)),
    ['ok()', 'nothing'],
  )
  world.pass(1_100, [2])
  assert.is(world.said(ids[1]), 'ok()')
})

test('the locks of an abandoned transaction are released together', () => {
  const world = cluster()
  for (const key of 'efg') lock(world, 'dead', key, 'defg')
  world.pass(800)
  assert.is(lockedIn(world), '')
})

test('a transaction commits although its reservations are lost', () => {
  const world = cluster()
  const id = begin(world, 1, 'wide', 'defg')
  for (let turn = 0; turn < 120; turn++) {
    world.skip(10)
    world.drop(({ message }) => message.task?.type === 'reserve')
    world.deliver()
    for (const gid of world.gids) world.sync(gid)
  }
  assert.is(world.said(id), 'ok()')
})

test.run()

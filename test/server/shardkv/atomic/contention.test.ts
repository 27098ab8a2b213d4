// Doomed transactions, wake-ups and the handover of locks, step by step.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ATOMIC_MS } from '../../../../server/base/limits.ts'
import { KeyQueues } from '../../../../server/shardkv/atomic/key-queues.ts'
import { fingerprintOfItems } from '../../../../server/shardkv/atomic/task.ts'
import { DirectedShards, KEYS, ofKind } from '../../../support/core/directed-shards.ts'

const test = suite('contention')

/** Keys `d` to `g` are in shards 0 to 3, at version 1. Group 3 owns nothing at first. */
function cluster(owners = [1, 2, 2, 2], versionOf = _gid => 4) {
  const world = new DirectedShards(3, {}, versionOf)
  world.configure(...owners)
  world.settle()
  for (const [shard, key] of KEYS.entries()) world.put(owners[shard], key, 'old')
  world.settle()
  return world
}

const conditionOf = version => (version ? { type: 'ifVersion', version } : { type: 'none' })
const check = (key, version) => ({ key, condition: conditionOf(version), write: null })
const put = (key, version = 0) => {
  return { ...check(key, version), write: { op: 'put', value: Buffer.from('new') } }
}
const STALE = 99

function begin(world, gid, client, ...items) {
  return world.request(gid, { type: 'atomic', items, session: { client, number: 1, acked: 0 } })
}

/**
 * Locks the item for a transaction whose coordinator shard is nowhere to be found. Returns a function
 * that sends the `finish`.
 */
function lock(world, gid, item) {
  const txn = { client: `holder-${item.key}`, number: 1, acked: 0, fingerprint: 0, home: 9 }
  const at = { txn, shard: KEYS.indexOf(item.key[0]) }
  world.decide(gid, { type: 'task', time: 0, task: { ...at, type: 'hold', items: [item] } })
  return (isDone = false, owner = gid) => {
    const message = { type: 'task', task: { ...at, type: 'finish', isDone } }
    world.inject({ from: { gid: 3, replica: 0 }, to: { gid: owner, replica: 0 }, message })
  }
}

/** Collects the messages that are delivered from now on. */
function record(world) {
  const messages = []
  const inject = world.inject.bind(world)
  world.inject = item => {
    messages.push(item.message)
    inject(item)
  }
  return type => messages.filter(message => (message.task ?? message).type === type)
}

const eventsOf = (world, type) =>
  world.events.flatMap(({ event }) => (event.type === type ? event : []))
const commitsIn = world =>
  eventsOf(world, 'atomicDecided').flatMap(({ outcome, client }) =>
    outcome === 'done' ? client : [],
  )

test('a failed check on the coordinator locks no participant', () => {
  const world = cluster()
  const sent = record(world)
  const id = begin(world, 1, 'doomed', put('d', STALE), put('g'))
  world.settle()
  assert.equal([world.said(id), sent('hold')], ['checkFailed', []])
})

test('a transaction that a participant rejects is not decided again by its precheck', () => {
  const world = cluster()
  const session = { client: 'late', number: 5, acked: 4 }
  world.request(2, { type: 'atomic', items: [put('g')], session })
  world.settle()
  const id = begin(world, 1, 'late', put('d', 1), put('g'))
  world.settle()
  const rejection = world.said(id)
  assert.is.not(rejection, 'nothing')
  world.put(1, 'd', 'x')
  world.pass(200)
  world.settle()
  assert.equal(
    [world.said(id), eventsOf(world, 'atomicDecided').filter(({ number }) => number === 1)],
    [rejection, []],
  )
})

test('a failed check does not queue for another key', () => {
  const world = cluster()
  lock(world, 2, put('g'))
  lock(world, 2, check('e', 1))
  const ids = [
    begin(world, 1, 'participant', put('d'), put('g'), check('g2', STALE)),
    begin(world, 1, 'checked', put('d'), put('e', STALE)),
    begin(world, 2, 'local', put('f', STALE), put('g')),
  ]
  world.settle()
  for (const id of ids) assert.is(world.said(id), 'checkFailed')
})

test('a queued transaction fails and unlocks once any write breaks one of its checks', () => {
  for (const [gid, key] of [
    [1, 'd'],
    [2, 'f2'],
  ]) {
    for (const isPlain of [true, false]) {
      const world = cluster()
      lock(world, 2, put('f'))
      const absent = { ...put('f2'), condition: { type: 'ifAbsent' } }
      const id = begin(world, 1, 'waiter', put('d', 1), put('f'), absent, put('g'))
      world.settle()
      assert.equal([world.said(id), world.read(2, 'g')], ['nothing', 'nothing'])
      // The waiter is first in the queue of `f2`, so only a plain write can change that key.
      if (isPlain || key === 'f2') {
        world.put(gid, key, 'x')
        world.pass(100)
      } else begin(world, gid, 'writer', put(key))
      world.settle()
      assert.equal([world.said(id), world.read(2, 'g')], ['checkFailed', 'ok(old)'])
    }
  }
})

test('a failed check never reports a version that a locked write may have replaced', () => {
  const world = cluster()
  const finish = lock(world, 1, put('d'))
  const items = [put('d', STALE), put('g')]
  const id = begin(world, 1, 'doomed', ...items)
  // A deposed leader, which knew of no lock, may have proposed this.
  const fingerprint = fingerprintOfItems(items)
  const txn = { client: 'doomed', number: 1, acked: 0, fingerprint, home: 0 }
  world.pass(400)
  assert.is(world.read(2, 'g'), 'ok(old)')
  const task = { type: 'precheck', txn, shard: 0, items: [check('d', STALE)], keys: [] }
  world.decide(1, { type: 'task', time: 0, task })
  finish(true)
  world.settle()
  assert.equal([world.said(id), world.replies.get(id).version], ['checkFailed', 2])
})

test('the retry of a committed transaction succeeds, though its checks fail by now', () => {
  const world = cluster()
  for (let attempt = 0; attempt < 2; attempt++) {
    const id = begin(world, 1, 'one', put('d', 1), put('g', 1))
    world.settle()
    assert.is(world.said(id), 'ok()')
    world.restart(1)
  }
  assert.is(world.replies.get(world.get(1, 'd')).version, 2)
})

test('of the transactions that change one version, only the first locks a participant', () => {
  const world = cluster()
  const sent = record(world)
  const ids = [...'efg'].map(key => begin(world, 1, key, put('d', 1), put(key)))
  world.settle()
  assert.equal(
    ids.map(id => world.said(id)),
    ['ok()', 'checkFailed', 'checkFailed'],
  )
  assert.is(sent('hold').length, 1)
})

test('a reservation passes to the newest transaction, whose reads are the freshest', () => {
  const world = cluster()
  begin(world, 1, 'doomed', put('d', 1), put('e', STALE))
  for (const key of 'fg') begin(world, 1, key, put('d', 1), put(key, 1))
  world.settle()
  assert.equal(commitsIn(world), ['g'])
})

test('an aborted waiter gets no lock, even if its withdrawal is late', () => {
  const world = cluster()
  const finish = lock(world, 2, put('g'))
  const id = begin(world, 1, 'waiter', put('d', 1), put('g'))
  world.settle()
  begin(world, 1, 'writer', put('d'))
  world.settle([1])
  assert.is(world.drop(({ message }) => message.task?.type === 'withdraw').length, 1)
  world.settle()
  finish()
  world.settle()
  assert.equal([world.said(id), world.read(2, 'g')], ['checkFailed', 'ok(old)'])
})

test('transactions that only check the same key prepare side by side', () => {
  const world = cluster()
  for (const key of 'efg') begin(world, 1, key, check('d', 1), put(key))
  assert.is(world.deliver(ofKind('task')).length, 3)
})

test("a silent participant keeps the coordinator's keys reserved only briefly", () => {
  const world = cluster()
  for (const key of 'efg') begin(world, 1, key, put('d', 1), put(key))
  const id = begin(world, 1, 'local', put('d', 1))
  world.pass(300, [1])
  assert.is(world.said(id), 'ok()')
})

test('waiters send their values once, and are renewed together', () => {
  const world = cluster()
  const finish = lock(world, 2, put('g'))
  const sent = record(world)
  for (let client = 0; client < 16; client++) begin(world, 1, `waiter${client}`, put('d'), put('g'))
  world.settle()
  world.pass(2_000)
  finish()
  world.settle()
  assert.equal(
    [commitsIn(world).length, sent('hold').length, sent('renewWaits').length],
    [16, 16, 20],
  )
})

test('a waiter commits after a lost wake-up, a restart or a move, at either version', () => {
  const moves = (owners, owner) => (world, finish) => {
    world.configure(...owners)
    world.pass(300)
    finish(false, owner)
  }
  const mishaps = {
    'lost wake-up': (world, finish) => {
      finish()
      world.settle([2])
      assert.ok(world.drop(({ message }) => message.result?.type === 'held').length > 0)
    },
    'lost renewals': (world, finish) => {
      world.pass(700, [1])
      world.drop()
      finish()
    },
    restart: (world, finish) => {
      world.restart(2)
      finish()
    },
    'participant moves': moves([1, 2, 2, 3], 3),
    'participant joins the coordinator': moves([1, 2, 2, 1], 1),
    'coordinator moves': moves([3, 2, 2, 2], 2),
  }
  for (const [name, mishap] of Object.entries(mishaps)) {
    const world = cluster()
    const finish = lock(world, 2, put('g'))
    const id = begin(world, 1, 'waiter', put('d', 1), put('g', 1))
    world.settle()
    mishap(world, finish)
    world.pass(name === 'lost renewals' ? 800 : 200)
    assert.equal([world.said(id), commitsIn(world)], ['ok()', ['waiter']], name)
  }
})

test('the waiter of a dead coordinator gets no lock', () => {
  const world = cluster()
  const finish = lock(world, 2, put('g'))
  begin(world, 1, 'dead', put('d'), put('g'))
  world.settle()
  world.pass(600, [2])
  finish()
  world.settle([2])
  assert.is(world.read(2, 'g'), 'ok(old)')
})

test('a transaction that holds locks goes ahead of those that hold none', () => {
  for (const [gid, keys] of [
    [2, 'eg'],
    [2, 'ef'],
    [1, 'deg'],
  ]) {
    const world = cluster([1, 2, 2, 1])
    const finish = lock(world, 2, put('e'))
    begin(world, 1, 'early', put('d'), put('e'))
    world.settle()
    begin(world, gid, 'holding', ...[...keys].map(key => put(key)))
    world.settle()
    finish()
    world.settle()
    assert.equal(commitsIn(world), ['holding', 'early'], keys)
  }
})

test('urgent entries cannot starve the next ordinary one', () => {
  const queues = new KeyQueues(() => undefined)
  const entry = claim => ({ claim, keys: ['k'], state: 'outside', overtaken: 0 })
  queues.join(entry('ordinary'), 'ordinary')
  const order = Array.from({ length: 20 }, () => {
    queues.join(entry('urgent'), 'urgent')
    const first = queues.first('k')
    queues.own(first)
    queues.leave(first)
    return first.claim
  })
  assert.is(order.indexOf('ordinary'), 8)
})

test('a lock is passed on in the slot that releases it', () => {
  const world = cluster()
  const finish = lock(world, 2, put('g'))
  begin(world, 1, 'next', put('d'), put('g'))
  world.settle()
  finish(true)
  world.settle()
  assert.is(eventsOf(world, 'atomicHeld')[1].slot, eventsOf(world, 'atomicFinished')[0].slot)
})

test('a write waits for at most two of many transactions', () => {
  for (const isLate of [false, true]) {
    const world = cluster()
    const finish = lock(world, 2, put('g'))
    for (const client of 'abcd') begin(world, 1, client, put('d'), put('g'))
    world.settle()
    if (isLate) finish(true)
    const id = world.put(2, 'g', 'plain')
    if (!isLate) finish(true)
    world.settle()
    assert.equal([world.said(id), world.replies.get(id).version], ['ok()', isLate ? 4 : 3])
  }
})

test('an overdue key expires before its lock is passed on', () => {
  const world = cluster()
  world.write(2, 'g', { op: 'touch', ttlMs: 100 })
  world.settle()
  const finish = lock(world, 2, check('g', 1))
  const id = begin(world, 1, 'next', put('d'), check('g', 1))
  world.pass(400)
  finish()
  world.settle()
  assert.equal([world.said(id), world.read(2, 'g')], ['checkFailed', 'noSuchKey'])
})

test('a lease can be renewed, but not released, while a transaction that checks it is in doubt', () => {
  for (const [item, expected] of [
    [check('g', 1), 'ok()'],
    [put('g', 1), 'keyHeld'],
  ]) {
    const world = cluster()
    const touch = () =>
      world.write(2, 'g', { op: 'touch', ttlMs: 600 }, { condition: conditionOf(1) })
    touch()
    const guarded = begin(world, 1, 'guarded', put('d'), item)
    world.deliver()
    world.settle([2])
    for (let turn = 0; turn < 4; turn++) {
      const ids = [touch(), world.write(2, 'g', { op: 'delete' })]
      world.settle([2])
      assert.is(world.said(ids[0]) === 'ok()', expected === 'ok()')
      world.pass(250, [2])
      assert.equal(
        ids.map(id => world.said(id)),
        [expected, 'keyHeld'],
      )
    }
    world.settle()
    assert.is(world.said(guarded), 'ok()')
    if (item.write === null) assert.is(world.read(2, 'g'), 'ok(old)')
  }
})

test('a transaction stops waiting for a lock a second before its deadline', () => {
  const outcomes = [ATOMIC_MS - 1_500, ATOMIC_MS - 500].map(heldMs => {
    const world = cluster()
    const release = lock(world, 2, put('g'))
    const id = begin(world, 1, 'waiter', put('d'), put('g'))
    world.pass(heldMs)
    release()
    world.settle()
    return world.said(id)
  })
  assert.equal(outcomes, ['ok()', 'givenUp'])
})

test.run()

// A renewal that the leader has not logged holds as a logged one does.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DirectedKeyspace, put } from '../../../support/core/directed-keyspace.ts'

const test = suite('deferred renewals')
const RENEW = { type: 'renew', lease: 1n }

function leased(seconds: number, version?: number): DirectedKeyspace {
  const space = new DirectedKeyspace(version)
  space.call({ type: 'grant', lease: 1n, seconds })
  space.write(put('a', 'v', 1n))
  return space
}

/** Returns whether the renewal took a slot. */
function renew(space: DirectedKeyspace, calls = [RENEW]): boolean {
  const { slots } = space
  for (const { seconds } of space.batch(calls)) assert.ok(seconds > 0)
  return space.slots > slots
}

function assertEndsIn(space: DirectedKeyspace, ms: number): void {
  space.shards.pass(ms - 300)
  assert.is(space.get('a'), 'v')
  space.shards.pass(900)
  assert.is(space.get('a'), null)
}

test('renewals take no slot, show in the time to live, and end the lease on time', () => {
  const space = leased(10)
  for (let round = 0; round < 8; round++) {
    space.shards.pass(3_000)
    assert.not.ok(renew(space))
    assert.is(space.call({ type: 'lease', lease: 1n, keysFrom: null }).remainingMs, 10_000)
  }
  assertEndsIn(space, 10_000)
})

test('at cluster version 6 each renewal is logged', () => {
  const space = leased(10, 6)
  space.shards.pass(3_000)
  assert.ok(renew(space))
})

test('a renewal moves with its shard, which adds no grace', () => {
  const space = leased(10)
  space.shards.pass(8_000)
  assert.not.ok(renew(space))
  space.shards.pass(1_000)
  space.move(2)
  assertEndsIn(space, 8_000)
})

test("a deferred renewal names no slot, which would be another command's", () => {
  const space = leased(10)
  const id = space.send([RENEW])
  space.shards.sync(1)
  assert.is(space.shards.replies.get(id).slot, 0)
})

test('the renewals of many keyspaces are logged in portions before their shard moves', () => {
  const space = new DirectedKeyspace()
  const create = { type: 'configure', creates: true, name: '', quota: null, retentionMs: null }
  const ids = Array.from({ length: 120 }, (_, at) => 1 + 4 * at)
  const each = (work: () => unknown) => {
    for (space.id of ids) work()
  }
  each(() => space.batch([create, { type: 'grant', lease: 1n, seconds: 10 }]))
  space.shards.pass(8_000)
  each(() => assert.not.ok(renew(space)))
  const { slots } = space
  space.shards.configure(2, 2, 2, 2)
  space.shards.tell(1)
  space.shards.sync(1)
  assert.ok(space.slots > slots)
  assert.is(space.shards.phases(1)[1], 'serving')
  space.shards.pass(5_000)
  space.gid = 2
  each(() => assert.is(space.call({ type: 'lease', lease: 1n, keysFrom: null }).seconds, 10))
})

test('a renewal is logged once a configuration is proposed', () => {
  const space = leased(10)
  space.shards.pass(1_000)
  space.shards.configure(1, 2, 1, 1)
  space.shards.tell(1)
  assert.is(space.shards.phases(1)[1], 'serving')
  assert.is(space.resultsOf(space.send([RENEW])), null)
})

test('a renewal after the logged expiry is logged, since the lease may be ending', () => {
  const space = leased(2)
  space.shards.skip(2_100)
  space.shards.step(1)
  assert.is(space.call(RENEW).seconds, 0)
})

test('a long lease keeps a renewal that an election has lost, and gains that time only once', () => {
  const space = leased(100)
  space.shards.pass(1_000)
  assert.ok(renew(space), 'the first says that others may be deferred')
  space.shards.pass(20_000)
  assert.not.ok(renew(space))
  // The next leader's clock goes on from the last logged time.
  space.write(put('b'))
  space.shards.restart(1)
  space.shards.pass(99_000)
  assertEndsIn(space, 1_000)
})

test('a long lease is renewed through the log once a grace period cannot cover the renewal', () => {
  const space = leased(1_000)
  space.shards.pass(1_000)
  renew(space)
  space.shards.pass(61_000)
  assert.ok(renew(space))
})

test('a lease that is granted anew gets no renewal of its predecessor', () => {
  const space = leased(50)
  space.shards.pass(1_000)
  renew(space)
  space.batch([
    { type: 'revoke', lease: 1n },
    { type: 'grant', lease: 1n, seconds: 2 },
  ])
  space.write(put('a', 'v', 1n))
  assertEndsIn(space, 2_000)
})

test('the leader logs its renewals once it holds a thousand, and then defers again', () => {
  const space = leased(50)
  const batches = [0, 1, 2, 3, 4].map(batch =>
    Array.from({ length: 200 }, (_, at) => ({ ...RENEW, lease: BigInt(2 + 200 * batch + at) })),
  )
  for (const calls of batches)
    space.batch(calls.map(one => ({ ...one, type: 'grant', seconds: 50 })))
  space.shards.pass(1_000)
  for (const calls of batches) assert.not.ok(renew(space, calls))
  assert.ok(renew(space))
  space.shards.pass(100)
  assert.not.ok(renew(space))
})

test.run()

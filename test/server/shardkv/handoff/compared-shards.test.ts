// A source deletes a shard if the destination's checksum matches, and keeps it otherwise.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Event, Message } from '../../../../server/base/contract.ts'
import { RULES } from '../../../../server/base/rules.ts'
import { PROBE } from '../../../../server/shardkv/handoff/departures.ts'
import { dataKey } from '../../../../server/shardkv/layout.ts'
import {
  DirectedShards,
  KEYS,
  ofKind,
  type Passing,
} from '../../../support/core/directed-shards.ts'

const test = suite('comparing a shard that has moved')
const NEWEST = RULES.length - 1
type Compared = Extract<Event, { type: 'shardCompared' }>
type CopyPart = Extract<Message, { type: 'copyPart' }>

/** Shard 0 of group 1 has values of many parts, and is to go to group 2. */
function leaving(rulesOf = (_gid: number): number => NEWEST): DirectedShards {
  const world = new DirectedShards(2, {}, rulesOf)
  world.configure(1, 1, 2, 2)
  world.settle()
  for (const letter of ['d', 'h', 'l', 'p']) world.put(1, letter, letter.repeat(200_000))
  for (const key of KEYS.slice(1)) world.put(key === 'e' ? 1 : 2, key, key)
  world.settle()
  world.configure(2, 1, 2, 2)
  return world
}

function compared(world: DirectedShards): readonly Compared[] {
  return world.events.flatMap(({ event }) => (event.type === 'shardCompared' ? [event] : []))
}

/** The giver's log has released the shard, and the taker was not asked what it holds. */
function released(world: DirectedShards): void {
  for (let turn = 0; world.phases(1)[0] !== 'releasing'; turn++) {
    assert.ok(turn < 1_000, 'it is released')
    world.skip(50)
    for (const gid of [1, 2]) {
      world.sync(gid)
      world.tell(gid)
    }
    world.deliver()
  }
}

test('the source deletes a shard once the checksums match', () => {
  const world = leaving()
  released(world)
  assert.is(compared(world).length, 0)
  assert.ok(world.held(1, 0) > 0)
  world.pass(2_000)
  assert.equal(
    compared(world).map(({ shard, to, isEqual }) => ({ shard, to, isEqual })),
    [{ shard: 0, to: 2, isEqual: true }],
  )
  assert.is(world.held(1, 0), 0)
})

test('a late response to a chunk does not end the comparison', () => {
  const world = leaving()
  released(world)
  const credit = { rate: 1_000_000, window: 0, waitMicros: 0 }
  const result = { type: 'copied', copy: 1, place: { cursor: 'dd', upTo: 0 }, credit } as const
  const message = { type: 'receiveShardReply', config: 2, shard: 0, result } as const
  for (let turn = 0; turn < 10; turn++) {
    world.pass(50, [1])
    world.step(1, { type: 'message', from: { gid: 2, replica: 0, incarnation: 'one' }, message })
  }
  world.pass(2_000)
  assert.is(compared(world).length, 1)
})

test("a write after the shard's arrival is in neither checksum", () => {
  const world = leaving()
  released(world)
  world.put(2, 'd', 'new')
  world.pass(2_000)
  assert.equal(
    compared(world).map(({ isEqual }) => isEqual),
    [true],
  )
})

test("a write in the step of the shard's arrival is in neither checksum", () => {
  const world = leaving()
  let last: CopyPart | null = null
  for (let turn = 0; last === null; turn++) {
    assert.ok(turn < 1_000, 'its last part comes')
    world.skip(50)
    for (const gid of [1, 2]) {
      world.sync(gid)
      world.tell(gid)
    }
    const isLast = ({ message }: Passing) => message.type === 'copyPart' && message.total !== null
    for (const { message } of world.drop(isLast)) if (message.type === 'copyPart') last = message
    world.deliver()
  }
  const session = { client: 'c', number: 1, acked: 0 }
  const write = { op: 'put', value: Buffer.from('new') } as const
  const request = { type: 'write', key: 'd', write, condition: { type: 'none' }, session } as const
  world.decide(2, { ...last, type: 'storeCopyChunk' }, { type: 'write', request })
  world.pass(3_000)
  assert.equal(
    compared(world).map(({ isEqual }) => isEqual),
    [true],
  )
  assert.is(world.read(2, 'd'), 'ok(new)')
})

test('the checksum is right for a key that was sent twice and one that was deleted meanwhile', () => {
  const world = leaving()
  for (let turn = 0; (world.phases(2)[0] ?? '') !== 'serving'; turn++) {
    assert.ok(turn < 1_000, 'it arrives')
    if (turn === 5) world.put(1, 'd', 'new')
    if (turn === 6) world.write(1, 'h', { op: 'delete' })
    world.skip(50)
    for (const gid of [1, 2]) {
      world.sync(gid)
      world.tell(gid)
    }
    world.deliver()
  }
  world.pass(3_000)
  assert.equal([world.read(2, 'd'), world.read(2, 'h').slice(0, 9)], ['ok(new)', 'noSuchKey'])
  assert.equal(
    compared(world).map(({ isEqual }) => isEqual),
    [true],
  )
})

test('a shard that differs stays with its source until it comes back', () => {
  const world = leaving()
  released(world)
  // A page of the giver's disk changes.
  const { store } = world.life(1)
  store.transact(transaction => transaction.put(dataKey(0, 'p'), Buffer.from('broken')))
  world.pass(5_000)
  assert.equal(
    compared(world).map(({ isEqual }) => isEqual),
    [false],
  )
  assert.is(world.phases(1)[0], 'kept')
  world.flush(1)
  world.restart(1)
  world.pass(5_000)
  assert.is(world.phases(1)[0], 'kept')
  assert.ok(world.held(1, 0) > 0)
  assert.is(world.read(2, 'p'), `ok(${'p'.repeat(200_000)})`)
  world.configure(1, 1, 2, 2)
  world.pass(5_000)
  assert.is(world.phases(1)[0], 'serving')
  assert.is(world.read(1, 'p'), `ok(${'p'.repeat(200_000)})`)
})

test('a destination that has no checksum, or is silent, blocks nothing', () => {
  const world = leaving()
  released(world)
  world.flush(2)
  world.restart(2)
  world.pass(2_000)
  assert.equal([compared(world).length, world.held(1, 0)], [0, 0])
  const silent = leaving()
  released(silent)
  silent.drop()
  silent.pass(12_000, [1])
  assert.equal([compared(silent).length, silent.held(1, 0)], [0, 0])
})

test('a held request proceeds as soon as the destination responds, without waiting for a slot', () => {
  const world = leaving()
  for (let turn = 0; world.phases(1)[0] !== 'leaving'; turn++) {
    assert.ok(turn < 1_000, 'it is given')
    world.skip(50)
    for (const gid of [1, 2]) {
      world.sync(gid)
      world.tell(gid)
    }
    world.deliver()
  }
  const read = world.get(1, 'd')
  assert.is(world.said(read), 'nothing')
  for (let turn = 0; world.phases(2)[0] !== 'serving'; turn++) {
    assert.ok(turn < 100, 'it is taken')
    world.deliver(ofKind('copyPart'))
    world.sync(2)
  }
  world.deliver(ofKind('receiveShardReply'))
  assert.is(world.phases(1)[0], 'leaving')
  assert.is(world.said(read), 'wrongGroup')
})

test('a shard that was kept comes back to the same leader, too', () => {
  const world = leaving()
  released(world)
  world
    .life(1)
    .store.transact(transaction => transaction.put(dataKey(0, 'p'), Buffer.from('broken')))
  world.pass(5_000)
  assert.is(world.phases(1)[0], 'kept')
  world.configure(1, 1, 2, 2)
  world.pass(5_000)
  assert.is(world.phases(1)[0], 'serving')
})

test('released shards wait for a silent destination together, not one after the other', () => {
  const world = new DirectedShards(2, {}, () => NEWEST)
  world.configure(1, 1, 1, 1)
  world.settle()
  for (const key of KEYS) world.put(1, key, key)
  world.settle()
  world.configure(2, 2, 2, 2)
  for (let turn = 0; world.phases(1).some(phase => phase !== 'releasing'); turn++) {
    assert.ok(turn < 100, 'all are released')
    world.skip(50)
    for (const gid of [1, 2]) {
      world.sync(gid)
      world.tell(gid)
    }
    world.drop(({ message }) => message.type === 'receiveShard' && message.after === PROBE.after)
    world.deliver()
  }
  world.pass(12_000, [1])
  assert.equal(compared(world), [])
  assert.equal(world.phases(1), ['absent', 'absent', 'absent', 'absent'])
})

test.run()

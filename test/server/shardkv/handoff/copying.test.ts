// A shard is served while it is copied, and arrives with the changes made meanwhile.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { PROBE } from '../../../../server/shardkv/handoff/departures.ts'
import {
  DirectedShards,
  KEYS,
  ofKind,
  type Passing,
} from '../../../support/core/directed-shards.ts'

const test = suite('copying a served shard')
const NEWEST = RULES.length - 1

/** Shards 0 and 1 in group 1, 2 and 3 in group 2, each with a value of its key. */
function settled(rulesOf = (_gid: number): number => NEWEST): DirectedShards {
  const world = new DirectedShards(2, {}, rulesOf)
  world.configure(1, 1, 2, 2)
  world.settle()
  for (const [shard, key] of KEYS.entries()) world.put(shard < 2 ? 1 : 2, key, `${key} old`)
  world.settle()
  return world
}

/** The configuration is known everywhere, and the first part of the copy is logged where it goes. */
function copied(world: DirectedShards): void {
  world.configure(2, 1, 2, 2)
  for (const gid of [1, 2]) {
    world.tell(gid)
    for (let turn = 0; turn < 3; turn++) world.sync(gid)
  }
  world.deliver(ofKind('copyPart'))
  for (let turn = 0; turn < 2; turn++) world.sync(2)
}

/** The shard is where it belongs, and its copy was right at the first try. */
function assertArrived(world: DirectedShards): void {
  assert.equal([world.phases(1)[0], world.phases(2)[0]], ['absent', 'serving'])
  assert.is(world.events.filter(({ event }) => event.type === 'copyDiffers').length, 0)
}

test('the source serves a shard until its copy is nearly complete', () => {
  const world = settled()
  copied(world)
  assert.is(world.phases(1)[0], 'serving')
  const write = world.put(1, 'd', 'new')
  world.sync(1)
  world.sync(1)
  assert.match(world.said(write), /^ok/)
  assert.is(world.read(2, 'd'), 'wrongGroup', 'the next owner names who serves it')
  world.pass(1_000)
  assertArrived(world)
  assert.is(world.read(2, 'd'), 'ok(new)')
  assert.is(world.held(1, 0), 0)
})

test('a key that is deleted behind the cursor does not come back', () => {
  const world = settled()
  copied(world)
  world.write(1, 'd', { op: 'delete' })
  world.pass(1_000)
  assertArrived(world)
  assert.is(world.read(2, 'd'), 'noSuchKey')
})

test('a write that changed nothing is answered the same by the next owner', () => {
  const world = settled()
  copied(world)
  const session = { client: 'c', number: 1 }
  const create = { session, condition: { type: 'ifAbsent' } } as const
  const write = { op: 'put', value: Buffer.from('x') } as const
  const first = world.write(1, 'd', write, create)
  world.sync(1)
  world.sync(1)
  assert.is(world.said(first), 'conditionFailed')
  world.pass(1_000)
  const deleted = world.write(2, 'd', { op: 'delete' })
  world.settle()
  assert.match(world.said(deleted), /^ok/)
  const again = world.write(2, 'd', write, create)
  world.settle()
  assert.is(world.said(again), 'conditionFailed')
})

test('the last chunk follows the freeze at once', () => {
  const world = settled()
  copied(world)
  world.skip(200)
  world.deliver(ofKind('receiveShardReply'))
  for (let turn = 0; turn < 2; turn++) world.sync(1)
  assert.is(world.phases(1)[0], 'leaving')
  const parts = world.drop(ofKind('copyPart')).map(({ message }) => message)
  assert.is(parts.filter(part => part.type === 'copyPart' && part.total !== null).length, 1)
})

test('a request that arrives while the last changes are sent is forwarded, not refused', () => {
  const world = settled()
  copied(world)
  // The giver hears that the copy is whole, and freezes the shard.
  world.deliver(ofKind('receiveShardReply'))
  for (let turn = 0; turn < 2; turn++) world.sync(1)
  assert.is(world.phases(1)[0], 'leaving')
  const read = world.get(1, 'd')
  assert.is(world.said(read), 'nothing')
  world.settle()
  assert.is(world.said(read), 'wrongGroup', 'it names the next owner')
  assert.is(world.read(2, 'd'), 'ok(d old)')
})

test('a request does not wait forever for a destination that is gone', () => {
  const world = settled()
  copied(world)
  world.deliver(ofKind('receiveShardReply'))
  for (let turn = 0; turn < 2; turn++) world.sync(1)
  const read = world.get(1, 'd')
  world.pass(1_200, [1])
  assert.is(world.said(read), 'shardMoving')
})

test('a source that has restarted starts the copy over, without what was deleted meanwhile', () => {
  const world = settled()
  for (const letter of ['h', 'l', 'p']) world.put(1, letter, letter.repeat(200_000))
  world.settle()
  copied(world)
  world.deliver(ofKind('receiveShardReply'))
  world.write(1, 'd', { op: 'delete' })
  world.sync(1)
  world.sync(1)
  world.flush(1)
  world.restart(1)
  world.pass(3_000)
  assertArrived(world)
  assert.is(world.read(2, 'd'), 'noSuchKey')
  assert.is(world.read(2, 'p'), `ok(${'p'.repeat(200_000)})`)
})

test('a copy that restarts just as the shard is to be frozen completes', () => {
  const world = settled()
  copied(world)
  const { num: config } = world.configs.at(-1) ?? { num: 0 }
  world.life(1).machine.told.push({ type: 'beginCopy', config, shard: 0 })
  world.step(1, { type: 'tick' })
  world.deliver(ofKind('receiveShardReply'))
  world.pass(1_000)
  assertArrived(world)
})

test('a late duplicate chunk changes nothing', () => {
  const world = settled()
  copied(world)
  // More than may be missing when the shard is given away.
  const writeMuch = (text: string): void => {
    for (let count = 0; count < 80; count++) world.put(1, 'd', `${text} ${count}`)
    for (let turn = 0; turn < 3; turn++) world.sync(1)
  }
  const goOn = (): readonly Passing[] => {
    world.deliver(ofKind('receiveShardReply'))
    const parts = world.deliver(ofKind('copyPart'))
    for (let turn = 0; turn < 2; turn++) world.sync(2)
    return parts
  }
  writeMuch('one')
  const parts = goOn()
  writeMuch('two')
  goOn()
  for (const part of parts) world.inject(part)
  world.pass(1_000)
  assertArrived(world)
  assert.is(world.read(2, 'd'), 'ok(two 79)')
})

test("a copy whose counts differ from the source's starts over", () => {
  const world = settled()
  copied(world)
  world.deliver(ofKind('receiveShardReply'))
  for (let turn = 0; turn < 2; turn++) world.sync(1)
  const [last] = world.drop(ofKind('copyPart'))
  if (last?.message.type !== 'copyPart' || last.message.total === null)
    throw new Error('no last part')
  const { message } = last
  world.inject({ ...last, message: { ...message, total: { ...last.message.total, keys: 9 } } })
  world.settle()
  assert.is(world.events.filter(({ event }) => event.type === 'copyDiffers').length, 1)
  world.pass(3_000)
  assert.equal([world.phases(1)[0], world.phases(2)[0]], ['absent', 'serving'])
  assert.is(world.read(2, 'd'), 'ok(d old)')
})

test('changes that do not fit in one chunk all arrive, in order', () => {
  const world = settled()
  copied(world)
  const letters = ['h', 'l', 'p', 't', 'x']
  for (const letter of letters) world.put(1, letter, letter.repeat(200_000))
  for (const letter of letters) world.put(1, letter, letter.repeat(150_000))
  world.pass(3_000)
  assertArrived(world)
  for (const letter of letters) assert.is(world.read(2, letter), `ok(${letter.repeat(150_000)})`)
})

test('a shard arrives though some of its keys change faster than they are sent', () => {
  const world = settled()
  const letters = ['h', 'l', 'p', 't', 'x']
  for (const letter of letters) world.put(1, letter, letter.repeat(300_000))
  world.settle()
  copied(world)
  for (let turn = 0; turn < 60 && world.phases(1)[0] === 'serving'; turn++) {
    for (const key of ['d', 'h']) world.put(1, key, String(turn % 10).repeat(300_000))
    world.skip(50)
    for (const gid of [1, 2]) world.sync(gid)
    world.deliver()
  }
  assert.is.not(world.phases(1)[0], 'serving')
  world.pass(1_000)
  assertArrived(world)
  assert.is(world.read(2, 'x'), `ok(${'x'.repeat(300_000)})`)
})

test('a small shard is sent whole', () => {
  const world = settled()
  world.wholeShardBytes = 1_000
  for (const gid of [1, 2]) world.restart(gid)
  world.configure(2, 1, 2, 2)
  const sent = world.wire.length
  world.pass(1_000)
  assertArrived(world)
  assert.is(sent, 0)
  const parts = world.events.filter(({ event }) => event.type === 'handoffChunk')
  assert.is(parts.length, 2, 'sent and taken')
  assert.is(world.read(2, 'd'), 'ok(d old)')
})

test('a large shard is not held up by small ones that a later configuration moves', () => {
  const world = new DirectedShards(3, {}, () => NEWEST)
  world.wholeShardBytes = 1_000
  for (const gid of [1, 2, 3]) world.restart(gid)
  world.configure(1, 1, 1, 1)
  world.settle()
  world.put(1, 'd', 'd'.repeat(5_000))
  world.settle()
  world.configure(1, 2, 1, 1)
  world.configure(2, 2, 1, 1)
  // Group 2 follows this one only when it has shard 0.
  world.configure(3, 2, 2, 1)
  for (let turn = 0; turn < 6; turn++) {
    world.sync(1)
    world.tell(1)
  }
  world.pass(5_000)
  assert.equal([world.phases(3)[0], world.phases(2)[2]], ['serving', 'serving'])
  assert.is(world.read(3, 'd'), `ok(${'d'.repeat(5_000)})`)
})

test('a small shard is not frozen for a destination that is not there', () => {
  const world = settled()
  world.wholeShardBytes = 1_000
  for (const gid of [1, 2]) world.restart(gid)
  world.configure(2, 1, 2, 2)
  world.pass(2_000, [1])
  assert.is(world.phases(1)[0], 'serving')
  assert.is(world.read(1, 'd'), 'ok(d old)')
  world.pass(2_000)
  assertArrived(world)
})

test('a shard that is frozen after all is sent from its beginning', () => {
  const world = settled()
  copied(world)
  world.put(1, 'd', 'd new') // as long as before: no count tells them apart
  for (let turn = 0; turn < 2; turn++) world.sync(1)
  const { num: config } = world.configs.at(-1) ?? { num: 0 }
  world.decide(1, { type: 'freeze', config, shard: 0, copy: 0 })
  world.pass(3_000)
  assertArrived(world)
  assert.is(world.read(2, 'd'), 'ok(d new)')
})

test("a batch waits for a shard's last changes to be sent, as a single request does", () => {
  const world = settled()
  copied(world)
  world.deliver(ofKind('receiveShardReply'))
  for (let turn = 0; turn < 2; turn++) world.sync(1)
  const reads = world.request(1, { type: 'gets', keys: ['d', 'd2'] })
  const mixed = world.request(1, { type: 'gets', keys: ['d', KEYS[2]] })
  assert.equal([world.said(reads), world.said(mixed)], ['nothing', 'each'])
  world.settle()
  assert.is(world.said(reads), 'wrongGroup')
})

test('a late query from when the shard was small does not end its copy', () => {
  const world = settled()
  copied(world)
  const from = { gid: 1, replica: 0, incarnation: 'giver' }
  const message = { type: 'receiveShard', config: 2, shard: 0, ...PROBE } as const
  world.inject({ from, to: { gid: 2, replica: 0 }, message })
  world.pass(2_000)
  assertArrived(world)
  assert.is(world.read(2, 'd'), 'ok(d old)')
})

for (const [way, wholeShardBytes] of [
  ['whole', 1_000],
  ['while it is served', 0],
] as const) {
  test(`both sides count the keys, and no sessions, of a shard that is sent ${way}`, () => {
    const world = settled()
    world.wholeShardBytes = wholeShardBytes
    for (const gid of [1, 2]) world.restart(gid)
    for (const client of ['a', 'b', 'c']) world.put(1, 'd', client, { client, number: 1 })
    world.settle()
    world.configure(2, 1, 2, 2)
    world.pass(1_000)
    assertArrived(world)
    const keys = { in: 0, out: 0 }
    for (const { event } of world.events)
      if (event.type === 'handoffChunk') keys[event.direction] += event.keys
    assert.equal(keys, { in: 1, out: 1 })
  })
}

test.run()

// A deposed leader continues a copy from its stale state, while its successor drops each change
// that the destination has acknowledged.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { DirectedShards, ofKind } from '../../../support/core/directed-shards.ts'

const test = suite('a deposed source')

/** Shard 0 is on its way to group 2, in several parts; the first one is under way. */
function copying(): DirectedShards {
  const world = new DirectedShards(2, {}, () => RULES.length - 1)
  world.configure(1, 1, 2, 2)
  world.settle()
  for (const key of ['d', 'h', 'l']) world.put(1, key, key.repeat(200_000))
  world.put(1, 'p', 'old')
  world.settle()
  world.configure(2, 1, 2, 2)
  world.settle([2])
  world.settle([1])
  return world
}

function takePart(world: DirectedShards) {
  const [passing] = world.drop(ofKind('copyPart'))
  assert.ok(passing?.message.type === 'copyPart')
  return { ...passing, message: passing.message }
}

function syncAll(world: DirectedShards): void {
  for (const gid of [1, 1, 2, 2]) world.sync(gid)
}

test("a deposed source's chunk is refused, since it would lose an acknowledged write", () => {
  const world = copying()
  const stored = world.life(1).store.range({ from: '', to: '\uffff' })
  const [, old] = [...stored].find(([key]) => key.endsWith('dp')) ?? []
  assert.ok(old)
  const first = takePart(world)
  world.put(1, 'p', 'new')
  syncAll(world)
  world.inject(first)
  syncAll(world)
  world.deliver(ofKind('receiveShardReply'))
  // With this part the copy counts the write, whose key is still ahead of it.
  const second = takePart(world)
  assert.ok(second.message.next.upTo > 0 && second.message.next.cursor < 'dp')
  world.inject(second)
  syncAll(world)
  world.deliver(ofKind('receiveShardReply'))
  const third = takePart(world)
  const entries = [...third.message.entries.filter(([key]) => key < 'dp'), ['dp', old] as const]
  const stale = { ...third.message, entries, next: { cursor: 'dp', upTo: 0 } }
  world.inject({ ...third, message: stale })
  world.pass(5_000)
  assert.is(world.read(2, 'p'), 'ok(new)')
})

test('a deposed source sends nothing more, and a leader with a quorum starts the copy over', () => {
  const world = copying()
  const { from, to, message } = takePart(world)
  const { config, shard, copy } = message
  const credit = { rate: 1_000_000, window: 0, waitMicros: 0 }
  const result = { type: 'copied', copy, place: { cursor: 'dh', upTo: 7 }, credit } as const
  const reply = { type: 'receiveShardReply', config, shard, result } as const
  world.inject({ from: { ...from, ...to }, to: from, message: reply })
  assert.equal(world.drop(ofKind('copyPart')), [])
  syncAll(world)
  assert.ok(takePart(world).message.copy > copy)
  world.pass(5_000)
  assert.is(world.read(2, 'p'), 'ok(old)')
})

test.run()

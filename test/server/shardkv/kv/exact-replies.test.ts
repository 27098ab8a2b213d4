// An add never rounds, and a stored reply says that it is one.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DirectedShards } from '../../../support/core/directed-shards.ts'

const test = suite('exact replies')

/** `d` is in group 1, `g` in group 2. */
function cluster(): DirectedShards {
  const world = new DirectedShards(2)
  world.configure(1, 1, 2, 2)
  world.settle()
  return world
}

const session = { client: 'once', number: 1, acked: 0 }
const condition = { type: 'none' }
const item = (key, write) => ({ key, condition, write })
const add = amount => ({ op: 'add', value: Buffer.from(`${amount}`) })

/** Each way to write `g`, as the group and the request. */
const WAYS = {
  alone: write => [2, { type: 'write', ...item('g', write), session }],
  'in a batch': write => [
    2,
    { type: 'writes', client: 'once', acked: 0, writes: [{ number: 1, ...item('g', write) }] },
  ],
  'at the coordinator': write => [2, { type: 'atomic', items: [item('g', write)], session }],
  'at a participant': write => [
    1,
    { type: 'atomic', items: [item('g', write), item('d', add(1))], session },
  ],
}

function run(world: DirectedShards, [gid, request]) {
  const id = world.request(gid, request)
  world.settle()
  const reply = world.replies.get(id)
  return reply.type === 'each' ? reply.replies[0] : reply
}

for (const [way, requestOf] of Object.entries(WAYS)) {
  const added = (stored, amount) => {
    const world = cluster()
    world.put(2, 'g', stored)
    world.settle()
    return `${run(world, requestOf(add(amount))).type} ${world.read(2, 'g')}`
  }

  test(`an add is exact or refused, ${way}`, () => {
    assert.is(added('9007199254740993', -10), 'notNumber ok(9007199254740993)')
    assert.is(added('-9007199254740993', 10), 'notNumber ok(-9007199254740993)')
    assert.is(added('9007199254740991', -10), 'ok ok(9007199254740981)')
    assert.is(added('9007199254740991', 1), 'notNumber ok(9007199254740991)')
    assert.is(added('', 1), 'ok ok(1)')
  })

  test(`only a repeated write is marked as replayed, ${way}`, () => {
    const world = cluster()
    const replies = [run(world, requestOf(add(1))), run(world, requestOf(add(1)))]
    assert.is(world.read(2, 'g'), 'ok(1)')
    assert.equal(
      replies.map(({ isReplayed }) => isReplayed === true),
      [false, true],
    )
  })
}

test.run()

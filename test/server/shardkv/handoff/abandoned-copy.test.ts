// A source may abandon a copy and send the shard frozen while chunks of that copy are in flight.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { DirectedShards, ofKind } from '../../../support/core/directed-shards.ts'

const test = suite('an abandoned copy')

test('a frozen shard arrives though its destination reported the progress of an abandoned copy', () => {
  const world = new DirectedShards(2, {}, () => RULES.length - 1)
  world.configure(1, 1, 2, 2)
  world.settle()
  world.put(1, 'd', 'value')
  world.settle()
  const { num: config } = world.configure(2, 1, 2, 2)
  world.settle([2])
  world.settle([1])
  world.decide(1, { type: 'freeze', config, shard: 0, copy: 0 })
  assert.is(world.deliver(ofKind('copyPart')).length, 1)
  assert.is(world.deliver(ofKind('receiveShard')).length, 1)
  world.pass(5_000)
  assert.is(world.read(2, 'd'), 'ok(value)')
  assert.is(world.held(1, 0), 0)
})

test.run()

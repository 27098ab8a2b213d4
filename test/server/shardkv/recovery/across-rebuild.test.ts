import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RecoveringShards } from '../../../support/core/recovering-shards.ts'

const test = suite('a recovered group and rebuilt shardmasters')

for (const owner of [1, 2]) {
  test(`a shard in doubt stays suspended when a rebuild assigns it to group ${owner}`, () => {
    const world = RecoveringShards.filled()
    const survivor = world.survivor(1)
    world.move(2, 1, 2, 2)
    world.written(2, 'd', 'new')
    world.recover(survivor)
    world.pass(1_000, [1])
    world.configure(owner, 1, 2, 2).cause = { op: 'rebuild', from: 3, actor: '', reason: '' }
    world.pass(2_000, [1])
    assert.is(world.served([1]), '- 1:ok(old) - -')
    world.pass(5_000)
    assert.is(world.served(), `${owner}:ok(new) 1:ok(old) 2:ok(old) 2:ok(old)`)
  })
}

test.run()

// A loss of writes by a rollback raises the epoch once: from the replica that witnesses the loss,
// through the shardmasters' log, to the groups' versions and revisions.

import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GROUP_SILENT_MS } from '../../../server/base/limits.ts'
import { RULES } from '../../../server/base/rules.ts'
import { membersCommandOf } from '../../../server/shardkv/config/members-config.ts'
import { applyRollback } from '../../../server/shardmaster/recovery/rollback.ts'
import { MemoryStore } from '../../../server/storage/memory.ts'
import { DirectedKeyspace, put } from '../../support/core/directed-keyspace.ts'
import { DirectedShards } from '../../support/core/directed-shards.ts'
import { fixedRules } from '../../support/core/fixed-rules.ts'
import { LOG, removeDirectories, World } from './rolled-back-group.ts'

const test = suite('a loss of writes by a rollback')
test.after(removeDirectories)

/** What happens after the rollback, and how often the epoch then rises. */
const STORIES = {
  'no witness returns': { jumps: 0, run: () => undefined },
  'a witness returns': { jumps: 1, run: ({ first, restored }) => first.meet(restored) },
  'a witness hears of it from a third replica': {
    jumps: 1,
    run: ({ first, absent }) => first.meet(absent),
  },
  'two witnesses report at once': {
    jumps: 1,
    run({ first, second, restored, absent }) {
      first.meet(restored)
      second.meet(absent)
    },
  },
  'a second witness returns after restarts of the copy and the shardmasters': {
    jumps: 1,
    run(world) {
      world.first.meet(world.restored)
      assert.is(world.jumps(), 1)
      world.restored.start()
      for (const master of world.masters.replicas) master.restart()
      world.second.meet(world.restored)
    },
  },
  'the responses are lost, and the witness restarts': {
    jumps: 1,
    run(world) {
      world.first.meet(world.restored)
      for (let period = 0; period < 3; period++) {
        world.report([world.first], { isResponseLost: true })
        world.first.start()
      }
    },
  },
  'the replica is rolled back a second time': {
    jumps: 2,
    run(world) {
      world.first.meet(world.restored)
      assert.is(world.jumps(), 1)
      world.first.meet(world.restored)
      world.rollBack(world.first)
      world.first.meet(world.restored)
    },
  },
  'a forced recovery has raised the epoch since': {
    jumps: 0,
    run({ masters, first, restored }) {
      masters.pass(GROUP_SILENT_MS)
      const { config } = masters.change({ op: 'recover', gid: 1, replica: 0, formation: LOG })
      assert.ok(config.epoch > 0)
      first.meet(restored)
    },
  },
  'the group has left since': {
    jumps: 1,
    run({ masters, first, restored }) {
      masters.leave(1)
      first.meet(restored)
    },
  },
  'the quarantined data is removed before the cluster version rises': {
    rules: 6,
    jumps: 1,
    run(world) {
      const { first } = world
      first.meet(world.restored)
      first.losses.report()
      assert.equal(first.sent, [])
      rmSync(first.quarantined[0], { recursive: true })
      first.start()
      world.setVersion(7)
    },
  },
  'one witness ran a release that takes no notes': {
    rules: 6,
    jumps: 1,
    run(world) {
      const { first, second, restored } = world
      first.start({ takesNotes: false })
      first.meet(restored)
      first.meet(restored)
      world.setVersion(7)
      assert.is(world.jumps(), 1)
      second.meet(restored)
    },
  },
  'a directory was quarantined for another cause, and has no votes': {
    jumps: 0,
    run({ first }) {
      mkdirSync(join(first.dir, 'lost-writes-1'))
      first.start()
    },
  },
}

for (const [story, { rules = 7, jumps, run }] of Object.entries(STORIES)) {
  test(`${story}: the epoch rises ${['not again', 'once', 'twice'][jumps]}`, () => {
    const world = new World(rules)
    run(world)
    assert.is(world.jumps(), jumps)
  })
}

test('an emptied witness reports before it has learned the cluster version again', () => {
  const world = new World(7)
  world.first.meet(world.restored)
  world.rules = 0
  assert.is(world.jumps(), 1)
})

test('shardmasters below version 7, or with a history that is behind, log no loss', () => {
  for (const hinder of [
    world => Object.assign(world.masters, { rules: fixedRules(RULES[6]) }),
    world => world.poll({ after: 9 }),
  ]) {
    const world = new World(7)
    world.first.meet(world.restored)
    hinder(world)
    const { length } = world.masters.log
    world.report([world.first])
    assert.is(world.masters.log.length, length)
  }
})

test('a forced recovery of the shardmasters drops an undecided loss, which is reported again', () => {
  const world = new World(7)
  world.first.meet(world.restored)
  world.report([world.first])
  assert.ok(world.masters.first.machine.omitsUndecided(world.masters.log.at(-1).command, 7))
})

function recordLoss(shards) {
  const loss = { gid: 1, id: 'a/2/7', replica: 2, formation: 'g1' }
  new MemoryStore().transact(transaction => {
    shards.configs.push(applyRollback(transaction, loss, shards.configs.at(-1), shards.wallMs))
  })
  shards.pass(500)
  return shards.configs.at(-1)
}

test('versions and revisions jump and watches end, also in a shard that has moved away', () => {
  const keyspace = new DirectedKeyspace()
  const { shards } = keyspace
  keyspace.write(put('k'))
  keyspace.move(2)
  const watch = keyspace.send([keyspace.changes(3, { waitMs: 60_000 })])
  shards.pass(100)
  assert.is(keyspace.resultsOf(watch), null)
  const { epoch } = recordLoss(shards)
  assert.is(keyspace.resultsOf(watch)[0].failure, 'compacted')
  assert.ok(keyspace.status.revision > 2 ** 40)
  assert.is(keyspace.get('k'), 'v')
  const puts = [shards.put(1, 'd', 'x'), shards.put(2, 'e', 'x')]
  shards.settle()
  for (const id of puts) assert.ok(shards.replies.get(id).version > epoch)
})

test('a group below cluster version 7 logs no configuration with that cause', () => {
  const shards = new DirectedShards(1, {}, () => 6)
  shards.configure(1, 1, 1, 1)
  shards.settle()
  const config = recordLoss(shards)
  assert.is(shards.adopted(1), 1)
  const { state } = shards.life(1).machine
  assert.is(membersCommandOf(state, [config], RULES[6]), null)
  assert.ok(membersCommandOf(state, [config], RULES[7]))
})

test.run()

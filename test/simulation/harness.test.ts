// The simulation's own rules: it demands progress only of a healthy majority, destroys only disks
// that a group can spare, and reports no correct handoff as a violation.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DEFAULT_SETTINGS } from '../../server/paxos/settings.ts'
import { dataKey } from '../../server/shardkv/layout.ts'
import { MemoryStore } from '../../server/storage/memory.ts'
import { Random } from '../support/random.ts'
import { Cluster } from './cluster.ts'
import { Healing } from './healing.ts'
import { Membership } from './membership.ts'
import { CALM } from './network.ts'
import { drawOptions } from './options.ts'
import { ShardOracle } from './shard-oracle.ts'
import { lifeOf } from './voters.ts'
import { World } from './world.ts'

const test = suite('simulation harness')
const SECOND = 1_000_000

/** One group whose members can change. Its last voter is outside the core, and draws `ailment`. */
function healedGroup(replicas, ailment, spares = 1) {
  const cluster = new Cluster({
    ...drawOptions(1, { isSingle: true, seconds: 20 }),
    kind: 'register',
    shardmasters: 0,
    replicas,
    spares,
    weather: CALM,
    settings: DEFAULT_SETTINGS,
  })
  const { world } = cluster
  cluster.startAll()
  assert.ok(world.runWhile(() => cluster.leader(1) !== null, 10 * SECOND))
  const outsider = cluster.node(1, replicas - 1)
  cluster.atlas.destroy(outsider)
  const healing = new Healing(cluster, { shuffled: nodes => nodes, pick: () => ailment })
  healing.healCore()
  const reaches = condition => world.runWhile(condition, world.now + 60 * SECOND)
  return { cluster, healing, outsider, reaches }
}

test('healing restores a voter that the majority needs', () => {
  const { healing, outsider, reaches } = healedGroup(2, 'down')
  assert.ok(outsider.isUp)
  assert.ok(reaches(() => healing.leader(1) !== null))
})

test('healing leaves a voter down that the majority can spare', () => {
  const { healing, outsider, reaches } = healedGroup(3, 'down')
  assert.not(outsider.isUp)
  assert.ok(reaches(() => healing.leader(1) !== null))
})

test('healing restores a slow disk once a change of members makes its vote necessary', () => {
  const { cluster, outsider, reaches } = healedGroup(3, 'slow')
  const isSlow = () => outsider.disk.speed !== cluster.options
  cluster.world.runTo(cluster.world.now + SECOND)
  assert.ok(isSlow())
  cluster.oracle.voters(1).begin([
    { replica: 0, incarnation: cluster.node(1, 0).incarnation },
    { replica: 2, incarnation: outsider.incarnation },
  ])
  assert.ok(reaches(() => !isSlow()))
})

test('healing finds a leader that was left down and started late', () => {
  const { cluster, healing, outsider, reaches } = healedGroup(1, 'down', 0)
  assert.is(healing.leader(1), null)
  outsider.start()
  assert.ok(reaches(() => cluster.leader(1) === outsider))
  assert.ok(healing.leader(1) === outsider)
})

/** Whether replica 0 may lose its disk, where `voters` replaced `former` from slot 10 on. */
function canLoseFirstDisk({ former, voters, durableSlots }) {
  const nodes = durableSlots.map((decided, replica) => ({
    address: { gid: 1, replica },
    incarnation: 'a',
    status: () => ({ slots: { decided: 9 } }),
    rebuild: () => ({ decided }),
  }))
  const [formerLives, lives] = [former, voters].map(ids => ids.map(id => lifeOf(nodes[id])))
  const cluster = {
    options: { kind: 'register' },
    atlas: { isDestroyed: () => false },
    oracle: { voters: () => ({ formerLives, lives, from: 10, isCalm: true }) },
    group: () => nodes,
  }
  return new Membership(cluster, new Random(1, 'membership')).canDestroy(nodes[0])
}

test('a removed replica keeps its disk until the voters have stored the earlier slots', () => {
  const change = { former: [0, 1], voters: [1] }
  assert.not(canLoseFirstDisk({ ...change, durableSlots: [9, 8] }))
  assert.ok(canLoseFirstDisk({ ...change, durableSlots: [9, 9] }))
})

test('one of two voters keeps its disk while it alone has stored the addition of a third', () => {
  const change = { former: [0, 1], voters: [0, 1, 2] }
  assert.not(canLoseFirstDisk({ ...change, durableSlots: [9, 8, 8] }))
  assert.ok(canLoseFirstDisk({ ...change, durableSlots: [9, 9, 8] }))
})

test('a shard may differ on arrival only if a transaction followed in the installing slot', () => {
  const handOverChanged = (...laterEvents) => {
    const oracle = new ShardOracle(new World())
    const step = (gid, value, events) => {
      const store = new MemoryStore()
      store.transact(transaction => transaction.put(dataKey(0, 'key'), Buffer.from(value)))
      store.applied = () => 5
      const node = { address: { gid, replica: 0 }, store }
      for (const event of events) oracle.onEvent(node, { config: 2, shard: 0, slot: 5, ...event })
      oracle.onStep(node)
    }
    step(1, 'sent', [{ type: 'handoffFrozen' }])
    step(2, 'changed', [{ type: 'handoffInstalled', keys: 1 }, ...laterEvents])
  }
  assert.throws(() => handOverChanged(), /I10/)
  for (const type of ['atomicHeld', 'atomicDecided', 'atomicFinished']) {
    handOverChanged({ type, client: 'c', number: 1, outcome: 'done', isDone: true })
  }
})

test.run()

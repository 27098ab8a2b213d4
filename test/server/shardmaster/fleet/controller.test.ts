// The controller's rules, one at a time, on a model. test/simulation/machines/ runs it with real
// replicas under faults.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { urlAt } from '../../../../server/shardmaster/fleet/ports.ts'
import {
  planGroup,
  previewDecommission,
  previewDrain,
} from '../../../../server/shardmaster/fleet/previews.ts'
import { ModelFleet, REPAIR_AFTER } from './model-fleet.ts'

const test = suite('the controller')
const LONG = 5 * REPAIR_AFTER
const four = () => new ModelFleet('a b c d', 'a b c', 'd a b', 'c d a').run(5)
const three = () => new ModelFleet('a b c', 'a b c', 'a b c').run(5)
const reasons = fleet => fleet.decision.work.map(({ reason }) => reason).join('\n')

function assertAtRest(fleet) {
  const { length } = fleet.steps
  fleet.run(LONG)
  assert.equal(fleet.steps.slice(length), [])
  assert.equal(fleet.decision, { standstill: null, work: [], steps: [] })
}

test('a healthy, even fleet gets no step', () => {
  const fleet = four()
  assert.equal(fleet.steps, [])
  assertAtRest(fleet)
})

test('the replicas and services of a dead machine move after `repair after`, and not before', () => {
  const fleet = four()
  fleet.machine('a').isUp = false
  assert.equal(fleet.run(REPAIR_AFTER - 1).steps, [])
  assert.match(reasons(fleet), 'shardmaster-a is down: repair begins in 1 s')
  fleet.run(20)
  for (const gid of [0, 1, 2]) assert.is(fleet.voters(gid), 'b c d')
  assert.equal(fleet.machine('a').services, [])
  assert.equal(
    fleet.machine('a').replicas.map(({ order }) => order),
    ['delete', 'delete', 'delete'],
  )
  assert.is(fleet.machine('a').state, 'active')
  assertAtRest(fleet)
})

test('a new leader starts its timers afresh', () => {
  const fleet = four()
  fleet.machine('a').isUp = false
  fleet.run(REPAIR_AFTER - 10).elect()
  assert.equal(fleet.run(REPAIR_AFTER - 1).steps, [])
  assert.is(fleet.run(20).voters(1), 'b c d')
})

test('a machine that only the shardmasters cannot hear keeps its replicas', () => {
  const fleet = four()
  fleet.machine('b').isCutOff = true
  assert.equal(fleet.run(LONG).taken('place'), [])
})

test('a drained machine is repaired only once its time is over', () => {
  const fleet = four()
  Object.assign(fleet.machine('a'), { isUp: false, drainedUntil: LONG * 1000 })
  assert.equal(fleet.run(LONG - 6).steps, [])
  assert.is(fleet.run(20).voters(1), 'b c d')
})

test('without a machine to spare it says so, and records that once', () => {
  const fleet = three()
  fleet.machine('c').isUp = false
  assert.equal(fleet.run(LONG).taken('place'), [])
  assert.match(reasons(fleet), /group 1 has 2 of 3 replicas, but .*add a machine/)
  assert.is(fleet.taken('note').length, 2)
  fleet.add('d', { freeBytes: 2 ** 30 })
  assert.equal(fleet.run(LONG).taken('place'), [])
  assert.match(reasons(fleet), 'group 1 has 2 of 3 replicas, but no machine has room')
  fleet.machine('d').freeBytes *= 10
  assert.is(fleet.run(10).voters(1), 'a b d')
})

test('a machine receives one copy at a time, and one that makes no progress is given up', () => {
  const fleet = three()
  fleet.add('d', { isFilled: false, isStuck: true })
  fleet.machine('c').isUp = false
  assert.is(fleet.run(REPAIR_AFTER + 20).taken('place').length, 1)
  assert.match(reasons(fleet), 'group 1 waits for another copy to d')
  fleet.add('e', { isFilled: false })
  fleet.run(LONG)
  for (const gid of [0, 1]) assert.is(fleet.voters(gid), 'a b e')
  assertAtRest(fleet)
})

test('an added group that has not started is given up at once if a founder is replaced', () => {
  const fleet = three()
  const founders = fleet.machines.map(machine => urlAt(machine, 3))
  fleet.groups.set(3, { voters: [] })
  for (const [replica, { replicas }] of fleet.machines.entries())
    replicas.push({ gid: 3, replica, since: 99, order: 'run', founders })
  fleet.machine('c').isUp = false
  assert.equal(fleet.run(10).taken('stop'), [])
  fleet.add('d', { isFilled: false })
  fleet.machine('c').successor = fleet.machine('d').id
  assert.is(fleet.run(2).taken('stop').length, 3)
})

test('an added group that does not start is given up, but not while others join', () => {
  const fleet = three()
  const { machines } = fleet
  const urlsOf = gid => machines.map(machine => urlAt(machine, gid))
  fleet.groups.set(3, { voters: [] })
  for (const [replica, { replicas }] of machines.entries())
    replicas.push({ gid: 3, replica, since: 99, order: 'run', founders: urlsOf(3) })
  fleet.run(50)
  fleet.groups.set(2, { ...fleet.groups.get(1) })
  fleet.place({ gid: 2, servers: urlsOf(2), seats: machines.map(({ id }) => id) })
  assert.equal(fleet.run(50).taken('stop'), [])
  assert.is(fleet.run(20).taken('stop').length, 3)
})

test('a machine with a new disk is rebuilt in place, and its old id is retired last', () => {
  const fleet = three()
  const old = fleet.machine('c')
  old.isUp = false
  fleet.run(REPAIR_AFTER + 1)
  const fresh = fleet.add('c')
  fleet.run(30)
  assert.equal(fleet.config.seats[1], ['a0', 'b1', fresh.id])
  assert.equal(fleet.steps.at(-1).step, { op: 'retire', machine: old.id })
  assertAtRest(fleet)
})

for (const [when, isStuck] of [
  ['before', true],
  ['after', false],
]) {
  test(`a disk that is mounted again ${when} its successor votes gets its seat back`, () => {
    const fleet = three()
    const old = fleet.machine('c')
    old.isUp = false
    fleet.run(REPAIR_AFTER + 1)
    const fresh = fleet.add('c', { isStuck })
    for (const group of fleet.groups.values()) group.isFlushing = false
    fleet.run(5)
    assert.is(fleet.config.seats[0][2], fresh.id)
    fresh.isUp = false
    fleet.run(10)
    old.isUp = true
    for (const group of fleet.groups.values()) group.isFlushing = true
    fleet.run(2 * REPAIR_AFTER)
    assert.equal(fleet.config.seats[0], ['a0', 'b1', old.id])
    assert.is(fresh.state, 'retired')
    assertAtRest(fleet)
  })
}

test("a shardmaster's directory from before their recovery is kept", () => {
  const fleet = four()
  fleet.machine('c').isUp = false
  fleet.isRebuilt = true
  fleet.elect()
  fleet.run(LONG)
  const orders = fleet.machine('c').replicas.map(({ gid, order }) => `${gid} ${order}`)
  assert.equal(orders, ['0 stop', '2 delete'])
})

test('a group without a majority is left alone', () => {
  const fleet = new ModelFleet('a b c d e f', 'a b c', 'd e f').run(5)
  for (const name of ['e', 'f']) fleet.machine(name).isUp = false
  assert.equal(
    fleet.run(LONG).steps.filter(({ step }) => step.op !== 'note'),
    [],
  )
  assert.match(reasons(fleet), 'group 1 has no leader with a majority')
})

test('it stands still when half of the machines with voters are silent, or when paused', () => {
  const fleet = new ModelFleet('a b c d e f', 'a b d', 'b c e', 'c a f').run(5)
  for (const name of ['d', 'e', 'f']) fleet.machine(name).isUp = false
  assert.equal(fleet.run(LONG).taken('place'), [])
  assert.match(fleet.decision.standstill, '3 of the 6 machines')
  fleet.machine('f').isUp = true
  fleet.pausedBy = 'admin'
  assert.equal(fleet.run(LONG).taken('place'), [])
  assert.match(fleet.decision.standstill, 'paused by admin')
  fleet.pausedBy = null
  assert.is(fleet.run(1).taken('place').length, 2)
})

test('a silent machine stops counting once it is decommissioned, and no other does', () => {
  const fleet = new ModelFleet('a b c d e f g h', 'a b e', 'b c f', 'c d g', 'd a h').run(5)
  fleet.kill('e f g h').run(LONG)
  assert.match(fleet.decision.standstill, '4 of the 8 machines')
  fleet.decommission('a').run(LONG)
  assert.match(fleet.decision.standstill, '4 of the 8 machines')
  fleet.machine('a').state = 'active'
  fleet.kill('d').run(6).decommission('e').run(LONG)
  assert.match(fleet.decision.standstill, '4 of the 7 machines that hold voters')
  fleet.decommission('f').run(LONG)
  assert.match(fleet.decision.standstill, '3 of the 6 machines that hold voters')
  assert.match(fleet.decision.standstill, '(d, g, h)')
  assert.equal(fleet.taken('place'), [])
  fleet.decommission('g').run(LONG)
  assert.equal([fleet.decision.standstill, fleet.voters(0)], [null, 'a b c'])
})

test('a decommissioned machine is emptied, cleaned and retired', () => {
  const fleet = four()
  fleet.machine('a').state = 'decommissioning'
  fleet.run(30)
  for (const gid of [0, 1, 2]) assert.is(fleet.voters(gid), 'b c d')
  const { state, replicas, services } = fleet.machine('a')
  assert.equal({ state, replicas, services }, { state: 'retired', replicas: [], services: [] })
})

test('a working replica does not move while another of its group is down', () => {
  const fleet = three()
  fleet.add('d', { isFilled: false })
  fleet.machine('c').isUp = false
  fleet.machine('b').state = 'decommissioning'
  assert.equal(fleet.run(REPAIR_AFTER - 1).taken('place'), [])
})

test('a voter takes its seat back if its only possible successor dies', () => {
  const fleet = new ModelFleet('a b c', 'a b c').run(5)
  const spare = fleet.add('d', { isStuck: true })
  fleet.machine('c').state = 'decommissioning'
  fleet.run(5)
  spare.isUp = false
  fleet.run(LONG)
  assert.equal(fleet.config.seats[0].filter(Boolean), ['a0', 'b1', 'c2'])
  assert.equal(
    fleet.machine('c').replicas.map(({ order }) => order),
    ['run'],
  )
})

test('a removed replica runs until its removal is durable, and its data stays until full strength', () => {
  const fleet = new ModelFleet('a b c d', 'a b c').run(5)
  fleet.groups.get(0).isFlushing = false
  fleet.machine('c').state = 'decommissioning'
  assert.is(fleet.run(20).voters(0), 'a b d')
  assert.equal(fleet.taken('stop'), [])
  fleet.groups.get(0).isFlushing = true
  fleet.machine('b').isUp = false
  assert.is(fleet.run(20).taken('stop').length, 1)
  assert.equal(fleet.taken('delete'), [])
  fleet.machine('b').isUp = true
  assert.is(fleet.run(20).taken('delete').length, 1)
})

test('a directory from before a recovery is set aside and kept', () => {
  for (const isSameLeader of [true, false]) {
    const fleet = new ModelFleet('a b c d', 'a b c').run(5)
    fleet.machine('c').isUp = false
    fleet.run(10).groups.get(0).formation = 'first+9.0'
    fleet.config.epoch = 1
    if (!isSameLeader) fleet.elect()
    assert.is(fleet.run(LONG).voters(0), 'a b d')
    assert.equal(
      fleet.machine('c').replicas.map(({ order }) => order),
      ['stop'],
    )
  }
})

test('groups are spread over the zones', () => {
  const fleet = new ModelFleet('a@x b@x c@y d@z', 'a b c', 'a b c').run(REPAIR_AFTER)
  for (const gid of [0, 1]) assert.match(fleet.voters(gid), /^[ab] c d$/)
  assertAtRest(fleet)
})

test('a spare is filled, but not with a shardmaster, nor during an upgrade', () => {
  const fleet = new ModelFleet('a b c', 'a b c', 'a b c', 'a b c', 'a b c').run(5)
  fleet.add('manual', { isFilled: false })
  fleet.add('d')
  fleet.isUpgrading = true
  assert.equal(fleet.run(LONG).steps, [])
  fleet.isUpgrading = false
  fleet.run(REPAIR_AFTER)
  assert.equal(
    fleet.machines.map(({ replicas }) => replicas.length),
    [3, 3, 3, 0, 3],
  )
  assert.is(fleet.voters(0), 'a b c')
  assertAtRest(fleet)
})

test('evening out never puts two replicas of a group into one zone', () => {
  const fleet = new ModelFleet('a@x b@y c@z d@z e@z f@z', 'a b c', 'a b d', 'a b e')
  assert.equal(fleet.run(LONG).steps, [])
})

test('the assignments follow a change by hand, also while paused', () => {
  const fleet = three()
  const added = fleet.add('d', { isFilled: false })
  fleet.pausedBy = 'admin'
  fleet.config.addresses[1] = [...fleet.config.addresses[1], urlAt(added, 1)]
  assert.is(fleet.run(5).voters(1), 'a b c d')
})

test('a group that has left is deleted only once it and the shardmasters say that it holds nothing', () => {
  const obstacles = [
    (fleet, isSet) => Object.assign(fleet.groups.get(2), { isEmpty: !isSet }),
    (fleet, isSet) => Object.assign(fleet, { isHandingOver: isSet }),
    (fleet, isSet) => Object.assign(fleet.config, { holders: [isSet ? 2 : 1] }),
  ]
  for (const set of obstacles) {
    const fleet = new ModelFleet('a b c', 'a b c', 'a b c', 'a b c').run(5)
    fleet.config.groups = { 1: fleet.config.groups[1] }
    fleet.groups.get(2).isEmpty = true
    set(fleet, true)
    assert.equal(fleet.run(LONG).steps, [])
    set(fleet, false)
    assert.is(fleet.run(REPAIR_AFTER + 5).taken('forget').length, 3)
    assertAtRest(fleet)
  }
})

test('the previews name targets, refuse without one, and warn of a lost majority', () => {
  assert.match(previewDecommission(three().inputs(), 'a').reason, 'add a machine')
  const fleet = four()
  assert.equal(previewDecommission(fleet.inputs(), 'b').effects.slice(0, 2), [
    'shardmaster-b moves to d',
    'kv1-b moves to c',
  ])
  assert.equal(previewDrain(fleet.inputs(), 'b').warnings, [])
  const { gid, seats } = planGroup(fleet.inputs(), { gid: null, size: null })
  assert.equal({ gid, seats }, { gid: 3, seats: ['b1', 'c2', 'd3'] })
  assert.match(planGroup(fleet.inputs(), { gid: null, size: 5 }).reason, 'needs 5 machines')
  assert.match(planGroup(fleet.inputs(), { gid: 2, size: 3 }).reason, 'has been used')
  fleet.machine('d').isUp = false
  assert.equal(previewDrain(fleet.run(6).inputs(), 'b').warnings, [
    'group 1 has no majority without b',
  ])
})

test('a drain warns of nothing while a new leader has not reported yet', () => {
  const fleet = four()
  fleet.leaderOf = () => null
  assert.equal(previewDrain(fleet.run(6).inputs(), 'b').warnings, [])
  fleet.machine('d').isUp = false
  assert.equal(previewDrain(fleet.run(12).inputs(), 'b').warnings, [
    'group 1 has no majority without b',
  ])
})

test('a spare that one decommission needs is not promised to a second', () => {
  const fleet = new ModelFleet('a b c d', 'a b c').run(5)
  fleet.machine('b').state = 'decommissioning'
  assert.match(previewDecommission(fleet.inputs(), 'c').reason, 'add a machine')
  fleet.add('e')
  fleet.pausedBy = 'admin'
  assert.is(previewDecommission(fleet.run(1).inputs(), 'c').effects[0], 'shardmaster-c moves to e')
})

test.run()

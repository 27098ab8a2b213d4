// Small groups grow to three replicas: the controller's rule on a model, and what the registry
// records for each way in which a group gets its size.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { fixedRules } from '../../../support/core/fixed-rules.ts'
import { Agent, Shardmasters, seatingOf } from './agents.ts'
import { ModelFleet, REPAIR_AFTER } from './model-fleet.ts'

const test = suite('the growth of groups')
const LONG = 5 * REPAIR_AFTER
const reasons = fleet => fleet.decision.work.map(({ reason }) => reason).join('\n')
const sizes = fleet => [...fleet.groups.values()].map(({ voters }) => voters.length)

/** The shardmasters and two groups, on all of these machines. */
function foundedOn(names, growth = { 0: true, 1: true, 2: true }) {
  const plain = names.replace(/@\w+/g, '')
  const fleet = new ModelFleet(names, plain, plain, plain)
  return Object.assign(fleet, { growth, serviceCopies: 2 }).run(5)
}

function withAdded(fleet, names, fields = {}) {
  for (const name of names.split(' ')) fleet.add(name, fields)
  return fleet
}

for (const [founders, added] of [
  ['a', 'b c'],
  ['a b', 'c'],
]) {
  test(`a cluster on ${founders} grows to ${added} in one step a group, and comes to rest`, () => {
    const fleet = withAdded(foundedOn(founders), added).run(LONG)
    for (const gid of [0, 1, 2]) assert.is(fleet.voters(gid), 'a b c')
    assert.is(fleet.taken('place').length, 3)
    assert.equal(fleet.machines.flatMap(({ services }) => services).sort(), [
      ...['archive', 'archive', 'dashboard', 'dashboard'],
    ])
    assert.equal(fleet.decision, { standstill: null, work: [], steps: [] })
  })
}

test('two machines are too few, and there is nothing to wait for', () => {
  const fleet = withAdded(foundedOn('a'), 'b').run(LONG)
  assert.equal([sizes(fleet), fleet.decision.work], [[1, 1, 1], []])
})

test('a size that was chosen, or may have been, stays', () => {
  const fleet = withAdded(foundedOn('a', { 0: true, 1: false }), 'b c').run(LONG)
  assert.equal([sizes(fleet), fleet.decision.work], [[3, 1, 1], []])
})

for (const [state, fields, reason] of [
  ['silent', { isUp: false }, 'fewer than 3 machines respond'],
  ['drained', { drainedUntil: 1e9 }, 'are not drained'],
  ['full', { freeBytes: 2 ** 30 }, 'no machine has room'],
]) {
  test(`no group stops at two voters while the third machine is ${state}`, () => {
    const fleet = withAdded(foundedOn('a'), 'b')
    const healthy = { ...fleet.add('c') }
    Object.assign(fleet.machine('c'), fields)
    assert.equal(sizes(fleet.run(LONG)), [1, 1, 1])
    assert.match(reasons(fleet), new RegExp(`group 1 has 1 of 3 replicas, but .*${reason}`))
    for (const name of Object.keys(fields)) fleet.machine('c')[name] = healthy[name]
    assert.equal(sizes(fleet.run(LONG)), [3, 3, 3])
  })
}

test('a machine must stay up for a while, and receives one copy at a time', () => {
  const fleet = withAdded(foundedOn('a'), 'b c', { isStuck: true })
  assert.equal(fleet.run(9).taken('place'), [])
  assert.is(fleet.run(20).taken('place').length, 1)
  assert.match(reasons(fleet), 'group 1 has 1 of 3 replicas; b is receiving another replica')
})

test('the new replicas go to other zones', () => {
  const fleet = withAdded(foundedOn('a@1'), 'b@1 c@2 d@2 e@3').run(11)
  assert.equal(fleet.taken('place')[0].step.seats, ['a0', 'c2', 'e4'])
})

test('no group grows while the controller is paused, or without a majority', () => {
  const paused = Object.assign(withAdded(foundedOn('a'), 'b c'), { pausedBy: 'ada' })
  assert.equal(paused.run(LONG).taken('place'), [])
  const halted = new ModelFleet('a b c d e', 'a b c', 'a d')
  halted.growth = { 1: true }
  halted.machine('d').isUp = false
  assert.equal(halted.run(LONG).taken('place'), [])
})

test('a learner whose machine dies is replaced', () => {
  const fleet = withAdded(foundedOn('a'), 'b c', { isStuck: true }).run(12)
  fleet.machine('b').isStuck = false
  fleet.machine('c').isUp = false
  fleet.add('d')
  fleet.run(LONG)
  for (const gid of [0, 1, 2]) assert.is(fleet.voters(gid), 'a b d')
})

/** Real shardmasters with this many machines, and what `shardctl` asks of them. */
class Operator {
  constructor(machines, limits = {}) {
    this.masters = new Shardmasters(limits)
    this.agents = this.masters.admit(machines)
  }

  get growth() {
    return this.masters.view().growth
  }

  /** Adds and joins a group. Returns its size. */
  add(gid, size = null) {
    const { masters, agents } = this
    assert.is(masters.act({ op: 'addGroup', gid, size }).type, 'actionResult')
    const idOf = agent => masters.recordOf(agent).replicas.find(one => one.gid === gid)?.replica
    const members = agents.filter(one => idOf(one) >= 0).sort((a, b) => idOf(a) - idOf(b))
    masters.take({ op: 'join', ...seatingOf(gid, members) })
    return members.length
  }

  /** As `shardctl members` does. `numbers`: machines by replica id, with 0 for an unused id. */
  seat(gid, ...numbers) {
    const members = numbers.map(number => this.agents[number - 1] ?? null)
    const { servers } = seatingOf(gid, members)
    assert.is(this.masters.change({ op: 'address', gid, servers }).type, 'config')
  }

  grow(gids, isOn) {
    return this.masters.act({ op: 'grow', gids, isOn })
  }

  admit(number, fields) {
    const agent = new Agent(number, fields)
    assert.is(agent.report(this.masters).type, 'assigned')
    this.agents.push(agent)
  }
}

const folderOf = size => {
  const founders = gid =>
    seatingOf(
      gid,
      [1, 2, 3].slice(0, size).map(n => new Agent(n)),
    ).servers
  const replicas = [{ gid: 1, replica: 0, founders: founders(1) }]
  return { firstStart: { replicas, services: [], replaces: null } }
}

/** The machines, the operator's steps, and what the registry then records. */
const WAYS = {
  'create on one machine': [1, [['add', 1]], { 0: true, 1: true }],
  'create on two machines': [2, [['add', 1]], { 0: true, 1: true }],
  'create on three machines': [3, [['add', 1]], { 0: true }],
  'create --replicas 1': [1, [['add', 1, 1]], { 0: true, 1: false }],
  'group add on too few machines': [
    1,
    [
      ['add', 1],
      ['add', 2],
    ],
    { 0: true, 1: true, 2: true },
  ],
  'group add --replicas 2': [
    3,
    [
      ['add', 1],
      ['add', 2, 2],
    ],
    { 0: true, 2: false },
  ],
  'group add after a chosen size': [
    3,
    [
      ['add', 1, 1],
      ['add', 2],
    ],
    { 0: true, 1: false, 2: false },
  ],
  'members add': [
    1,
    [
      ['add', 1],
      ['admit', 2],
      ['seat', 1, 1, 2],
    ],
    { 0: true, 1: true },
  ],
  'members remove': [
    2,
    [
      ['add', 1],
      ['seat', 1, 1, 0],
    ],
    { 0: true, 1: false },
  ],
  'members remove of a shardmaster': [
    3,
    [
      ['seat', 0, 1, 2, 3],
      ['seat', 0, 1, 2, 0],
    ],
    { 0: false },
  ],
  'members replace': [
    2,
    [
      ['add', 1],
      ['admit', 3],
      ['seat', 1, 1, 0, 3],
    ],
    { 0: true, 1: true },
  ],
  'group grow': [
    1,
    [
      ['add', 1, 1],
      ['grow', [], true],
    ],
    { 0: true, 1: true },
  ],
  'group grow --undo': [
    1,
    [
      ['add', 1],
      ['grow', [1], false],
    ],
    { 0: true, 1: false },
  ],
  'init --replicas 1': [0, [['admit', 1, folderOf(1)]], { 0: false, 1: false }],
  init: [0, [['admit', 1, folderOf(3)]], undefined],
}

for (const [way, [machines, steps, growth]] of Object.entries(WAYS)) {
  test(`the registry records whether the size was chosen: ${way}`, () => {
    const operator = new Operator(machines)
    for (const [step, ...args] of steps) operator[step](...args)
    assert.equal(operator.growth, growth)
  })
}

test('a new group has three replicas while the others still grow', () => {
  const operator = new Operator(1)
  assert.is(operator.add(1), 1)
  operator.admit(2)
  assert.is(operator.add(2), 1)
  operator.admit(3)
  assert.is(operator.add(3), 3)
})

test('cluster version 6 records nothing, and its groups grow once an operator says so', () => {
  const operator = new Operator(2, RULES[6])
  const { masters } = operator
  operator.add(1, 2)
  operator.seat(0, 1, 2, 0)
  operator.seat(1, 1, 0)
  assert.match(operator.grow([], true).detail, 'cluster version 7')
  assert.not(masters.first.dump().some(line => line.includes('growth')))
  masters.rules = fixedRules(RULES[7])
  assert.is(operator.growth, undefined)
  assert.match(operator.grow([7], true).detail, 'there is no group 7')
  assert.equal(operator.grow([], true).result.effects, [
    'the shardmaster group grows to 3 replicas once there are 3 machines',
    'group 1 grows to 3 replicas once there are 3 machines',
  ])
  assert.equal(operator.growth, { 0: true, 1: true })
})

test.run()

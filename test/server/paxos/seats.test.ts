// In a group under agents, only a learner on the seat's machine is promoted.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DirectedGroup } from '../../support/core/directed-group.ts'

const test = suite('seats of a group')
const QUICK = { electionMax: 900_000, promoteAfter: 0, replaceAfter: 0 }
const [RIGHT, WRONG] = ['a', 'b'].map(digit => digit.repeat(16))

/** Replica 0 leads. The seats are in effect, and `replica` is wanted as a voter. */
function seated(replica, seat) {
  const group = new DirectedGroup(3, QUICK)
  group.campaign(0)
  group.settle()
  group.wanted = [...new Set([0, 1, 2, replica])]
  group.seats = seat === null ? null : group.wanted.map(id => (id === replica ? seat : `m${id}`))
  group.request(0, 'x')
  group.settle()
  return group
}

function startEmpty(group, replica, machineId) {
  group.managed.set(replica, { machineId, isLearner: true })
  if (replica === group.lives.length) group.add()
  else group.restart(replica, true)
  group.pass(3_000)
}

const votes = (group, replica) =>
  group.status(0).members.some(one => one.incarnation === group.life(replica).incarnation)
const refusals = group =>
  group.told.flatMap(({ events }) => events.filter(({ type }) => type === 'learnerRefused'))

const WAYS = { 'replaces a silent voter': 2, 'joins the voters': 3 }
/** The seat's machine (null in a group without seats), the learner's, and whether it is promoted. */
const LEARNERS = {
  "on the seat's machine": [RIGHT, RIGHT, true],
  'on another machine': [RIGHT, WRONG, false],
  'without an agent, for a managed seat,': [RIGHT, '', false],
  'under an agent, for an unmanaged seat,': ['', WRONG, false],
  'without an agent, for an unmanaged seat,': ['', '', true],
  'in a group without seats': [null, WRONG, true],
}

for (const [way, replica] of Object.entries(WAYS)) {
  for (const [where, [seat, machine, isPromoted]] of Object.entries(LEARNERS)) {
    test(`a learner ${where} ${isPromoted ? '' : 'never '}${way}`, () => {
      const group = seated(replica, seat)
      startEmpty(group, replica, machine)
      assert.equal([group.life(replica).machine.log, votes(group, replica)], ['x', isPromoted])
      const { incarnation } = group.life(replica)
      const refusal = { type: 'learnerRefused', replica, incarnation, machine, seat }
      assert.equal(refusals(group), isPromoted ? [] : [refusal])
    })
  }
}

test('a voter that was replaced does not get its vote back with its old directory', () => {
  const group = seated(2, WRONG)
  group.managed.set(2, { machineId: WRONG })
  group.restart(2)
  const old = group.life(2)
  group.seats = group.seats.with(2, RIGHT)
  group.request(0, 'y')
  group.settle([0, 1])
  startEmpty(group, 2, RIGHT)
  assert.ok(votes(group, 2))
  group.lives[2] = old
  group.pass(3_000)
  assert.equal([old.machine.log, votes(group, 2)], ['xy', false])
  assert.equal(
    refusals(group).map(({ machine }) => machine),
    [WRONG],
  )
})

for (const learners of [[], [0], [1, 2]]) {
  const outcome = learners.length === 0 ? 'bootstrap a group' : 'bootstrap no second group'
  test(`empty replicas, of which [${learners}] are started as learners, ${outcome}`, () => {
    const group = new DirectedGroup(3, QUICK)
    for (const replica of learners) group.managed.set(replica, { isLearner: true })
    for (const replica of [0, 1, 2]) group.restart(replica, true)
    group.pass(2_000)
    const forming = [0, 1, 2].filter(replica => group.status(replica).role === 'forming')
    assert.is(forming.length, learners.length === 0 ? 0 : 3)
  })
}

test.run()

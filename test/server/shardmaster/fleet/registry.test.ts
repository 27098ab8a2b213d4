// The replicated registry: the controller's steps, operators' actions, the history and the store.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeCommand } from '../../../../server/shardmaster/command.ts'
import { Agent, entriesOf, idOf, Shardmasters, seatingOf } from './agents.ts'

const test = suite('registry of machines')
const DAY_MS = 86_400_000

/** Group 1 runs on the first three machines. */
function seated(count = 4, limits = {}) {
  const masters = new Shardmasters(limits)
  const agents = masters.admit(count)
  masters.seat(1, agents.slice(0, 3))
  return { masters, agents }
}

const entryOn = (masters, agent) => {
  const [{ gid, since }] = masters.recordOf(agent).replicas
  return { machine: agent.id, gid, since }
}

test('without machines, the fleet has no timer and adds nothing to the log or the store', () => {
  const masters = new Shardmasters()
  const wakeAt = masters.pass(1).first.machine.wakeAt()
  masters.join(1)
  assert.equal(masters.view().machines, [])
  assert.is(masters.first.machine.wakeAt(), wakeAt)
  assert.ok(wakeAt > 10_000_000)
  assert.is(masters.pass(10_000).log.length, 2)
  assert.not(masters.first.dump().some(line => line.startsWith('"m')))
})

test('a step makes its configuration as the controller, and assigns the replicas', () => {
  const { masters, agents } = seated()
  assert.equal(masters.recordOf(agents[0]).replicas[0].founders, null)
  const { gid, servers, seats } = seatingOf(1, [null, ...agents.slice(1)])
  const { cause, seats: named } = masters.take({ op: 'place', gid, servers, seats }).query()
  assert.equal(cause, { op: 'address', gid, servers, actor: 'controller', reason: 'to place' })
  assert.equal(named, { 1: seats })
  assert.equal(
    agents.map(agent => entriesOf(masters.recordOf(agent))),
    [['1/0 run'], ['1/1 run'], ['1/2 run'], ['1/3 run']],
  )
  assert.equal(agents[3].report(masters).assignment.groups[1], servers)
  const { entry, ...event } = masters.first.events.at(-1)
  assert.equal(event, { type: 'fleetChanged', gid: 1, isLeader: true })
  assert.equal([entry, entry.slot], [masters.view().history[0], masters.log.length])
  assert.is(agents[3].record.replicas[0].since, entry.revision)
})

test('an entry goes through stop and delete, and a service moves as a whole', () => {
  const { masters, agents } = seated()
  const entry = entryOn(masters, agents[0])
  const after = op => entriesOf(masters.take({ op, ...entry }).recordOf(agents[0]))
  assert.equal(['delete', 'forget', 'stop', 'delete', 'stop', 'forget'].map(after), [
    ...[['1/0 run'], ['1/0 run'], ['1/0 stop']],
    ...[['1/0 delete'], ['1/0 delete'], []],
  ])
  for (const { id } of agents) masters.take({ op: 'serve', service: 'dashboard', machine: id })
  assert.equal(
    agents.map(agent => masters.recordOf(agent).services),
    [[], [], [], ['dashboard']],
  )
})

test('orders list the copies of a service by seniority, from cluster version 5', () => {
  const after = limits => {
    const { masters, agents } = seated(4, limits)
    const keeps = agents.map(({ id }) => id)
    for (const at of [2, 0, 1])
      masters.take({ op: 'serve', service: 'archive', machine: keeps[at], keeps })
    return agents[0].report(masters).assignment.services
  }
  const archives = [3, 1, 2].map(number => `https://m${number}.test:4200`)
  assert.equal(after({}), { archive: archives[0], dashboard: null, archives })
  assert.equal(after({ serviceCopies: 1 }), { archive: archives[2], dashboard: null })
})

test('a step that does not fit changes nothing, and the rest of its batch is applied', () => {
  const { masters, agents } = seated(5)
  const [one, two, three, four, retired] = agents
  masters.take({ op: 'retire', machine: retired.id })
  const elsewhere = seatingOf(1, [one, two, three, new Agent(9)])
  const steps = [
    { op: 'place', ...seatingOf(1, [one, two, three, retired]) },
    { op: 'place', ...elsewhere },
    { op: 'place', ...elsewhere, seats: [one.id, two.id, three.id, four.id] },
    { op: 'place', ...seatingOf(1, [null, two, three, one]) },
    { op: 'place', ...seatingOf(7, [four]) },
    { op: 'found', gid: 1, seats: [four.id] },
    { op: 'found', gid: 0, seats: [four.id] },
    { op: 'found', gid: 2, seats: [four.id, four.id] },
    { op: 'found', gid: 2, seats: [retired.id] },
    { op: 'stop', machine: one.id, gid: 1, since: 999 },
    { op: 'serve', service: 'archive', machine: retired.id },
    { op: 'retire', machine: idOf(9) },
  ]
  const [before, config] = [masters.view(), masters.query()]
  const after = masters.take(...steps, { op: 'note' }).view()
  assert.equal([after.machines, masters.query()], [before.machines, config])
  assert.equal([after.revision, after.history[0].op], [before.revision + 1, 'note'])
})

test('a batch is void if the registry or the configuration has changed since its decision', () => {
  const changes = [masters => masters.act({ op: 'pause' }), masters => masters.join(2)]
  for (const change of changes) {
    const { masters, agents } = seated()
    const batch = masters.batchOf({ op: 'retire', machine: agents[3].id })
    change(masters)
    assert.is(masters.decide(batch).recordOf(agents[3]).state, 'active')
  }
})

test('a forced recovery omits a batch that is not known to be decided', () => {
  const masters = new Shardmasters()
  assert.ok(masters.first.machine.omitsUndecided(encodeCommand(masters.batchOf()), 4))
})

test("the leader runs the controller, whose assignments follow a person's change", () => {
  const { masters, agents } = seated()
  const { servers, seats } = seatingOf(1, agents)
  masters.change({ op: 'address', gid: 1, servers })
  masters.run(1, agents)
  assert.equal([entriesOf(agents[3].record), masters.query().seats[1]], [['1/3 run'], seats])
  assert.is(masters.view().history[0].purpose, 'follow')
})

test('a step that would fail stays out of the log, and shows as blocked work', () => {
  const masters = new Shardmasters()
  const agents = masters.admit(1)
  masters.take({ op: 'found', gid: 100, seats: [agents[0].id] })
  masters.join(99, seatingOf(99, agents).servers)
  const logged = masters.log.length
  masters.run(10, agents)
  assert.is(masters.log.length, logged)
  const { state, reason } = masters.view().work.find(({ gid }) => gid === 99)
  assert.is(state, 'blocked')
  assert.match(
    reason,
    'the step place is refused: on machine m1, group 100 has the port of group 99',
  )
})

test('no group is added during a restore, and the controller stands still', () => {
  const { masters, agents } = seated()
  masters.change({ op: 'restore', step: 'begin', backup: 'a'.repeat(64), version: 1 })
  masters.run(1, agents)
  assert.match(masters.act({ op: 'addGroup', gid: 2, size: 3 }).detail, 'restore is in progress')
  assert.match(masters.view().standstill, 'restore is in progress')
  masters.take({ op: 'join', ...seatingOf(2, agents) })
  assert.not(2 in masters.query().groups)
})

test('each action has one effect, however often it is repeated, and none in a preview', () => {
  const { masters, agents } = seated(5)
  const named = name => masters.view().machines.find(machine => machine.name === name)
  masters.take({ op: 'retire', machine: agents[4].id })
  const cases = [
    [{ op: 'pause' }, () => masters.view().pausedBy === 'ada'],
    [{ op: 'resume' }, () => masters.view().pausedBy === null],
    [{ op: 'repairAfter', ms: 1_000 }, () => masters.view().repairAfterMs === 1_000],
    [{ op: 'drain', name: 'm1', forMs: 9 }, () => named('m1').drainedUntil === masters.wallMs + 9],
    [{ op: 'drain', name: 'm1', forMs: 0 }, () => named('m1').drainedUntil === 0],
    [{ op: 'decommission', name: 'm1' }, () => named('m1').state === 'decommissioning'],
    [{ op: 'recommission', name: 'm1' }, () => named('m1').state === 'active'],
    [{ op: 'addGroup', gid: 2, size: 4 }, () => named('m4').replicas[0]?.founders.length === 4],
    [{ op: 'readmit', name: 'm5' }, () => named('m5').state === 'active'],
  ]
  for (const [action, isDone] of cases) {
    const { revision } = masters.view()
    assert.ok(masters.act(action, true).result.effects.length > 0, action.op)
    assert.not(isDone(), action.op)
    for (const _ of [1, 2]) assert.is(masters.act(action).type, 'actionResult', action.op)
    assert.ok(isDone(), action.op)
    const [entry] = masters.view().history
    assert.equal([entry.revision, entry.op, entry.actor], [revision + 1, action.op, 'ada'])
  }
})

test('an action that cannot be carried out is refused with its cause', () => {
  const { masters, agents } = seated()
  masters.take({ op: 'retire', machine: agents[3].id })
  const cases = [
    [{ op: 'decommission', name: 'm1' }, 'conflict', 'add a machine'],
    [{ op: 'decommission', name: 'm9' }, 'unknown-group', 'the machines are m1, m2, m3'],
    [{ op: 'recommission', name: 'm4' }, 'conflict', 'retired already'],
    [{ op: 'drain', name: 'm1', forMs: 30 * DAY_MS + 1 }, 'bad-request', 'at most 30 d'],
    [{ op: 'repairAfter', ms: 999 }, 'bad-request', 'from 1 s to 30 d'],
    [{ op: 'repairAfter', ms: 30 * DAY_MS + 1 }, 'bad-request', 'from 1 s to 30 d'],
    [{ op: 'addGroup', gid: null, size: null }, 'bad-request', 'name the id'],
    [{ op: 'addGroup', gid: 0, size: null }, 'bad-request', 'begin at 1'],
    [{ op: 'addGroup', gid: 2, size: 0 }, 'bad-request', '1 to 9 replicas'],
    [{ op: 'addGroup', gid: 2, size: 4 }, 'conflict', 'needs 4 machines'],
    [{ op: 'addGroup', gid: 2 ** 31, size: 3 }, 'conflict', 'end at 2147483647'],
  ]
  const logged = masters.log.length
  for (const [action, kind, text] of cases) {
    const reply = masters.act(action)
    assert.is(reply.kind, kind, JSON.stringify(action))
    assert.match(reply.detail, text)
  }
  assert.is(masters.log.length, logged)
  assert.is(masters.act({ op: 'addGroup', gid: null, size: null }, true).result.gid, 2)
})

test('a new leader judges a decommission only once the machines could report', () => {
  const { masters, agents } = seated()
  const action = { op: 'decommission', name: 'm1' }
  assert.is(masters.elect(1).act(action, true).type, 'overloaded')
  masters.run(1, agents)
  assert.match(masters.act(action, true).result.effects[0], 'moves to m4')
})

test('the history is bounded, and a restarted replica has the same state as the others', () => {
  const { masters, agents } = seated(4, { fleetHistoryKept: 5 })
  const restarted = masters.replicas[2]
  const changes = [
    () => masters.take({ op: 'serve', service: 'archive', machine: agents[3].id }),
    () => masters.act({ op: 'drain', name: 'm2', forMs: 1_000 }),
    () => masters.take({ op: 'place', ...seatingOf(1, [null, ...agents.slice(1)]) }),
    () => masters.take({ op: 'serve', service: 'archive', machine: agents[1].id }),
    () => masters.take({ op: 'retire', machine: agents[0].id }),
    () => masters.act({ op: 'readmit', name: 'm1' }),
  ]
  for (const change of changes) {
    restarted.restart()
    change()
    assert.equal(restarted.dump(), masters.first.dump())
  }
  assert.is(restarted.dump().filter(line => line.startsWith('"mh')).length, 5)
  const { history } = masters.view()
  assert.equal(masters.elect(2).view().history, history)
  assert.equal(
    masters.view(2).history.map(({ op }) => op),
    ['readmit', 'retire'],
  )
})

test('a configuration names the operator whose order it carries out, from cluster version 6', () => {
  const actorsOf = limits => {
    const { masters, agents } = seated(5, limits)
    const after = (op, purpose, seating) => {
      const batch = masters.batchOf({ op, ...seating })
      batch.command.steps[0].purpose = purpose
      masters.decide(batch)
      assert.equal(masters.query().seats[seating.gid], seating.seats)
      return masters.query().cause.actor
    }
    masters.act({ op: 'addGroup', gid: 2, size: 1 })
    const founder = agents.find(one => masters.recordOf(one).replicas.some(({ gid }) => gid === 2))
    masters.act({ op: 'decommission', name: 'm1' })
    return [
      after('join', 'group', seatingOf(2, [founder])),
      after('place', 'decommission', seatingOf(1, [null, ...agents.slice(1, 4)])),
      after('place', 'repair', seatingOf(1, [null, null, ...agents.slice(2)])),
    ]
  }
  assert.equal(actorsOf({}), ['ada', 'ada', 'controller'])
  assert.equal(actorsOf({ namesOperators: false }), Array(3).fill('controller'))
})

test.run()

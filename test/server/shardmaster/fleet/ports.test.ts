// Groups with ids above 99, whose ports the registry records.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import {
  initialState,
  planMachine,
  withOrders,
  withPlanDone,
} from '../../../../server/shardmaster/fleet/agent-plan.ts'
import { portIndexOf } from '../../../../server/shardmaster/fleet/ports.ts'
import { Agent, entriesOf, Shardmasters, seatingOf } from './agents.ts'

const test = suite('recorded ports')

const indexesOn = (masters, agent) => masters.recordOf(agent).replicas.map(portIndexOf)
const add = (masters, gid, isPreview = false) =>
  masters.act({ op: 'addGroup', gid, size: 1 }, isPreview)

/** Group 150 runs on the first three of four machines, which have nothing else. */
function seated() {
  const masters = new Shardmasters()
  const agents = masters.admit(4)
  const seating = { ...seatingOf(49, agents.slice(0, 3)), gid: 150 }
  masters.take({ op: 'found', gid: 150, seats: seating.seats }).take({ op: 'join', ...seating })
  for (const agent of agents) agent.report(masters)
  return { masters, agents }
}

test('below cluster version 5, an id above 99 is refused by the log', () => {
  const masters = new Shardmasters(RULES[4])
  const [agent] = masters.admit(1)
  masters.take({ op: 'found', gid: 150, seats: [agent.id] })
  assert.equal(indexesOn(masters, agent), [])
  add(masters, 99)
  assert.not.match(JSON.stringify(agent.report(masters)), 'portIndex')
})

test('each group gets a port of its own, until all 99 are taken', () => {
  const masters = new Shardmasters()
  const [agent] = masters.admit(1)
  add(masters, 49)
  assert.match(add(masters, 150, true).result.effects.join(), 'base port + 148')
  for (let count = 0; count < 98; count++) add(masters, 150 + 99 * count)
  assert.is(new Set(indexesOn(masters, agent)).size, 99)
  const entry = { machine: agent.id, gid: 49, since: masters.recordOf(agent).replicas[0].since }
  masters.take({ op: 'stop', ...entry })
  assert.match(add(masters, 20_000).detail, 'all 99 ports for groups are taken')
  add(masters.take({ op: 'forget', ...entry }), 20_000)
  assert.is(indexesOn(masters, agent).at(-1), 49)
  assert.equal(masters.replicas[1].dump(), masters.first.dump())
})

test('a group from a folder that starts late shares no machine with the holder of its port', () => {
  const { masters, agents } = seated()
  const replicas = [{ gid: 49, replica: 0, founders: ['https://m5.test:4149'] }]
  const late = new Agent(5, { firstStart: { replicas, services: [], replaces: null } })
  late.report(masters)
  masters.take({ op: 'place', ...seatingOf(49, [...agents.slice(0, 3), late]), gid: 150 })
  assert.equal(entriesOf(masters.recordOf(late)), ['49/0 run'])
  masters.take({ op: 'retire', machine: agents[3].id })
  assert.match(masters.act({ op: 'decommission', name: 'm1' }, true).detail, 'no other machine')
})

test('a group that is founded again keeps its port', () => {
  const { masters, agents } = seated()
  const action = { op: 'refoundGroup', gid: 150 }
  const machines = agents.slice(1).map(({ id }) => id)
  const result = { effects: [], warnings: [], gid: 150 }
  const command = { op: 'act', action, actor: 'ada', machines, reason: '', result }
  masters.decide({ type: 'fleet', command })
  assert.equal(masters.query().groups[150], seatingOf(49, agents.slice(1)).servers)
  assert.equal(indexesOn(masters, agents[3]), [49])
})

test("after a rebuild, one agent's record gives the addresses of its group's other machines", () => {
  const { masters: lost, agents } = seated()
  const cause = { op: 'rebuild', from: lost.query().num, actor: 'ada', reason: 'fire' }
  const configs = [{ ...lost.query(), num: 2_000, cause }]
  const masters = new Shardmasters().decide({ type: 'rebuild', configs, formations: new Map() })
  assert.is(masters.view().lastGid, 150)
  agents[0].report(masters)
  assert.is(masters.recordOf(agents[1]).name, 'm2.test:4000')
  assert.equal(indexesOn(masters, agents[1]), [49])
  assert.is(agents[1].report(masters).assignment.record.name, 'm2')
})

test('an agent forwards the port of a moved replica, until another group gets it', () => {
  const { masters, agents } = seated()
  const { assignment } = agents[0].report(masters)
  const [entry] = assignment.record.replicas
  let state = initialState(agents[0].id, null)
  const follow = replica => {
    const record = { ...assignment.record, replicas: [replica] }
    state = withOrders(state, { type: 'assigned', assignment: { ...assignment, record } })
    const plan = planMachine(state, { address: record, directories: [], isConfirmed: true })
    state = withPlanDone(state, plan)
    return [plan.replicas.map(({ gid, peers }) => `${gid} ${peers[0]}`), plan.forward]
  }
  assert.equal(follow(entry), [['150 https://m1.test:4149'], []])
  assert.equal(follow({ ...entry, order: 'stop' }), [[], [49]])
  assert.equal(follow({ ...entry, gid: 249 }), [['249 https://m1.test:4149'], []])
  assert.equal(follow({ ...entry, gid: 348 }), [['348 https://m1.test:4149'], []])
})

test.run()

// Founding again under agents: the shardmasters at the agents, and a group through the registry.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { initialState, planMachine } from '../../../../server/shardmaster/fleet/agent-plan.ts'
import {
  adviceOnLoss,
  objectionToRefounding,
  withRefounding,
} from '../../../../server/shardmaster/fleet/agent-refound.ts'
import { Agent, entriesOf, idOf, reportOf, Shardmasters, seatingOf } from './agents.ts'
import { ModelFleet, REPAIR_AFTER } from './model-fleet.ts'

const test = suite('founding again')
const address = reportOf(1)
const URLS = ['', 'https://m1.test:4001', 'https://m2.test:4001']
const ELSEWHERE = ['https://m3.test:4001']
const directory = (gid, since = 5) => {
  return { gid, replica: 0, since, owner: address.id, epoch: 0, isSetAside: false }
}

/** The state of an agent that was assigned a replica of each of these groups. */
function stateWith(...gids) {
  const replicas = gids.map(gid => ({ gid, replica: 0, since: 5, order: 'run', founders: null }))
  const record = { ...address, state: 'active', services: [], epoch: 0, revision: 9, replicas }
  const assignment = { record, groups: {}, services: {}, retired: [] }
  return { ...initialState(address.id, null), founding: 'done', assignment, served: gids }
}

const planOf = (state, directories) =>
  planMachine(state, { address, directories, isConfirmed: false })

test('a founder creates its shardmaster without orders, and no other replica', () => {
  for (const before of [stateWith(0, 1), stateWith(1), initialState(address.id, null)]) {
    assert.equal(planOf(before, []).replicas, [])
    const state = withRefounding(before, address, URLS)
    const { replicas } = planOf(state, [])
    const { since, ...planned } = replicas[0]
    assert.equal(
      [replicas.length, planned],
      [1, { gid: 0, replica: 1, isNew: true, isLearner: false, peers: URLS }],
    )
    assert.is(withRefounding(state, address, URLS), state)
    const directories = [directory(0, since)]
    assert.is(objectionToRefounding(state, { directories, isConfirmed: false }), null)
  }
})

test('any other machine learns the addresses, and leaves its former port closed', () => {
  const state = withRefounding(stateWith(0, 1), address, ELSEWHERE)
  assert.equal(
    [state.assignment.groups[0], entriesOf(state.assignment.record)],
    [ELSEWHERE, ['1/0 run']],
  )
  assert.equal(planOf(state, [directory(1)]).forward, [])
  const spare = withRefounding(initialState(address.id, null), address, ELSEWHERE)
  assert.equal([spare.assignment, spare.firstStart.shardmasters], [null, ELSEWHERE])
})

test("a machine objects while it has orders or a shardmaster's directory", () => {
  const objection = (directories, isConfirmed) =>
    objectionToRefounding(stateWith(0, 1), { directories, isConfirmed })
  assert.match(objection([directory(1)], true), 'gets orders')
  assert.match(objection([directory(0)], false), 'shardctl recover')
  assert.is(objection([directory(1), { ...directory(0), isSetAside: true }], false), null)
})

test('a machine that lacks data says what to do', () => {
  const first = { replicas: [{ gid: 0, replica: 1, founders: URLS }], services: [] }
  for (const state of [initialState(address.id, null), stateWith(0, 1)])
    assert.match(adviceOnLoss(state, []), /check the mount.*refound.*shardctl create/)
  assert.match(adviceOnLoss(stateWith(0, 1), [directory(1)]), 'shardglass refound')
  assert.is(adviceOnLoss(stateWith(0, 1), [directory(0), directory(1)]), null)
  assert.is(adviceOnLoss(stateWith(), []), null)
  assert.is(adviceOnLoss(initialState(address.id, first), []), null)
})

test('an emptied founder waits for the rebuild, and its former disk gets no seat', () => {
  const lost = new Shardmasters()
  lost.seat(1, lost.admit(3))
  const masters = new Shardmasters()
  const machine = reportOf(1, { id: idOf(101) })
  const shardmasters = ['https://m1.test:4001']
  const { record } = withRefounding(
    initialState(machine.id, null),
    machine,
    shardmasters,
  ).assignment
  const founder = new Agent(1, { id: machine.id, record })
  assert.match(founder.report(masters).reason, 'shardctl recover 0')
  const cause = { op: 'rebuild', from: 1, actor: 'ada', reason: 'fire' }
  const configs = [{ ...lost.query(), num: 2_000, cause, addresses: { 0: shardmasters } }]
  masters.decide({ type: 'rebuild', configs, formations: new Map() })
  masters.run(2, [])
  masters.run(3, [founder])
  assert.equal(masters.query().seats[0], [founder.id])
  assert.is(founder.record.replicas[0].founders, null)
})

const EMPTY = {
  ...{ incarnation: 'a', role: 'stranger', formation: null, members: [], config: null },
  ...{
    decided: 0,
    durable: 0,
    bytes: 0,
    receivedBytes: 0,
    clusterVersion: 4,
    isEmpty: true,
    needsRecovery: false,
  },
}

/** Lets the agents report this about each replica that they run. */
function observing(masters, agents, observed) {
  masters.run(1, agents)
  for (const { sent, record } of agents) {
    sent.replicas = record.replicas.map(({ gid, replica, since, order }) => ({
      ...{ gid, replica, since, uncleanExits: 0 },
      ...(order === 'run'
        ? { state: 'running', observed }
        : { state: 'set-aside', observed: null }),
    }))
  }
  masters.run(6, agents)
}

/** Group 1 is on m1 to m3. */
function seated(count) {
  const masters = new Shardmasters()
  const agents = masters.admit(count)
  masters.seat(1, agents.slice(0, 3))
  return { masters, agents }
}

const REFOUND = { op: 'refoundGroup', gid: 1 }

test('a group starts empty on its own machines and on others, once', () => {
  const { masters, agents } = seated(4)
  const [dead, ...live] = agents
  observing(masters, live, EMPTY)
  const before = masters.view().revision
  const { effects, warnings } = masters.act(REFOUND, true).result
  assert.equal(effects, ['group 1 starts with empty directories on m4, m2, m3'])
  assert.match(warnings[0], 'switch off m1 for good')
  assert.is(masters.view().revision, before)
  masters.act(REFOUND)
  const { servers, seats } = seatingOf(1, [live[2], live[0], live[1]])
  assert.equal([masters.query().groups[1], masters.query().seats[1]], [servers, seats])
  assert.equal(entriesOf(masters.recordOf(dead)), ['1/0 stop'])
  assert.equal(entriesOf(masters.recordOf(live[0])), ['1/1 stop', '1/1 run'])
  const founders = () => live.map(one => masters.recordOf(one).replicas.at(-1).founders)
  observing(masters, live, EMPTY)
  assert.equal(founders(), [servers, servers, servers])
  observing(masters, live, { ...EMPTY, role: 'follower', formation: 'new', needsRecovery: true })
  assert.equal(founders(), [null, null, null])
  assert.match(masters.act(REFOUND).detail, 'has a log')
  assert.equal(masters.replicas[1].dump(), masters.first.dump())
})

test('a group that may have data, or lacks machines, is not founded again', () => {
  for (const [observed, detail] of [
    [{ ...EMPTY, role: 'follower', formation: 'old' }, 'kv1-m2 has a log'],
    [{ ...EMPTY, formation: 'old', decided: 7 }, 'kv1-m2 has a log'],
    [null, 'kv1-m2 does not respond'],
    [EMPTY, 'needs 3 machines to begin empty, but no other machine'],
  ]) {
    const { masters, agents } = seated(3)
    observing(masters, agents.slice(1), observed)
    assert.match(masters.act(REFOUND).detail, detail)
    assert.match(masters.act({ ...REFOUND, gid: 2 }).detail, 'there is no group 2')
  }
})

test('a group that still polls is not founded again, though its agents are silent', () => {
  const { masters, agents } = seated(6)
  masters.run(6, agents.slice(3))
  assert.is(masters.act(REFOUND, true).type, 'actionResult')
  masters.first.receive({ gid: 1, replica: 0 }, { type: 'configPoll', after: 1, sizes: [] })
  assert.match(masters.act(REFOUND).detail, 'still hear a majority of group 1')
})

test('the dead machines of an abandoned group are retired, and its directories kept', () => {
  const fleet = new ModelFleet('a b c d e f', 'a b c', 'a b c', 'd e f').run(5)
  for (const name of 'def')
    Object.assign(fleet.machine(name), { isUp: false, state: 'decommissioning' })
  const { 2: _, ...groups } = fleet.config.groups
  fleet.config = { ...fleet.config, groups, abandoned: { 2: fleet.config.num } }
  fleet.run(REPAIR_AFTER + 10)
  for (const name of 'def') assert.is(fleet.machine(name).state, 'retired')
  assert.equal(fleet.taken('delete'), [])
})

test.run()

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  buildReport,
  initialState,
  isCurrent,
  planMachine,
  withOrders,
  withPlanDone,
} from '../../../../server/shardmaster/fleet/agent-plan.ts'
import { epochOf, observe } from '../../../../server/shardmaster/fleet/observe.ts'

const test = suite("an agent's decisions")
const ID = 'a'.repeat(16)
const address = { name: 'a', host: 'a', basePort: 4100, zone: '' }
const urls = (port: number) => ['a', 'b', 'c'].map(host => `https://${host}:${port}`)
const FIRST = {
  replicas: [{ gid: 1, replica: 0, founders: urls(4201) }],
  services: ['archive'],
  replaces: null,
  shardmasters: urls(4101),
}
const WAITING = { type: 'waiting', reason: 'check the mount' }
const REFUSED = { type: 'refused', reason: 'retired' }

const entry = (more = {}) => ({
  gid: 1,
  replica: 0,
  since: 5,
  order: 'run',
  founders: null,
  ...more,
})
const directory = (more = {}) => {
  return { gid: 1, replica: 0, since: 5, owner: ID, epoch: 0, isSetAside: false, ...more }
}

function assigned(replicas, more = {}, groups = { 0: urls(4101), 1: urls(4201) }) {
  const base = { ...address, id: ID, state: 'active', services: [], epoch: 0, revision: 10 }
  const services = { archive: null, dashboard: null }
  const record = { ...base, replicas, ...more }
  return { type: 'assigned', assignment: { record, groups, services, retired: [] } }
}

const after = (...orders) => orders.reduce(withOrders, initialState(ID, null))
const plan = (state, directories, isConfirmed = true) =>
  planMachine(state, { address, directories, isConfirmed })
const started = (...args) => plan(...args).replicas.map(({ gid, isNew }) => ({ gid, isNew }))
const touched = ({ setAside, remove, keep }) => [...setAside, ...remove, ...keep]

test('a first start creates its replicas without admission, once', () => {
  const fresh = initialState(ID, FIRST)
  const first = plan(fresh, [], false)
  assert.equal(first.replicas, [
    { gid: 1, replica: 0, since: 0, isNew: true, isLearner: false, peers: urls(4201) },
  ])
  assert.equal(first.services, ['archive'])
  const founded = withPlanDone(fresh, first)
  assert.equal(started(founded, [directory({ since: 0 })], false), [{ gid: 1, isNew: false }])
  assert.equal(started(founded, [], false), [])
})

test('a first start that the cluster has turned away founds nothing, even when it falls silent', () => {
  for (const orders of [WAITING, REFUSED]) {
    const { replicas, services } = plan(withOrders(initialState(ID, FIRST), orders), [], false)
    assert.equal([replicas, services], [[], []], orders.type)
  }
})

test('a converted machine adopts its directories, also while it waits', () => {
  const state = withOrders(initialState(ID, FIRST), WAITING)
  const old = [directory({ owner: null, since: 0 })]
  assert.equal(started(state, old, false), [{ gid: 1, isNew: false }])
  assert.equal(plan(state, old, false).services, ['archive'])
  assert.equal(started(withOrders(state, assigned([entry({ since: 0 })])), old), [
    { gid: 1, isNew: false },
  ])
})

test('without a response, only replicas whose directories exist are started', () => {
  const state = after(assigned([entry(), entry({ gid: 0 })]))
  assert.equal(started(state, [directory()], false), [{ gid: 1, isNew: false }])
  assert.equal(started(state, [directory()]), [
    { gid: 1, isNew: false },
    { gid: 0, isNew: true },
  ])
})

test('absence is never an order', () => {
  const state = after(assigned([entry()]), assigned([], { epoch: 1 }, { 0: urls(4101) }))
  const next = plan(state, [
    directory(),
    directory({ gid: 2 }),
    directory({ isSetAside: true, since: 1 }),
  ])
  assert.equal(touched(next), [])
  assert.equal(next.replicas, [
    { gid: 1, replica: 0, since: 5, isNew: false, isLearner: true, peers: urls(4201) },
  ])
  const replaced = withOrders(state, assigned([entry({ since: 6 })], { epoch: 1, revision: 11 }))
  assert.equal(replaced.unlisted, [])
})

test('older orders never replace newer ones', () => {
  const state = after(assigned([entry()], { epoch: 7 }))
  const cases = [
    [{ epoch: 7, revision: 9 }, false],
    [{ epoch: 6, revision: 99 }, false],
    [{ epoch: 7, id: 'b'.repeat(16) }, false],
    [{ epoch: 7 }, true],
    [{ epoch: 8, revision: 1 }, true],
  ]
  for (const [age, isTaken] of cases) {
    const orders = assigned([entry({ order: 'stop' })], age)
    assert.is(isCurrent(state, orders), isTaken, JSON.stringify(age))
    assert.is(started(withOrders(state, orders), [directory()]).length, isTaken ? 0 : 1)
  }
})

test('a refusal stops everything and deletes nothing, until current orders arrive', () => {
  const orders = assigned([entry(), entry({ gid: 2, order: 'delete' })], { services: ['archive'] })
  const directories = [directory(), directory({ gid: 2, isSetAside: true })]
  const refused = after(orders, REFUSED, WAITING, assigned([entry()], { revision: 9 }))
  assert.equal(Object.values(plan(refused, directories)).flat(), [])
  assert.equal(started(withOrders(refused, orders), directories), [{ gid: 1, isNew: false }])
})

test("another assignment's directory is set aside, never started or deleted", () => {
  for (const other of [{ since: 4 }, { replica: 1 }, { owner: 'b'.repeat(16) }]) {
    const next = plan(after(assigned([entry()])), [directory(other)])
    assert.equal([next.setAside, next.replicas[0].isNew], [[directory(other)], true])
    assert.equal(started(after(assigned([entry()])), [directory(other)], false), [])
    const aside = [directory({ ...other, isSetAside: true })]
    assert.equal(touched(plan(after(assigned([entry({ order: 'delete' })])), aside)), [])
  }
})

test('a stopped replica is set aside, and deleted only on a confirmed order', () => {
  const aside = directory({ isSetAside: true })
  const [stop, remove] = ['stop', 'delete'].map(order => after(assigned([entry({ order })])))
  assert.equal(plan(stop, [directory()]).setAside, [directory()])
  assert.equal(touched(plan(stop, [aside])), [])
  assert.equal(plan(remove, [directory()]).remove, [])
  assert.equal(plan(remove, [aside], false).remove, [])
  assert.equal(plan(remove, [aside]).remove, [aside])
  assert.equal(plan(after(assigned([entry()])), [aside]).bringBack, [aside])
})

test('a directory from before a recovery is kept instead of deleted', () => {
  const state = after(assigned([entry({ order: 'delete' })], { epoch: 7 }))
  const [before, since] = [6, 7].map(epoch => directory({ epoch, isSetAside: true }))
  assert.equal([plan(state, [before]).keep, plan(state, [before]).remove], [[before], []])
  assert.equal([plan(state, [since]).keep, plan(state, [since]).remove], [[], [since]])
})

test('a port is forwarded from when its process has left until another needs it', () => {
  const serving = after(assigned([entry()], { services: ['dashboard'] }))
  const done = withPlanDone(serving, plan(serving, []))
  assert.equal(plan(done, [directory()]).forward, [])
  const moved = withOrders(done, assigned([entry({ order: 'stop' })], { revision: 11 }))
  assert.equal(plan(moved, []).forward, [1, 'dashboard'])
  const back = withOrders(moved, assigned([entry({ since: 12 })], { revision: 12 }))
  assert.equal(plan(back, []).forward, ['dashboard'])
})

test('a replica that is being replaced still finds itself among its peers', () => {
  const groups = { 0: urls(4101), 1: ['https://d:4201', ...urls(4201).slice(1)] }
  assert.equal(plan(after(assigned([entry()], {}, groups)), []).replicas[0].peers, urls(4201))
})

test("the report lists each process and directory once, but no other machine's", () => {
  const process = { gid: 1, replica: 0, since: 5, isRunning: true, uncleanExits: 2, observed: null }
  const others = [{ since: 1, isSetAside: true }, { gid: 2 }, { gid: 3, owner: 'b'.repeat(16) }]
  const directories = [directory(), ...others.map(directory)]
  const report = buildReport(initialState(ID, FIRST), { directories, processes: [process] })
  assert.equal(
    report.replicas.map(({ gid, since, state, uncleanExits }) => [gid, since, state, uncleanExits]),
    [
      [1, 5, 'running', 2],
      [1, 1, 'set-aside', 0],
      [2, 5, 'stopped', 0],
    ],
  )
  assert.equal(Object.keys(report.firstStart), ['replicas', 'services', 'replaces'])
})

test('the report gives back the preferences of the last orders', () => {
  const orders = assigned([])
  const preferences = { revision: 4, repairAfterMs: 9_000, balancer: { isOn: true, holdMs: 1 } }
  const state = after({ ...orders, assignment: { ...orders.assignment, preferences } })
  assert.equal(buildReport(state, { directories: [], processes: [] }).preferences, preferences)
})

test('a status shows whether a replica is empty, needs recovery, and has followed an epoch', () => {
  const recovery = { epoch: 7, isFenced: false }
  const cases = [
    [{ shards: [], recovery }, [true, false, 0, 7]],
    [{ shards: [{ phase: 'kept', bytes: 3 }, { bytes: 4 }], recovery }, [false, false, 7, 7]],
    [{ shards: [], recovery: { ...recovery, isFenced: true } }, [true, true, 0, 0]],
    [{ shards: 64, epoch: 9 }, [false, false, 0, 9]],
    [{ shards: 64, epoch: 9, isDataMissing: true }, [false, true, 0, 0]],
    [{}, [false, false, 0, 0]],
  ]
  for (const [machine, expected] of cases) {
    const status = { slots: { decided: 1, durable: 1 }, rules: { current: 4 }, machine }
    const { isEmpty, needsRecovery, bytes } = observe(status)
    assert.equal(
      [isEmpty, needsRecovery, bytes, epochOf(status)],
      expected,
      JSON.stringify(machine),
    )
  }
})

test.run()
